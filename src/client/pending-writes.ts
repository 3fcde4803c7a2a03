/**
 * The unanswered writes of a session, and the progress of their execution. Writes are numbered from 1 and
 * executed in this order, but answered in any order: a write that waits for another region does not delay later ones.
 *
 * Example: of six writes, the node has executed four. Write 2 has the option `durable`, and waits for another region.
 *
 *   write               1          2          3          4          5       6
 *                       answered   executed   answered   answered   sent    queued
 *   `answeredUpTo`      ^  no write up to here waits for an answer
 *   `executedUpTo`                                       ^  the present node has executed all writes up to here
 *   `highestAnswered`                                    ^  the latest write that any node has answered
 *   `lastId`                                                                ^
 *
 * After a reconnect, the node's first answer (the *welcome*) reports its own `executedUpTo`, which the protocol calls
 * `done`. Another node has only the writes that replication has brought to it, so the position can fall:
 *
 *   `done` 5   write 5 is complete, although its answer was lost. Write 2 still needs a confirmation of its durability
 *   `done` 4   write 5 is sent again, as a repetition. If a previous node has executed it too, this one takes it back
 *   `done` 1   the node lacks 3 and 4, which are answered and so never sent again. Write 2 is rejected if a
 *              repetition could overwrite them (`#isUnsafeToResend`)
 */
import { type MerganserError, type ErrorCode } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { errorOf, type Welcome, WRITES_AWAITING_DISK } from '../protocol/answer.js';
import { isShare, Op, DUPLICATE } from '../protocol/methods.js';
import type { Operation } from '../protocol/operands.js';
import { ON_DISK } from '../protocol/request.js';
import { type Call, PendingCalls, REFUSED_REPETITIONS } from './pending.js';
import { applyPolicy, applyShare, applySum, type Repetition, SUM_CODES, ReplayState } from './shares.js';
import type { Target } from './target.js';
import { EncodedValue } from '../base/encoded-value.js';
import { MAX_OPERAND_BYTES } from '../base/limits.js';

/**
 * The base class numbers and stores the calls. Its `removeCall` removes one call without settling its promise, and its
 * `drop` rejects and removes all calls that match a predicate.
 */
export class PendingWrites extends PendingCalls {
  /**
   * The present node has executed or refused all writes up to this number. Their errors and results have arrived, but a
   * `durable` write among them may still wait for its confirmation.
   */
  executedUpTo = 0;
  highestAnswered = 0;
  /** Whether any of the records below has received a write. */
  #hasRecords = false;

  // The three *records* below hold state that the session must restore at a node after a reconnect (shares.ts). A
  // record queues a write in `noteCalled`, and adds the write's effect to its state in `noteExecuted`.

  /** The session's *shares*: its contributions to gauges and presences. */
  shareRecord: ReplayState = new ReplayState(applyShare);
  /** The *policies* that the session has declared for collections: their indexes, TTL and backing store. */
  readonly #policyRecord = new ReplayState(applyPolicy);
  /** The sum of the session's increments of each counter. Set by `beginSession`, so only with `exactlyOnce`. */
  #sumRecord: ReplayState | undefined;
  /** By gauge: the increments that have timed out since the last welcome, and that no decrement has offset. */
  readonly #droppedAmounts = new Map<string, number>();
  /** The promise of each policy declaration (`Target.declaration`), with the error if a node has refused it. */
  declarations: WeakMap<Promise<unknown>, MerganserError | undefined> = new WeakMap();

