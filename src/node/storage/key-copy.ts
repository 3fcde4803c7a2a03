/**
 * Writes the lines of an export, or of a backup's keys, into a store that clients may be writing to. A key takes one of
 * these ways:
 *
 *   import    it is created or replaced as a whole (store/api/export/key-import.ts)
 *   merge     each line is a transaction that adds to the key (store/features/erasure/additions.ts)
 *   compare   it stays as it is, and counts as skipped unless it equals the lines
 *
 * Invariant: the amounts of a line are added once, because they are written with a mark (added-marks.ts). Only a plain
 * import saves that memory, unless it brings back keys of a deleted prefix. Elsewhere a later restore cannot tell what
 * it has brought back, and adds nothing (unmarked-copies.ts).
 */
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { checkString, describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { checkExpiryTime } from '../../base/expiry-time.js';
import { stringify } from '../../base/json/json-text.js';
import { withoutStack } from '../../base/shared-error.js';
import { LATER, type Steps } from '../../base/steps.js';
import type { ImportSummary, KeyImport } from '../../store/api/export/key-import.js';
import { waitForOtherImports } from '../../store/api/export/partial-key.js';
import { checkSetting, isImportable, plainWrites, readPlainKey } from '../../store/api/export/plain-key.js';
import { accessOf } from '../../store/api/store.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';
import { isIncomplete } from '../../store/data-types/expiry/key-expiry.js';
import type { PlainKey } from '../../store/data-types/formats/key-format.js';
import type { Engine } from '../../store/engine.js';
import { addedMarksOf, type Mark } from '../../store/features/erasure/added-marks.js';
import { Additions, hasAmounts, insertIntoList } from '../../store/features/erasure/additions.js';
import { testOfDeletedPrefixes } from '../../store/features/erasure/deleted-prefixes.js';
import type { DeletedWrites, Fate } from '../../store/features/erasure/deleted-writes.js';
import { noteUnmarkedCopy } from '../../store/features/erasure/unmarked-copies.js';
import type { Access } from '../../store/writes/access.js';
import { Turn } from '../../system/turn.js';
import { type BoundedLine, writeBounded } from './bounded-copy.js';
import type { CopyOptions } from './copy-options.js';
import { type CopyReport, joinCopyReports, listedKeys, type REPORTED } from './copy-report.js';

export type CopySummary = ImportSummary & CopyReport;

export interface Line extends BoundedLine {
  /** The name of the key at its source, if that is another key. */
  readonly from?: string;
  /** Set if the line only names a key, because its type has no format. The importing node need not know that type. */
  readonly opaque?: true;
}

interface KeyCopyOptions extends CopyOptions {
  /** Set if the lines come from a backup of this cluster, under their own names. */
  readonly history?: DeletedWrites | undefined;
  /** Called for each key that is skipped, with the code of its error if it has one. */
  readonly onSkipped?: (key: string, code?: string) => void;
}

/** The key whose lines are arriving. */
interface Current {
  readonly key: string;
  readonly type: string;
  readonly source: string;
  way: 'import' | 'merge' | 'compare' | 'expired';
  readonly isNew: boolean;
  /** What an earlier copy has added. */
  readonly mark: Mark | undefined;
  readonly needsMark: boolean;
  readonly additions: Additions;
  /** Of the lines so far: their number, their digest, and the elements of a list. */
  lines: number;
  digest: string;
  elements: number;
  hasAmounts: boolean;
  hasWritten: boolean;
}

/** Bounded counters wait for the rights of other nodes, until none has received any for RIGHTS_MS. */
const RIGHTS_MS = 5000;
const RETRY_MS = 50;
const SHORT_KEY_ELEMENTS = 100;
const END_OF_TRIAL = withoutStack(new Error('a dry run changes nothing'));

export class KeyCopy {
  readonly #store: Engine;
  readonly #access: Access;
  readonly #options: KeyCopyOptions;
  readonly #importer: KeyImport;
  readonly #counts = { imported: 0, existing: 0, expired: 0, omitted: 0 };
  readonly #report: Record<string, number | string[]> = {};
  readonly #lackingRights: Line[] = [];
  #current: Current | undefined;
  #isUnderDeletedPrefix: ((key: string) => boolean) | undefined;

  constructor(store: Engine, options: KeyCopyOptions) {
    this.#store = store;
    this.#access = accessOf(store);
    this.#options = options;
    this.#importer = store.importKeys(options.replace === true, options.dryRun === true);
  }

  get summary(): CopySummary {
    const counts = { ...this.#counts };
    for (const outcome of Object.keys(counts) as (keyof ImportSummary)[])
      counts[outcome] += this.#importer.summary[outcome];
    return { ...counts, ...joinCopyReports([this.#report], this.#options.dryRun === true) };
  }

  get isBuffering(): boolean {
    return this.#importer.isBuffering;
  }

  /** Errors: BAD_ARGUMENT, and those of writes. After an error, call `abandon`. */
  *add(line: Line): Steps<void> {
    const { from: _, ...plain } = line;
    if (this.#current !== undefined && (this.#current.key !== line.key || this.#current.type !== line.type))
      this.checkComplete();
    if (line.type === 'bounded') return yield* this.#addBounded(line);
    if (!canBeCopied(line)) return this.#omit(line);
    const current = (this.#current ??= yield* this.#begin(line));
    if (current.way === 'import') yield* this.#import(current, plain);
    if (current.way !== 'import' || current.needsMark) {
      current.lines++;
      current.digest = nextDigest(current.digest, plain);
      current.hasAmounts ||= isImportable(plain.type) && hasAmounts(plain);
    }
    if (current.way === 'merge') this.#merge(current, plain);
    if (line.more === true) return;
    this.#current = undefined;
    if (current.way === 'import' && this.#options.dryRun !== true) this.#keepPermanent(plain);
    yield* this.#end(current);
  }

  /** Errors: BAD_ARGUMENT if the last line has announced a further one. */
  checkComplete(): void {
    if (this.#current === undefined) return;
    const message = `the rest of ${describeValue(this.#current.key)} is missing, which "more" announces`;
    throw new MerganserError('BAD_ARGUMENT', message);
  }

  /** Removes a key that was imported in part. What was merged stays, and a repetition continues after it. */
  *abandon(): Steps<void> {
    this.#current = undefined;
    yield* this.#importer.abandon();
  }

  /** Call it at the end: writes the bounded counters that have waited for rights. */
  async finish(): Promise<void> {
    this.checkComplete();
    const turn = new Turn();
    for (let idleMs = 0; this.#lackingRights.length > 0 && idleMs < RIGHTS_MS;) {
      await pause(RETRY_MS);
      const lines = this.#lackingRights.splice(0);
      for (const line of lines) await turn.run(this.#addBounded(line));
      idleMs = this.#lackingRights.length < lines.length ? 0 : idleMs + RETRY_MS;
    }
    for (const { key } of this.#lackingRights.splice(0)) this.refuse(key, 'INSUFFICIENT_RIGHTS');
  }

  /** Counts a key that cannot be written. */
  refuse(key: string, code: string): void {
    this.#note('refused', key);
    this.#options.onSkipped?.(key, code);
  }

  /** A move must not go on to erase the key. */
  #omit({ key, from, more }: Line): void {
    if (more === true) return;
    this.#counts.omitted++;
    if (from !== undefined || this.#options.add === true) this.refuse(key, 'UNKNOWN_TYPE');
  }

  *#import({ needsMark, type }: Current, plain: PlainKey): Steps<void> {
    const isUnmarked = !needsMark && this.#options.dryRun !== true && isImportable(type) && hasAmounts(plain);
    // A crash may end the import between its steps, and a backup may be taken there.
    if (isUnmarked) noteUnmarkedCopy(this.#access);
    yield* this.#importer.add(plain);
    if (isUnmarked) noteUnmarkedCopy(this.#access);
  }

  *#begin({ key, type, from, expireAt }: Line): Steps<Current> {
    const [store, { add, replace, history }] = [this.#store, this.#options];
    const isShare = type !== 'bounded' && !isImportable(type);
    this.#isUnderDeletedPrefix ??= yield* testOfDeletedPrefixes(this.#access);
    const isCopy = from !== undefined || history !== undefined || add === true;
    const needsMark = !isShare && (isCopy || this.#isUnderDeletedPrefix(key));
    if (needsMark && this.#options.dryRun !== true) yield* store.removeBeforeCreation([key]) ?? [];
    yield* waitForOtherImports(this.#access, key);
    const source = from === undefined ? key : checkString('from', from);
    const hasHistory = history !== undefined && store.type(key) === type;
    const known = hasHistory ? yield* history.ofKey(type, key) : undefined;
    const present = store.type(key);
    const isNew = present === undefined || isIncomplete(this.#access, key);
    const mark = needsMark ? addedMarksOf(this.#access).get(key, source) : undefined;
    // The entries of a stream keep their names, so those of an earlier copy look as if they had never been deleted.
    const fate = mark !== undefined && (known !== 'kept' || type === 'stream') ? 'deleted' : known;
    const fateOf = (element?: string): Fate => {
      if (source !== key) return 'deleted';
      const found = (element === undefined ? fate : history?.ofElement(type, key, element)) ?? 'unknown';
      // A mark speaks for the key, but not for the elements of the lines that are still to come.
      const isMarked = mark !== undefined && element === undefined;
      return found === 'deleted' && !isMarked && history?.mayHaveUnmarkedCopy(key) === true ? 'unknown' : found;
    };
    let way: Current['way'] = 'compare';
    if (isShare || replace === true || (isNew && (!needsMark || (present !== undefined && add !== true))))
      way = 'import';
    else if (expireAt !== undefined && checkExpiryTime(expireAt) <= store.commands.nowForWrite()) way = 'expired';
    else if (present === undefined || (!isNew && present === type && (add === true || mark !== undefined)))
      way = 'merge';
    return {
      key,
      type,
      source,
      way,
      isNew,
      mark: fate === 'kept' ? undefined : mark,
      needsMark,
      additions: new Additions(
        this.#access,
        fateOf,
        way === 'merge' && type === 'sorted' && addedMarksOf(this.#access).hasOther(key, source),
      ),
      lines: 0,
      digest: '',
      elements: 0,
      hasAmounts: false,
      hasWritten: false,
    };
  }

  #merge(current: Current, plain: PlainKey): void {
    const { mark: [doneLines, doneDigest] = [0, ''], lines, digest, elements, isNew } = current;
    if (plain.type === 'list' && Array.isArray(plain.value)) current.elements += plain.value.length;
    const isOtherContent = lines === doneLines ? digest !== doneDigest : lines < doneLines && plain.more !== true;
    if (isOtherContent) current.way = 'compare';
    if (lines <= doneLines) return;
    const addition = isNew ? plain : current.additions.of(plain);
    if (addition === 'nothing') return;
    if (addition === 'unknown' || (!isNew && current.mark === undefined && this.#options.add !== true))
      return void (current.way = 'compare');
    try {
      checkSetting(this.#access, plain);
      this.#commit(current, plain, hasAmounts(addition), () => {
        if (plain.type === 'list') insertIntoList(this.#access, plain, elements);
        else for (const write of plainWrites(this.#store, this.#access, addition)) write();
      });
    } catch (error) {
      if (isNew || !(error instanceof MerganserError) || error.code !== 'CONFIG_CONFLICT') throw error;
      current.way = 'compare';
    }
  }

  /** Runs the writes of a line in one transaction with its mark, and with the expiry of a new key. */
  #commit(current: Current, plain: PlainKey, isMarked: boolean, write: () => void): void {
    const [store, { key, source, lines, digest }] = [this.#store, current];
    const [isFirst, { expireAt }] = [store.type(key) === undefined, plain];
    // Tells a collection with a backing store that the new document is whole.
    if (isFirst) store.keysInImport.add(key);
    try {
      store.transaction(() => {
        write();
        if (isFirst && expireAt !== undefined) store.expireAt(key, expireAt);
        else if (isFirst) this.#keepPermanent(plain);
        if (isMarked) addedMarksOf(this.#access).set(key, source, [lines, digest]);
        if (this.#options.dryRun === true) throw END_OF_TRIAL;
      });
    } catch (error) {
      if (error !== END_OF_TRIAL) throw error;
    } finally {
      if (isFirst) store.keysInImport.delete(key);
    }
    current.hasWritten = true;
  }

  /** A restored key does not get the default expiry of new keys. */
  #keepPermanent({ key, expireAt }: PlainKey): void {
    const isPermanent = this.#options.history !== undefined && expireAt === undefined;
    if (isPermanent && this.#store.expiryTime(key) !== undefined) this.#store.persist(key);
  }

  *#end(current: Current): Steps<void> {
    const { key, type, way, isNew, source, lines, digest } = current;
    const { dryRun = false } = this.#options;
    if (way === 'expired') this.#counts.expired++;
    // A key that an earlier copy has written may have been deleted by mistake, or emptied on purpose.
    else if (way === 'compare' || (way === 'merge' && isNew && !current.hasWritten)) {
      this.#counts.existing++;
      // Equal amounts from another key are no sign that they were added.
      if ((source === key || !current.hasAmounts) && (yield* digestOfKey(this.#store, key)) === digest) return;
      this.#note('differing', key);
      this.#options.onSkipped?.(key);
    } else if (way === 'merge') {
      if (!current.hasWritten) this.#counts.existing++;
      else this.#noteWritten(current);
    } else if (dryRun && isImportable(type)) {
      if (isNew) this.#list('added', key);
      else this.#note('replaced', key);
    } else if (current.hasAmounts && this.#store.type(key) === type) {
      addedMarksOf(this.#access).forgetSources(key);
      addedMarksOf(this.#access).set(key, source, [lines, digest]);
    }
  }

  #noteWritten({ key, isNew }: Current): void {
    const { dryRun = false, replace = false } = this.#options;
    if (isNew || replace) this.#counts.imported++;
    else this.#count('added');
    if (!dryRun) return;
    if (replace && !isNew) this.#note('replaced', key);
    else this.#list('added', key);
  }

  /** Without the option `bounded`, only a restore writes one, and only if it is missing under its own name. */
  *#addBounded(line: Line): Steps<void> {
    const [store, { key, expireAt }] = [this.#store, line];
    const { add, bounded, dryRun, history, replace } = this.#options;
    const current = yield* this.#begin(line);
    const { isNew, mark } = current;
    [current.lines, current.digest] = [1, nextDigest('', line)];
    if (expireAt !== undefined && checkExpiryTime(expireAt) <= store.commands.nowForWrite())
      return void this.#counts.expired++;
    if ((!isNew || mark !== undefined) && replace !== true) {
      const addition = current.way === 'merge' && mark === undefined ? current.additions.of(line) : 'unknown';
      if ((!isNew && mark?.[1] === current.digest) || (addition === 'nothing' && add === true))
        return void this.#counts.existing++;
      if (typeof addition === 'string') return yield* this.#end({ ...current, way: 'compare', hasAmounts: true });
    }
    const isBounded = store.type(key) === 'bounded';
    if (replace === true && isBounded && store.bounded(key).value() === line.value) return void this.#counts.existing++;
    if (bounded !== true && !(isNew && history !== undefined)) {
      this.#counts.omitted++;
      // A plain import only counts it, so that every export opens. A move must not go on to erase it.
      const isPlain = add !== true && replace !== true && line.from === undefined && history === undefined;
      return isPlain ? undefined : this.refuse(key, 'NOT_ALLOWED');
    }
    try {
      if (dryRun !== true)
        this.#commit(current, line, current.needsMark, () => {
          if (!isNew && !isBounded) store.delete(key);
          writeBounded(store, line, /* adds */ replace !== true);
          if (!current.needsMark) noteUnmarkedCopy(this.#access);
        });
    } catch (error) {
      store.checkWritable();
      if (!(error instanceof MerganserError) || error.code === 'OUT_OF_MEMORY') throw error;
      if (error.code === 'INSUFFICIENT_RIGHTS') this.#lackingRights.push(line);
      else this.refuse(key, error.code);
      return;
    }
    this.#note('bounded', key);
    this.#noteWritten(current);
  }

  #note(kind: (typeof REPORTED)[number], key: string): void {
    this.#count(kind);
    this.#list(kind, key);
  }

  #count(kind: (typeof REPORTED)[number]): void {
    this.#report[kind] = ((this.#report[kind] as number | undefined) ?? 0) + 1;
  }

  #list(kind: (typeof REPORTED)[number], key: string): void {
    const keys = (this.#report[`${kind}Keys`] ??= []) as string[];
    if (keys.length < listedKeys(this.#options.dryRun === true)) keys.push(key);
  }
}

/** False for an application's own type whose format lacks a way to read or to write. Errors: BAD_ARGUMENT. */
export function canBeCopied({ type, opaque }: Pick<Line, 'type' | 'opaque'>): boolean {
  return opaque !== true && (type === 'bounded' || isImportable(type) || dataTypeOf(type).share !== undefined);
}

/** The line that an export would have. */
export function asExported<T extends PlainKey>(plain: T): T {
  return JSON.parse(stringify(plain)) as T;
}

/** Unlike a version, it is equal for equal content from different writes. */
export function* digestOfKey(store: Engine, key: string): Steps<string> {
  const { cells, containers } = store.replica;
  const isShort = (cell: number): boolean => containers.size(cell) <= SHORT_KEY_ELEMENTS;
  // A snapshot would take ten times as long as such a key.
  if (store.replica.overlay === undefined && store.type(key) !== 'doc' && cells.cellsOfKey(key).every(isShort))
    return store.readWholeKey(key).reduce((digest, part) => nextDigest(digest, asExported(part)), '');
  const view = store.snapshotView();
  let digest = '';
  try {
    for (const parts of view.listInSteps(key, readPlainKey)) {
      if (parts === LATER || parts === undefined) yield parts;
      else for (const part of parts) digest = nextDigest(digest, asExported(part));
    }
  } finally {
    view.close();
  }
  return digest;
}

function nextDigest(digest: string, { type, value }: PlainKey): string {
  return createHash('sha256')
    .update(stringify([digest, type, value]))
    .digest('base64url')
    .slice(0, 16);
}
