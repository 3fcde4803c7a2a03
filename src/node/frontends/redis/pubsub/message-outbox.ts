/**
 * Sends Redis pub/sub messages to the subscribers at other nodes, by appending them to this node's log, a hidden key
 * that replicates like all data (message-logs.ts). The *receivers* are the other nodes that are up and have
 * subscribers. Each acknowledges messages with a *receipt*: the position of the last log entry that it has delivered.
 *
 * The log is a sliding window. It is divided into *batches*, and a batch is removed after all receivers have
 * acknowledged it. While more than `WINDOW_BYTES` remain, the outbox `isFull`, and clients that publish wait. Scripts,
 * transactions and keyspace notifications cannot wait, so the log can grow further. If it reaches the size limit of a
 * key, the oldest messages are lost.
 *
 * A receiver that keeps the outbox full is *stalled*. After `MAX_STALL_MS` it is ignored, until it sends a new receipt
 * or the log is cleared. Any node may clear the log after a minute without a new message. A log that stays
 * in use drops delivered messages after one or two minutes, because they may name keys that were erased since.
 *
 * For a node that is cut off, the log keeps as much as makes no publisher wait. A node that loses a message in any of
 * these ways is told of that gap.
 *
 * Cost: an append to a log.
 */
import { MerganserError } from '../../../../base/error.js';
import type { ReservedLog } from '../../../../store/api/handles.js';
import { bytesOfMessage, type Message, type MessageLogs, RECEIPT_BYTES } from './message-logs.js';

/** With round trips of 100 ms, this allows about 150,000 short messages per second. */
const WINDOW_BYTES = 4 << 20;
/** The log is not trimmed while it is this small, so that a node that was down for a moment can catch up. */
const KEPT_BYTES = 1 << 20;
const MAX_STALL_MS = 60_000;

/**
 * Records that a receiver keeps the outbox full: the receipt at which it is stuck, and since when
 * (`performance.now()`).
 */
interface Stall {
  readonly receipt: number;
  readonly since: number;
}

interface Batch {
  count: number;
  bytes: number;
  /** The position of its last entry; infinite while the batch is open. */
  endsAt: number;
  /** Set if it was closed at an earlier check, since which no node was cut off. */
  hasArrived?: (() => boolean) | undefined;
}

export class MessageOutbox {
  readonly #logs: MessageLogs;
  readonly #node: string;
  readonly #log: ReservedLog;
  /** Oldest first. Log entries from before a restart belong to no batch, and are removed with the first batch. */
  readonly #batches: Batch[] = [];
  /** The total size of `#batches`. */
  #bytes = 0;
  /** The stalled receivers, by node name. */
  readonly #stalls = new Map<string, Stall>();
  /**
   * For each receiver, a receipt that is known to predate the last clearing of the log. It is remembered because it
   * would look valid again once the log has grown past its position.
   */
  readonly #staleReceipts = new Map<string, number>();

  constructor(logs: MessageLogs) {
    this.#logs = logs;
    this.#node = logs.store.commands.node;
    this.#log = logs.logOf(this.#node);
    logs.onOwnCheck = (isAwaited) => this.#dropOld(isAwaited);
  }

  /** Whether publishers must wait (backpressure). First tries to make room by trimming acknowledged batches. */
  isFull(): boolean {
    if (this.#bytes <= WINDOW_BYTES || this.#logs.store.isFenced) return false;
    this.#trim();
    return this.#bytes > WINDOW_BYTES;
  }

  /** Appends a message to the log, unless there are no receivers. Errors: those of a write to the store. */
  send(message: Message): void {
    if (this.#hasReceivers()) return this.#append(message);
    const absent = this.#logs.cutOff();
    try {
      if (absent.length > 0) this.#append(message);
    } catch (error) {
      // Nodes that may have no subscribers at all must not fail a publisher.
      if (!(error instanceof MerganserError)) throw error;
      this.#logs.reportGap(absent);
    }
  }

  #append(message: Message): void {
    const log = this.#log;
    try {
      log.append(message);
    } catch (error) {
      if ((error as MerganserError).code !== 'VALUE_TOO_LARGE') throw error;
      // The log has reached the size limit of a key. Drop the old messages to make room.
      this.#logs.clear(this.#node);
      log.append(message);
    }
    this.#logs.clearWhenIdle(this.#node);
    // If this message is the only entry, the log is new or was cleared, possibly by another node.
    if (log.size() === 1) this.#resetAfterClear();
    this.#addToBatch(bytesOfMessage(message));
  }

  /** Tells all nodes that a message will not reach them. */
  reportLoss(): void {
    this.#logs.reportGap(this.#logs.store.commands.otherRuns());
  }

  /** Counts a message in the open batch. Closes the batch at `RECEIPT_BYTES`, the interval between two receipts. */
  #addToBatch(bytes: number): void {
    const isOpen = this.#batches.at(-1)?.endsAt === Number.POSITIVE_INFINITY;
    if (!isOpen) this.#batches.push({ count: 0, bytes: 0, endsAt: Number.POSITIVE_INFINITY });
    const batch = this.#batches.at(-1) as Batch;
    batch.count++;
    batch.bytes += bytes;
    this.#bytes += bytes;
    if (batch.bytes < RECEIPT_BYTES) return;
    batch.endsAt = this.#log.lastPosition();
    this.#trim();
  }

