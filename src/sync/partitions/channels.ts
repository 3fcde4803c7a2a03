/**
 * Carries the replication of all partitions over the one link between two nodes. The two copies of a partition talk
 * over a *channel*, which looks like a link to their replicators. Partitions therefore need no sockets, credentials or
 * compressors of their own, and the messages of many partitions share one system call.
 *
 * An idle channel sends nothing. A heartbeat is sent only if its report differs from the previous one. Once a second,
 * one BEAT stands for all others, and the receiver gives each copy the last report again, with the new time.
 *
 * Invariants: a link has at most one channel per partition; items keep their order; the number of a channel is never
 * used again on the same link, so late messages of a closed channel are ignored.
 */
import { assert } from '../../base/assert.js';
import { Reader, Writer } from '../../base/bytes.js';
import { DEFAULTS } from '../options.js';
import { readHeartbeat, type Report, writeHeartbeat } from '../wire/heartbeat-message.js';
import { CHANNELS, HEARTBEAT } from '../wire/message.js';
import { type ChannelItem, MAX_ITEMS, writeItem } from './channel-message.js';

/** Items are collected up to this size. */
const MESSAGE_BYTES = 32 << 10;
/** The pause between two attempts to open the same channel. */
const RETRY_MS = 250;

/** A copy of a partition at this node, as its channels see it. */
export interface ChannelEnd {
  /** The number of the copy's last write. */
  readonly dot: number;
  opened(channel: Channel): void;
  /** @param isRoutine whether this is a heartbeat that neither begins nor ends a shortage of memory */
  received(channel: Channel, bytes: Uint8Array, isRoutine?: boolean): void;
  closed(channel: Channel): void;
}

export interface Channel {
  readonly channels: Channels;
  readonly number: number;
  readonly partition: number;
  readonly end: ChannelEnd;
  /** The reports in the last heartbeats that have crossed the link. */
  sent: Report | undefined;
  received: Report | undefined;
}

export interface ChannelsHost {
  /** The copy of a partition at this node; undefined if there is none that can replicate now. */
  endOf(partition: number): ChannelEnd | undefined;
  /** Sends a CHANNELS message over the link. */
  send(message: Uint8Array): void;
  /** Requests a call of `flush`. */
  flushSoon(): void;
  /** The round-trip time of the link. */
  rttMs(): number;
  /** Handles an item that belongs to no channel. */
  received(item: Extract<ChannelItem, { kind: 'save' | 'saved' }>): void;
}

export class Channels {
  /** The name of the node at the other end of the link. */
  readonly peer: string;
  /** Whether this side opens the channels. */
  readonly isOpener: boolean;
  readonly #host: ChannelsHost;
  readonly #byNumber = new Map<number, Channel>();
  readonly #byPartition = new Map<number, Channel>();
  /** By partition: the time of the last attempt to open its channel. */
  readonly #triedAt = new Map<number, number>();
  readonly #message = new Writer();
  #itemCount = 0;
  #lastNumber = 0;
  #beatAt = Number.NEGATIVE_INFINITY;
  #beatReceivedAt = Number.NEGATIVE_INFINITY;

  constructor(self: string, peer: string, host: ChannelsHost) {
    this.peer = peer;
    this.isOpener = self < peer;
    this.#host = host;
  }

