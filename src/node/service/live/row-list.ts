/**
 * A subscribed list as encoded rows, with a journal of its latest edits. A receiver has only a position in the journal,
 * the *version*, and gets a patch from there (protocol/list-patch.ts). A receiver that is further behind than the
 * journal reaches, or than a patch pays, gets the whole list.
 *
 * Rows are Latin-1 strings of their bytes, because these are small, and can be compared and hashed.
 */
import { assert } from '../../../base/assert.js';
import { joinBytes } from '../../../base/byte-array.js';
import { ANY_ARRAY, Reader, Writer } from '../../../base/bytes.js';
import { skipEncoded } from '../../../base/encoded-items.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { EDIT_KINDS, INSERT, REMOVE, REPLACE } from '../../../protocol/list-patch.js';
import { type Pieces, totalLength } from '../../../protocol/pieces.js';

/** A shorter list is sent whole, because a patch would save little. */
const MIN_BYTES = 128;
/** A longer list is sent whole, because its rows would take too much memory. */
const MAX_BYTES = 16 << 20;
const MAX_ROWS = 100_000;
/** The journal keeps between this many edits and twice as many, or those of a shorter list's length. */
const MAX_EDITS = 4096;
const MIN_EDITS = 32;
/** Approximate memory of a row or an edit, besides its bytes. */
const ROW_BYTES = 80;

interface Row {
  /** Empty once the row has left the list. */
  bytes: string;
  /** The first version that has the row. */
  readonly since: number;
}

interface Edit {
  readonly kind: number;
  readonly index: number;
  readonly row?: Row;
  /** For REPLACE: `since` of the old row, and the lengths of the start and end that both rows share. */
  readonly shared?: readonly [since: number, start: number, end: number];
}

/** Splits an encoded value into rows. Undefined unless it is a list of a size for which patches pay. */
export function* rowsIn(value: Pieces, isPatched: boolean): Steps<string[] | undefined> {
  const length = totalLength(value);
  if (value[0]?.[0] !== ANY_ARRAY || length > MAX_BYTES || (length < MIN_BYTES && !isPatched)) return undefined;
  const bytes = asBuffer(value.length === 1 ? value[0] : joinBytes(value));
  const reader = new Reader(bytes);
  reader.byte();
  const count = reader.uint();
  if (count > MAX_ROWS) return undefined;
  const rows: string[] = [];
  while (rows.length < count) {
    const start = reader.position;
    if (!skipEncoded(reader)) reader.any();
    if (rows.push(bytes.toString('latin1', start, reader.position)) % ITEMS_PER_STEP === 0) yield;
  }
  return rows;
}

export function toRow(value: Pieces): string {
  return asBuffer(joinBytes(value)).toString('latin1');
}

function asBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

export class RowList {
  /** Each edit adds 1. */
  version: number;
  #rows: Row[];
  #rowBytes = 0;
  #journal: Edit[] = [];
  /** The results of `whole` and `patchSince` for the present version. Receivers share them. */
  #whole: Pieces | undefined;
  readonly #patches = new Map<number, Uint8Array | undefined>();

  constructor(rows: readonly string[], version: number) {
    this.version = version;
    this.#rows = rows.map((bytes) => ({ bytes, since: version }));
    for (const { length } of rows) this.#rowBytes += length;
  }

  get length(): number {
    return this.#rows.length;
  }

  /** About the length of `whole`. */
  get encodedBytes(): number {
    return this.#rowBytes;
  }

