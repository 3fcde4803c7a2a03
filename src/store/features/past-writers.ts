/**
 * Keeps tokens and cursors short in an old cluster. One node writes the last dots of the ended actors into a reserved
 * register. That write, the *witness*, causally follows them. So a token that covers the witness can omit them, and nodes
 * of any release read it rightly.
 */
import { utf8 } from '../../base/text.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Access } from '../writes/access.js';
import { Register } from '../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../replica/reserved-names.js';
import { mayWriteInBackground } from '../writes/background-writes.js';
import { vectorOf, writeToken } from '../replica/tokens/session-token.js';

const NAME = reservedKey(RESERVED.pastWriters);
/** The most ended actors that a token lists for long. */
const MAX_LISTED = 32;
const CHECK_INTERVAL_MS = 1000;

export class PastWriters {
  readonly #access: Access;
  #hasChanged = false;
  #nextCheck = 0;
  #checkedActors = 0;

  constructor(access: Access) {
    this.#access = access;
    const { cells, onReservedChange } = access.replica;
    const name = utf8(NAME);
    onReservedChange.add((cell) => (this.#hasChanged ||= cells.keyStartsWith(cell, name)));
  }

  /** One step of the background work. @param now milliseconds of a monotonic clock */
  run(now: number): void {
    const { replica } = this.#access;
    const { size } = replica.actors;
    if (size <= MAX_LISTED || !mayWriteInBackground(replica, this.#access, 'always')) return;
    this.#load();
    if (now < this.#nextCheck && size <= this.#checkedActors + MAX_LISTED) return;
    this.#nextCheck = now + CHECK_INTERVAL_MS;
    this.#checkedActors = size;
    // No node has the empty name, so this selects the serving node with the lowest name.
    if (replica.cluster.isSelfOrHeirOf('')) this.#renew();
    this.#load();
  }

  #load(): void {
    if (!this.#hasChanged) return;
    this.#hasChanged = false;
    const { replica } = this.#access;
    const [witness, dots] = this.#register.get()?.map((token) => vectorOf(token, replica.actors)) ?? [];
    if (witness !== undefined && dots !== undefined && witness.dots.length > 0) replica.past = { witness, dots };
  }

  #renew(): void {
    const { guard, replica } = this.#access;
    const { actors, cluster, past, self, vv } = replica;
    const running = new Set(cluster.otherRuns().map((run) => actors.actorOfIncarnation(run.node, run.incarnation)));
    const dots = vv.map((n, actor) =>
      actor === self || running.has(actor) || actors.nodes.lingers(actors.get(actor).node) ? 0 : n,
    );
    if (dots.dots.filter((n, actor) => n > (past?.dots.get(actor) ?? 0)).length <= MAX_LISTED) return;
    const witness = new VersionVector();
    witness.set(self, vv.get(self) + 1);
    guard.withoutMemoryCheck(() => this.#register.set([writeToken(witness, actors), writeToken(dots, actors)]));
  }

  get #register(): Register<string[]> {
    return new Register(this.#access, NAME);
  }
}
