/**
 * Encodes values of any size for answers to clients, in steps of limited duration, so that a large answer does not
 * block the event loop. The result consists of pieces, because large values are never copied into one array.
 *
 * Example: the elements of a large set are encoded in pieces of about 64 kB, and other clients are served in between.
 *
 * Three generators call each other. `#any` dispatches on the kind of value. `#items` encodes the contents of an array
 * or object, and decides when to pause. `#computed` encodes the output of another generator.
 *
 * The size limit is enforced in two parts: `anyUpTo` silently stops writing beyond MAX_ANSWER_BYTES, and
 * `#checkSizeAndSplit` then throws.
 */
import { Writer } from '../base/bytes.js';
import { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { MAX_ANSWER_BYTES } from '../base/limits.js';
import { isSteps, type Batches, ITEMS_PER_STEP, type Steps } from '../base/steps.js';
import { namesOf } from '../base/wide-objects.js';
import { PIECE_BYTES, type Pieces, PieceWriter } from './pieces.js';

type Fields = Readonly<Record<string, unknown>>;

/** Copying this many bytes takes as long as encoding a small item. */
const BYTES_PER_ITEM = 1 << 10;

/** Encodes one value. */
export class ValueEncoder {
  readonly #out = new PieceWriter();
  /** The work that remains until the next pause, counted in small items. All levels of nesting share this budget. */
  #untilPause = ITEMS_PER_STEP;

  /** Bytes that were encoded so far. */
  get size(): number {
    return this.#out.size;
  }

  /** Encodes a value, or the result of a generator that computes it. Errors: VALUE_TOO_LARGE, and generator errors. */
  *encode(value: unknown): Steps<Pieces> {
    try {
      yield* this.#any(value);
      this.#checkSizeAndSplit();
      return this.#out.take();
    } finally {
      // `take` empties the writer, so this discards any partial output after an error or a cancellation.
      this.#out.take();
    }
  }

  /** Encodes any value: at once if it is small, otherwise item by item. An `EncodedValue` already has its bytes. */
  *#any(value: unknown): Steps<void> {
    if (EncodedValue.is(value)) this.#out.add([value.encoded]);
    else if (isScalar(value) || workOf(value, ITEMS_PER_STEP) <= ITEMS_PER_STEP)
      this.#out.writer.anyUpTo(value, MAX_ANSWER_BYTES);
    else if (isSteps(value)) yield* this.#computed(value);
    else if (Array.isArray(value)) {
      this.#out.writer.array(value.length);
      yield* this.#items(value);
    } else {
      const names = namesOf(value as object);
      this.#out.writer.object(names.length);
      for (const name of names) {
        this.#out.writer.string(name);
        yield* this.#items([(value as Fields)[name]]);
      }
    }
  }

  /** Encodes items one after the other, and pauses after about ITEMS_PER_STEP small items. */
  *#items(items: readonly unknown[]): Steps<void> {
    for (const item of items) {
      const work = workOf(item, ITEMS_PER_STEP);
      if (work <= ITEMS_PER_STEP) this.#out.writer.anyUpTo(item, MAX_ANSWER_BYTES);
      else yield* this.#any(item);
      this.#untilPause -= work <= ITEMS_PER_STEP ? work : 1 + bytesOf(item) / BYTES_PER_ITEM;
      if (this.#untilPause > 0) continue;
      this.#untilPause = ITEMS_PER_STEP;
      this.#checkSizeAndSplit();
      yield;
    }
  }

  /**
   * Encodes a value or a list that is computed in steps (base/steps.ts). A yielded array is the next part of a list;
   * any other yield is a pause. If no array was yielded, the result is the generator's return value. The length of a
   * list is known only at its end, so its header is inserted afterwards, as a piece before the items.
   */
  *#computed(steps: Steps<unknown> | Batches<unknown>): Steps<void> {
    this.#out.endPiece();
    const firstPiece = this.#out.pieceCount;
    let listLength: number | undefined;
    try {
      let step = steps.next();
      for (; step.done !== true; step = steps.next()) {
        if (Array.isArray(step.value)) {
          listLength = (listLength ?? 0) + step.value.length;
          yield* this.#items(step.value);
        } else yield step.value as undefined;
      }
      if (listLength === undefined) return yield* this.#any(step.value);
    } finally {
      // Let the generator run its own cleanup if the encoding has failed or was cancelled.
      steps.return(undefined);
    }
    const header = new Writer();
    header.array(listLength);
    this.#out.endPiece();
    this.#out.insert(firstPiece, header.finish());
  }

  /** Ends the present piece if it is long enough. Errors: VALUE_TOO_LARGE for the value as a whole. */
  #checkSizeAndSplit(): void {
    checkAnswer(this.size);
    if (this.#out.writer.length >= PIECE_BYTES) this.#out.endPiece();
  }
}

/**
 * The work of encoding a value at once, counted in small items. The count ends as soon as it exceeds `max`. It is
 * infinite if the value contains a generator or an `EncodedValue`, which only the generators above can write.
 */
function workOf(value: unknown, max: number): number {
  if (typeof value === 'string') return 1 + value.length / BYTES_PER_ITEM;
  if (isScalar(value)) return 1;
  let work = 1;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length && work <= max; i++) work += workOf(value[i], max - work);
    return work;
  }
  if (EncodedValue.is(value) || isSteps(value)) return Number.POSITIVE_INFINITY;
  const names = namesOf(value as object);
  for (let i = 0; i < names.length && work <= max; i++)
    work += workOf((value as Fields)[names[i] as string], max - work);
  return work;
}

/** The length of a string or an `EncodedValue`, as an estimate of the cost of copying it; 0 for other items. */
function bytesOf(item: unknown): number {
  if (typeof item === 'string') return item.length;
  return EncodedValue.is(item) ? item.encoded.length : 0;
}

function isScalar(value: unknown): boolean {
  return typeof value !== 'object' || value === null || ArrayBuffer.isView(value);
}

/** Errors: VALUE_TOO_LARGE. */
export function checkAnswer(bytes: number): void {
  if (bytes <= MAX_ANSWER_BYTES) return;
  throw new MerganserError(
    'VALUE_TOO_LARGE',
    `the answer has more than the ${MAX_ANSWER_BYTES} bytes that one may have`,
  );
}
