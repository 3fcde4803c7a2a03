/**
 * The values and versions of a row (row.ts), which are encoded alike in memory and in messages. Live fields come first.
 *
 *   body    = for each live field: length, value; runs
 *   run     = number of fields, flagged if the number of versions follows; the versions of its first field
 *   version = index of the actor, flagged if it is live; distance below that actor's last dot; [time; [length, value]]
 *
 * In a *run*, each field has the versions of the one before, with the next dots. A time is the difference to the
 * previous one. Only a value that lost to a concurrent one lies within its version, and its run has a single field.
 */
import { assert } from '../../base/assert.js';
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { skipValue } from '../../base/value.js';
import type { VersionVector } from '../version-vector.js';
import { continues, type Field, isLiveField, newVersion, REMOVED_TIME, shownVersion, type Version } from './fields.js';
import type { FieldName } from './names.js';

/** No value of a row is so large that readers would leave it encoded. */
export const MAX_ROW_VALUE_BYTES = 1000;
/** From this length on, `set` is faster than a loop. */
const LONG_COPY_BYTES = 48;

/** A row apart from any storage. It is valid until the memory of its body changes. */
export interface EncodedRow {
  readonly names: readonly FieldName[];
  readonly liveCount: number;
  /** The actors, each with its last dot. */
  readonly actors: readonly number[];
  readonly dots: readonly number[];
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

const [body, stripped] = [new Writer(), new Writer()];

/** The result is valid until the next call. */
export function encodeFields(all: readonly Field[]): EncodedRow {
  const fields = liveFirst(all);
  const names: FieldName[] = [];
  const actors: number[] = [];
  const dots: number[] = [];
  let index = 0;
  for (const { name, versions } of fields) {
    names.push(name);
    for (const { actor, dot } of versions) {
      if (index === actors.length || actors[index] !== actor) index = actors.indexOf(actor);
      if (index < 0) index = actors.push(actor) - 1;
      if (index === dots.length || dot > (dots[index] as number)) dots[index] = dot;
    }
  }
  body.restart();
  const liveCount = writeValues(fields);
  writeRuns(fields, actors, dots);
  return { names, liveCount, actors, dots, bytes: body.buffer, start: 0, end: body.length };
}

/**
 * `encodeFields` for fields that one operation has written or removed.
 * @param all has the dot of the last field, and the lengths and values of all of them
 */
export function encodeRun(names: readonly FieldName[], all: Version): EncodedRow {
  const { actor, dot, time } = all;
  const isLive = time !== REMOVED_TIME;
  body.restart();
  appendBytes(body, all.bytes, all.start, all.end);
  body.uint(withFlag(names.length, false));
  body.uint(withFlag(0, isLive));
  body.uint(names.length - 1);
  if (isLive) body.int(time);
  const liveCount = isLive ? names.length : 0;
  return { names, liveCount, actors: [actor], dots: [dot], bytes: body.buffer, start: 0, end: body.length };
}

/** Reverses `encodeRun`. */
export function runIn(row: EncodedRow): Version {
  const r = readerAt(row.bytes, row.start);
  skipValues(r, row.liveCount);
  const all = newVersion(
    row.actors[0] as number,
    row.dots[0] as number,
    REMOVED_TIME,
    row.bytes,
    row.start,
    r.position,
  );
  readRuns(row, r, (count, [first]) => {
    assert(count === row.names.length, 'one operation has changed all fields');
    all.time = (first as Version).time;
  });
  return all;
}

function liveFirst(fields: readonly Field[]): readonly Field[] {
  let hasRemoved = false;
  for (const field of fields) {
    if (!isLiveField(field)) hasRemoved = true;
    else if (hasRemoved) return [...fields.filter(isLiveField), ...fields.filter((one) => !isLiveField(one))];
  }
  return fields;
}

/** Returns their number. Values that were neighbours are copied together, with the lengths between them. */
function writeValues(fields: readonly Field[]): number {
  let count = 0;
  while (count < fields.length && isLiveField(fields[count] as Field)) {
    const first = shownVersion(fields[count++] as Field);
    let { end } = first;
    for (; count < fields.length; count++) {
      const next = shownVersion(fields[count] as Field);
      const length = next.end - next.start;
      const isNeighbour = next.bytes === first.bytes && next.start === end + 1 && next.bytes[end] === length;
      if (next.time === REMOVED_TIME || length > 127 || !isNeighbour) break;
      end = next.end;
    }
    body.uint(first.end - first.start);
    appendBytes(body, first.bytes, first.start, end);
  }
  return count;
}

function writeRuns(fields: readonly Field[], actors: readonly number[], dots: readonly number[]): void {
  let lastTime = 0;
  for (let from = 0, to = 1; from < fields.length; from = to++) {
    const first = fields[from] as Field;
    const { versions } = first;
    const hasConflict = versions.length > 1 && (versions[1] as Version).time !== REMOVED_TIME;
    if (!hasConflict) while (to < fields.length && continues(first, fields[to] as Field, to - from)) to++;
    body.uint(withFlag(to - from, versions.length > 1));
    if (versions.length > 1) body.uint(versions.length);
    for (const version of versions) {
      const index = actors.indexOf(version.actor);
      body.uint(withFlag(index, version.time !== REMOVED_TIME));
      body.uint((dots[index] as number) - version.dot);
      if (version.time === REMOVED_TIME) continue;
      body.int(version.time - lastTime);
      lastTime = version.time;
      if (version !== versions[0]) writeValueOf(version, body);
    }
  }
}

export function writeValueOf({ bytes, start, end }: Version, w: Writer): void {
  w.uint(end - start);
  appendBytes(w, bytes, start, end);
}

export function appendBytes(w: Writer, bytes: Uint8Array, start: number, end: number): void {
  if (end - start >= LONG_COPY_BYTES) return w.rest(bytes.subarray(start, end));
  let to = w.extend(end - start);
  const { buffer } = w;
  for (let at = start; at < end; at++) buffer[to++] = bytes[at] as number;
}

/** The fields refer to the bytes of the row. */
export function fieldsIn(row: EncodedRow): Field[] {
  const r = readerAt(row.bytes, row.start);
  const { bytes, names } = row;
  const fields: Field[] = [];
  let at = r.position;
  skipValues(r, row.liveCount);
  readRuns(row, r, (count, ofFirst) => {
    for (let i = 0; i < count; i++) {
      const { actor, dot, time } = ofFirst[0] as Version;
      const shown = newVersion(actor, dot + i, time, bytes);
      if (time !== REMOVED_TIME) {
        let length = bytes[at++] as number;
        if (length > 127) length = (length & 127) | ((bytes[at++] as number) << 7);
        shown.start = at;
        shown.end = at += length;
      }
      const versions = [shown];
      for (let v = 1; v < ofFirst.length; v++) {
        const other = ofFirst[v] as Version;
        versions.push(newVersion(other.actor, other.dot + i, other.time, bytes, other.start, other.end));
      }
      fields.push({ name: names[fields.length] as FieldName, versions });
    }
  });
  return fields;
}

/** Whether `context` covers none of the versions. */
export function isNewTo(row: EncodedRow, context: VersionVector): boolean {
  const r = readerAt(row.bytes, row.start);
  let isBeyond = true;
  skipValues(r, row.liveCount);
  readRuns(row, r, (_, versions) => {
    for (const { actor, dot } of versions) isBeyond &&= dot > context.get(actor);
  });
  return isBeyond;
}

/** Passes over the body of a received row. Errors: MALFORMED_MESSAGE. */
export function checkBody(row: Omit<EncodedRow, 'bytes' | 'start' | 'end'>, r: Reader): void {
  for (let i = 0; i < row.liveCount; i++) checkValue(r);
  readRuns(row, r, () => undefined);
}

/** For a received row whose values no merge will copy. The result is valid until the next call. */
export function withoutValues(row: EncodedRow): EncodedRow {
  const r = readerAt(row.bytes, row.start);
  skipValues(r, row.liveCount);
  stripped.restart();
  for (let i = 0; i < row.liveCount; i++) stripped.uint(0);
  appendBytes(stripped, row.bytes, r.position, row.end);
  return { ...row, bytes: stripped.buffer, start: 0, end: stripped.length };
}

export function readerAt(bytes: Uint8Array, position: number): Reader {
  const r = new Reader(bytes);
  r.position = position;
  return r;
}

/** Passes over a length and a value, and returns where the value begins. Errors: MALFORMED_MESSAGE. */
export function checkValue(r: Reader): number {
  const lengthAt = r.position;
  const length = r.uint();
  const start = r.position;
  if (start - lengthAt > 2 || length > MAX_ROW_VALUE_BYTES) malformed('is too long');
  skipValue(r);
  if (r.position !== start + length) malformed('has a value of the wrong length');
  return start;
}

function skipValues(r: Reader, count: number): void {
  for (let i = 0; i < count; i++) r.skipBytes(MAX_ROW_VALUE_BYTES);
}

function readRuns(
  { actors, dots, liveCount, names }: Omit<EncodedRow, 'bytes' | 'start' | 'end'>,
  r: Reader,
  visit: (count: number, ofFirst: readonly Version[]) => void,
): void {
  let lastTime = 0;
  for (let done = 0; done < names.length;) {
    const header = r.uint();
    const count = withoutFlag(header);
    const versions: Version[] = [];
    for (let left = hasFlag(header) ? r.count(2) : 1; left > 0; left--) {
      const code = r.uint();
      const actor = actors[withoutFlag(code)] ?? malformed('has an unknown actor');
      const distance = r.uint();
      const version = newVersion(actor, (dots[withoutFlag(code)] as number) - distance, REMOVED_TIME);
      if (version.dot < 1 || distance < count - 1) malformed('has a dot out of range');
      for (const other of versions) if (other.actor === actor) malformed('has an actor twice');
      if (hasFlag(code)) {
        version.time = lastTime += r.int();
        if (lastTime < FIRST_TIMESTAMP || !Number.isSafeInteger(lastTime)) malformed('has no time');
      }
      if (hasFlag(code) && versions.length > 0) {
        if (count > 1 || version.time > (versions.at(-1) as Version).time) malformed('has versions out of order');
        version.start = checkValue(r);
        version.end = r.position;
      }
      versions.push(version);
    }
    const isLive = (versions[0] ?? malformed('has a field without a version')).time !== REMOVED_TIME;
    const fits = isLive ? done + count <= liveCount : done >= liveCount && done + count <= names.length;
    if (count === 0 || !fits) malformed('has a run of the wrong length');
    visit(count, versions);
    done += count;
  }
}

export function malformed(problem: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', `a row ${problem}`);
}
