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
import { isLiveField, newVersion, REMOVED_TIME, shownVersion, type Version } from './fields.js';
import type { FieldName } from './names.js';
import { continues, endOfValues, type Run, splitIntoFields, startOfValue } from './runs.js';

/** No value of a row is so large that readers would leave it encoded. */
export const MAX_ROW_VALUE_BYTES = 1000;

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

type RowHead = Omit<EncodedRow, 'bytes' | 'start' | 'end'>;

const [body, stripped] = [new Writer(), new Writer()];

/** The result is valid until the next call. @param all at least one run */
export function encodeRuns(all: readonly Run[]): EncodedRow {
  const list = liveFirst(all);
  const names: FieldName[] = [];
  const first = shownVersion(list[0] as Run);
  const actors = [first.actor];
  const dots = [first.dot];
  let [liveCount, index] = [0, 0];
  body.restart();
  for (const run of list) {
    const { count, versions } = run;
    names.push(run.name);
    for (let i = 1; i < count; i++) names.push(run.names[run.index + i] as FieldName);
    for (const { actor, dot } of versions) {
      if (actors[index] !== actor) index = actors.indexOf(actor);
      if (index < 0) index = actors.push(actor) - 1;
      if (index === dots.length || dot + count - 1 > (dots[index] as number)) dots[index] = dot + count - 1;
    }
    const shown = shownVersion(run);
    if (shown.time === REMOVED_TIME) continue;
    liveCount += count;
    body.uint(shown.end - shown.start);
    body.append(shown.bytes, shown.start, count === 1 ? shown.end : run.end);
  }
  writeRuns(list, actors, dots);
  return { names, liveCount, actors, dots, bytes: body.buffer, start: 0, end: body.length };
}

/**
 * `encodeRuns` for fields that one operation has written or removed.
 * @param all has the dot of the last field, and the lengths and values of all of them
 */
export function encodeRun(names: readonly FieldName[], all: Version): EncodedRow {
  const { actor, dot, time } = all;
  const isLive = time !== REMOVED_TIME;
  body.restart();
  body.append(all.bytes, all.start, all.end);
  body.uint(withFlag(names.length, false));
  body.uint(withFlag(0, isLive));
  body.uint(names.length - 1);
  if (isLive) body.int(time);
  const liveCount = isLive ? names.length : 0;
  return { names, liveCount, actors: [actor], dots: [dot], bytes: body.buffer, start: 0, end: body.length };
}

/** Reverses `encodeRun`. */
export function runIn(row: EncodedRow): Version {
  const r = readerOfRuns(row);
  const all = newVersion(
    row.actors[0] as number,
    row.dots[0] as number,
    REMOVED_TIME,
    row.bytes,
    row.start,
    r.position,
  );
  runs.open(row, r).next();
  assert(runs.count === row.names.length, 'one operation has changed all fields');
  all.time = runs.version(0).time;
  return all;
}

function liveFirst(list: readonly Run[]): readonly Run[] {
  let hasRemoved = false;
  for (const run of list) {
    if (!isLiveField(run)) hasRemoved = true;
    else if (hasRemoved) return [...list.filter(isLiveField), ...list.filter((one) => !isLiveField(one))];
  }
  return list;
}

