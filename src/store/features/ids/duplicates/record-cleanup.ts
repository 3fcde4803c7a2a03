/**
 * Shrinks receipts to pages of hashes, and removes the records that have served (records.ts). A record stays until it
 * is causally stable, so duplicates from a cut of any length meet, unless memory runs short. Once an evicted
 * server is given up (forgetting/frontier.ts), only the ids from before that, and the takes, still wait for it.
 *
 * If memory is short, the ids that are older than an hour go first. Only then do receipts shrink, and recent ids go.
 */
import type { VersionVector } from '../../../../crdt/version-vector.js';
import type { Replica } from '../../../replica/replica.js';
import { answersFor } from '../undoing/corrections.js';
import type { Duplicates } from './duplicates.js';
import { ERASED_REPLY, KINDS } from './record-kinds.js';
import { type IdRecord, type RecordQueue, type Records, weightOf } from './records.js';
import { RECENT_IDS_MS } from '../../../../base/limits.js';
import { assert } from '../../../../base/assert.js';
import { QueueClocks } from './queue-clocks.js';
import type { Access } from '../../../writes/access.js';
import type { Frontier } from '../../../writes/forgetting/frontier.js';

/** The ids in a page, and the records that leave one queue at a time. */
const BATCH = 256;
/** Steps become rarer under load, so one may have to remove as many records as were written since the last. */
const MAX_BATCHES = 8;
/** A page has a fixed cost, so receipts wait this long for others to share it. */
const MAX_PAGE_WAIT_MS = 10_000;
/** Pages wait this long for a member that has returned. With the writers of a foreign backup, none becomes stable. */
const REUNION_MS = 3_600_000;
/** The receipts for an evicted server are pages this long after it was given up. */
const SHRINKING_MS = 60_000;
/** The wait for it leaves the rest of the budget to the ids of new writes. */
const SHARE_FOR_EVICTED = 1 / 2;
/** Ids of this age are the likeliest to come again, so they do not give way to those for an evicted server. */
const REDELIVERY_MS = 60_000;
/** A page holds an id in far less memory than a receipt, so pages go only if they take more than this share. */
const SHARE_OF_PAGES = 3 / 4;
/** Beyond this multiple of its budget, a nearly full node no longer waits for the writers of receipts to shrink them. */
const OVERDRAFT = 1.25;

export interface IdLimits {
  retentionMs: number;
  /** The memory that the records may take. */
  budgetBytes: () => number;
  /** Whether the node is about to refuse writes. */
  isNearlyFull: () => boolean;
  /** Beyond this number of unpacked receipts, further duplicates wait for their turn (backlog.ts). */
  maxUnpacked: number;
}

export class RecordCleanup {
  /** When a lack of memory last removed evidence, and how old that was. */
  forced: { readonly at: number; readonly ageMs: number } | undefined;
  /** When it last made receipts shrink before all members had them. */
  shrunkAt: number = Number.NEGATIVE_INFINITY;
  /** When an id that was no longer recent last gave way, and how old that was. */
  shortened: { readonly at: number; readonly ageMs: number } | undefined;
  /** The ids that this process has removed before the end of the retention. */
  forgottenEarly = 0;
  /** The records that name a deleted key, or have an erased reply. They wait only until they have served, and not for their time. */
  readonly unwanted: Set<IdRecord> = new Set();
  readonly #replica: Replica;
  readonly #records: Records;
  readonly #duplicates: Duplicates;
  readonly #limits: IdLimits;
  readonly #clocks: QueueClocks;
  readonly #frontier: Frontier;
  /** The time of the last record that waits for an evicted server. */
  #keptUpTo = Number.NEGATIVE_INFINITY;
  #writesAtLastRun = 0;
  /** When a member was last away, by the monotonic clock. */
  #apartAt = Number.NEGATIVE_INFINITY;
  /** The same by the clock of the records. */
  #apartTime = Number.NEGATIVE_INFINITY;

  constructor({ replica, frontier }: Access, records: Records, duplicates: Duplicates, limits: IdLimits) {
    this.#replica = replica;
    this.#frontier = frontier;
    this.#records = records;
    this.#duplicates = duplicates;
    this.#limits = limits;
    this.#clocks = new QueueClocks(records, replica);
  }

  get #now(): number {
    return Math.min(this.#replica.clock.wall, this.#replica.expiryIndex.clock.now());
  }

