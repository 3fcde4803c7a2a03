/**
 * Receives the messages of other nodes while this node has subscribers: reads the new entries of their logs
 * (message-logs.ts), delivers them in the order of their times, and reports receipts.
 *
 * The inbox reads further entries only after it has delivered the earlier ones. So slow deliveries need no queue here;
 * they delay the receipts, and the publishers wait (message-outbox.ts).
 */
import { EncodedValue } from '../../base/encoded-value.js';
import { MerganserError } from '../../base/error.js';
import { finish, listInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import { runInTurns, type TurnQueue } from '../clients/turn-queue.js';
import { bytesOfMessage, type Message, MESSAGE_BYTES, type MessageLogs, RECEIPT_BYTES } from './message-logs.js';

/** The progress in the log of one node. */
interface Reader {
  readonly node: string;
  cursor: string | undefined;
  /** The size of the messages that were delivered since the last receipt. */
  unreportedBytes: number;
}

interface Arrival {
  readonly reader: Reader;
  readonly at: number;
  readonly position: number;
  readonly value: unknown;
}

export class MessageInbox {
  readonly #logs: MessageLogs;
  readonly #turns: TurnQueue;
  readonly #deliver: (message: Message) => Steps<unknown>;
  /** By the node; undefined while the inbox is closed. */
  #readers: Map<string, Reader> | undefined;
  /** The nodes whose logs have changed since they were read. */
  readonly #changed = new Set<string>();
  #isReceiving = false;
  /** Whether the inbox is closed, but the node is still among the subscribers. */
  #mustLeave = false;

  constructor(logs: MessageLogs, turns: TurnQueue, deliver: (message: Message) => Steps<unknown>) {
    this.#logs = logs;
    this.#turns = turns;
    this.#deliver = deliver;
    logs.watch((node) => this.#noteChange(node));
  }

  /**
   * Begins to receive the messages that arrive from now on, unless it does already. Large frames must be merged before,
   * or their old messages count as new. Errors: those of writes.
   */
  open(): void {
    if (this.#readers !== undefined) return;
    const logs = this.#logs;
    const { store } = logs;
    store.withLastMemory(() => logs.subscribers.join(store.replica.node));
    const readers = new Map<string, Reader>();
    for (const node of logs.publishers()) {
      if (node === store.replica.node) continue;
      const log = logs.logOf(node);
      const reader = { node, cursor: finish(log.sinceInSteps(undefined, Infinity)).cursor, unreportedBytes: 0 };
      readers.set(node, reader);
      // The publisher must not wait for the delivery of the earlier entries.
      this.#report(reader, log.lastPosition());
      logs.clearWhenIdle(node);
    }
    this.#readers = readers;
    this.#mustLeave = false;
  }

  close(): void {
    this.#readers = undefined;
    this.#changed.clear();
    this.#mustLeave = true;
    this.#leave();
  }

  /** A fenced store refuses the write. The fence may be temporary, so each later message causes another attempt. */
  #leave(): void {
    const { store, subscribers } = this.#logs;
    if (!this.#mustLeave || store.isFenced) return;
    this.#mustLeave = false;
    subscribers.leave(store.replica.node);
  }

  #noteChange(node: string): void {
    if (this.#mustLeave) this.#turns.add(() => this.#leave());
    if (this.#readers === undefined || node === this.#logs.store.replica.node) return;
    this.#changed.add(node);
    if (this.#isReceiving) return;
    this.#isReceiving = true;
    runInTurns(this.#turns, this.#receive());
  }

  *#receive(): Steps<void> {
    try {
      for (let readers = this.#readers; readers !== undefined && this.#changed.size > 0; readers = this.#readers)
        for (const arrival of yield* this.#readChanged(readers)) {
          // The last subscriber has left during a pause.
          if (readers !== this.#readers) break;
          yield* this.#deliverArrival(arrival);
          yield;
        }
    } catch (error) {
      // The store refuses reads, because the node was evicted.
      if (!(error instanceof MerganserError)) throw error;
    } finally {
      this.#isReceiving = false;
    }
  }

  /** The new entries of the changed logs. They are sorted, so that an answer follows its question. */
  *#readChanged(readers: Map<string, Reader>): Steps<Arrival[]> {
    const arrivals: Arrival[] = [];
    const nodes = [...this.#changed];
    this.#changed.clear();
    for (const node of nodes) {
      const reader = readers.get(node) ?? { node, cursor: undefined, unreportedBytes: 0 };
      readers.set(node, reader);
      const { entries, cursor } = yield* this.#logs.logOf(node).positionedSinceInSteps(reader.cursor);
      reader.cursor = cursor;
      for (const { at, position, value } of yield* listInSteps(entries)) arrivals.push({ reader, at, position, value });
      this.#logs.clearWhenIdle(node);
    }
    if (nodes.length > 1) yield* sortInSteps(arrivals, (a, b) => a.at - b.at);
    return arrivals;
  }

  *#deliverArrival({ reader, position, value }: Arrival): Steps<void> {
    const message: unknown = EncodedValue.is(value) ? value.decode() : value;
    if (isMessage(message)) yield* this.#deliver(message);
    reader.unreportedBytes += isMessage(message) ? bytesOfMessage(message) : MESSAGE_BYTES;
    if (reader.unreportedBytes >= RECEIPT_BYTES) this.#report(reader, position);
  }

  /** Reports that the entries of a log up to this position are delivered. */
  #report(reader: Reader, position: number): void {
    const { store } = this.#logs;
    try {
      store.withLastMemory(() => this.#logs.receiptsOf(reader.node).join(store.replica.node, position));
      reader.unreportedBytes = 0;
    } catch (error) {
      // The store refuses writes. The next message causes another attempt; publishers wait for it only for a while.
      if (!(error instanceof MerganserError)) throw error;
    }
  }
}

/** Whether an entry of a log is a `Message`. A restored backup can have added any value. */
function isMessage(value: unknown): value is Message {
  if (!Array.isArray(value)) return false;
  const [kind, channel, content] = value as readonly unknown[];
  const isText = typeof content === 'string' || content instanceof Uint8Array;
  return (kind === 'channel' || kind === 'shard') && typeof channel === 'string' && isText;
}
