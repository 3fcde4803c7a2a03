/**
 * The staged states of elements and fields, packed in batches in the order of their arrival. As slots, they would take
 * several times the memory of the packed cells for which they wait, and a well-filled node could not restart.
 *
 * Cost: a state that is taken out of order decodes the earlier ones of its batch.
 */
import { ByteArena } from '../../../crdt/memory/byte-arena.js';
import type { Crdt } from '../../../crdt/crdt.js';
import { NO_OWNER } from '../../../crdt/memory/relocation.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { MAX_STATE_BYTES, packState, skipState, unpackState } from '../paging/packed-state.js';
import { DeltaReader, DeltaWriter } from '../paging/word-deltas.js';

const BATCH_STATES = 32;

export class PackedStates {
  /** The number of the next state. */
  end = 0;
  readonly #slots: Slots;
  readonly #arena = new ByteArena(/* isTemporary */ true);
  /** By batch: its block, and how many of its states were not taken yet. */
  readonly #blocks: number[] = [];
  readonly #left: number[] = [];
  /** The open batch. */
  readonly #writer = new DeltaWriter(BATCH_STATES * MAX_STATE_BYTES);
  readonly #reader = new DeltaReader();
  /** The state that `#reader` returns next. */
  #next = 0;

  constructor(slots: Slots) {
    this.#slots = slots;
  }

  /** Takes over a state that `isPackable`. Returns its number. */
  add(type: Crdt, head: number): number {
    packState(type, this.#slots, head, this.#writer);
    const state = this.end++;
    if (this.end % BATCH_STATES === 0) this.#closeBatch();
    return state;
  }

  /** Moves a state back into the slots, once. Returns its head. */
  take(state: number): number {
    const batch = Math.floor(state / BATCH_STATES);
    if (batch === this.#blocks.length) this.#closeBatch();
    const block = this.#blocks[batch] as number;
    const first = batch * BATCH_STATES;
    if (this.#next <= first || this.#next > state) {
      this.#reader.restart(this.#arena.bufferOf(block), this.#arena.startOf(block));
      this.#next = first;
    }
    for (let skipped = this.#next; skipped < state; skipped++) skipState(this.#reader);
    this.#next = state + 1;
    const head = unpackState(this.#slots, NO_OWNER, this.#reader);
    if (--(this.#left[batch] as number) === 0) this.#arena.release(block);
    return head;
  }

  #closeBatch(): void {
    this.#left.push(this.end - this.#blocks.length * BATCH_STATES);
    this.#blocks.push(this.#arena.store(this.#writer.bytes, 0, this.#writer.length, NO_OWNER));
    this.#writer.restart(0);
    this.end = this.#blocks.length * BATCH_STATES;
  }
}
