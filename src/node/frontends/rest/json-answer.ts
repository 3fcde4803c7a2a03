/**
 * Encodes the results of reads as JSON. Large results are encoded in steps, between which the node serves other
 * clients, and returned in pieces, so that they are never copied into a single text. The pieces, and the value
 * from which they are made, count towards the memory budget of connections meanwhile.
 *
 * JSON has no byte arrays, so they are written as `{"$bytes": …}`. A user's object that looks like such a special form
 * is *ambiguous*, and is escaped as `{"$object": …}`.
 */
import { isBytes } from '../../../base/byte-array.js';
import { Writer } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { isSteps, type Batches, type Steps } from '../../../base/steps.js';
import { namesOf } from '../../../base/wide-objects.js';
import { type Pieces, PIECE_BYTES, PieceWriter } from '../../../protocol/pieces.js';
import { checkAnswer } from '../../../protocol/value-encoder.js';
import { jsonPieces, stringify } from '../../../base/json/json-text.js';
import { isAmbiguous, OBJECT, toJson } from '../../../base/json/json-value.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { type Attempt, knownBytes } from '../../memory/read-pace.js';
import { itemsOf, openValue } from '../../../base/encoded-items.js';

/** The approximate number of characters that are encoded in one step. */
const STEP_CHARACTERS = 16 << 10;
/** The estimated length of any value, in addition to its string or byte content. */
const ITEM_CHARACTERS = 32;
/** The encoder flushes its buffered text and pauses once the text has this length. */
const FLUSHED_CHARACTERS = 1 << 10;
/** A negative result of `roomAfter`: the value must be encoded in steps. */
const NO_ROOM = -1;

/** The JSON of a short result; undefined if it must be encoded in steps. */
export function shortJson(value: unknown): string | undefined {
  return roomAfter(value, STEP_CHARACTERS) < 0 ? undefined : stringify(toJson(value));
}

/** Whether an encoded value is a scalar that fits `shortJson`. Decoding it is faster than converting it in steps. */
export function isShortScalar(value: EncodedValue): boolean {
  return !value.isNested && value.encoded.length <= STEP_CHARACTERS - ITEM_CHARACTERS;
}

/** Subtracts the approximate length of a value's JSON from `room`. Stops as soon as the result is negative. */
function roomAfter(value: unknown, room: number): number {
  let left = room - ITEM_CHARACTERS;
  if (typeof value === 'string' || isBytes(value)) return left - value.length;
  if (typeof value !== 'object' || value === null) return left;
  // The JSON length of a generator or an encoded value is unknown until it has been converted.
  if (isSteps(value) || EncodedValue.is(value)) return NO_ROOM;
  if (!Array.isArray(value) && namesOf(value).length * ITEM_CHARACTERS > left) return NO_ROOM;
  for (const item of Array.isArray(value) ? value : Object.values(value)) {
    if (left < 0) break;
    left = roomAfter(item, left);
  }
  return left;
}

/**
 * Encodes any result in steps. Errors: OVER_BUDGET, VALUE_TOO_LARGE, and those of the value's own steps.
 * @param value a value, or a generator that computes a value (`Steps`) or a list (`Batches`)
 * @param isMap whether the value is encoded, and if it is a list, has names and values that become one object
 */
export function encodeJson(memory: ConnectionMemory, value: unknown, isMap = false): Steps<Pieces> {
  return jsonAttempt(memory, value, isMap).steps;
}

/** Like `encodeJson`, but also reports the size so far, with which `ReadPace` applies backpressure to long answers. */
export function jsonAttempt(memory: ConnectionMemory, value: unknown, isMap = false): Attempt<Pieces> {
  const encoder = new JsonEncoder();
  const lowerBoundBytes = knownBytes(value);
  const fields = isMap ? itemsOf(value as EncodedValue) : undefined;
  const steps = fields === undefined ? encoder.encode(value) : encoder.encodeFields(fields);
  return {
    steps: memory.countSteps('an HTTP answer', () => encoder.size, steps),
    bytes: () => Math.max(lowerBoundBytes, encoder.size),
  };
}

/** Encodes one result. JSON accumulates in `#unflushed`, and `#flush` moves it to `#pieces` as UTF-8 bytes. */
class JsonEncoder {
  readonly #pieces = new PieceWriter();
  #unflushed = '';
  /**
   * The length of the large value that is being encoded. It counts towards `size`, because the encoder may hold the
   * only copy in memory: the store may have deleted the value or moved it to disk.
   */
  #valueBytes = 0;

  /** Errors: VALUE_TOO_LARGE, and those of the value's own steps. */
  *encode(value: unknown): Steps<Pieces> {
    yield* this.#writeValue(value);
    return this.#finish();
  }

