/**
 * Shrinks receipts to pages of hashes, and removes the records that have served (records.ts). A record stays until it
 * is causally stable, so duplicates from a cut of any length meet, unless memory runs short.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../replica.js';
import { answersFor } from './corrections.js';
import type { Duplicates } from './duplicates.js';
import type { IdRecord, RecordQueue, Records } from './records.js';
import { assert } from '../../base/assert.js';
import { QueueClocks } from './queue-clocks.js';

/** The ids in a page, and the records that leave one queue at a time. */
const BATCH = 256;
/** Steps become rarer under load, so one may have to remove as many records as were written since the last. */
const MAX_BATCHES = 8;
/** A page has a fixed cost, so receipts wait this long for others to share it. */
const MAX_PAGE_WAIT_MS = 10_000;
const PAGES_PER_STEP = 8;
/** Beyond this multiple of its budget, a node no longer waits for the writers of receipts to shrink them. */
const OVERDRAFT = 1.25;

export interface IdLimits {
  retentionMs: number;
  /** The memory that the records may take. */
  budgetBytes: () => number;
}

export class RecordCleanup {
  /** When a lack of memory last removed evidence, and how old that was. */
  forced: { readonly at: number; readonly ageMs: number } | undefined;
  readonly #replica: Replica;
  readonly #records: Records;
  readonly #duplicates: Duplicates;
  readonly #limits: IdLimits;
  readonly #clocks: QueueClocks;
  #writesAtLastRun = 0;

  constructor(replica: Replica, records: Records, duplicates: Duplicates, limits: IdLimits) {
    this.#replica = replica;
    this.#records = records;
    this.#duplicates = duplicates;
    this.#limits = limits;
    this.#clocks = new QueueClocks(records);
  }

  get #now(): number {
    return Math.min(this.#replica.clock.wall, this.#replica.expiryIndex.clock.now());
  }

  /** Returns whether another call should follow at once. */
  run(monotonic: number): boolean {
    const stable = this.#replica.cluster.stable(this.#replica.vv);
    const batches = Math.min(MAX_BATCHES, 1 + Math.floor((this.#records.writes - this.#writesAtLastRun) / BATCH));
    this.#writesAtLastRun = this.#records.writes;
    let hasMore = true;
    for (let batch = 0; batch < batches && hasMore; batch++) {
      hasMore = false;
      for (const queue of this.#records.queues.values())
        if (this.#clean(queue, stable, monotonic) === BATCH) hasMore = true;
      this.#duplicates.update();
    }
    return hasMore || this.#enforceBudget();
  }

  /** Returns the number of removed records. */
  #clean(queue: RecordQueue, stable: VersionVector, monotonic: number): number {
    const { kind, node } = queue;
    const { retentionMs } = this.#limits;
    if (kind === 'debt' || !this.#replica.cluster.isSelfOrHeirOf(node)) return 0;
    if (kind === 'clock')
      return this.#remove([...queue.oldestFirst()].filter(({ subject }) => !this.#records.queues.has(subject)));
    const hasOwnClock = kind === 'page' ? !this.#isOwn(queue) : kind === 'receipt' && node !== this.#replica.node;
    const now = Math.min(this.#now, hasOwnClock ? this.#clocks.advance(queue, monotonic, retentionMs) : Infinity);
    const isStable = ({ actor, dot }: IdRecord): boolean => stable.get(actor) >= dot;
    const isOld = ({ time }: IdRecord): boolean => time + retentionMs <= now;
    if (kind === 'page') return this.#remove(this.#oldest(queue, isOld));
    if (kind === 'take' || kind === 'conversion')
      return this.#duplicates.areAnyDue ? 0 : this.#remove(this.#oldest(queue, isStable));
    // A page beats every receipt, so an heir makes none: the evicted writer may have taken its write back.
    if (kind !== 'receipt' || node !== this.#replica.node)
      return this.#remove(this.#oldest(queue, (record) => isOld(record) && isStable(record)));
    const receipts = this.#oldest(queue, isStable);
    const waitedMs = Math.abs(now - (receipts[0]?.time ?? now));
    const isDue = receipts.length === BATCH || waitedMs > Math.min(MAX_PAGE_WAIT_MS, retentionMs / 4);
    return isDue && answersFor(this.#replica, queue) ? this.#shrink(receipts) : 0;
  }

  #isOwn({ node, incarnation }: RecordQueue): boolean {
    return node === this.#replica.node && incarnation === this.#replica.incarnation;
  }

  /** The oldest records that no correction needs, up to the first that is not ready. */
  #oldest(queue: RecordQueue, isReady: (record: IdRecord) => boolean): IdRecord[] {
    const found: IdRecord[] = [];
    for (const record of queue.oldestFirst()) {
      if (found.length === BATCH || !isReady(record)) break;
      if (!this.#duplicates.isNeeded(record)) found.push(record);
    }
    return found;
  }

  #shrink(receipts: readonly IdRecord[]): number {
    for (const receipt of receipts) {
      assert(receipt.queue.node === this.#replica.node, 'only its own node shrinks a receipt');
      assert(!receipt.queue.due.has(receipt), 'a duplicate never enters a page');
    }
    this.#records.write('page', '', receipts.map(({ subject }) => subject).join(''));
    return this.#remove(receipts);
  }

  #remove(records: readonly IdRecord[]): number {
    for (const record of records) this.#records.delete(record);
    return records.length;
  }

  /** Removes the oldest records of the kind that takes most memory. Returns whether it has removed any. */
  #enforceBudget(): boolean {
    const { bytes, pageBytes, queues } = this.#records;
    const budget = this.#limits.budgetBytes();
    if (bytes <= budget) return false;
    const dropsPages = pageBytes > bytes / 2;
    const [longest] = [...queues.values()].filter(({ kind }) => kind !== 'page').sort((a, b) => b.size - a.size);
    const [oldest] = [...queues.values()]
      .filter((queue) => queue.kind === (dropsPages ? 'page' : longest?.kind))
      .filter((queue) => dropsPages || this.#isOwn(queue) || bytes > OVERDRAFT * budget)
      .map((queue) => this.#oldest(queue, () => true))
      .filter((records) => records.length > 0)
      .sort(([a], [b]) => (a as IdRecord).time - (b as IdRecord).time);
    if (oldest === undefined) return false;
    const { queue, time } = oldest[0] as IdRecord;
    this.forced = { at: this.#now, ageMs: Math.max(0, this.#now - time) };
    if (queue.kind === 'receipt' && this.#isOwn(queue)) this.#shrink(oldest);
    else this.#remove(dropsPages ? oldest.slice(0, PAGES_PER_STEP) : oldest);
    return true;
  }
}
