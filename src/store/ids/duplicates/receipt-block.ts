/**
 * The bytes of a *block*, a record (records.ts) with the receipts of many writes. Its writer appends each receipt in the
 * transaction of the write, so the two cannot be separated. Nothing else ever changes a block.
 *
 *   receipt = hashes, time after that of the block, dot, content
 *
 * `hashes` is the hash of the id, followed by its further claims. `content` is that of a record of the kind `receipt`.
 */
import { Reader, Writer } from '../../../base/bytes.js';

export interface PackedReceipt {
  readonly hashes: string;
  readonly delayMs: number;
  readonly dot: number;
  /** Where it begins and ends in the block. */
  readonly start: number;
  readonly end: number;
}

const content = new Writer();

export function writeReceipt(w: Writer, hashes: string, delayMs: number, dot: number, rest: readonly unknown[]): void {
  content.restart();
  content.any(rest);
  w.string(hashes);
  w.int(delayMs);
  w.uint(dot);
  w.uint(content.length);
  w.append(content.buffer, 0, content.length);
}

/** The receipts from a position on. Their content stays encoded. */
export function receiptsIn(block: Uint8Array, from = 0): PackedReceipt[] {
  const receipts: PackedReceipt[] = [];
  const r = new Reader(block);
  for (r.position = from; !r.done;) {
    const start = r.position;
    const [hashes, delayMs, dot] = [r.string(r.left), r.int(), r.uint()];
    r.skipBytes(r.left);
    receipts.push({ hashes, delayMs, dot, start, end: r.position });
  }
  return receipts;
}

export function contentAt(block: Uint8Array, start: number): unknown[] {
  const r = new Reader(block);
  r.position = start;
  r.skipBytes(r.left);
  r.int();
  r.uint();
  return new Reader(r.view(r.left)).any() as unknown[];
}
