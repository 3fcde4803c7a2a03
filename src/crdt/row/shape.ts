/**
 * The field names that rows share (row.ts). Shapes are interned for the whole thread, so that a state can name one by
 * a number in any `Slots`. They are never released; store/rows/row-policy.ts limits how many a writer introduces.
 *
 *   shape = for each name: its length in one byte, and its UTF-8
 */
import { isUtf8 } from '../../base/is-utf8.js';
import { fromUtf8 } from '../../base/text.js';

/** Up to this size, a map lists its fields in the order of their creation (store/indexes/containers.ts). */
export const MAX_ROW_FIELDS = 64;
export const MAX_SHAPE_BYTES = 1024;
export const MAX_NAME_BYTES = 127;

export interface Shape {
  readonly id: number;
  readonly bytes: Uint8Array;
  readonly names: readonly string[];
  readonly encodedNames: readonly Uint8Array[];
  readonly indexes: ReadonlyMap<string, number>;
}

const BY_ID: Shape[] = [];
const BY_HASH = new Map<number, Shape[]>();

export function shapeWithId(id: number): Shape {
  return BY_ID[id] as Shape;
}

export function findShape(source: Uint8Array, start: number, end: number): Shape | undefined {
  return BY_HASH.get(hashOf(source, start, end))?.find(({ bytes }) => isPartOf(bytes, source, start, end));
}

/** Undefined if no row can have these names. */
export function internShape(source: Uint8Array, start: number, end: number): Shape | undefined {
  if (start === end || end - start > MAX_SHAPE_BYTES) return undefined;
  return findShape(source, start, end) ?? addShape(source.slice(start, end));
}

export function indexOfName({ encodedNames }: Shape, source: Uint8Array, start: number, end: number): number {
  for (let i = 0; i < encodedNames.length; i++)
    if (isPartOf(encodedNames[i] as Uint8Array, source, start, end)) return i;
  return -1;
}

function addShape(bytes: Uint8Array): Shape | undefined {
  const encodedNames: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = bytes[at++] as number;
    const name = bytes.subarray(at, (at += length));
    if (length > MAX_NAME_BYTES || name.length < length || !isUtf8(name)) return undefined;
    encodedNames.push(name);
  }
  const names = encodedNames.map((name) => fromUtf8(name, 0, name.length));
  const indexes = new Map(names.map((name, i) => [name, i]));
  if (names.length > MAX_ROW_FIELDS || indexes.size < names.length || indexes.has('__proto__')) return undefined;
  const shape = { id: BY_ID.length, bytes, names, encodedNames, indexes };
  const hash = hashOf(bytes, 0, bytes.length);
  BY_ID.push(shape);
  BY_HASH.set(hash, [...(BY_HASH.get(hash) ?? []), shape]);
  return shape;
}

function isPartOf(bytes: Uint8Array, source: Uint8Array, start: number, end: number): boolean {
  if (bytes.length !== end - start) return false;
  for (let at = start; at < end; at++) if (bytes[at - start] !== source[at]) return false;
  return true;
}

/** FNV-1a, cut to a small integer. */
export function hashOf(source: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (source[at] as number), 0x01000193);
  return hash >>> 2;
}
