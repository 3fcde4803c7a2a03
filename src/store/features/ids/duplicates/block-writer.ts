/** Appends this process's receipts to its open block (receipt-block.ts), and stores the block after each of them. */
import { ANY_BYTES, Writer } from '../../../../base/bytes.js';
import * as registers from '../../../../crdt/register/register.js';
import type { Access } from '../../../writes/access.js';
import { LIVE } from '../../../replica/cells/cells.js';
import { type PackedReceipt, withReferences, writeReceipt } from './receipt-block.js';

/** Each further receipt copies the block, and a frame sends it whole. */
const MAX_BYTES = 2048;
/** While a member is away, blocks stay for long, and their fixed memory matters more. */
const MAX_BYTES_APART = 2 * MAX_BYTES;
/** The longest encoding of the length of the receipts. */
const LENGTH_BYTES = 5;

export interface NewBlock {
  readonly name: string;
  /** The fields of its record before the receipts. */
  readonly fields: readonly unknown[];
}

interface OpenBlock {
  readonly name: string;
  readonly time: number;
  /** The stored write of its register, up to the length of the receipts. */
  readonly header: Uint8Array;
  /** Only while a member is away. Otherwise the block is gone too soon to repay the work of references. */
  readonly texts: Map<string, Uint8Array> | undefined;
  /** Valid while `cells.lookupVersion` stays the same. */
  cell: number;
  lookupVersion: number;
}

const scratch = new Writer();

export class BlockWriter {
  /** The name of the block with the last receipt. */
  lastName = '';
  readonly #access: Access;
  readonly #newBlock: (time: number) => NewBlock;
  /** Room for the header and the length, and then the receipts. */
  readonly #bytes = new Writer();
  #open: OpenBlock | undefined;

  constructor(access: Access, newBlock: (time: number) => NewBlock) {
    this.#access = access;
    this.#newBlock = newBlock;
  }

  /**
   * Must be the last change of its transaction. Only the first receipt of a block is reported to `onReservedChange`.
   * Errors: those of a write, such as OUT_OF_MEMORY.
   * @param time milliseconds since 1970
   */
  append(hashes: string, time: number, content: readonly unknown[]): PackedReceipt {
    const [access, bytes] = [this.#access, this.#bytes];
    const { cells, self, slots, vv } = access.replica;
    access.guard.checkMemory();
    const block = this.#openWithRoom() ?? this.#begin(time);
    // After a failure or a rollback, `#bytes` has a receipt that the store lacks.
    this.close();
    access.guard.onRollback(this.close);
    const { cell, header, texts } = block;
    const offset = header.length + LENGTH_BYTES;
    const start = bytes.length - offset;
    const delayMs = time - block.time;
    const dot = vv.get(self) + 1;
    writeReceipt(bytes, hashes, delayMs, dot, texts === undefined ? content : withReferences(content, texts));
    const end = bytes.length - offset;
    scratch.restart();
    scratch.uint(end);
    const from = LENGTH_BYTES - scratch.length;
    bytes.buffer.set(header, from);
    for (let i = 0; i < scratch.length; i++) bytes.buffer[from + header.length + i] = scratch.buffer[i] as number;
    if (start > 0) access.guard.beforeLastChange();
    access.beginChange(cell);
    const head = registers.assignEncoded(slots, cells.head(cell), self, dot, bytes.buffer, from, bytes.length);
    if (start > 0) access.endOverwrite(cell, head, dot);
    else access.endChange(cell, head, dot);
    this.#open = block;
    this.lastName = block.name;
    return { hashes, delayMs, dot, start, end };
  }

  /** Lets the next receipt begin a new block, so that frames do not send the earlier ones again. */
  readonly close = (): void => {
    this.#open = undefined;
  };

  #openWithRoom(): OpenBlock | undefined {
    const [block, { cells }] = [this.#open, this.#access.replica];
    if (block === undefined || this.#bytes.length >= (block.texts === undefined ? MAX_BYTES : MAX_BYTES_APART))
      return undefined;
    if (block.lookupVersion !== cells.lookupVersion) {
      block.cell = cells.findKey(registers.register.tag, block.name);
      block.lookupVersion = cells.lookupVersion;
    }
    // The block is gone once it has become a page.
    return cells.hasFlag(block.cell, LIVE) ? block : undefined;
  }

  #begin(time: number): OpenBlock {
    const { cells, clock, cluster } = this.#access.replica;
    const { name, fields } = this.#newBlock(time);
    const cell = this.#access.writableCell(registers.register.tag, name);
    scratch.restart();
    scratch.uint(clock.next());
    scratch.array(fields.length + 1);
    for (const field of fields) scratch.any(field);
    scratch.byte(ANY_BYTES);
    this.#bytes.restart(2 * MAX_BYTES_APART);
    this.#bytes.extend(scratch.length + LENGTH_BYTES);
    const texts = cluster.isLinkedToAll() ? undefined : new Map<string, Uint8Array>();
    return { name, time, header: scratch.finish(), texts, cell, lookupVersion: cells.lookupVersion };
  }
}
