/**
 * The bytes of a *block*, a record (records.ts) with the receipts of many writes. Its writer appends each receipt in the
 * transaction of the write, so the two cannot be separated. Nothing else ever changes a block.
 *
 *   receipt = hashes, time after that of the block, dot, content
 *
 * `hashes` makes the write known (signature.ts). `content` is that of a record of the kind `receipt`.
 *
 * Receipts repeat the names of keys and fields. So an item of a list in `content` can be a *reference*: an array of one
 * byte, with the number of an earlier text among all such items of the block.
 */
import { assert } from '../../../../base/assert.js';
import { Reader, Writer } from '../../../../base/bytes.js';

export interface PackedReceipt {
  readonly hashes: string;
  readonly delayMs: number;
  readonly dot: number;
  /** Where it begins and ends in the block. */
  readonly start: number;
  readonly end: number;
}

const REFERENCES: readonly Uint8Array[] = Array.from({ length: 256 }, (_, number) => Uint8Array.of(number));

const content = new Writer();

/** @param texts the references to the earlier texts of the block. It gets those to the new ones */
export function withReferences(list: readonly unknown[], texts: Map<string, Uint8Array>): unknown[] {
  return list.map((item) => {
    if (Array.isArray(item)) return withReferences(item, texts);
    if (typeof item !== 'string') return item;
    const [known, next] = [texts.get(item), REFERENCES[texts.size]];
    if (known === undefined && next !== undefined) texts.set(item, next);
    return known ?? item;
  });
}

/** @param texts the earlier texts of the block. It gets the new ones */
function withoutReferences(list: readonly unknown[], texts: string[]): unknown[] {
  return list.map((item) => {
    if (Array.isArray(item)) return withoutReferences(item, texts);
    if (typeof item === 'string') texts.push(item);
    return item instanceof Uint8Array ? texts[item[0] as number] : item;
  });
}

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

/** The content of each receipt. */
export function contentsIn(block: Uint8Array): unknown[][] {
  const contents: unknown[][] = [];
  const texts: string[] = [];
  for (const r = new Reader(block); !r.done;) {
    r.skipBytes(r.left);
    r.int();
    r.uint();
    contents.push(withoutReferences(new Reader(r.view(r.left)).any() as unknown[], texts));
  }
  return contents;
}

/** A block whose contents are decoded when the first is needed. */
export class ReadBlock {
  readonly receipts: readonly PackedReceipt[];
  readonly #bytes: Uint8Array;
  #contents: unknown[][] | undefined;

  /** @param bytes are copied, because reading another block can move them */
  constructor(bytes: Uint8Array) {
    this.#bytes = new Uint8Array(bytes);
    this.receipts = receiptsIn(bytes);
  }

  contentOf(receipt: PackedReceipt): unknown[] {
    const found = (this.#contents ??= contentsIn(this.#bytes))[this.receipts.indexOf(receipt)];
    assert(found !== undefined, 'a receipt is read from its own block');
    return found;
  }
}