  /** Encodes names and values as one object. Errors: as `encode`. */
  *encodeFields(pairs: Iterable<unknown>): Steps<Pieces> {
    let isFirst = true;
    // An object is ambiguous if `$bytes` or `$object` is its only field. So hold back a first field with such a name.
    // If a second field follows, both are written normally. Otherwise `#writeObject` escapes the object at the end.
    let ambiguousFirst: readonly [string, unknown] | undefined;
    for (const pair of pairs) {
      const [name, value] = openValue(pair) as readonly unknown[];
      const field = [openValue(name) as string, value] as const;
      if (ambiguousFirst !== undefined) yield* this.#writeField('{', ambiguousFirst);
      ambiguousFirst = isFirst && isAmbiguous([field[0]]) ? field : undefined;
      if (ambiguousFirst === undefined) yield* this.#writeField(isFirst ? '{' : ',', field);
      isFirst = false;
    }
    if (ambiguousFirst !== undefined) yield* this.#writeObject(Object.fromEntries([ambiguousFirst]));
    else this.#addText(isFirst ? '{}' : '}');
    return this.#finish();
  }

  *#writeField(separator: string, [name, value]: readonly [string, unknown]): Steps<void> {
    this.#addText(`${separator}${JSON.stringify(name)}:`);
    yield* this.#writeValue(value);
  }

  /** Ends the text with a line break, for terminals. */
  #finish(): Pieces {
    this.#addText('\n');
    this.#flush();
    return this.#pieces.take();
  }

  /** Bytes that the encoder holds. */
  get size(): number {
    return this.#pieces.size + this.#unflushed.length + this.#valueBytes;
  }

  *#writeValue(value: unknown): Steps<void> {
    const short = shortJson(value);
    if (short !== undefined) this.#addText(short);
    else if (isSteps(value)) yield* this.#writeGenerated(value);
    else if (EncodedValue.is(value)) yield* this.#writeEncoded(value);
    else if (typeof value === 'string' || isBytes(value)) {
      // Convert a long string or byte array to the store's binary encoding, which can be turned into JSON piece by
      // piece.
      const w = new Writer();
      w.any(value);
      yield* this.#writeEncoded(new EncodedValue(w.buffer));
    } else if (Array.isArray(value)) {
      this.#addText('[');
      yield* this.#writeItems(value, /* isFirst */ true);
      this.#addText(']');
    } else yield* this.#writeObject(value as Readonly<Record<string, unknown>>);
    if (this.#unflushed.length < FLUSHED_CHARACTERS) return;
    this.#flush();
    yield;
  }

  *#writeEncoded(value: EncodedValue): Steps<void> {
    this.#flush();
    this.#valueBytes = value.encoded.length;
    for (const piece of jsonPieces(value)) {
      this.#addBytes(piece);
      yield;
    }
    this.#valueBytes = 0;
  }

  *#writeObject(fields: Readonly<Record<string, unknown>>): Steps<void> {
    const names = namesOf(fields);
    // Escape an object that looks like a special form, such as `{"$bytes": …}`, by wrapping it in `{"$object": …}`.
    const isWrapped = isAmbiguous(names);
    if (isWrapped) this.#addText(`{"${OBJECT}":`);
    this.#addText('{');
    let separator = '';
    for (const name of names) {
      if (fields[name] === undefined) continue;
      yield* this.#writeField(separator, [name, fields[name]]);
      separator = ',';
    }
    this.#addText(isWrapped ? '}}' : '}');
  }

  /** Encodes the items of a list, or of a part of it. @param isFirst whether the list has no items before these */
  *#writeItems(items: readonly unknown[], isFirst: boolean): Steps<void> {
    for (const [i, item] of items.entries()) {
      if (i > 0 || !isFirst) this.#addText(',');
      yield* this.#writeValue(item);
    }
  }

  /**
   * Encodes the result of a generator. If the generator yields arrays, these are the parts of a list. Otherwise, its
   * return value is the result. All other yields are pauses, and are passed on.
   */
  *#writeGenerated(steps: Steps<unknown> | Batches<unknown>): Steps<void> {
    let isList = false;
    let isEmpty = true;
    try {
      for (;;) {
        const { done, value } = steps.next();
        if (done === true) {
          if (isList) this.#addText(']');
          else yield* this.#writeValue(value);
          return;
        }
        if (Array.isArray(value)) {
          if (!isList) this.#addText('[');
          isList = true;
          yield* this.#writeItems(value, isEmpty);
          if (value.length > 0) isEmpty = false;
          // Pause after each part, because even a part with few items can have taken long to compute.
          yield;
        } else yield value as undefined;
      }
    } finally {
      steps.return(undefined);
    }
  }

  #addText(text: string): void {
    this.#unflushed += text;
  }

  /** Adds the text so far to the pieces. Errors: VALUE_TOO_LARGE. */
  #flush(): void {
    this.#addBytes(Buffer.from(this.#unflushed));
    this.#unflushed = '';
  }

  /** Errors: VALUE_TOO_LARGE. */
  #addBytes(bytes: Uint8Array): void {
    this.#pieces.add([bytes]);
    if (this.#pieces.writer.length >= PIECE_BYTES) this.#pieces.endPiece();
    checkAnswer(this.#pieces.size);
  }
}
