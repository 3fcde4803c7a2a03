/**
 * Decides from the records (records.ts) what has counted twice. Of several executions of one write, the one that stays
 * is an original, or else the one in a page, or else the earliest receipt.
 *
 * Invariant: that order is the same at all nodes, so one execution always stays.
 */
import type { Access } from '../../../writes/access.js';
import type { Effect } from '../../../writes/effects.js';
import { claimsIn } from './signature.js';
import { includesWrite, originalsOf } from './originals.js';
import { SESSION_PREFIX } from '../sessions/stored-session.js';
import { KINDS } from './record-kinds.js';
import { type IdRecord, RECORD_PREFIX, type Records } from './records.js';
import type { StaleVersions } from '../repairs/stale-versions.js';
import type { Takes } from '../undoing/takes.js';
import { assert } from '../../../../base/assert.js';

type Repetition = readonly [effects: readonly Effect[], session: string, write: number];

interface RepeatingSession {
  readonly id: string;
  readonly writes: Map<IdRecord, number>;
  lastWrite: number;
  /** The originals with which the writes were last compared. */
  compared: string;
}

export class Duplicates {
  /** Whether a record has become due since this was last cleared. */
  hasNews = false;
  readonly #access: Access;
  readonly #records: Records;
  readonly #takes: Takes;
  readonly #stale: StaleVersions;
  readonly #sessions = new Map<string, RepeatingSession>();
  readonly #sessionOf = new Map<IdRecord, RepeatingSession>();
  readonly #changedSessions = new Set<string>();
  #suspects = new Set<IdRecord>();