  get usedBytes(): number {
    return (this.#rows.length + this.#journal.length) * ROW_BYTES + this.#rowBytes * (this.#whole ? 2 : 1);
  }

  get isTooLarge(): boolean {
    return this.length > MAX_ROWS || this.#rowBytes > MAX_BYTES;
  }

  valueAt(index: number): unknown {
    return new Reader(Buffer.from((this.#rows[index] as Row).bytes, 'latin1')).any();
  }

  insert(index: number, bytes: string): void {
    this.#rows.splice(index, 0, this.#record(INSERT, index, undefined, bytes));
  }

  remove(index: number): void {
    this.#record(REMOVE, index, this.#rows.splice(index, 1)[0], '');
  }

  replace(index: number, bytes: string): void {
    const old = this.#rows[index] as Row;
    if (old.bytes !== bytes) this.#rows[index] = this.#record(REPLACE, index, old, bytes);
  }

  /** Edits the list until it has these rows. The edits are found in steps, and made in the last one. */
  *assign(rows: readonly string[]): Steps<void> {
    const old = this.#rows;
    const kinds = yield* differences(
      old.map(({ bytes }) => bytes),
      rows,
    );
    const next: Row[] = [];
    let from = 0;
    for (const kind of kinds) {
      const index = next.length;
      if (kind === undefined) next.push(old[from++] as Row);
      else if (kind === REMOVE) this.#record(kind, index, old[from++], '');
      else next.push(this.#record(kind, index, kind === REPLACE ? old[from++] : undefined, rows[index] as string));
    }
    assert(next.length === rows.length && from === old.length, 'the edits cover both lists');
    this.#rows = next;
  }

  #record(kind: number, index: number, old: Row | undefined, bytes: string): Row {
    const row = { bytes, since: ++this.version };
    const shared = kind === REPLACE && old !== undefined ? sharedEnds(old, bytes) : undefined;
    this.#journal.push({ kind, index, row, ...(shared && { shared }) });
    this.#rowBytes += bytes.length - (old?.bytes.length ?? 0);
    if (old !== undefined) old.bytes = '';
    const kept = Math.min(MAX_EDITS, MIN_EDITS + this.length);
    if (this.#journal.length > 2 * kept) this.#journal = this.#journal.slice(-kept);
    this.#whole = undefined;
    if (this.#patches.size > 0) this.#patches.clear();
    return row;
  }

  /** The encoded list. The same object until the next edit. */
  whole(): Pieces {
    if (this.#whole !== undefined) return this.#whole;
    const head = new Writer();
    head.byte(ANY_ARRAY);
    head.uint(this.length);
    const rows = Buffer.from(this.#rows.map(({ bytes }) => bytes).join(''), 'latin1');
    return (this.#whole = rows.length === 0 ? [head.finish()] : [head.finish(), rows]);
  }

  /** Undefined if the receiver needs the whole list. */
  patchSince(version: number): Uint8Array | undefined {
    const count = this.version - version;
    if (count > this.#journal.length) return undefined;
    if (!this.#patches.has(version)) this.#patches.set(version, this.#encode(this.#journal.length - count, version));
    return this.#patches.get(version);
  }

  #encode(first: number, version: number): Uint8Array | undefined {
    const writer = new Writer();
    for (const { kind, index, row, shared } of this.#journal.slice(first)) {
      writer.uint(index * EDIT_KINDS + kind);
      if (kind === REMOVE) continue;
      const { bytes } = row as Row;
      // An old row that is newer than the receiver's list was sent empty.
      const [, start, end] = shared !== undefined && shared[0] <= version && bytes !== '' ? shared : [0, 0, 0];
      if (kind === REPLACE) for (const length of [start, end]) writer.uint(length);
      writer.bytes(Buffer.from(bytes.slice(start, bytes.length - end), 'latin1'));
      if (writer.length > this.#rowBytes) return undefined;
    }
    return writer.finish();
  }
}

function sharedEnds({ bytes: old, since }: Row, bytes: string): [since: number, start: number, end: number] {
  const most = Math.min(old.length, bytes.length);
  let [start, end] = [0, 0];
  while (start < most && old.charCodeAt(start) === bytes.charCodeAt(start)) start++;
  while (start + end < most && old.charCodeAt(old.length - 1 - end) === bytes.charCodeAt(bytes.length - 1 - end)) end++;
  return [since, start, end];
}

/**
 * The kinds of the edits from one list to another, in order; undefined for a row that stays. Linear, and minimal unless
 * unchanged rows swap places.
 */
function* differences(old: readonly string[], rows: readonly string[]): Steps<(number | undefined)[]> {
  const [leftOld, leftNew] = [yield* countsOf(old), yield* countsOf(rows)];
  const kinds: (number | undefined)[] = [];
  for (let i = 0, j = 0; i < old.length || j < rows.length;) {
    const [from, to] = [old[i], rows[j]];
    const isNew = to !== undefined && !leftOld.get(to);
    const isGone = from !== undefined && !leftNew.get(from);
    let kind: number | undefined = REMOVE;
    if (from === to) kind = undefined;
    else if (isNew || from === undefined) kind = isGone ? REPLACE : INSERT;
    if (kind !== INSERT) leftOld.set(old[i++] as string, (leftOld.get(from as string) as number) - 1);
    if (kind !== REMOVE) leftNew.set(rows[j++] as string, (leftNew.get(to as string) as number) - 1);
    if (kinds.push(kind) % ITEMS_PER_STEP === 0) yield;
  }
  return kinds;
}

function* countsOf(rows: readonly string[]): Steps<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const [i, row] of rows.entries()) {
    counts.set(row, (counts.get(row) ?? 0) + 1);
    if (i % ITEMS_PER_STEP === ITEMS_PER_STEP - 1) yield;
  }
  return counts;
}
