/** Appends this process's receipts to its open block (receipt-block.ts). The bytes stay in the store, which rolls them back. */
import { ANY_BYTES, Reader, Writer } from '../../../base/bytes.js';
import * as registers from '../../../crdt/register/register.js';
import type { Access } from '../../access.js';
import { LIVE, NO_CELL } from '../../cells/cells.js';
import { writeReceipt } from './receipt-block.js';

/** Each further receipt copies the block, and a frame sends it whole. */
const MAX_BYTES = 2048;

export interface NewBlock {
  readonly name: string;
  readonly time: number;
  /** The fields of its record before the receipts. */
  readonly fields: readonly unknown[];
}

const [receipts, record] = [new Writer(), new Writer()];

export class BlockWriter {
  readonly #access: Access;
  readonly #newBlock: (time: number) => NewBlock;
  /** `header` is the encoded record, up to the length of its receipts. */
  #open: { readonly name: string; readonly time: number; readonly header: Uint8Array } | undefined;

  constructor(access: Access, newBlock: (time: number) => NewBlock) {
    this.#access = access;
    this.#newBlock = newBlock;
  }

  /** Errors: those of a write, such as OUT_OF_MEMORY. @param time milliseconds since 1970 */
  append(hashes: string, time: number, content: readonly unknown[]): void {
    const access = this.#access;
    const { cells, clock, self, slots, vv } = access.replica;
    access.guard.checkMemory();
    let cell = this.#open === undefined ? NO_CELL : cells.findKey(registers.register.tag, this.#open.name);
    // The block is gone once it has become a page.
    const stored = cells.hasFlag(cell, LIVE) ? registers.encodedValue(slots, cells.head(cell)) : undefined;
    receipts.restart();
    if (this.#open === undefined || stored === undefined || stored.end - stored.start >= MAX_BYTES) {
      const { name, fields } = this.#newBlock(time);
      // A rollback frees the dot in its name for another record.
      access.guard.onRollback(() => this.close());
      cell = access.writableCell(registers.register.tag, name);
      this.#open = { name, time, header: headerOf(fields) };
    } else {
      const r = new Reader(stored.bytes);
      r.position = stored.start + this.#open.header.length;
      receipts.rest(r.view(MAX_BYTES));
    }
    writeReceipt(receipts, hashes, time - this.#open.time, vv.get(self) + 1, content);
    record.restart();
    record.uint(clock.next());
    record.rest(this.#open.header);
    record.bytes(receipts.buffer.subarray(0, receipts.length));
    access.mutate(cell, (head, dot) =>
      registers.assignEncoded(slots, head, self, dot, record.buffer, 0, record.length),
    );
  }

  /** Lets the next receipt begin a new block, so that frames do not send the earlier ones again. */
  close(): void {
    this.#open = undefined;
  }
}

function headerOf(fields: readonly unknown[]): Uint8Array {
  record.restart();
  record.array(fields.length + 1);
  for (const field of fields) record.any(field);
  record.byte(ANY_BYTES);
  return record.buffer.slice(0, record.length);
}
