/**
 * Counts the keys of a backup that a merge will not bring back: the replica has seen all their writes, and lacks the
 * key. Expired keys, gauges and presences do not count, because they end by themselves.
 * Cost: two bits per cell.
 */
import { isSentWhole } from '../../crdt/merge/chain-codec.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { INTERNAL, LIVE } from '../../store/replica/cells/cells.js';
import type { Replica } from '../../store/replica/replica.js';
import { CellBitSet } from '../wire/cell-bit-set.js';

export class DeletedKeys {
  count = 0;
  readonly #replica: Replica;
  readonly #counted = new CellBitSet();
  readonly #excluded = new CellBitSet();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Examines a decoded cell of the backup, before it is merged. */
  note(cell: number, slots: Slots, received: number): void {
    const replica = this.#replica;
    const { cells } = replica;
    const type = replica.type(cell);
    const head = isSentWhole(slots, received) ? slots.next(received) : received;
    let key = cell;
    while (cells.isChild(key)) key = cells.parent(key);
    if (head === NO_SLOT || cells.hasFlag(key, INTERNAL) || type.dependsOnLiveness === true) return;
    if (key === cell && type.expiry !== undefined && type.expiry.time(slots, head) <= replica.clock.wall) {
      for (const expired of type === expiry ? cells.cellsOfKey(cells.name(cell)) : []) this.#exclude(expired);
      return this.#exclude(cell);
    }
    if (type === expiry || this.#excluded.has(key) || !type.isLive(slots, head)) return;
    if (this.#hasNewWrites(slots, head)) return this.#exclude(key);
    if (this.#counted.has(key)) return;
    replica.resolveTree(key);
    if (cells.hasFlag(key, LIVE) || this.#isReplacedOrExpired(cells.name(key))) return this.#exclude(key);
    this.#counted.add(key);
    this.count++;
  }

  #isReplacedOrExpired(name: string): boolean {
    const { cells } = this.#replica;
    const hasOtherType = cells.cellsOfKey(name).some((cell) => cells.hasFlag(cell, LIVE));
    return hasOtherType || this.#excluded.has(cells.findKey(expiry.tag, name));
  }

  #hasNewWrites(slots: Slots, head: number): boolean {
    const { actors, vv } = this.#replica;
    // Higher numbers mark slots with other content than a write.
    for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
      if (slots.actor(slot) < actors.size && slots.dot(slot) > vv.get(slots.actor(slot))) return true;
    return false;
  }

  #exclude(cell: number): void {
    if (this.#counted.has(cell) && !this.#excluded.has(cell)) this.count--;
    this.#excluded.add(cell);
  }
}
