/**
 * One session: one run of a client, from `connect` to `close`. It keeps a repeated write from being executed again,
 * and removes the client's shares when the client ends. A share is the part of a gauge or presence that one client has
 * contributed.
 *
 * The *window* is the replicated record of a session (store/features/ids/sessions/): how many of its writes are done, and which
 * failed. This object is its working copy: `refresh` loads the window, and `save` writes it. The window changes in the
 * same turn of the event loop as the writes, so a node that shows a write also knows that the write is done.
 *
 * Example: a client has sent the writes 1 to 3, and its node crashes before it answers. Another node has received the
 * first two, together with the window "2 are done". The client continues there and repeats only write 3.
 *
 * The client owns its shares, and sends them again after each reconnect. This node holds a copy, which outlasts this
 * process by the grace period, and counts once beside the copies of other nodes (store/data-types/handles/gauge-ledger.ts).
 *
 * This class holds state, and other files act on it: writes.ts raises `done` and fills `failures` and `results`;
 * sessions.ts assigns `connection`, and decides when the session ends.
 *
 * Invariant: `done` only rises.
 */
import { ERRORS, isErrorCode, MerganserError } from '../../base/error.js';
import type { Share } from '../../store/data-types/data-type.js';
import type { Counter } from '../../store/data-types/handles/counter.js';
import type { PreviousCopy } from '../../store/data-types/handles/moved-shares.js';
import type { SessionRecord } from '../../store/features/ids/sessions/session-record.js';
import { SESSION_PREFIX, type StoredSession } from '../../store/features/ids/sessions/stored-session.js';
import type { Engine } from '../../store/engine.js';
import type { FailedRun } from '../../protocol/answer.js';
import { Op } from '../../protocol/methods.js';
import { perform } from '../../protocol/operand-reader.js';
import type { Operation } from '../../protocol/operands.js';
import type { Permissions } from '../access/permissions.js';
import { FailureRuns } from './failure-runs.js';
import type { Target } from './target.js';
import type { ShareRemoval } from './share-removal.js';
import { Shares } from './shares.js';
import { ClientSnapshots } from './snapshots.js';
import { WriteResults } from './write-results.js';
import type { Timers } from '../runtime/timers.js';
import { Gauge } from '../../store/data-types/handles/gauge.js';

/** The connection that serves a session. */
export interface SessionConnection {
  /** Called when another connection continues the session. */
  superseded(): void;
  /**
   * Pings the client. Returns a function to call at the deadline: it ends the connection if the client is dead, and
   * returns whether it did. Returns undefined if an earlier challenge is still pending, so that its deadline is not
   * extended.
   */
  challenge?(): (() => boolean) | undefined;
}

/** Data that all sessions of this process share. */
export interface SessionContext {
  readonly store: Engine;
  readonly region: string;
  /** This process, as `node@incarnation`. */
  readonly process: string;
  /** The time after which a window that is written now may be deleted. */
  readonly newExpiry: () => number;
  readonly removal: ShareRemoval;
  readonly timers: Timers;
}

/** A busy session saves its whole window at this interval, which postpones its expiry. */
const FULL_SAVE_MS = 1000;

export class ClientSession {
  readonly id: string;
  readonly #context: SessionContext;
  readonly #shares: Shares;
  readonly #shareOwner: { id: string; sequence: number; restoredAt: number | undefined };
  /** The error codes of failed writes, kept until the client acknowledges them. */
  readonly failures: FailureRuns = new FailureRuns();
  /**
   * The return values of writes, kept until the client acknowledges them. A result that is too large for the window is
   * stored in *parts*, under hidden keys of their own.
   */
  readonly results: WriteResults;
  readonly snapshots: ClientSnapshots;
  readonly record: SessionRecord;
  /** Undefined while the client is not connected to this process. */
  connection: SessionConnection | undefined;
  /** Why the last connection was closed, if the client could not receive the reason. The next connection reports it. */
  #closeReason: MerganserError | undefined;
  /** The id of the browser tab. It survives reloads, which begin new sessions. Defaults to the session's id. */
  page: string;
  /** The name of the session's access token; empty if there is none. */
  #owner = '';
  /** The permissions with which the shares were made. */
  #permissions: Permissions | undefined;
  /** The number of the last write that is known to be executed or refused, here or at another node. */
  done = 0;
  /** The number of the last write whose answer the client has received. */
  #acked = 0;
  /** Writes up to this one were executed in another region and are visible here, so two regions have them. */
  doneElsewhere = 0;
  /** Whether the store has, or had, a window of this session. */
  isStored = false;
  /** The expiry time of the window that this process has saved; 0 if it has saved none. */
  expiresAt = 0;
  /** The time of the last `save` on this connection, if it had no errors and no results; otherwise 0. */
  #plainSavedAt = 0;
  /** The option `exactlyOnce`: each increment of a counter counts once, even if several nodes execute it. */
  isExactlyOnce = false;
  /** While no other process has served the session: the first write of this process that can belong to it. */
  firstDot: number | undefined;
  /** The node from which the client last came, if it was another process. */
  formerNode: string | undefined;
  #moving: StoredSession['moving'];