  /** Tries to open the channel of a partition that both nodes have. May be called at any rate. */
  connect(partition: number, now: number): void {
    if (this.#byPartition.has(partition) || this.#host.endOf(partition) === undefined) return;
    if (now - (this.#triedAt.get(partition) ?? Number.NEGATIVE_INFINITY) < RETRY_MS) return;
    this.#triedAt.set(partition, now);
    if (this.isOpener) this.#open(partition);
    else this.add({ kind: 'knock', partition });
  }

  /** Sends a message of a copy. Does nothing if the channel is closed. */
  send(channel: Channel, bytes: Uint8Array): void {
    if (this.#byNumber.get(channel.number) !== channel) return;
    if (bytes[0] === HEARTBEAT) this.#sendReport(channel, reportIn(bytes));
    else this.add({ kind: 'data', channel: channel.number, bytes });
  }

  /** Closes a channel on behalf of its copy, which is not notified. */
  close(channel: Channel): void {
    if (this.#byNumber.get(channel.number) !== channel) return;
    this.#forget(channel);
    this.add({ kind: 'close', channel: channel.number });
  }

  /** Ends all channels, because the link has ended. */
  closeAll(): void {
    for (const channel of this.#byNumber.values()) this.#end(channel);
  }

  /** Sends BEAT if it is due. @param wall milliseconds since 1970 */
  tick(now: number, wall: number): void {
    if (now - this.#beatAt < DEFAULTS.heartbeatMs || this.#byNumber.size === 0) return;
    this.#beatAt = now;
    // A report says that its copy has made no later write up to its time. So BEAT must not renew an outdated one.
    for (const channel of this.#byNumber.values())
      if (channel.sent !== undefined) this.#sendReport(channel, { ...channel.sent, dot: channel.end.dot, wall });
    this.add({ kind: 'beat', wall });
  }

  /** Adds an item to the next message. */
  add(item: ChannelItem): void {
    // A long item travels alone, so that the message stays within its limit.
    if (item.kind === 'data' && item.bytes.length >= MESSAGE_BYTES) this.flush();
    if (this.#itemCount++ === 0) {
      this.#message.byte(CHANNELS);
      this.#host.flushSoon();
    }
    writeItem(this.#message, item);
    if (this.#message.length >= MESSAGE_BYTES || this.#itemCount === MAX_ITEMS) this.flush();
  }

  flush(): void {
    if (this.#itemCount === 0) return;
    this.#itemCount = 0;
    this.#host.send(this.#message.take());
  }

  receive(item: ChannelItem, now: number): void {
    switch (item.kind) {
      case 'data':
        return this.#deliver(this.#byNumber.get(item.channel), item.bytes, now);
      case 'open':
        return this.#accept(item.channel, item.partition);
      case 'knock':
        return this.isOpener && !this.#byPartition.has(item.partition) ? this.#open(item.partition) : undefined;
      case 'close':
        return this.#end(this.#byNumber.get(item.channel));
      case 'beat':
        // Each BEAT makes work for every channel, so only the first of a message counts.
        if (now === this.#beatReceivedAt) return undefined;
        this.#beatReceivedAt = now;
        for (const channel of this.#byNumber.values())
          if (channel.received !== undefined)
            this.#deliverReport(channel, { ...channel.received, wall: item.wall }, now, /* isRoutine */ true);
        return undefined;
      case 'save':
      case 'saved':
        return this.#host.received(item);
    }
  }

  #open(partition: number): void {
    const end = this.#host.endOf(partition);
    if (end === undefined) return;
    this.add({ kind: 'open', channel: ++this.#lastNumber, partition });
    this.#begin(this.#lastNumber, partition, end);
  }

  #accept(number: number, partition: number): void {
    // Only a faulty peer opens a channel out of turn.
    if (this.isOpener || number <= this.#lastNumber) return;
    this.#lastNumber = number;
    this.#end(this.#byPartition.get(partition));
    const end = this.#host.endOf(partition);
    if (end === undefined) this.add({ kind: 'close', channel: number });
    else this.#begin(number, partition, end);
  }

  #begin(number: number, partition: number, end: ChannelEnd): void {
    assert(!this.#byPartition.has(partition), 'a link has one channel per partition');
    assert(number === this.#lastNumber && !this.#byNumber.has(number), 'the number of a channel is new');
    const channel = { channels: this, number, partition, end, sent: undefined, received: undefined };
    this.#byNumber.set(number, channel);
    this.#byPartition.set(partition, channel);
    end.opened(channel);
  }

  #end(channel: Channel | undefined): void {
    if (channel === undefined) return;
    this.#forget(channel);
    channel.end.closed(channel);
  }

  #forget({ number, partition }: Channel): void {
    this.#byNumber.delete(number);
    this.#byPartition.delete(partition);
  }

  #sendReport(channel: Channel, report: Report): void {
    const { sent } = channel;
    const isSame =
      sent?.dot === report.dot && sent.lackedKeys === report.lackedKeys && sent.memory.isFull === report.memory.isFull;
    if (isSame) return;
    channel.sent = report;
    const bytes = writeHeartbeat({ sentAt: 0, echo: 0, heldMs: 0, report });
    this.add({ kind: 'data', channel: channel.number, bytes });
  }

  #deliver(channel: Channel | undefined, bytes: Uint8Array, now: number): void {
    if (channel === undefined) return;
    if (bytes[0] !== HEARTBEAT) return channel.end.received(channel, bytes);
    const wasFull = channel.received?.memory.isFull;
    try {
      channel.received = reportIn(bytes);
    } catch {
      // The copy finds the same fault, reports it and closes the channel.
      return channel.end.received(channel, bytes);
    }
    this.#deliverReport(channel, channel.received, now, channel.received.memory.isFull === wasFull);
  }

  /** Gives a copy a heartbeat, from which it computes the round-trip time of the link. */
  #deliverReport(channel: Channel, report: Report, now: number, isRoutine: boolean): void {
    const heartbeat = writeHeartbeat({ sentAt: 0, echo: now - this.#host.rttMs(), heldMs: 0, report });
    channel.end.received(channel, heartbeat, isRoutine);
  }
}

function reportIn(heartbeat: Uint8Array): Report {
  return readHeartbeat(new Reader(heartbeat.subarray(1))).report;
}
