/**
 * Encodes the results of reads as JSON. Large results are encoded in steps, between which the node serves other
 * clients, and returned in pieces, so that they are never copied into a single text. The pieces, and the value
 * from which they are made, count towards the memory budget of connections meanwhile.
 *
 * JSON has no byte arrays, so they are written as `{"$bytes": …}`. A user's object that looks like such a special form
 * is *ambiguous*, and is escaped as `{"$object": …}`.
 */
import { isBytes, joinBytes } from '../../../base/byte-array.js';
import { Writer } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { isSteps, type Batches, ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { strictText, utf8 } from '../../../base/text.js';
import { namesOf } from '../../../base/wide-objects.js';
import type { Pieces } from '../../../protocol/pieces.js';
import { checkAnswer } from '../../../protocol/value-encoder.js';
import { jsonPieces, stringify } from '../../../base/json/json-text.js';
import { isAmbiguous, OBJECT, toJson } from '../../../base/json/json-value.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import { type Attempt, knownBytes } from '../../memory/read-pace.js';

/** The approximate number of characters that are encoded in one step. */
const STEP_CHARACTERS = 16 << 10;
/** The estimated length of any value, in addition to its string or byte content. */
const ITEM_CHARACTERS = 32;
/** The encoder flushes its buffered text and pauses once the text has this length. */
const FLUSHED_CHARACTERS = 4 << 10;
/** Shorter pieces of encoded values are joined with the text around them. */
const OWN_PIECE_BYTES = 4 << 10;

/**
 * The JSON of a short result; undefined if it must be encoded in steps.
 * @param isMap as for `encodeJson`
 */
export function shortJson(value: unknown, isMap = false): string | undefined {
  if (EncodedValue.is(value) && value.encoded.length < OWN_PIECE_BYTES)
    return strictText(joinBytes([...jsonPieces(value, isMap)]));
  const survey = new Survey();
  if (!survey.fits(value)) return undefined;
  return survey.isPlain ? JSON.stringify(value) : stringify(toJson(value));
}

/** Whether an encoded value is a scalar that fits `shortJson`. Decoding it is faster than converting it in steps. */
export function isShortScalar(value: EncodedValue): boolean {
  return !value.isNested && value.encoded.length <= STEP_CHARACTERS - ITEM_CHARACTERS;
}

/** One walk through a value, which ends as soon as its JSON is too long for one step. */
class Survey {
  /** Whether `JSON.stringify` alone is right: the value has no special form, and no number that it would change. */
  isPlain = true;
  #room = STEP_CHARACTERS;

  fits(value: unknown): boolean {
    this.#room -= ITEM_CHARACTERS;
    if (typeof value === 'string') this.#room -= value.length;
    else if (typeof value === 'number') this.isPlain &&= Number.isFinite(value) && !Object.is(value, -0);
    else if (Array.isArray(value)) {
      for (let i = 0; i < value.length; i++) if (!this.fits(value[i])) return false;
    } else if (typeof value === 'object' && value !== null) return this.#fitsObject(value);
    return this.#room >= 0;
  }

  #fitsObject(object: object): boolean {
    if (Object.getPrototypeOf(object) !== Object.prototype) {
      this.isPlain = false;
      if (isBytes(object)) return (this.#room -= object.length) >= 0;
      // The JSON length of a generator or an encoded value is unknown until it has been converted.
      if (isSteps(object) || EncodedValue.is(object)) return false;
    }
    const names = namesOf(object);
    if (names.length * ITEM_CHARACTERS > this.#room) return false;
    if (isAmbiguous(names)) this.isPlain = false;
    return Object.values(object).every((field) => this.fits(field));
  }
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
  const steps = encoder.encode(value, isMap);
  return {
    steps: memory.countSteps('an HTTP answer', () => encoder.size, steps),
    bytes: () => Math.max(lowerBoundBytes, encoder.size),
  };
}

/** Encodes one result. JSON accumulates in `#unflushed`, and `#flush` moves it to `#pieces` as UTF-8 bytes. */
class JsonEncoder {
  readonly #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #unflushed = '';
  /**
   * The length of the large value that is being encoded. It counts towards `size`, because the encoder may hold the
   * only copy in memory: the store may have deleted the value or moved it to disk.
   */
  #valueBytes = 0;

  /** Errors: VALUE_TOO_LARGE, and those of the value's own steps. */
  *encode(value: unknown, isMap: boolean): Steps<Pieces> {
    yield* isMap ? this.#writeEncoded(value as EncodedValue, isMap) : this.#writeValue(value);
    // Ends the text with a line break, for terminals.
    this.#addText('\n');
    this.#flush();
    this.#piecesBytes = 0;
    return this.#pieces.splice(0);
  }

  /** Bytes that the encoder holds. */
  get size(): number {
    return this.#piecesBytes + this.#unflushed.length + this.#valueBytes;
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
    if (this.#flushIfLong()) yield;
  }

  *#writeEncoded(value: EncodedValue, isMap = false): Steps<void> {
    this.#valueBytes = value.encoded.length;
    for (const piece of jsonPieces(value, isMap)) {
      if (piece.length < OWN_PIECE_BYTES) this.#addText(strictText(piece));
      else {
        this.#flush();
        this.#addPiece(piece);
      }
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
      this.#addText(`${separator}${JSON.stringify(name)}:`);
      yield* this.#writeValue(fields[name]);
      separator = ',';
    }
    this.#addText(isWrapped ? '}}' : '}');
  }

  /** Encodes the items of a list, or of a part of it. @param isFirst whether the list has no items before these */
  *#writeItems(items: readonly unknown[], isFirst: boolean): Steps<void> {
    for (let from = 0; from < items.length; from += ITEMS_PER_STEP) {
      const group = items.slice(from, from + ITEMS_PER_STEP);
      if (from > 0 || !isFirst) this.#addText(',');
      // One call of `JSON.stringify` for the whole group, without its brackets.
      const short = shortJson(group)?.slice(1, -1);
      if (short !== undefined) this.#addText(short);
      else
        for (const [i, item] of group.entries()) {
          if (i > 0) this.#addText(',');
          yield* this.#writeValue(item);
        }
      if (this.#flushIfLong()) yield;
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

  /** Returns whether it has flushed, after which the caller pauses. */
  #flushIfLong(): boolean {
    const isLong = this.#unflushed.length >= FLUSHED_CHARACTERS;
    if (isLong) this.#flush();
    return isLong;
  }

  /** Adds the text so far to the pieces. Errors: VALUE_TOO_LARGE. */
  #flush(): void {
    if (this.#unflushed !== '') this.#addPiece(utf8(this.#unflushed));
    this.#unflushed = '';
  }

  /** Errors: VALUE_TOO_LARGE. */
  #addPiece(piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#piecesBytes += piece.length;
    checkAnswer(this.#piecesBytes);
  }
}