  /** Trims the acknowledged batches from the log. Above the size limit of a key, trims unacknowledged batches too. */
  #trim(): void {
    if (this.#log.size() === 0) return this.#resetAfterClear();
    const deliveredUpTo = this.#pollReceipts();
    const { maxCellBytes } = this.#logs.store.commands;
    const keptBytes =
      this.#logs.cutOff().length > 0 ? Math.min(WINDOW_BYTES, Math.max(KEPT_BYTES, maxCellBytes)) : KEPT_BYTES;
    this.#removeWhile(
      ({ endsAt }) => this.#bytes > keptBytes && (endsAt <= deliveredUpTo || this.#bytes > maxCellBytes),
    );
  }

  #dropOld(isAwaited: boolean): void {
    const { store } = this.#logs;
    if (!isAwaited) store.withoutMemoryCheck(() => this.#removeWhile(({ hasArrived }) => hasArrived?.() === true));
    const hasArrived = store.commands.testOfArrival();
    for (const batch of this.#batches) {
      if (batch.endsAt === Number.POSITIVE_INFINITY) batch.endsAt = this.#log.lastPosition();
      batch.hasArrived = isAwaited ? undefined : (batch.hasArrived ?? hasArrived);
    }
  }

  /** Removes the oldest batches. */
  #removeWhile(isDue: (oldest: Batch) => boolean): void {
    let trimmedUpTo: number | undefined;
    for (let oldest = this.#batches[0]; oldest !== undefined && isDue(oldest); oldest = this.#batches[0]) {
      this.#bytes -= oldest.bytes;
      trimmedUpTo = oldest.endsAt;
      this.#batches.shift();
    }
    if (trimmedUpTo === undefined) return;
    this.#logs.noteRemoval(this.#node, Math.min(trimmedUpTo, this.#log.lastPosition()));
    this.#log.keepNewest(this.#batches.reduce((sum, { count }) => sum + count, 0));
  }

  /** Must be called after the log was cleared, by any node. */
  #resetAfterClear(): void {
    this.#batches.length = 0;
    this.#stalls.clear();
    this.#staleReceipts.clear();
    this.#bytes = 0;
  }

  /**
   * Reads the receipts, and updates `#stalls` and `#staleReceipts`. Returns the position up to which all receivers have
   * delivered the log. Ignores receivers that have stalled for too long; returns infinity if no receiver is left.
   */
  #pollReceipts(): number {
    // Each entry has the name of a receiver as `member`, and its receipt as `meta`.
    const receipts = this.#logs.receiptsOf(this.#node).members();
    const receivers = this.#receivers();
    for (const node of this.#stalls.keys()) if (!receivers.includes(node)) this.#stalls.delete(node);
    const lastPosition = this.#log.lastPosition();
    const positionOf = (node: string): number => {
      const reported = Number(receipts.find(({ member }) => member === node)?.meta ?? 0);
      // Positions can begin lower after a clear. A receipt beyond the end of the log is from before that clear.
      if (reported > lastPosition) this.#staleReceipts.set(node, reported);
      const receipt = reported === this.#staleReceipts.get(node) ? 0 : reported;
      const stalledMs = this.#trackStall(node, receipt);
      return stalledMs < MAX_STALL_MS ? receipt : Number.POSITIVE_INFINITY;
    };
    return Math.min(...receivers.map(positionOf));
  }

  /** Records the start or end of a receiver's stall. Returns the milliseconds for which it has been stalled, or 0. */
  #trackStall(node: string, receipt: number): number {
    const stall = this.#stalls.get(node);
    if (stall?.receipt === receipt) return performance.now() - stall.since;
    this.#stalls.delete(node);
    const keepsFull = this.#bytes > WINDOW_BYTES && receipt < (this.#batches[0] as Batch).endsAt;
    if (keepsFull) this.#stalls.set(node, { receipt, since: performance.now() });
    return 0;
  }

  /** Whether `#receivers` would return any node. Avoids building that list, because it runs for every message. */
  #hasReceivers(): boolean {
    const { subscribers } = this.#logs;
    const count = subscribers.count();
    return count > 1 || (count === 1 && !subscribers.has(this.#node));
  }

  /** The other nodes that are up and have subscribers. */
  #receivers(): string[] {
    return this.#logs.subscribers.members().flatMap(({ member }) => (member === this.#node ? [] : member));
  }
}