/** Joins the runs that continue each other. */
function writeRuns(list: readonly Run[], actors: readonly number[], dots: readonly number[]): void {
  let lastTime = 0;
  for (let next = 0; next < list.length;) {
    const first = list[next++] as Run;
    const { versions } = first;
    const hasConflict = versions.length > 1 && (versions[1] as Version).time !== REMOVED_TIME;
    let { count } = first;
    if (!hasConflict)
      while (next < list.length && continues(first, list[next] as Run, count)) count += (list[next++] as Run).count;
    body.uint(withFlag(count, versions.length > 1));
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
  w.append(bytes, start, end);
}

/**
 * The runs refer to the bytes of the row.
 * @param known if given, only the fields with a version that it does not cover
 */
export function runsIn(row: EncodedRow, known?: VersionVector): Run[] {
  const { bytes, names } = row;
  const list: Run[] = [];
  let end = row.start;
  for (openRuns(row); runs.next();) {
    const skipped = known === undefined ? 0 : Math.max(0, runs.fieldsCoveredBy(known));
    const [index, count] = [runs.first + skipped, runs.count - skipped];
    const { actor, dot, time } = runs.version(0);
    const isLive = time !== REMOVED_TIME;
    const at = isLive ? endOfValues(bytes, end, skipped) : end;
    if (isLive) end = endOfValues(bytes, at, count);
    if (count === 0) continue;
    const shown = newVersion(actor, dot + skipped, time, bytes, at, at);
    if (isLive) {
      shown.start = startOfValue(bytes, at);
      shown.end = endOfValues(bytes, at, 1);
    }
    const versions = [shown];
    for (let v = 1; v < runs.versionCount; v++) {
      const other = runs.version(v);
      versions.push(newVersion(other.actor, other.dot + skipped, other.time, bytes, other.start, other.end));
    }
    list.push({ name: names[index] as FieldName, versions, count, names, index, end });
  }
  return list;
}

/** Each field as a run of its own. */
export function fieldsIn(row: EncodedRow): Run[] {
  return splitIntoFields(runsIn(row));
}

/** The names of the fields to which `actor` has given a value after its dot `dot`. */
export function namesWrittenAfter(row: EncodedRow, actor: number, dot: number): string[] {
  const written: string[] = [];
  for (openRuns(row); runs.next();)
    for (let v = 0; v < runs.versionCount; v++) {
      const version = runs.version(v);
      if (version.actor !== actor || version.time === REMOVED_TIME) continue;
      for (let i = Math.max(0, dot + 1 - version.dot); i < runs.count; i++)
        written.push((row.names[runs.first + i] as FieldName).text);
    }
  return written;
}

/** Whether `context` covers none of the versions. */
export function isNewTo(row: EncodedRow, context: VersionVector): boolean {
  for (openRuns(row); runs.next();)
    for (let v = 0; v < runs.versionCount; v++) {
      const { actor, dot } = runs.version(v);
      if (dot <= context.get(actor)) return false;
    }
  return true;
}

/** Passes over the body of a received row. Errors: MALFORMED_MESSAGE. */
export function checkBody(row: RowHead, r: Reader): void {
  for (let i = 0; i < row.liveCount; i++) checkValue(r);
  for (runs.open(row, r); runs.next(););
}

/** For a received row whose values no merge will copy. The result is valid until the next call. */
export function withoutValues(row: EncodedRow): EncodedRow {
  stripped.restart();
  for (let i = 0; i < row.liveCount; i++) stripped.uint(0);
  stripped.append(row.bytes, endOfValues(row.bytes, row.start, row.liveCount), row.end);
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

function readerOfRuns({ bytes, start, liveCount }: EncodedRow): Reader {
  return readerAt(bytes, endOfValues(bytes, start, liveCount));
}

function openRuns(row: EncodedRow): void {
  runs.open(row, readerOfRuns(row));
}

/** Reads and checks the runs of a row in place. All users share one reader, so that reading allocates nothing. */
class RunReader {
  /** The index of the run's first field, and the number of its fields. */
  first = 0;
  count = 0;
  versionCount = 0;
  readonly #versions: Version[] = [];
  #row: RowHead | undefined;
  #r: Reader | undefined;
  #lastTime = 0;

  /** @param r is before the first run */
  open(row: RowHead, r: Reader): this {
    this.#row = row;
    this.#r = r;
    this.first = this.count = this.#lastTime = 0;
    return this;
  }

  /** A version of the run's first field, without its bytes. It is valid until the next run. */
  version(index: number): Readonly<Version> {
    return this.#versions[index] as Version;
  }

  /** The number of fields at the start of the run whose versions are all covered. */
  fieldsCoveredBy(context: VersionVector): number {
    let covered = this.count;
    for (let v = 0; v < this.versionCount; v++) {
      const { actor, dot } = this.version(v);
      covered = Math.min(covered, context.get(actor) + 1 - dot);
    }
    return covered;
  }

  /** Moves to the next run. Returns false after the last one. Errors: MALFORMED_MESSAGE. */
  next(): boolean {
    const { liveCount, names } = this.#row as RowHead;
    const r = this.#r as Reader;
    const first = (this.first += this.count);
    if (first >= names.length) {
      // The reader would keep a whole message in memory.
      this.#r = this.#row = undefined;
      return false;
    }
    const header = r.uint();
    const count = (this.count = withoutFlag(header));
    this.versionCount = hasFlag(header) ? r.count(2) : 1;
    if (this.versionCount === 0) malformed('has a field without a version');
    for (let v = 0; v < this.versionCount; v++) this.#readVersion(r, v);
    const isLive = this.version(0).time !== REMOVED_TIME;
    const fits = isLive ? first + count <= liveCount : first >= liveCount && first + count <= names.length;
    if (count === 0 || !fits) malformed('has a run of the wrong length');
    return true;
  }

  #readVersion(r: Reader, index: number): void {
    const { actors, dots } = this.#row as RowHead;
    const code = r.uint();
    const actor = actors[withoutFlag(code)] ?? malformed('has an unknown actor');
    const distance = r.uint();
    const version = (this.#versions[index] ??= newVersion(actor, 0, REMOVED_TIME));
    version.actor = actor;
    version.dot = (dots[withoutFlag(code)] as number) - distance;
    version.time = REMOVED_TIME;
    version.start = version.end = 0;
    if (version.dot < 1 || distance < this.count - 1) malformed('has a dot out of range');
    for (let v = 0; v < index; v++) if (this.version(v).actor === actor) malformed('has an actor twice');
    if (!hasFlag(code)) return;
    version.time = this.#lastTime += r.int();
    if (version.time < FIRST_TIMESTAMP || !Number.isSafeInteger(version.time)) malformed('has no time');
    if (index === 0) return;
    if (this.count > 1 || version.time > this.version(index - 1).time) malformed('has versions out of order');
    version.start = checkValue(r);
    version.end = r.position;
  }
}

const runs = new RunReader();

export function malformed(problem: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', `a row ${problem}`);
}
