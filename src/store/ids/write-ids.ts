/**
 * Makes a write count once, however often and wherever it is executed. A write with an id leaves a *receipt* with its
 * effects in the same transaction. A node that knows the id skips the write. Concurrent receipts prove a duplicate
 * (duplicates.ts), which its node takes back (corrections.ts). What it has overwritten goes with what the original has
 * overwritten (supersession.ts).
 *
 * Source: the idempotent receiver (Hohpe, Woolf 2003), with compensation (Garcia-Molina, Salem 1987) in place of consensus.
 * Cost: none for a write without an id; otherwise a register for some seconds, and then a hash (id-table.ts).
 */
import { MerganserError } from '../../base/error.js';
import { DEFAULT_ID_RETENTION_MS } from '../../base/limits.js';
import { SCOPED_IDS, WRITE_IDS } from '../../base/protocol-version.js';
import type { ScopedId } from '../../base/write-id.js';
import type { Access } from '../access.js';
import { Register } from '../handles/register.js';
import type { Numbers } from '../strings/numbers.js';
import {
  claimsInGroup,
  encodeClaims,
  type FurtherClaims,
  Group,
  hashesIn,
  isClaimedOutside,
  NO_FURTHER_CLAIMS,
} from './claims.js';
import { Corrections } from './corrections.js';
import { Duplicates } from './duplicates.js';
import { type Effect, Effects } from './effects.js';
import { executionAt, executionIn, type StoredExecution } from './executions.js';
import { HASH_LENGTH, hashOf, hashOfScope, hashOfWrite } from './id-hash.js';
import type { Originals } from './originals.js';
import { type IdLimits, RecordCleanup } from './record-cleanup.js';
import { RECORD_PREFIX, Records } from './records.js';
import { StaleVersions } from './stale-versions.js';
import { TakeBack } from './take-back.js';
import { Takes, type Removal } from './takes.js';
import type { Place } from './versions.js';
import { WriteOrder } from './write-order.js';
import { startOrEvict } from '../cluster-view.js';
import { assert } from '../../base/assert.js';

const SWEEP_MS = 200;
const FEATURE = 'a write with an id';
/** Thrown to roll a transaction back. */
const UNDO = new Error('the transaction is undone');

