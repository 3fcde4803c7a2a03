/**
 * Shortens the values of a log by front coding. The entries of one log are usually objects with the same fields, so the
 * log keeps the fields of one of them as its *template*, as a Redis stream does with its master entry. A packed value is:
 *
 *   PACKED · length of the value · number of fields · for each field:
 *     the number of bytes with which the template's field begins too, and the other bytes with their length
 *
 * A field includes its name. Example: beside `to: '+15550001'`, the field `to: '+15550987'` takes 5 bytes instead of 14.
 * Packed values exist in memory and in transfers between nodes, but not in files.
 */
import { ANY_OBJECT, type Writer } from '../../base/bytes.js';
import { endOfValue, LARGE_BYTES } from '../../base/encoded-items.js';

/** For each field, its length and its bytes, as character codes: a string is V8's smallest array of bytes. */
export type Template = string;
export const NO_TEMPLATE: Template = '';
/** No kind of value has this number. */
export const PACKED = 0;

/** Counts and lengths up to this take one byte in all encodings. */
export const MAX_SHORT = 127;
export const MAX_SHARED_BYTES = 48;

/** The value is the valid encoding [start, end) of `source`, here and below. */
function isPackable(source: Uint8Array, start: number, end: number): boolean {
  return source[start] === ANY_OBJECT && (source[start + 1] as number) <= MAX_SHORT && end - start < LARGE_BYTES;
}

/** Negative for a field with a long name. */
function endOfField(source: Uint8Array, at: number, end: number): number {
  const nameLength = source[at] as number;
  return nameLength > MAX_SHORT ? -1 : endOfValue(source, at + 1 + nameLength, end, 0);
}

export function templateOf(source: Uint8Array, start: number, end: number): Template {
  if (!isPackable(source, start, end)) return NO_TEMPLATE;
  const codes: number[] = [];
  for (let at = start + 2; at < end;) {
    const next = endOfField(source, at, end);
    if (next < 0) return NO_TEMPLATE;
    const length = Math.min(next - at, MAX_SHARED_BYTES);
    codes.push(length);
    for (let i = 0; i < length; i++) codes.push(source[at + i] as number);
    at = next;
  }
  return String.fromCharCode(...codes);
}

/** Replaces the content of the writer with the packed value. Returns false if that saves nothing. */
export function pack(w: Writer, template: Template, source: Uint8Array, start: number, end: number): boolean {
  if (!isPackable(source, start, end)) return false;
  w.restart();
  w.byte(PACKED);
  w.uint(end - start);
  w.byte(source[start + 1] as number);
  for (let at = start + 2, field = 0; at < end;) {
    const next = endOfField(source, at, end);
    if (next < 0) return false;
    const length = field < template.length ? template.charCodeAt(field++) : 0;
    const most = Math.min(length, next - at);
    let shared = 0;
    while (shared < most && source[at + shared] === template.charCodeAt(field + shared)) shared++;
    field += length;
    at += shared;
    w.uint(shared);
    w.uint(next - at);
    let to = w.extend(next - at);
    for (const { buffer } = w; at < next;) buffer[to++] = source[at++] as number;
  }
  return w.length < end - start;
}

/** The length that the packed value at `start` had. */
export function unpackedLength(source: Uint8Array, start: number): number {
  return lengthAt(source, start + 1);
}

/** Reads a varint of one or two bytes. */
export function lengthAt(source: Uint8Array, at: number): number {
  const low = source[at] as number;
  return low <= MAX_SHORT ? low : (low & MAX_SHORT) + ((source[at + 1] as number) << 7);
}

export function endOfLength(source: Uint8Array, at: number): number {
  return at + ((source[at] as number) <= MAX_SHORT ? 1 : 2);
}

/** Appends the value that is packed in [start, end). */
export function unpack(w: Writer, template: Template, source: Uint8Array, start: number, end: number): void {
  let to = w.extend(unpackedLength(source, start));
  let at = endOfLength(source, start + 1);
  const { buffer } = w;
  buffer[to++] = ANY_OBJECT;
  buffer[to++] = source[at++] as number;
  for (let field = 0; at < end;) {
    for (let i = 1, shared = source[at++] as number; i <= shared; i++) buffer[to++] = template.charCodeAt(field + i);
    if (field < template.length) field += 1 + template.charCodeAt(field);
    const rest = lengthAt(source, at);
    at = endOfLength(source, at);
    for (const next = at + rest; at < next;) buffer[to++] = source[at++] as number;
  }
}

export function writeTemplate(w: Writer, template: Template): void {
  w.uint(template.length);
  for (let i = 0; i < template.length; i++) w.byte(template.charCodeAt(i));
}