  constructor(access: Access, records: Records, takes: Takes, stale: StaleVersions) {
    this.#stale = stale;
    this.#takes = takes;
    this.#access = access;
    this.#records = records;
    const { cells, onReservedChange } = access.replica;
    const [recordWord, sessionWord] = [firstWordOf(RECORD_PREFIX), firstWordOf(SESSION_PREFIX)];
    onReservedChange.add((cell) => {
      const word = cells.keyWord(cell, 0);
      if (word === recordWord) records.noteChange(cells.name(cell));
      else if (word === sessionWord && (this.#sessions.size > 0 || stale.hasSessions)) {
        const session = cells.name(cell).slice(1 + SESSION_PREFIX.length);
        if (this.#sessions.size > 0) this.#changedSessions.add(session);
        stale.noteSession(session);
      }
    });
  }

  /** `update` for a caller that must see all records, also those of a large frame. */
  catchUp(): void {
    if (this.#access.replica.overlay !== undefined) this.#access.replica.finishMerging();
    this.update();
  }

  /** Brings the index of the records up to date, and lists the due ones in their queues. */
  update(): void {
    if (!this.#records.isStale && !this.isUndecided) return;
    this.#records.update(this.#noteRecord);
    // Until a large frame is merged, the index lists records that it has removed.
    if (this.#access.replica.overlay !== undefined) return;
    for (const session of this.#changedSessions) this.#compareWithOriginals(session);
    if (this.#changedSessions.size > 0) this.#changedSessions.clear();
    for (const record of this.#suspects) {
      const isDue = this.isDue(record);
      if (record.queue.kind === 'receipt' && (isDue || this.#records.rivalsOf(record).length > 1))
        this.#stale.noteRivals(record);
      if (!isDue) continue;
      record.queue.due.add(record);
      this.hasNews = true;
    }
    this.#suspects = new Set();
  }

  /** Unpacks and judges the contested receipts of a deferred block. Returns whether there were any. */
  unpack(block: IdRecord): boolean {
    const isContested = this.#records.unpackBlock(block, this.#noteRecord);
    this.update();
    return isContested;
  }

  repack(receipt: IdRecord): void {
    this.#records.repack(receipt, this.#noteRecord);
  }

  /** Whether `update` has yet to judge some records. */
  get isUndecided(): boolean {
    return this.#changedSessions.size + this.#suspects.size > 0;
  }

  /** Whether any node may still have to take back a write. */
  get areAnyDue(): boolean {
    for (const { kind, due } of this.#records.queues.values()) if (kind !== 'debt' && due.size > 0) return true;
    return this.#records.deferred.size > 0;
  }

  isDue(record: IdRecord): boolean {
    const { queue } = record;
    if (queue.kind === 'debt') return true;
    if (queue.kind === 'take') return this.#takes.surplusOf(record).surplus !== 0;
    if (this.#records.rivalsOf(record).some((other) => isEarlier(other, record))) return true;
    const session = this.#sessionOf.get(record);
    if (session === undefined) return this.#records.isInPage(record);
    return this.hasOriginal(session.id, session.writes.get(record) as number);
  }

  hasOriginal(session: string, write: number): boolean {
    return originalsOf(this.#access, this.#records, session).some((originals) => includesWrite(originals, write));
  }

  /** Whether the record is evidence that a correction needs. */
  isNeeded(record: IdRecord): boolean {
    const { subject, queue } = record;
    const { deferred } = this.#records;
    if (queue.due.has(record) || deferred.has(record)) return true;
    if (record.block !== undefined) return [...record.block.unpacked].some((receipt) => this.isNeeded(receipt));
    if (queue.kind === 'undone') return this.#records.hasBlockOf(record);
    if (KINDS[queue.kind].reader === 'repairs') return this.#stale.isNeeded(record);
    if (queue.kind === 'originals') return this.#sessions.has(subject);
    if (KINDS[queue.kind].end === 'settled') return this.areAnyDue;
    // The rival of a receipt that is stored singly may be in a deferred block.
    if (queue.kind === 'receipt' && record.packedIn === undefined && deferred.size > 0) return true;
    return queue.kind !== 'page' && this.#records.rivalsOf(record).length > 1;
  }

  readonly #noteRecord = (record: IdRecord, content?: readonly unknown[]): void => {
    if (content === undefined) return this.#forget(record);
    const { subject, queue } = record;
    if (KINDS[queue.kind].reader === 'none') return;
    if (KINDS[queue.kind].reader === 'repairs') return this.#stale.noteRecord(record, content);
    if (queue.kind === 'repetition') this.#noteRepetition(record, content as Repetition);
    if (queue.kind === 'page') this.#notePage(content as [string]);
    else if (queue.kind === 'originals') this.#changedSessions.add(subject);
    else if (queue.kind === 'debt' || queue.kind === 'take') this.#suspects.add(record);
    else
      this.#suspect(
        queue.kind === 'conversion' ? this.#records.about('take', subject) : this.#records.rivalsOf(record),
      );
  };

  #notePage([hashes]: readonly [string]): void {
    if (!this.#records.hasSingleReceipts) return;
    for (const claim of claimsIn(hashes)) this.#suspect(this.#records.about('receipt', claim));
  }

  #noteRepetition(record: IdRecord, [, id, write]: Repetition): void {
    const session = this.#sessions.get(id) ?? { id, writes: new Map(), lastWrite: 0, compared: '' };
    session.writes.set(record, write);
    session.lastWrite = Math.max(session.lastWrite, write);
    this.#sessions.set(id, session);
    this.#sessionOf.set(record, session);
  }

  #forget(record: IdRecord): void {
    const session = this.#sessionOf.get(record);
    this.#stale.forget(record);
    this.#suspects.delete(record);
    this.#sessionOf.delete(record);
    session?.writes.delete(record);
    if (session?.writes.size === 0) this.#sessions.delete(session.id);
  }

  #suspect(records: Iterable<IdRecord>): void {
    for (const record of records) this.#suspects.add(record);
  }

  /** The record of a session changes with each batch, but rarely in the range of its repetitions. */
  #compareWithOriginals(id: string): void {
    const session = this.#sessions.get(id);
    if (session === undefined) return;
    const ranges = originalsOf(this.#access, this.#records, id)
      .filter(({ firstOriginal = Infinity }) => firstOriginal <= session.lastWrite)
      .map(({ firstOriginal, done }) => `${firstOriginal}-${done}`)
      .join();
    if (ranges !== session.compared) this.#suspect(session.writes.keys());
    session.compared = ranges;
  }
}

function isEarlier(a: IdRecord, b: IdRecord): boolean {
  assert(a === b || a.name !== b.name, 'the executions of a write are totally ordered');
  return a.time === b.time ? a.name < b.name : a.time < b.time;
}

/** The first four bytes of a reserved name, as `Cells.keyWord` returns them. */
function firstWordOf(name: string): number {
  return (name.charCodeAt(0) << 8) | (name.charCodeAt(1) << 16) | (name.charCodeAt(2) << 24);
}