  get records(): (ReplayState | undefined)[] {
    return [this.shareRecord, this.#policyRecord, this.#sumRecord];
  }

  /** Numbers and stores a new write to the key `target`, and queues it in the record that it affects, if any. */
  addWrite(target: Target, operation: Operation, durable: number, once?: string | number): Call {
    const write = this.add('write', target, operation, durable);
    write.once = once;
    write.mayBeDone = typeof once === 'number';
    if (isShare(operation.code)) this.#noteCalled(this.shareRecord, write);
    else if (operation.code === Op.store.declareCollection) {
      this.#noteCalled(this.#policyRecord, write);
      this.declarations.set(write.promise, undefined);
    } else this.#noteForSums(write);
    return write;
  }

  /** With `exactlyOnce`, queues a write in `#sumRecord` if it changes the session's sum of a counter. */
  #noteForSums(write: Call): void {
    if (typeof write.once === 'string' && write.operation.code === Op.counter.increment) return;
    if (this.#sumRecord !== undefined && SUM_CODES.includes(write.operation.code))
      this.#noteCalled(this.#sumRecord, write);
  }

  #noteCalled(record: ReplayState, write: Call): void {
    if (!IN_PAGE) this.#hasRecords = true;
    record.noteCalled(write);
  }

  /** The idempotent operations that restore the policies and sums at a node. Sent after the welcome, before any write. */
  repetitions(): Repetition[] {
    return [...this.#policyRecord.all(), ...(this.#sumRecord?.all() ?? [])];
  }

  /**
   * Whether a write that has timed out must still be sent: the reconnect would otherwise restore the member that has
   * left, or the call that has ended.
   */
  outlastsTimeout({ operation, target, sent }: Call): boolean {
    const { code, n } = operation;
    if (code === Op.gauge.set) return n < this.shareRecord.amountOf(target);
    if (code !== Op.gauge.add) return code === Op.presence.leave;
    if (sent) return n < 0;
    // A call that both began and ended while offline must not lower the share.
    const balance = (this.#droppedAmounts.get(target.key) ?? 0) + n;
    this.#droppedAmounts.set(target.key, Math.max(0, balance));
    if (balance < 0) operation.n = balance;
    return balance < 0;
  }

  /** Resolves the writes `from` to `to`, except those that have failed or were answered before. */
  writesDone(from: number, to: number): void {
    const last = Math.min(to, this.lastId);
    this.#noteExecuted(last);
    this.highestAnswered = Math.max(this.highestAnswered, last);
    for (let id = Math.max(from, this.answeredUpTo + 1); id <= last; id += 1) {
      const write = this.removeCall(id);
      // A list is the result of a transaction with outer writes (transaction-writes.ts).
      write?.settle(
        typeof write.once === 'string' && !Array.isArray(write.result)
          ? { duplicate: write.result === DUPLICATE }
          : write.result,
      );
    }
  }

  /** Rejects a write with the node's error. */
  writeFailed(id: number, code: string, message: string): void {
    if (code === DUPLICATE) {
      const skipped = this.get(id);
      if (skipped !== undefined) skipped.result = DUPLICATE;
      return this.#sumRecord?.forget(id);
    }
    // This special id means that the session has moved to a node without a disk. Executed writes that wait for
    // `durable: 'disk'` can never be confirmed there, so reject them all.
    if (id === WRITES_AWAITING_DISK)
      return this.drop('TIMEOUT', message, (call) => call.durable === ON_DISK && call.id <= this.executedUpTo);
    // The node has dropped the member with the permission. It must not return with a later token.
    const hasLeft = code === 'NOT_ALLOWED' && this.get(id)?.operation.code === Op.presence.leave;
    const write = hasLeft ? this.removeCall(id) : this.forget(id);
    write?.reject(() => {
      const error = errorOf(code, message, write.mayBeDone, code === 'OUTCOME_UNKNOWN' ? write.result : undefined);
      if (typeof write.once === 'number') REFUSED_REPETITIONS.set(error, write.once);
      return error;
    });
    if (write?.operation.code === Op.store.declareCollection)
      this.declarations.set(write.promise, errorOf(code, message));
  }

  /**
   * Handles the node's first answer on a connection (see the header). Sets `executedUpTo` to the node's `done`, and
   * removes the writes that must not be resent.
   */
  welcome({ failures, done }: Welcome, isOtherProcess = false): void {
    this.#droppedAmounts.clear();
    // Handle the failures first. Otherwise `#noteExecuted` would add the refused writes to the records.
    for (const { from, to, code, message } of failures)
      for (let id = Math.max(from, this.answeredUpTo + 1); id <= to; id += 1) this.writeFailed(id, code, message);
    // This node lacks these writes, so their results are void: it would give the amount of a take again.
    for (const write of this.all()) if (write.id > done) write.result = undefined;
    const message = 'the connection to the node is lost; the write may be done';
    this.drop('DISCONNECTED', message, (write) => write.id > done && this.#isUnsafeToResend(write, isOtherProcess));
    this.#noteExecuted(done);
    // `#noteExecuted` only raises the position, but this node may be behind the previous node.
    this.executedUpTo = done;
    for (const write of this.all()) {
      // A write that was sent on an earlier connection may have been executed, even if its retry fails.
      write.mayBeDone ||= write.sent;
      if (write.sent) write.once ??= write.id;
      if (write.isCancelled) this.forget(write.id);
    }
  }

  /** Whether a write that the new node lacks would do harm if it were repeated there. */
  #isUnsafeToResend({ id, sent, operation: { code } }: Call, isOtherProcess: boolean): boolean {
    // The first node may have removed more than this one would return.
    if (code === Op.counter.take && sent && isOtherProcess) return true;
    // An executed write of a share is already restored through `shareRecord`, so resending it would count it twice.
    if (isShare(code)) return id <= this.executedUpTo;
    // If a later write was already answered, resending this write could overwrite it. Counter increments are safe,
    // because they commute.
    return id < this.highestAnswered && code !== Op.counter.increment;
  }

  /** Rejects the large writes in flight. The node has no room for them, so they would end each new connection. */
  dropLarge(code: ErrorCode, message: string): void {
    this.drop(code, `${message}; the write may be done`, ({ sent, operation: { name, value } }) => {
      const content = EncodedValue.is(value) ? value.encoded : value;
      const length = typeof content === 'string' || content instanceof Uint8Array ? content.length : 0;
      return sent && name.length + length > MAX_OPERAND_BYTES;
    });
  }

  /**
   * Resets the state for a new session id. Only called with `exactlyOnce`.
   *
   * The sums start empty: the nodes add the sums of an old session to the counters, so resending them would count them
   * twice. Writes in flight are rejected, because the new session cannot find out whether they were executed. Writes of
   * shares are safe to resend and therefore stay, because the shares of the old session end with it.
   */
  beginSession(): void {
    this.#sumRecord = new ReplayState(applySum);
    this.highestAnswered = 0;
    const message = 'the nodes have ended the session; the write may be done';
    this.drop('SESSION_EXPIRED', message, ({ sent, operation }) => sent && !isShare(operation.code));
    for (const write of this.all()) this.#noteForSums(write);
  }

  /** Rejects all writes, and forgets the shares and sums, because the user has changed. */
  reset({ code, message }: MerganserError): void {
    for (const { id } of this.all()) this.#policyRecord.forget(id);
    this.drop(code, message, () => true);
    this.shareRecord = new ReplayState(applyShare);
    this.#sumRecord &&= new ReplayState(applySum);
    this.highestAnswered = 0;
  }

  /** The error with which the node has refused the policy of a target's collection, if it has. */
  refusalOf({ declaration }: Target): MerganserError | undefined {
    return declaration && this.declarations.get(declaration);
  }

  /**
   * Removes a queued write if the client has given up on it (`isCancelled`, for example after a timeout), or if the
   * node has refused the policy of its collection. Returns true if the write was removed, and so must not be sent.
   */
  dropIfUnwanted(write: Call): boolean {
    const refusal = this.refusalOf(write.target);
    if (refusal !== undefined) {
      write.reject(() => refusal.withNewStack());
      write.isCancelled = true;
    }
    if (write.isCancelled) this.forget(write.id);
    return write.isCancelled;
  }

  /** Removes and returns a write. The records drop it too, unless they have already applied it as executed. */
  forget(id: number): Call | undefined {
    for (const record of this.records) record?.forget(id);
    return this.removeCall(id);
  }

  #noteExecuted(id: number): void {
    this.executedUpTo = Math.max(this.executedUpTo, id);
    if (IN_PAGE || this.#hasRecords) for (const record of this.records) record?.noteExecuted(id);
  }
}