  constructor(context: SessionContext, id: string) {
    this.id = id;
    this.page = id;
    this.#context = context;
    this.snapshots = new ClientSnapshots(context.store, context.timers, context.process);
    this.results = new WriteResults(context.store, id, context.process);
    this.record = context.store.ids.recordOf(id);
    this.#shares = new Shares(context.removal, id);
    this.#shareOwner = { id, sequence: 0, restoredAt: undefined };
    this.refresh();
    if (!this.isStored) this.firstDot = context.store.dot + 1;
  }

  /** Records that another process (`node@incarnation`) may have executed writes of the session. */
  noteMove(from: string): void {
    this.firstDot = undefined;
    this.record.order.noteMove();
    if (from !== this.#context.process && !this.isStored) this.#context.store.frontier.noteStranger();
    if (from !== this.#context.process) this.formerNode = from.slice(0, from.lastIndexOf('@'));
  }

  /**
   * Merges all concurrent versions of the session's window from the store into this object. Returns whether another
   * process has written the window since this process did.
   */
  refresh(): boolean {
    let hasOtherWriter = false;
    this.#plainSavedAt = 0;
    for (const window of this.record.resume()) {
      const { region, process, done, acked, failures, results = [], owner = '', sums, moving } = window;
      this.isStored = true;
      // Only the window of a session with `exactlyOnce` has the field `sums`, which is 'open' or 'closed'.
      if (sums !== undefined) this.isExactlyOnce = true;
      this.#owner ||= owner;
      this.done = Math.max(this.done, done);
      this.#acked = Math.max(this.#acked, acked);
      if (region !== this.#context.region) this.doneElsewhere = Math.max(this.doneElsewhere, done);
      this.failures.join(failures);
      this.results.join(results);
      if (process === this.#context.process) continue;
      hasOtherWriter = true;
      this.firstDot = undefined;
      this.#moving = moving?.from.join('@') === process ? moving : undefined;
    }
    this.#forgetAcknowledged();
    return hasOtherWriter;
  }

  /** Remembers why a connection was closed, because the client could not receive the reason. */
  noteCloseReason(error: MerganserError): void {
    this.#closeReason = error;
  }

  /** Called when the client reconnects. Throws the error from `noteCloseReason`, if any, and clears it. */
  throwCloseReasonOnce(): void {
    const reason = this.#closeReason;
    this.#closeReason = undefined;
    if (reason !== undefined) throw reason;
  }

  /** The first call binds the session to an access token. Later calls accept only its successors. Errors: NOT_ALLOWED. */
  bindOwner(tokenName: string, succeeds?: (former: string) => boolean): void {
    if (this.#owner !== '' && this.#owner !== tokenName && succeeds?.(this.#owner) !== true)
      throw new MerganserError('NOT_ALLOWED', 'this session belongs to another access token');
    this.#owner = tokenName;
    this.#plainSavedAt = 0;
  }

  /** Drops the shares if the permissions have changed. The client resends them, and each is checked anew. */
  bindPermissions(permissions: Permissions): void {
    if (this.#permissions?.equals(permissions) === false) this.dropShares();
    this.#permissions = permissions;
  }

  /** The name of the access token with which the session began; empty if the node required none. */
  get owner(): string {
    return this.#owner;
  }

  /** Whether both sessions began with the same access token. */
  hasSameOwner(other: ClientSession): boolean {
    return this.#owner === other.#owner;
  }

  /** Records that the client has received the answers up to `acked`. */
  acknowledge(acked: number): void {
    if (acked <= this.#acked) return;
    this.#acked = acked;
    this.#forgetAcknowledged();
  }

  #forgetAcknowledged(): void {
    this.failures.forget(this.#acked);
    this.results.forget(this.#acked);
  }

  /**
   * Creates the window if there is none. Call this before executing a write, because the creation can fail: a failure
   * after the write would leave no record of it, and a retry would execute it twice. Errors: those of any write to the
   * store; nothing has changed in that case.
   */
  ensureStored(): void {
    if (!this.isStored) this.save();
  }

  /**
   * Whether nodes may execute writes of the session. A session with `exactlyOnce` ends for all nodes when one node
   * closes it. Its increments, which are stored as one *sum* per counter, then move into the counters themselves
   * (session-closing.ts).
   */
  get isOpen(): boolean {
    if (!this.isExactlyOnce || !this.isStored) return true;
    if (this.#plainSavedAt !== 0 && this.record.isUnchanged) return true;
    return this.record.versions().some(({ sums }) => sums === 'open');
  }

  /** Errors: SESSION_EXPIRED. */
  checkOpen(): void {
    if (!this.isOpen) throw new MerganserError('SESSION_EXPIRED', 'the node has ended this session');
  }

  /**
   * Whether the client has failed over: another node has executed the write `number`, or has deleted the window.
   * @param number a write that this process has not completed
   */
  hasMoved(number: number): boolean {
    if (number > this.done && this.record.isUnchanged) return false;
    const windows = this.record.versions();
    // If a window was stored and is gone, another node has deleted it.
    return windows.length === 0 ? this.isStored : windows.some(({ done }) => done >= number);
  }

  /**
   * Throws if the session `hasMoved`, which ends the connection. The network can deliver a message long after the
   * client has given up its connection and repeated the writes elsewhere. A client that is still here connects again,
   * and so learns which writes are done. Errors: NOT_READY.
   */
  checkNotMoved(number: number): void {
    if (!this.hasMoved(number)) return;
    const isDeleted = this.record.versions().length === 0;
    // Clear `isStored`, so that a returning client gets a new window. A session with `exactlyOnce` must stay closed, so
    // it keeps `isStored`, which makes `isOpen` false.
    if (isDeleted && !this.isExactlyOnce) this.isStored = false;
    throw new MerganserError('NOT_READY', 'another node has continued this session; connect again');
  }

  /** Whether the latest version of the window comes from this process. */
  get isOwn(): boolean {
    return this.record.versions()[0]?.process === this.#context.process;
  }

  /** Whether this process has closed the session, and is responsible for its sums (session-closing.ts). */
  get isClosedHere(): boolean {
    return !this.isOpen && this.isOwn;
  }

  /** Marks a session with `exactlyOnce` as closed, so that all nodes refuse its further writes. */
  close(): void {
    this.refresh();
    this.save('closed');
  }

  /**
   * Writes the window to the store. Must run in the same turn as the writes that it covers.
   * @param state stored only for a session with `exactlyOnce`; see `isOpen`
   */
  save(state: 'open' | 'closed' = 'open'): void {
    const { region, process, newExpiry } = this.#context;
    const results = this.results.list();
    const until = newExpiry();
    this.record.save({
      done: this.done,
      acked: this.#acked,
      region,
      process,
      failures: this.failures.toRuns(),
      until,
      ...(results.length > 0 && { results }),
      ...(this.#owner !== '' && { owner: this.#owner }),
      ...(this.isExactlyOnce && { sums: state }),
      ...(this.#moving !== undefined && { moving: this.#moving }),
    });
    this.expiresAt = until;
    this.isStored = true;
    this.results.deleteReceivedParts();
    this.#plainSavedAt = state === 'open' && this.#hasNoOutcomes() ? Date.now() : 0;
  }

  /** Like `save`, after writes. It is much faster if they have left no errors and no results. */
  saveProgress(): void {
    const isRestCurrent = this.#hasNoOutcomes() && Math.abs(Date.now() - this.#plainSavedAt) < FULL_SAVE_MS;
    if (!isRestCurrent || !this.record.saveProgress(this.done, this.#acked)) this.save();
  }

  #hasNoOutcomes(): boolean {
    return this.failures.isEmpty && this.results.isEmpty;
  }

  /**
   * Deletes the window after the client has closed the session. If the window has a higher `done` than this object, the
   * session has continued at another node, and that node deletes the window instead.
   */
  deleteWindow(): void {
    // A client that has failed over and back may have overwritten its writes at a node that is out of reach.
    const hasStayed = this.firstDot !== undefined;
    this.#deleteWindowIf((window) => window.done <= this.done, /* isClosed */ hasStayed);
  }

  /** Deletes the window after the retention time. If another process has written it since, that process deletes it. */
  deleteOwnWindow(): void {
    this.record.endOriginals();
    this.#deleteWindowIf((window) => window.process === this.#context.process);
  }

  /** Deletes the window and its stored results, if all concurrent versions meet the condition. */
  #deleteWindowIf(condition: (window: StoredSession) => boolean, isClosed = false): void {
    const windows = this.record.versions();
    if (windows.length === 0 || !windows.every(condition)) return;
    this.record.delete(this.#context.process, isClosed);
    this.results.forget(this.done);
    this.results.deleteReceivedParts();
  }

  /** Failed writes whose errors the client may not have received. */
  unacknowledgedFailures(): FailedRun[] {
    return this.failures.toRuns(Infinity).map(([from, to, code]) => ({ from, to, code, message: describeCode(code) }));
  }

  /** Changes the session's share of a key, or sets its sum of a counter. Errors: those of the type. */
  writeShare(target: Target, operation: Operation, number: number = this.done + 1, restoredAt?: number): void {
    const { type, key } = target;
    this.#shareOwner.sequence = number;
    this.#shareOwner.restoredAt = restoredAt;
    if (operation.code === Op.store.stateSum) return this.#setCounterSum(target, operation);
    // `change` calls `open` if the session has no share of this key yet, and then applies the operation to the share.
    const open = (): Share => target.newShare(this.#context.store, this.#shareOwner);
    this.#shares.change(type, key, open, (share) => void perform(share, operation));
  }

  /**
   * Like `writeShare`, for a share that the client sends again. After a move, the previous copy still shows it.
   * @param writtenAt about when the client first wrote it; 0 if that is unknown
   */
  restoreShare(target: Target, operation: Operation, writtenAt = 0): void {
    const write = (): void => this.writeShare(target, operation, Math.max(this.done, this.#acked), writtenAt);
    if (this.#moving === undefined || operation.code === Op.store.stateSum) return write();
    const { from, left } = this.#moving;
    const { removal, store } = this.#context;
    const isGauge = target.type === 'gauge';
    const isRestored = isGauge && this.#shares.has(target.type, target.key);
    write();
    if (isRestored || from[0] === store.replica.node) return;
    // Not every gauge has a ledger.
    const needsNote = isGauge && !Gauge.isRecordedElsewhere(target.handle(store) as Gauge, this.id);
    const note = needsNote ? store.noteMovedShare(target.key, from, operation.n) : undefined;
    if (note !== undefined) removal.removeLater(target.key, note);
    this.#moving = left > 1 ? { from, left: left - 1 } : undefined;
    if (this.#moving === undefined) this.save();
  }

  /** Tells the next copy of the partition that this one keeps showing the shares; undefined withdraws that. */
  announceMove(from: PreviousCopy | undefined): void {
    this.#moving = from !== undefined && this.hasShares ? { from, left: this.#shares.countOperations() } : undefined;
    this.save();
  }

  /** Whether no other copy has reported since `announceMove` that it has all shares. */
  get hasMovingShares(): boolean {
    return this.record.versions().some(({ moving }) => moving !== undefined);
  }

  /**
   * Sets the sum of this session's increments of a counter, up to the write `writeNumber`. A client with `exactlyOnce`
   * reports this sum after a failover, because this node may lack some of the increments.
   */
  #setCounterSum(target: Target, { n: sum, at: writeNumber = 0, step }: Operation): void {
    if (target.type !== 'counter') throw new MerganserError('MALFORMED_MESSAGE', 'only counters have sums of sessions');
    this.ensureStored();
    const { store } = this.#context;
    // The operand `step` serves as a flag here: the session has reset or deleted the counter since that write.
    const isReset = step === 1;
    store.stateSum(target.handle(store) as Counter, this.id, writeNumber, sum, isReset);
  }

  get hasShares(): boolean {
    return this.#shares.size > 0;
  }

  /** Calls `changed` after each change of the window, until the returned function is called. */
  watchWindow(changed: () => void): () => void {
    return this.#context.store.watchReserved('register', SESSION_PREFIX + this.id, changed);
  }

  /** Removes all shares of this session. */
  dropShares(isClosed = false): void {
    // The end counts as a further write, so that it overrides what other nodes have recorded.
    if (isClosed) this.#shareOwner.sequence = this.done + 1;
    this.#shares.drop(isClosed);
  }
}

/** The general text of an error code. The window keeps only the code of a failed write, not its message. */
export function describeCode(code: string): string {
  return isErrorCode(code) ? ERRORS[code] : code;
}
