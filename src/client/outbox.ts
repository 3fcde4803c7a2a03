/**
 * Queues calls for sending, and divides them into batches.
 *
 * All calls of one turn of the event loop are sent in one batch, even if they had to wait for a connection. A batch has
 * a single value of `durable`, so a write with another value begins a new batch. The writes of a batch have consecutive
 * numbers.
 *
 * Example: one turn calls `increment()`, `increment(1, { durable: 1 })` and `value()`. The first batch contains the
 * first increment, the second one the other two calls.
 */
import { BatchWriter } from '../protocol/request.js';
import type { Call } from './pending.js';
import type { PendingWrites } from './pending-writes.js';
import type { Repetition } from './shares.js';
import type { Subscription } from './subscriptions.js';
import { TargetNumbers } from './target.js';

/** The connection, as a session uses it. */
export interface Channel {
  send(bytes: Uint8Array): void;
  /** Bytes that were passed to the socket and not sent yet. */
  readonly buffered: number;
}

/** A queued subscription or read stands for its start, or for its end if it `isCancelled`. */
export type Item = Call | Subscription;

/** A batch of this size takes no calls of a further turn, which keeps the node's work per batch short. */
const BATCH_BYTES = 64 * 1024;
/** A batch of this size ends within a turn, because a node limits the size of messages. */
const MAX_BATCH_BYTES = 1024 * 1024;
/** While the socket has this many unsent bytes, calls stay in the queue, whose size is limited. */
const MAX_BUFFERED_BYTES = 1024 * 1024;

export class Outbox {
  readonly #writes: PendingWrites;
  #items: Item[] = [];
  #targets = new TargetNumbers();
  /** The number of this turn of the event loop, counting only turns with calls. */
  #turn = 0;

  constructor(writes: PendingWrites) {
    this.#writes = writes;
  }

  /** Notes the turn of an item, and queues it if there is a connection. Otherwise `replaceItems` gets it later. */
  push(item: Item, isConnected: boolean): void {
    item.turn = this.#turn;
    if (isConnected) this.#items.push(item);
  }

  endTurn(): void {
    this.#turn += 1;
  }

  /** Empties the queue for a new connection, which knows no targets. */
  restart(): void {
    this.#targets = new TargetNumbers();
    this.#items = [];
  }

  /** Queues these calls again, after a welcome. */
  replaceItems(items: Item[]): void {
    this.#items = items;
  }

  /** Sends as much as the socket accepts. Returns whether that was everything. */
  flush(channel: Channel): boolean {
    const items = this.#items;
    let sent = 0;
    while (sent < items.length && channel.buffered < MAX_BUFFERED_BYTES) sent = this.sendBatch(channel, items, sent);
    this.#items = sent === items.length ? [] : items.slice(sent);
    return this.#items.length === 0;
  }

  /** Sends the session's shares, sums and policies again (shares.ts). These operations have no write numbers. */
  repeatShares(channel: Channel, shares: readonly Repetition[]): void {
    let batch = this.newBatch();
    const emptySize = batch.size;
    for (const [target, operation] of shares) {
      operation.targetNumber = this.#targets.numberOf(target, batch);
      batch.repeatShare(operation);
      if (batch.size < BATCH_BYTES) continue;
      channel.send(batch.finish());
      batch = this.newBatch();
    }
    if (batch.size > emptySize) channel.send(batch.finish());
  }

  /** Begins a batch. @param first the number of its first write */
  newBatch(durable = 0, first: number = this.#writes.lastId + 1): BatchWriter {
    // The node keeps only so many errors and results. A write that waits for another region must not make it keep more.
    const { answeredUpTo, executedUpTo } = this.#writes;
    return new BatchWriter(first, Math.max(answeredUpTo, executedUpTo), durable);
  }

  /**
   * Sends one batch, beginning with the item at `from`. Returns the index of the first item that it does not contain.
   */
  sendBatch(channel: Channel, items: readonly Item[], from: number): number {
    // The head of the batch has the number and the `durable` of the first write that is not dropped, if there is one.
    let at = from;
    while (at < items.length && (items[at]?.kind !== 'write' || this.#writes.dropIfUnwanted(items[at] as Call)))
      at += 1;
    const firstWrite = items[at] as Call | undefined;
    const batch = this.newBatch(firstWrite?.durable, firstWrite?.id);
    let i = from;
    let { turn: previousTurn } = items[from] as Item;
    let nextWriteId = firstWrite?.id;
    for (; i < items.length; i += 1) {
      const item = items[i] as Item;
      // A cancelled item is left out, unless a node must learn the end of a subscription or read.
      if (item.kind === 'write' ? this.#writes.dropIfUnwanted(item) : item.isCancelled && !item.sent) continue;
      // The writes of a batch are numbered consecutively. Repeated or cancelled writes can leave gaps, which start a
      // new batch.
      if (item.kind === 'write' && (item.durable !== firstWrite?.durable || item.id !== nextWriteId)) break;
      if (batch.size >= (item.turn === previousTurn ? MAX_BATCH_BYTES : BATCH_BYTES)) break;
      if (item.kind === 'write') nextWriteId = item.id + 1;
      previousTurn = item.turn;
      this.#add(batch, item);
    }
    channel.send(batch.finish());
    return i;
  }

  #add(batch: BatchWriter, item: Item): void {
    const { kind, id, target, operation } = item;
    if (item.isCancelled) return batch.unsubscribe(id);
    operation.targetNumber = this.#targets.numberOf(target, batch);
    item.sent = true;
    if (kind === 'write') batch.write(operation);
    else if (kind === 'read') batch.read(id, operation);
    else batch.subscribe(id, operation);
  }
}