  /** For how long an id is recent. */
  get recentMs(): number {
    return Math.min(this.#limits.retentionMs, RECENT_IDS_MS);
  }

  /** Returns whether another call should follow at once. */
  run(monotonic: number): boolean {
    const [{ cluster }, frontier] = [this.#replica, this.#frontier];
    const excess = this.#records.bytes - SHARE_FOR_EVICTED * this.#limits.budgetBytes();
    if (frontier.awaited('ids').length > 0 && excess > 0) {
      if (this.#forgetOld(frontier.stable('ids'), excess)) return true;
      frontier.giveUp('ids');
    }
    const stable = frontier.stable('ids');
    this.#keptUpTo = frontier.keptUpTo('ids') + SHRINKING_MS;
    if (cluster.unreachable().length + cluster.absent().length > 0 || this.#hasEvicted)
      [this.#apartAt, this.#apartTime] = [monotonic, this.#now];
    const batches = Math.min(MAX_BATCHES, 1 + Math.floor((this.#records.writes - this.#writesAtLastRun) / BATCH));
    this.#writesAtLastRun = this.#records.writes;
    const hasUnwanted = this.unwanted.size > 0 && this.#endUnwanted(stable);
    let hasMore = true;
    for (let batch = 0; batch < batches && hasMore; batch++) {
      hasMore = false;
      for (const queue of this.#records.queues.values())
        if (this.#clean(queue, stable, monotonic) >= BATCH) hasMore = true;
      this.#duplicates.update();
    }
    return hasMore || hasUnwanted || this.#enforceBudget(stable);
  }

  /**
   * Keeps of such a record only what makes its write count once. All executions of the write have met by then, and no
   * server is away that could bring another one. Returns whether more are ready.
   */
  #endUnwanted(stable: VersionVector): boolean {
    if (this.#hasEvicted || this.#frontier.isStranded) return false;
    const records = this.#records;
    const receipts = new Map<RecordQueue, IdRecord[]>();
    let weight = 0;
    for (const record of this.unwanted) {
      if (weight >= MAX_BATCHES * BATCH) break;
      const { queue, subject, actor, dot } = record;
      const { end } = KINDS[queue.kind];
      if (records.named(record.name) !== record || (end !== 'shrunk' && end !== 'retained' && end !== 'met'))
        this.unwanted.delete(record);
      else if (stable.get(actor) >= dot && !this.#duplicates.isNeeded(record) && answersFor(this.#replica, queue)) {
        this.unwanted.delete(record);
        weight += weightOf(record);
        if (queue.kind === 'receipt') receipts.set(queue, [...(receipts.get(queue) ?? []), record]);
        else {
          const content = records.contentOf(record);
          records.delete(record);
          if (queue.kind === 'repetition') records.write('repetition', subject, [], ...content.slice(1));
          if (queue.kind === 'page') records.write('page', subject, content[0], ERASED_REPLY);
        }
      }
    }
    for (const some of receipts.values())
      this.#shrink(
        some.sort((a, b) => a.dot - b.dot),
        /* isEarly */ false,
      );
    this.#duplicates.update();
    return weight >= MAX_BATCHES * BATCH;
  }

  /** Returns the number of removed records, counting each receipt of a block. */
  #clean(queue: RecordQueue, stable: VersionVector, monotonic: number): number {
    const { kind, node } = queue;
    const { end } = KINDS[kind];
    const retentionMs = end === 'retained' ? this.recentMs : this.#limits.retentionMs;
    if (end === 'paid' || !this.#replica.cluster.isSelfOrHeirOf(node)) return 0;
    if (end !== 'shrunk' && this.#frontier.isStranded) return 0;
    if (end === 'orphaned')
      return this.#remove([...queue.oldestFirst()].filter(({ subject }) => !this.#records.queues.has(subject)));
    const hasOwnClock = end === 'met' ? !this.#isOwn(queue) : end === 'shrunk' && node !== this.#replica.node;
    const now = Math.min(this.#now, hasOwnClock ? this.#clocks.advance(queue, monotonic, retentionMs) : Infinity);
    const isStable = ({ actor, dot }: IdRecord): boolean => stable.get(actor) >= dot;
    const isOld = ({ time }: IdRecord): boolean => time + retentionMs <= now;
    if (this.#keptUpTo === Number.POSITIVE_INFINITY) return 0;
    if (end === 'met') {
      // A page that was made in an outage must still meet the receipts of the other side.
      const hasMet = (page: IdRecord): boolean =>
        monotonic - this.#apartAt > REUNION_MS || (isStable(page) && !this.#duplicates.areAnyDue);
      return this.#remove(this.#oldest(queue, (page) => isOld(page) && hasMet(page), this.#keptUpTo));
    }
    if (end === 'stable') return this.#remove(this.#oldest(queue, isStable));
    if (end === 'settled')
      return this.#duplicates.areAnyDue || this.#hasEvicted ? 0 : this.#remove(this.#oldest(queue, isStable));
    // A page beats every receipt, so an heir makes none: the evicted writer may have taken its write back.
    if (end === 'retained' || node !== this.#replica.node)
      return this.#remove(this.#oldest(queue, (record) => isOld(record) && isStable(record), this.#keptUpTo));
    const receipts = this.#oldest(queue, isStable);
    const waitedMs = Math.abs(now - (receipts[0]?.time ?? now));
    const isDue = totalWeight(receipts) >= BATCH || waitedMs > Math.min(MAX_PAGE_WAIT_MS, retentionMs / 4);
    return isDue && answersFor(this.#replica, queue) ? this.#shrink(receipts, /* isEarly */ this.#hasEvicted) : 0;
  }

  #isOwn({ node, incarnation }: RecordQueue): boolean {
    return node === this.#replica.node && incarnation === this.#replica.incarnation;
  }

  get #hasEvicted(): boolean {
    return this.#keptUpTo > Number.NEGATIVE_INFINITY;
  }

  /** The oldest records after the time `after` that no correction needs, up to the first that is not ready. */
  #oldest(queue: RecordQueue, isReady: (record: IdRecord) => boolean, after = Number.NEGATIVE_INFINITY): IdRecord[] {
    const found: IdRecord[] = [];
    let weight = 0;
    for (const record of queue.oldestFirst()) {
      if (record.time <= after) continue;
      if (weight >= BATCH || !isReady(record)) break;
      if (this.#duplicates.isNeeded(record)) continue;
      found.push(record);
      weight += weightOf(record);
    }
    return found;
  }

  /** @param isEarly whether some server may lack them, so that their page must still meet its receipts */
  #shrink(receipts: readonly IdRecord[], isEarly: boolean): number {
    for (const receipt of receipts) {
      const isOwn = receipt.queue.node === this.#replica.node;
      assert(isOwn || !this.#hasEvicted, 'only its own node shrinks a receipt while a server may return');
      assert(!this.#duplicates.isNeeded(receipt), 'a duplicate never enters a page');
    }
    let [hashes, weight] = ['', 0];
    for (const [i, receipt] of receipts.entries()) {
      hashes += this.#records.hashesOf(receipt);
      weight += weightOf(receipt);
      const next = receipts[i + 1];
      const since = isEarly ? undefined : this.#agesSince(receipt);
      const isAsOld = next !== undefined && (since === undefined || next.time - since <= MAX_PAGE_WAIT_MS);
      if (weight < BATCH && isAsOld) continue;
      if (hashes !== '') this.#records.writePage(hashes, weight, isEarly, since);
      [hashes, weight] = ['', 0];
    }
    return this.#remove(receipts);
  }

  /**
   * An id ages from its write, or from the end of an outage. Undefined for one of an earlier process, which ages from
   * now, because the cluster may have been down.
   */
  #agesSince(receipt: IdRecord): number | undefined {
    return this.#isOwn(receipt.queue) ? Math.max(receipt.time, this.#apartTime) : undefined;
  }

  #remove(records: readonly IdRecord[]): number {
    for (const record of records) this.#records.delete(record);
    return totalWeight(records);
  }

  /** Returns whether it has freed any memory. */
  #enforceBudget(stable: VersionVector): boolean {
    const { bytes, pageBytes, queues } = this.#records;
    const budget = this.#limits.budgetBytes();
    if (bytes <= budget) return false;
    if (this.#forgetOld(stable, bytes - budget)) return true;
    if (pageBytes > SHARE_OF_PAGES * bytes) return this.#forget(this.#pagesToForget(stable, bytes - budget));
    const longestFirst = [...queues.values()].filter(({ kind }) => kind !== 'page').sort((a, b) => b.weight - a.weight);
    const isUrgent = bytes > OVERDRAFT * budget && this.#limits.isNearlyFull();
    for (const queue of longestFirst) {
      const isOwn = queue.node === this.#replica.node && answersFor(this.#replica, queue);
      if (queue.kind !== longestFirst[0]?.kind || !(isOwn || isUrgent)) continue;
      const records = this.#middle(queue, bytes - budget, BATCH);
      if (records.length === 0) continue;
      if (queue.kind !== 'receipt' || !isOwn) return this.#forget(records);
      const isEarly = records.some(({ actor, dot }) => stable.get(actor) < dot);
      if (isEarly) this.shrunkAt = this.#now;
      return this.#shrink(records, isEarly || this.#hasEvicted) > 0;
    }
    return false;
  }

  /** Removes the oldest ids that are no longer recent, and that no duplicate has yet to meet. Returns whether there were any. */
  #forgetOld(stable: VersionVector, excessBytes: number): boolean {
    const hasMet = ({ actor, dot, time, shrunk }: IdRecord): boolean =>
      shrunk?.isEarly === false || (stable.get(actor) >= dot && time > this.#keptUpTo);
    const until = this.#now - RECENT_IDS_MS;
    const old: IdRecord[] = [];
    for (const queue of this.#records.queues.values()) {
      // The receipts of a node that has gone never shrink.
      if (queue.kind !== 'page' && (queue.kind !== 'receipt' || queue.node === this.#replica.node)) continue;
      let left = BATCH;
      for (const record of queue.oldestFirst()) {
        if (record.time > until || left === 0) break;
        if (!hasMet(record) || this.#duplicates.isNeeded(record)) continue;
        old.push(record);
        left--;
      }
    }
    let freed = 0;
    const going = old
      .sort((a, b) => a.time - b.time)
      .slice(0, BATCH)
      .filter(({ bytes }) => (freed += bytes) - bytes < excessBytes);
    const latest = going.at(-1);
    if (latest === undefined) return false;
    const ageMs = this.#now - latest.time;
    if (ageMs < this.#limits.retentionMs) this.shortened = { at: this.#now, ageMs };
    return this.#removeEarly(going);
  }

  /** The oldest pages that no member or evicted server needs, or else some from the middle of the outage. */
  #pagesToForget(stable: VersionVector, excessBytes: number): IdRecord[] {
    const queues = [...this.#records.queues.values()].filter(({ kind }) => kind === 'page');
    const sparedFrom = this.#hasEvicted ? this.#now - REDELIVERY_MS : Infinity;
    const hasServed = ({ actor, dot, time }: IdRecord): boolean => stable.get(actor) >= dot && time < sparedFrom;
    const [oldest] = queues
      .map((queue) => this.#oldest(queue, hasServed, this.#keptUpTo))
      .filter((pages) => pages.length > 0)
      .sort(([a], [b]) => (a as IdRecord).time - (b as IdRecord).time);
    let freed = 0;
    if (oldest !== undefined) return oldest.filter(({ bytes }) => (freed += bytes) - bytes < excessBytes);
    return this.#middle(
      queues.reduce((a, b) => (b.size > a.size ? b : a)),
      excessBytes,
      1,
    );
  }

  /** Both ends of a queue go last: two regions execute a write as an outage begins, and the latest are delivered again. */
  #middle(queue: RecordQueue, excessBytes: number, least: number): IdRecord[] {
    const [first] = queue.oldestFirst();
    assert(first !== undefined, 'an empty queue is removed');
    // Reaching the middle takes time, so a long queue gives more at once.
    const excess = (excessBytes * weightOf(first)) / first.bytes;
    let left = Math.min(MAX_BATCHES * BATCH, Math.max(least, queue.weight >> 6, excess), Math.ceil(queue.weight / 2));
    let toSkip = Math.floor((queue.weight - left) / 2);
    const found: IdRecord[] = [];
    for (const record of queue.oldestFirst()) {
      toSkip -= weightOf(record);
      if (toSkip >= 0 || this.#duplicates.isNeeded(record)) continue;
      found.push(record);
      if ((left -= weightOf(record)) <= 0) break;
    }
    return found;
  }

  #forget(records: readonly IdRecord[]): boolean {
    const latest = records.at(-1);
    if (latest !== undefined) this.forced = { at: this.#now, ageMs: Math.max(0, this.#now - latest.time) };
    return this.#removeEarly(records);
  }

  #removeEarly(records: readonly IdRecord[]): boolean {
    const due = this.#now - this.#limits.retentionMs;
    for (const record of records)
      if (record.time > due && (record.queue.kind === 'page' || record.queue.kind === 'receipt'))
        this.forgottenEarly += record.shrunk?.writes ?? weightOf(record);
    return this.#remove(records) > 0;
  }
}

function totalWeight(records: readonly IdRecord[]): number {
  return records.reduce((sum, record) => sum + weightOf(record), 0);
}
