/**
 * Tells whether the *owner* of a kept share (kept-shares.ts) lives. An owner is a Redis connection, or the embedding
 * program for one key. Its node lists it in a presence of the cluster store, which it can change without any copy.
 */
import type { Engine } from '../../../store/engine.js';
import { RESERVED } from '../../../store/replica/reserved-names.js';

const OWNERS = RESERVED.shareOwners.prefix;

/** The run of the node at which owners live. */
export interface Origin {
  readonly node: string;
  readonly incarnation: number;
  /** A write of that run to the cluster store, at which it had listed the owners. */
  readonly dot: number;
}

export class ShareOwners {
  readonly #store: Engine;
  /** The numbers of this node's owners. A text stands for the program and that key. */
  readonly #numbers = new Map<object | string, number>();
  /** Owners that have ended, but are still listed. */
  readonly #ended: number[] = [];
  #lastNumber = 0;
  #changes = 0;
  /** Whether a share has arrived before the entry of its owner. */
  #isBehind = false;

  constructor(clusterStore: Engine) {
    this.#store = clusterStore;
    clusterStore.watchReserved('presence', OWNERS, () => this.#changes++);
  }

  /** Increases whenever a result of `stateOf` may have changed. */
  get version(): number {
    return this.#changes;
  }

  get origin(): Origin {
    const { node, incarnation } = this.#store.replica;
    return { node, incarnation, dot: this.#store.dot };
  }

  isHere({ node, incarnation }: Origin): boolean {
    return node === this.#store.replica.node && incarnation === this.#store.replica.incarnation;
  }

  /** Lists an owner at this node, and returns its number. Errors: those of a fenced store. */
  add(owner: object | string): number {
    const known = this.#numbers.get(owner);
    if (known !== undefined) return known;
    const number = ++this.#lastNumber;
    this.#store.withoutMemoryCheck(() => this.#store.reservedPresence(OWNERS).join(entryOf(this.origin, number)));
    this.#numbers.set(owner, number);
    return number;
  }

  end(owner: object | string): void {
    const number = this.#numbers.get(owner);
    if (number === undefined) return;
    this.#numbers.delete(owner);
    this.#ended.push(number);
    this.step();
  }

  step(): void {
    if (this.#isBehind) this.#changes++;
    this.#isBehind = false;
    while (this.#ended.length > 0 && !this.#store.isFenced)
      this.#store.reservedPresence(OWNERS).leave(entryOf(this.origin, this.#ended.pop() as number));
  }

  stateOf(origin: Origin, number: number): 'alive' | 'down' | 'ended' {
    const { actors, vv } = this.#store.replica;
    const { node, incarnation, dot } = origin;
    if (incarnation <= actors.nodes.endedUpTo(node)) return 'ended';
    if (actors.nodes.running(node) !== incarnation) return 'down';
    if (this.#store.reservedPresence(OWNERS).has(entryOf(origin, number))) return 'alive';
    const actor = actors.actorOfIncarnation(node, incarnation);
    if (actor !== undefined && vv.get(actor) >= dot) return 'ended';
    this.#isBehind = true;
    return 'alive';
  }
}

function entryOf({ node }: Origin, number: number): string {
  return `${number} ${node}`;
}
