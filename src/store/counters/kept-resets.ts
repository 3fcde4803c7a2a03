/**
 * Keeps the tombstones of sums to which an evicted server has added, until it returns or is declared off. With one more
 * increment it would bring its whole sum, and only the tombstone tells how much of that was reset (cells/ghosts.ts).
 *
 * Cost: at most one tombstone for each sum that existed at the eviction.
 */
import { isActorKind, NO_SLOT } from '../../crdt/memory/slots.js';
import type { EvictedNodes } from '../escrow/evicted-nodes.js';
import type { Replica } from '../replica.js';

/** The harm is done when the server returns, so the report outlasts that. */
const REPORT_MS = 86_400_000;

export class KeptResets {
  readonly #replica: Replica;
  readonly #evicted: EvictedNodes;
  /** The servers whose resets were dropped, and when each was last known to be away. */
  readonly #dropped = new Map<string, number>();

  constructor(replica: Replica, evicted: EvictedNodes) {
    this.#replica = replica;
    this.#evicted = evicted;
  }

  /** Returns whether a tombstone that no member needs must stay; undefined if none must. */
  filter(lacksMemory: boolean): ((head: number) => boolean) | undefined {
    const { actors, clock, slots } = this.#replica;
    const { awaited } = this.#evicted;
    if (awaited.length === 0) return undefined;
    return (head) => {
      for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
        if (!isActorKind(slots.actor(slot))) continue;
        const { node } = actors.get(slots.actor(slot));
        if (!awaited.includes(node)) continue;
        if (!lacksMemory) return true;
        this.#dropped.set(node, clock.wall);
      }
      return false;
    };
  }

  /** The background work. */
  run(): void {
    for (const [node, awayAt] of this.#dropped) {
      const [state, now] = [this.#evicted.stateOf(node), this.#replica.clock.wall];
      if (state === 'alone' || state === 'accompanied') this.#dropped.set(node, now);
      else if (state === 'off' || now - awayAt > REPORT_MS) this.#dropped.delete(node);
    }
  }

  problems(): string[] {
    return [...this.#dropped.keys()].map((node) => {
      const cause = `memory was too short to keep the resets of counters for the evicted ${node}`;
      return this.#evicted.stateOf(node) === undefined
        ? `${cause}, which has returned: check the counters that were taken or reset meanwhile`
        : `${cause}, so its return can count amounts again: reset it first, or declare it off (merganser rights --recover)`;
    });
  }
}
