/**
 * Removes the presence entries that ended incarnations (runs of a node) left behind. The entries are invisible already
 * (crdt/shares/presence.ts), but still take memory. One node is responsible for each ended incarnation
 * (`ClusterView.isSelfOrHeirOf`). Choosing one node only saves work: duplicate removals would be harmless.
 *
 * In this file, a *member* is a member of a presence key, such as a user, and not a node of the cluster. Each member
 * is a cell. An *entry* is a slot of that cell, in which one actor has recorded the member as present.
 *
 * Example: a node crashes while 500 members are online there. They become invisible when it counts as down. Once its
 * incarnation has ended, one other node removes their entries everywhere.
 *
 * A *round* examines every member of every presence key, over several calls of `run`. A new round begins when another
 * incarnation ends, or when late writes of an ended one arrive.
 * Cost: a pass over the actors a few times per second. A round writes once per removal, in steps of some milliseconds.
 */
import * as type from '../../../crdt/shares/presence.js';
import { NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { CHILD } from '../../replica/cells/cells.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import type { Replica } from '../../replica/replica.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { PresenceIndex } from './presence-index.js';

/** The interval between checks whether a round is needed. */
const CHECK_MS = 200;
/** Maximum numbers of members to examine and to remove in one step. */
const EXAMINED_AT_ONCE = 20_000;
const REMOVED_AT_ONCE = 2_000;

export class PresenceCleanup {
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  /** Actor → dot up to which ended entries have been removed. */
  readonly #cleanedUpTo = new Map<number, number>();
  /** Actor → dot up to which the current round removes its entries. Empty between rounds. */
  readonly #due = new Map<number, number>();
  /**
   * The cells that the round must still visit: the remaining presence keys, and the remaining members of the current
   * key.
   */
  #keys: number[] = [];
  #members: number[] = [];
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, writer: CellWriter) {
    this.#replica = replica;
    this.#writer = writer;
  }

  /** Starts a round if one is due, and runs a part of it. @param now milliseconds of a monotonic clock */
  run(now: number): void {
    // `seenAt` is used only for its keys: the cells of all presence keys.
    const { seenAt } = this.#replica.parts.of(PresenceIndex);
    if (seenAt.size === 0 || !mayWriteInBackground(this.#replica, this.#writer, 'always')) return;
    if (this.#due.size === 0) {
      if (now - this.#checkedAt < CHECK_MS) return;
      this.#checkedAt = now;
      this.#startRound();
    }
    if (this.#due.size > 0) this.#continueRound();
  }

  /** Fills `#due` with the actors that this node must clean up: their ended dots go beyond `#cleanedUpTo`. */
  #startRound(): void {
    const { actors, parts, cluster } = this.#replica;
    for (let actor = 0; actor < actors.size; actor++) {
      if (actors.nodes.lingers(actors.get(actor).node)) continue;
      const last = this.#lastEndedDot(actor);
      if (last > (this.#cleanedUpTo.get(actor) ?? 0) && cluster.isSelfOrHeirOf(actors.get(actor).node))
        this.#due.set(actor, last);
    }
    if (this.#due.size > 0) this.#keys = [...parts.of(PresenceIndex).seenAt.keys()];
  }

  /** The last dot here that belongs to an ended incarnation of the actor. */
  #lastEndedDot(actor: number): number {
    const { actors, vv } = this.#replica;
    // Successive incarnations can write as one actor. If the newest one is still running, only the dots of its
    // predecessors have ended, and `actors.since` is the last of these dots.
    const newest = actors.newestIssuer(actor).incarnation;
    const hasEnded = newest <= actors.nodes.endedUpTo(actors.get(actor).node);
    return hasEnded ? vv.get(actor) : actors.since(actor);
  }

  #continueRound(): void {
    let removed = 0;
    for (let examined = 0; examined < EXAMINED_AT_ONCE && removed < REMOVED_AT_ONCE; examined++) {
      const member = this.#nextMember();
      if (member === undefined) return this.#finishRound();
      if (this.#removeEnded(member)) removed++;
    }
    if (removed > 0) this.#replica.changes.requestStep();
  }

  #nextMember(): number | undefined {
    while (this.#members.length === 0) {
      const key = this.#keys.pop();
      if (key === undefined) return undefined;
      this.#members = [...this.#replica.containers.children(key)];
    }
    return this.#members.pop();
  }

  #finishRound(): void {
    for (const [actor, last] of this.#due) this.#cleanedUpTo.set(actor, last);
    this.#due.clear();
  }

  /** Removes the ended entries of a member, if any belongs to an actor of this round. Returns whether it did. */
  #removeEnded(cell: number): boolean {
    const { cells, slots, self } = this.#replica;
    // The cell may have been dropped since the round began, and its number reused for other data.
    if (!cells.exists(cell) || cells.tag(cell) !== type.presence.tag || !cells.hasFlag(cell, CHILD)) return false;
    let isDue = false;
    for (let slot = cells.head(cell); slot !== NO_SLOT && !isDue; slot = slots.next(slot))
      isDue = this.#due.has(slots.actor(slot)) && type.isEnded(slots, slot) && !type.hasLeases(slots, slot);
    if (isDue) this.#writer.mutate(cell, (head, dot) => type.removeEnded(slots, head, self, dot, isObsolete));
    return isDue;
  }
}

function isObsolete(slots: Slots, slot: number): boolean {
  return type.isEnded(slots, slot) && !type.lingers(slots, slot) && !type.hasLeases(slots, slot);
}
