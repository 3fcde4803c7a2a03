/**
 * The result of a read of many elements. Each item is read when it is reached, so a long result can be encoded without
 * being in the heap as a whole. A listing is valid until its store is next written.
 */
import { EncodedValue } from '../../../base/encoded-value.js';
import { SMALL_VALUE_BYTES } from '../../../base/limits.js';
import { type Batches, ITEMS_PER_STEP, itemsOfBatches, listAll } from '../../../base/steps.js';

/** The estimated overhead of one item in a result, in bytes. */
const ITEM_BYTES = 100;

export class Listing<T> implements Iterable<T> {
  readonly #length: number;
  readonly #itemAt: (i: number) => T | undefined;
  readonly #hold: ((bytes: number) => void) | undefined;

  /**
   * @param itemAt returns undefined to omit an index
   * @param hold counts the items as memory of the running command
   */
  constructor(length: number, itemAt: (i: number) => T | undefined, hold?: (bytes: number) => void) {
    this.#length = length;
    this.#itemAt = itemAt;
    this.#hold = hold;
  }

  map<Result>(convert: (item: T) => Result | undefined): Listing<Result> {
    const itemAt = (i: number): Result | undefined => {
      const item = this.#itemAt(i);
      return item === undefined ? undefined : convert(item);
    };
    return new Listing(this.#length, itemAt, this.#hold);
  }

  toArray(): T[] {
    return listAll(this.batches());
  }

  [Symbol.iterator](): Iterator<T> {
    return itemsOfBatches(this.batches());
  }

  /** Only a reader of a snapshot may pause between the batches. */
  *batches(): Batches<T> {
    let i = 0;
    do {
      const batch: T[] = [];
      const end = Math.min(i + ITEMS_PER_STEP, this.#length);
      let bytes = 0;
      while (i < end && bytes < SMALL_VALUE_BYTES) {
        const item = this.#itemAt(i++);
        if (item === undefined) continue;
        batch.push(item);
        bytes += listedBytesOf(item);
      }
      this.#hold?.(bytes);
      yield batch;
    } while (i < this.#length);
  }
}

export function listingOf<T>(items: readonly T[]): Listing<T> {
  return new Listing(items.length, (i) => items[i]);
}

/** The memory of a listed item. */
export function listedBytesOf(item: unknown): number {
  return ITEM_BYTES + lengthOf(item);
}

/**
 * The length of the string or encoded value in a listed item. An item is either the content itself, or one of the
 * wrappers `{ value }`, `{ member }` and `[name, value]`. Any other content is a decoded value. It counts as 0, because
 * listings decode only small values.
 */
function lengthOf(item: unknown): number {
  const entry = item as { readonly value?: unknown; readonly member?: unknown; readonly 1?: unknown } | null;
  const content =
    typeof item === 'object' && !EncodedValue.is(item) ? (entry?.value ?? entry?.member ?? entry?.[1]) : item;
  if (typeof content === 'string') return content.length;
  return EncodedValue.is(content) ? content.encoded.length : 0;
}