export class WriteIds {
  readonly limits: IdLimits = {
    retentionMs: DEFAULT_ID_RETENTION_MS,
    budgetBytes: () => Number.POSITIVE_INFINITY,
    isNearlyFull: () => true,
  };
  readonly order: WriteOrder;
  readonly #access: Access;
  readonly #stale: StaleVersions;
  readonly #takes: Takes;
  readonly #records: Records;
  readonly #duplicates: Duplicates;
  readonly #corrections: Corrections;
  readonly #cleanup: RecordCleanup;
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access, numbers: Numbers) {
    this.#access = access;
    const records = (this.#records = new Records(access));
    const takes = (this.#takes = new Takes(access, records));
    const stale = (this.#stale = new StaleVersions(access, records));
    const duplicates = (this.#duplicates = new Duplicates(access, records, takes, stale));
    this.order = new WriteOrder(access, records, stale, () => duplicates.update());
    const takeBack = new TakeBack(access, takes, numbers);
    const once = (hash: string, work: () => void): boolean => this.#once(hash, work);
    this.#corrections = new Corrections({ access, records, duplicates, takes, takeBack, stale, once });
    this.#cleanup = new RecordCleanup(access, records, duplicates, this.limits);
  }

  /** False while a member runs an older release. */
  get isAvailable(): boolean {
    return this.#access.gate.allows(WRITE_IDS);
  }

  /** The estimated memory of all records. */
  get bytes(): number {
    return this.#records.bytes;
  }

  /** The part of `bytes` for ids whose keys are no longer known. */
  get pageBytes(): number {
    this.#duplicates.update();
    return this.#records.pageBytes;
  }

  /** The keys that a record concerns. Empty if it does not tell, and for other reserved names. */
  keysOfRecord(name: string): string[] {
    this.#catchUp();
    const record = this.#records.named(name);
    if (record === undefined || ['page', 'originals', 'clock', 'trail', 'undone'].includes(record.queue.kind))
      return [];
    if (record.queue.kind === 'twins' || record.queue.kind === 'overwrites') return this.#stale.keysOf(record);
    const keys = this.#records.receiptsOf(record).map((content) => keysIn(content, record.queue.kind === 'receipt'));
    return keys.some((some) => some.length === 0) ? [] : keys.flat();
  }

  /** Whether this replica may show a write that some node will take back. */
  get hasDuplicates(): boolean {
    this.#duplicates.update();
    return this.#records.queues.size > 0 && (this.#duplicates.areAnyDue || this.#duplicates.isUndecided);
  }

  /** Whether this replica may show a version that some node will remove. */
  get hasStaleVersions(): boolean {
    this.#duplicates.update();
    return this.#stale.areAnyDue;
  }

  knows(hash: string): boolean {
    this.#catchUp();
    return this.#records.knows(hash);
  }

  /** Runs `work` as a transaction, or returns false if the id is known. Errors: those of `work`; UNSUPPORTED_VERSION. */
  once(hash: string, work: () => void, claims?: FurtherClaims): boolean {
    this.#access.gate.use(WRITE_IDS, FEATURE);
    return this.#once(hash, work, claims);
  }

  /** Like `once`. A write without a scope that has this identity is the same write. */
  onceInScope(hash: string, identity: string, work: () => void): boolean {
    this.useScopes();
    if (isClaimedOutside(this, identity, Group.scopes)) return false;
    return this.once(hash, work, claimsInGroup(this, identity, Group.scopes));
  }

  /** Errors: UNSUPPORTED_VERSION, because an older node would execute the event again. */
  useScopes(): void {
    this.#access.gate.use(SCOPED_IDS, 'an id with a scope');
  }

  /** Call it at the end of the work of `once`, with a key of the id, if the work has also written to other keys. */
  tieReceiptTo(key: string): void {
    this.#access.effects?.tieTo(key);
  }

  /**
   * Makes the hashes of a write known that cannot be taken back. Call it in the step that ends the write.
   * @param assigned the places that it has assigned, and this node's dot before that step
   */
  remember(hash: string, claims: FurtherClaims, result?: unknown, assigned?: readonly [Place[], from: number]): void {
    const hashes = hash + hashesIn(claims).join('');
    assert(hashes.length % HASH_LENGTH === 0, 'a page consists of whole hashes');
    this.#catchUp();
    this.#access.guard.withoutMemoryCheck(() => {
      if (!this.#access.gate.tryUse(WRITE_IDS)) return;
      if (result !== undefined) return this.#records.write('page', hash, hashes, result);
      this.#writeReceipt(hash, [], assigned && executionAt(this.#access.replica, ...assigned), claims);
    });
  }

  /** The result that `remember` got, for as long as the hash is known. */
  resultOf(hash: string): unknown {
    this.#catchUp();
    const [page] = this.#records.about('page', hash);
    const [, result] = page === undefined ? [] : this.#records.contentOf<[hashes: string, result: unknown]>(page);
    return result;
  }

  /** The caller has looked for the further hashes. */
  #once(hash: string, work: () => void, claims?: FurtherClaims): boolean {
    if (this.knows(hash)) return false;
    this.#record(work, (effects, execution) => this.#writeReceipt(hash, effects, execution, claims));
    return true;
  }

  #writeReceipt(
    hash: string,
    effects: readonly Effect[],
    execution?: StoredExecution,
    claims = NO_FURTHER_CLAIMS,
  ): void {
    const hasVersions = execution !== undefined && execution[1].length > 0;
    this.#records.writeReceipt(hash, claims, [effects, ...encodeClaims(claims), ...(hasVersions ? [execution] : [])]);
  }

  /**
   * Like `once`, for work whose keys show only when it runs. A duplicate is therefore executed, and rolled back.
   * @param check throws if a condition does not hold
   */
  onceByKeys({ id, scope }: ScopedId, check: () => void, work: () => void): boolean {
    const scoped = scope === undefined ? undefined : hashOfScope('', id, scope);
    if (scoped !== undefined) this.useScopes();
    this.#access.gate.use(WRITE_IDS, FEATURE);
    this.#catchUp();
    const keys = new Set<string>();
    const isKnown = (identity: string): boolean =>
      scoped === undefined ? this.knows(identity) : isClaimedOutside(this, identity, Group.scopes);
    const commit = (effects: readonly Effect[], execution?: StoredExecution): void => {
      const identity = hashOfWrite('', id, keys);
      if (isKnown(identity)) throw UNDO;
      if (scoped === undefined) this.#writeReceipt(identity, effects, execution);
      else this.#writeReceipt(scoped, effects, execution, claimsInGroup(this, identity, Group.scopes));
    };
    try {
      if (scoped !== undefined && this.knows(scoped)) throw UNDO;
      check();
      this.#record(work, commit, new Effects(this.#access.replica, keys));
      return true;
    } catch (error) {
      // The first execution may be the very cause of these refusals.
      const isRefused =
        error instanceof MerganserError && ['INSUFFICIENT_RIGHTS', 'VERSION_CHANGED'].includes(error.code);
      const tried = error !== UNDO && isRefused ? this.#keysInTrial(work) : undefined;
      if (error !== UNDO && (tried === undefined || !isKnown(hashOfWrite('', id, tried)))) throw error;
      this.adopt();
      return false;
    }
  }

  /** Undefined if the work fails for another reason too. */
  #keysInTrial(work: () => void): Set<string> | undefined {
    const keys = new Set<string>();
    const undo = (): never => {
      throw UNDO;
    };
    try {
      this.#record(work, undo, new Effects(this.#access.replica, keys, /* isTrial */ true));
    } catch (error) {
      if (error !== UNDO) return undefined;
    }
    return keys;
  }

  /**
   * Like `once`, for the write of a session that its client has already sent on another connection.
   * @param sinceDot this node's dot when the present connection began
   */
  repeat(session: string, write: number, sinceDot: number, work: () => void): boolean {
    this.#catchUp();
    const hash = hashOf('repetition', session, write);
    if (this.#records.about('repetition', hash).length > 0 || this.#duplicates.hasOriginal(session, write))
      return false;
    const effects = new Effects(this.#access.replica);
    effects.sinceDot = sinceDot;
    this.#record(work, (list) => this.#records.write('repetition', hash, list, session, write), effects);
    return true;
  }

  /** Call it before replacing the record of a session, which may be the only proof that a repetition is a duplicate. */
  keepOriginals(session: string, { firstOriginal = Infinity, done, failures }: Originals): void {
    if (firstOriginal <= done) this.#records.write('originals', session, { firstOriginal, done, failures });
  }

  /** Waits for durability cover this node's writes and their causal past. After this, that includes a skipped write. */
  adopt(): void {
    new Register(this.#access, `\u0000${RECORD_PREFIX}`).set(true);
  }

  /** Call it before a number is removed, if its amount lives on elsewhere. Without a field, it covers a whole map. */
  noteRemoval(kind: 'take' | 'conversion', key: string, field?: string): void {
    this.#catchUp();
    this.#takes.note(kind, key, field ?? null);
  }

  /** The background work. @param now of a monotonic clock */
  run(now: number): void {
    const { changes, cluster, overlay } = this.#access.replica;
    if (this.#access.isFenced) return;
    this.#duplicates.update();
    if (this.#records.queues.size === 0) return;
    // While a member is away, blocks stay for long, so they should be full.
    if (cluster.isLinkedToAll()) this.#records.blockWriter.close();
    // Half a frame could show a page without the removal of its receipts.
    if (overlay !== undefined || !(cluster.isServing() || cluster.isEnding())) return;
    const isSweep = now >= this.#nextSweepAt;
    if (this.#stale.run(isSweep)) changes.requestStep();
    if (!isSweep && !this.#duplicates.hasNews) return;
    this.#duplicates.hasNews = false;
    const hasMore = this.#corrections.run(now) || this.#access.guard.withoutMemoryCheck(() => this.#cleanup.run(now));
    this.#nextSweepAt = hasMore ? now : now + SWEEP_MS;
    if (hasMore) changes.requestStep();
  }

  problems(): string[] {
    const { forced, shrunkAt } = this.#cleanup;
    const problems: string[] = [];
    if (forced !== undefined && this.#access.replica.clock.wall - forced.at < this.limits.retentionMs)
      problems.push(
        `memory is short for the ids of writes: some were forgotten after ${Math.round(forced.ageMs / 1000)} s, so a later duplicate can count twice; raise --max-memory, or lower --id-retention`,
      );
    else if (this.#access.replica.clock.wall - shrunkAt < this.limits.retentionMs)
      problems.push(
        'memory is short for the ids of writes: if an absent member has executed the same ones and is short too, they can count twice; raise --max-memory, or lower --id-retention',
      );
    if (this.#access.isFenced) return problems;
    const awaited = problems.length > 0 ? this.#access.frontier.evicted : [];
    if (awaited.length > 0)
      problems.push(
        `ids and takes are kept for the evicted ${awaited.join(', ')}: once they are off, run merganser rights --recover`,
      );
    this.#duplicates.update();
    const absent = this.#duplicates.areAnyDue ? this.#access.replica.cluster.absent() : [];
    if (absent.length > 0)
      problems.push(
        `some writes count twice, and wait to be taken back: ${startOrEvict(this.#access.replica.cluster, absent)}`,
      );
    for (const queue of this.#records.queues.values()) {
      const [debt] = queue.kind === 'debt' ? queue.due : [];
      if (debt === undefined) continue;
      const [key] = this.keysOfRecord(debt.name);
      problems.push(
        `${queue.size} duplicates at ${queue.node} still count in bounded counters, such as ${JSON.stringify(key)}: they are taken back once the counters have room for that`,
      );
    }
    return problems;
  }

  #catchUp(): void {
    if (this.#access.replica.overlay !== undefined) this.#access.replica.finishMerging();
    this.#duplicates.update();
  }

  #record(
    work: () => void,
    commit: (effects: readonly Effect[], execution?: StoredExecution) => void,
    effects: Effects = new Effects(this.#access.replica),
  ): void {
    const access = this.#access;
    assert(access.effects === undefined, 'an effect belongs to one receipt');
    const from = access.replica.vv.get(access.replica.self);
    access.guard.atomically(() => {
      access.effects = effects;
      try {
        work();
      } finally {
        access.effects = undefined;
      }
      access.guard.limitTransaction(Number.POSITIVE_INFINITY);
      commit(effects.list, executionIn(access.replica, access.guard.changedCells(), from));
    });
  }
}

/** @param content of a receipt, repetition, debt, take or conversion */
function keysIn([first, ...rest]: readonly unknown[], isReceipt: boolean): string[] {
  if (!Array.isArray(first)) return [(first as Removal).key];
  const [, written = []] = ((isReceipt && rest.find(Array.isArray)) as StoredExecution | undefined) || [];
  return first.length === 0 ? [] : [...(first as Effect[]).map(([, key]) => key), ...written.map(([key]) => key)];
}
