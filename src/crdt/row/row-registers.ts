/** The registers for which a row stands (row.ts). This is a copy, so it outlives the row. */
import { Writer } from '../../base/bytes.js';
import { hasStoredValue } from '../memory/evicted.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import { actorsInOrder } from '../merge/chain.js';
import { writeActor } from '../merge/chain-codec.js';
import { RowReader } from './row-reader.js';
import { shapeOf } from './row.js';
import type { Shape } from './shape.js';

interface Entry {
  readonly actor: number;
  readonly firstDot: number;
  /** A number if the entry was removed, or was not stored because the replica knows it. */
  readonly content: RowReader | number;
}

const scratch = new Writer();

export class RowRegisters {
  readonly shape: Shape;
  readonly #slots: Slots;
  readonly #entries: readonly Entry[];

  /** Errors: DISK_FAILED. */
  constructor(slots: Slots, head: number) {
    this.shape = shapeOf(slots, head);
    this.#slots = slots;
    this.#entries = actorsInOrder(slots, head).map((actor) => {
      const { dot, value } = slots.load(slots.find(head, actor));
      const content = hasStoredValue(value) ? new RowReader().openEntry(slots.arena.view(value).slice(), 0) : value;
      return { actor, firstDot: dot - this.shape.names.length + 1, content };
    });
  }

  /** Creates the state of a field's register, in the slots of the row. */
  stateOf(field: number): number {
    const slots = this.#slots;
    let head = NO_SLOT;
    for (const { actor, firstDot, content } of this.#entries) {
      scratch.restart();
      if (typeof content !== 'number') appendWrite(content.seek(field), scratch);
      const value = typeof content === 'number' ? content : slots.storeBytes(scratch.buffer, 0, scratch.length);
      head = slots.push(head, actor, firstDot + field, value);
    }
    return head;
  }

  /** Writes what `Crdt.canonical` does for a field's register. */
  canonical(field: number, w: Writer): void {
    for (const { actor, firstDot, content } of this.#entries) {
      if (typeof content === 'number') continue;
      writeActor(this.#slots, actor, w);
      w.uint(firstDot + field);
      appendWrite(content.seek(field), w);
    }
  }
}

function appendWrite({ bytes, timeEnd, start, end }: RowReader, w: Writer): void {
  let to = w.extend(timeEnd + end - start);
  const { buffer } = w;
  for (let at = 0; at < timeEnd; at++) buffer[to++] = bytes[at] as number;
  for (let at = start; at < end; at++) buffer[to++] = bytes[at] as number;
}
