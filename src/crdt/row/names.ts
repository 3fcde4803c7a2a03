/**
 * The field names of rows (row.ts). Each `Slots` has a table that numbers the names of its rows, and counts their uses.
 * Names can be data, such as ids, so the table is bounded. A row spells out the names that have no number.
 */
import { isUtf8 } from '../../base/is-utf8.js';
import { fromUtf8, ownText, utf8 } from '../../base/text.js';

export const MAX_NAME_BYTES = 127;
/** The code of a name that is spelled out. */
export const SPELLED = 0;
export const MAX_CODES = 2048;
/** Beyond this many names, only those get a code that recur. */
const FEW_CODES = 512;
const RECURRENCES = 16;
const CACHED_NAMES = 2048;

/** Compare names by `text`, because two objects can stand for one. */
export interface FieldName {
  readonly text: string;
  readonly bytes: Uint8Array;
  /** How often the cache was emptied before it got this object. Within one period, a name has one object. */
  readonly period: number;
  /** Scratch space for finding duplicates. */
  mark: number;
  /** Its code in the last table that was asked, which spares most look-ups. */
  lastCode: number;
}

/** The names that a message has defined so far. */
export interface MessageNames {
  readonly length: number;
  at(index: number): FieldName | undefined;
  push(name: FieldName): unknown;
}

const BY_TEXT = new Map<string, FieldName>();
const BY_HASH = Array.from<FieldName | undefined>({ length: CACHED_NAMES });
let period = 0;

/** Undefined if no row can have this name. */
export function nameOf(text: string): FieldName | undefined {
  const known = BY_TEXT.get(text);
  if (known !== undefined || text.length > MAX_NAME_BYTES || text === '__proto__') return known;
  const bytes = utf8(text);
  if (bytes.length > MAX_NAME_BYTES || fromUtf8(bytes) !== text) return undefined;
  if (BY_TEXT.size === CACHED_NAMES) {
    BY_TEXT.clear();
    BY_HASH.fill(undefined);
    period++;
  }
  const name = { text: ownText(text), bytes, period, mark: 0, lastCode: SPELLED };
  BY_TEXT.set(name.text, name);
  return name;
}

/** Like `nameOf`, for bytes. */
export function nameIn(source: Uint8Array, start: number, end: number): FieldName | undefined {
  if (end - start > MAX_NAME_BYTES) return undefined;
  // FNV-1a.
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (source[at] as number), 0x01000193);
  const place = (hash >>> 8) % CACHED_NAMES;
  const known = BY_HASH[place];
  if (known !== undefined && isSameBytes(known.bytes, 0, known.bytes.length, source, start, end)) return known;
  return isUtf8(source, start, end) ? (BY_HASH[place] = nameOf(fromUtf8(source, start, end))) : undefined;
}

export function isSameBytes(
  a: Uint8Array,
  from: number,
  to: number,
  b: Uint8Array,
  start: number,
  end: number,
): boolean {
  if (to - from !== end - start) return false;
  for (let at = start; at < end; at++) if (a[from + at - start] !== b[at]) return false;
  return true;
}

let lastMark = 0;

export function areDistinct(names: readonly FieldName[]): boolean {
  const mark = ++lastMark;
  for (const name of names) {
    if (name.period !== period) return new Set(names.map(({ text }) => text)).size === names.length;
    if (name.mark === mark) return false;
    name.mark = mark;
  }
  return true;
}

export class NameTable {
  /** By code. */
  readonly #names: (FieldName | undefined)[] = [undefined];
  readonly #uses: number[] = [0];
  readonly #codes = new Map<string, number>();
  /** Codes that have lost their last use. They keep their names until others need them. */
  readonly #unused = new Set<number>();
  readonly #sightings = new Map<string, number>();

  /** The number of codes that rows use. */
  get size(): number {
    return this.#codes.size - this.#unused.size;
  }

  nameWith(code: number): FieldName {
    return this.#names[code] as FieldName;
  }

  /** Even a name that has a code may be spelled out in older rows. */
  codeOf(text: string): number | undefined {
    return this.#codes.get(text);
  }

  /** Returns a code for one more use of the name, or SPELLED. */
  acquire(name: FieldName): number {
    if (this.#names[name.lastCode] !== name) name.lastCode = this.#codes.get(name.text) ?? this.#add(name);
    const code = name.lastCode;
    if (code !== SPELLED) this.countUse(code, 1);
    return code;
  }

  countUse(code: number, change: 1 | -1): void {
    const before = this.#uses[code] as number;
    this.#uses[code] = before + change;
    if (before === 0) this.#unused.delete(code);
    else if (before + change === 0) this.#unused.add(code);
  }

  #add(name: FieldName): number {
    if (this.size >= MAX_CODES || (this.size >= FEW_CODES && !this.#recurs(name.text))) return SPELLED;
    const [code = this.#names.length] = this.#unused;
    const previous = this.#names[code];
    if (previous !== undefined) this.#codes.delete(previous.text);
    this.#names[code] = name;
    this.#uses[code] = 0;
    this.#codes.set(name.text, code);
    return code;
  }

  #recurs(text: string): boolean {
    const sightings = 1 + (this.#sightings.get(text) ?? 0);
    if (this.#sightings.size === MAX_CODES) this.#sightings.clear();
    this.#sightings.set(text, sightings);
    return sightings >= RECURRENCES;
  }
}
