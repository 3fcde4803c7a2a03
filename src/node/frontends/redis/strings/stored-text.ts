/**
 * Converts between the strings of Redis (`Text`) and the values in the store, for keys, fields and items alike.
 *
 * A stored value (`unknown`) has one of three forms:
 *
 *   a plain value       a string, bytes, or another JSON value
 *   an `EncodedValue`   not decoded yet, as `getInSteps` may return it. Only arrays and objects (`isNested`) are slow
 *                       to convert
 *   a generator         lists the elements of a set
 */
import { isUtf8 } from 'node:buffer';
import { LARGE_BYTES } from '../../../../base/encoded-items.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { finish, isSteps, ITEMS_PER_STEP, type Steps } from '../../../../base/steps.js';
import { decodeShort } from '../../../../base/text.js';
import { toStorable } from '../../../../base/value.js';
import { jsonPieces } from '../../../../store/export/json-text.js';
import { toJson } from '../../../../store/export/json-value.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';

/** A value up to this length needs no exact size check: even when encoded, it stays well below the limit. */
const ALWAYS_FITTING_BYTES = MAX_VALUE_BYTES / 2;

/** A string of Redis: any bytes. A JavaScript string stands for its UTF-8. */
export type Text = string | Uint8Array;

/** The value to store for these bytes: a string if they are valid UTF-8. `decodeShort` is a fast path for ASCII. */
export function storedValueOf(bytes: Uint8Array): Text {
  return decodeShort(bytes, 0, bytes.length) ?? (isUtf8(bytes) ? bytesOf(bytes).toString() : bytes);
}

/**
 * Checks all values of a request such as HSET, before the first is written. Errors: VALUE_TOO_LARGE.
 * @param step the distance between two values in the request
 */
export function checkValues(request: Request, first: number, step = 1): void {
  for (let i = first; i < request.count; i += step)
    if (request.length(i) > ALWAYS_FITTING_BYTES) checkSize(request.bytesAt(i));
}

/** Throws VALUE_TOO_LARGE if the store would refuse these bytes. */
export function checkSize(bytes: Uint8Array): void {
  toStorable(storedValueOf(bytes));
}

/** Converts the value of a register or field to the string that Redis clients receive. */
export function textOf(value: unknown): Text | undefined {
  if (EncodedValue.is(value)) return value.isNested ? finish(textInSteps(value)) : textOf(value.decode());
  if (value === undefined || typeof value === 'string' || value instanceof Uint8Array) return value;
  return JSON.stringify(toJson(value));
}

/** Like `textOf`, with pauses. `value` can also be a generator that lists the elements of a set. */
export function* textInSteps(value: unknown): Steps<Text | undefined> {
  if (!needsSteps(value)) return textOf(value);
  if (!EncodedValue.is(value)) return textOf(yield* value as Steps<unknown>);
  const pieces: Uint8Array[] = [];
  for (const piece of jsonPieces(value)) {
    pieces.push(piece);
    yield;
  }
  return Buffer.concat(pieces).toString();
}

/** Like `textInSteps` for each value. An absent one gives an empty text. */
export function* textsInSteps(values: readonly unknown[]): Steps<Text[]> {
  const texts: Text[] = [];
  for (const value of values) {
    const text = (needsSteps(value) ? yield* textInSteps(value) : textOf(value)) ?? '';
    texts.push(text);
    if (texts.length % ITEMS_PER_STEP === 0 || text.length > LARGE_BYTES) yield;
  }
  return texts;
}

/** Whether converting a value to a text can take long. */
export function needsSteps(value: unknown): boolean {
  return typeof value === 'object' && (EncodedValue.is(value) ? value.isNested : isSteps(value));
}

/** Replies with one value, in steps if it is long. Accepts the same values as `textInSteps`. */
export function replyValue(reply: ReplyWriter, value: unknown): Steps<void> | void {
  return needsSteps(value) ? replyInSteps(reply, value) : reply.bulk(textOf(value));
}

function* replyInSteps(reply: ReplyWriter, value: unknown): Steps<void> {
  reply.bulk(yield* textInSteps(value));
}

export function bytesOf(text: Text): Buffer {
  return typeof text === 'string' ? Buffer.from(text) : Buffer.from(text.buffer, text.byteOffset, text.length);
}
