/**
 * Connects the copies of this node with those of its peers: keeps one set of channels for each link
 * (sync/partitions/channels.ts), and limits the rate at which this node sends partitions to their new holders.
 */
import { performance, setImmediate } from '../runtime/real-time.js';
import { onAbort } from '../../base/abort.js';
import { within } from '../../system/within.js';
import type { ChannelItem } from '../../sync/partitions/channel-message.js';
import { type Channel, type ChannelEnd, Channels } from '../../sync/partitions/channels.js';
import { type PartitionMap, partitionsAt } from '../../sync/partitions/partition-map.js';
import { CHUNK, FRAGMENT, FRAME } from '../../sync/wire/message.js';
import type { NodeParts } from '../assembly/node-parts.js';
import { Throttle } from '../cluster/peers/throttle.js';
import { realTimers } from '../runtime/timers.js';

/** How long another copy may take to confirm the writes of a copy that is dropped. */
export const SAVE_MS = 10_000;

const DATA_KINDS: ReadonlySet<number | undefined> = new Set([FRAME, FRAGMENT, CHUNK]);

export interface ChannelUsers {
  endOf(this: void, partition: number): ChannelEnd | undefined;
  /** Resolves with true once a serving copy at this node has the writes of a session token, on its disk if it has one. */
  save(partition: number, token: string): Promise<boolean>;
  /** The result of `isWritable` may have changed. */
  writableChanged(): void;
}

export class PeerChannels {
  /** The bytes of data that this node has sent to new copies. */
  movedBytes = 0;
  readonly #node: NodeParts;
  readonly #users: ChannelUsers;
  readonly #byLink = new Map<number, Channels>();
  /** The unanswered SAVE requests of this node, by number. */
  readonly #saves = new Map<number, (from: string) => void>();
  /** The latest open SAVE request, by partition and peer. The peer has given up its earlier ones. */
  readonly #answering = new Map<string, { channels: Channels; request: number; token: string }>();
  #moveThrottle: Throttle | undefined;
  #mayMove = true;
  #lastSave = 0;
  #isFlushScheduled = false;

  /** @param moveRate bytes per second for all new copies together */
  constructor(node: NodeParts, users: ChannelUsers, moveRate: number) {
    this.#node = node;
    this.#users = users;
    const now = (): number => performance.now();
    this.#moveThrottle = new Throttle(moveRate, realTimers, now, (mayMove) => {
      this.#mayMove = mayMove;
      users.writableChanged();
    });
  }

  /** Ends the channels of lost links, and opens those of the partitions that this node and a peer both have. */
  update(map: PartitionMap, now: number): void {
    const { replicator } = this.#node;
    for (const [link, channels] of this.#byLink) {
      if (replicator.linkState(link) !== undefined) continue;
      this.#byLink.delete(link);
      channels.closeAll();
    }
    for (const { node, linkId } of replicator.membership.members.others()) {
      const channels = linkId === undefined ? undefined : this.#channelsOf(linkId);
      if (channels === undefined) continue;
      const peer = map.nodes.get(node);
      if (peer !== undefined) for (const partition of partitionsAt(peer)) channels.connect(partition, now);
      channels.tick(now, Math.max(0, Date.now()));
    }
  }

  receive(link: number, items: readonly ChannelItem[]): void {
    const channels = this.#channelsOf(link);
    const now = this.#node.driver.now();
    for (const item of items) channels?.receive(item, now);
  }

  /** @param isMove whether the channel leads to a new copy, which does not have the data yet */
  send(channel: Channel, bytes: Uint8Array, isMove: boolean): void {
    channel.channels.send(channel, bytes);
    if (!isMove || !DATA_KINDS.has(bytes[0])) return;
    this.movedBytes += bytes.length;
    this.#moveThrottle?.spend(bytes.length);
  }

  isWritable({ channels }: Channel, isMove: boolean): boolean {
    const { replicator } = this.#node;
    const link = replicator.membership.members.get(channels.peer)?.linkId;
    return (this.#mayMove || !isMove) && link !== undefined && replicator.linkState(link)?.isWritable === true;
  }

  /** Asks these nodes to save the writes of a session token. Resolves with whether one of them has, within SAVE_MS. */
  async requestSave(nodes: readonly string[], partition: number, token: string, signal: AbortSignal): Promise<boolean> {
    const asked = [...this.#byLink.values()].filter(({ peer }) => nodes.includes(peer));
    if (asked.length === 0) return false;
    const request = ++this.#lastSave;
    let unwatch: (() => void) | undefined;
    const answer = new Promise<boolean>((resolve) => {
      this.#saves.set(request, (from) => nodes.includes(from) && resolve(true));
      unwatch = onAbort(signal, () => resolve(false));
    });
    for (const channels of asked) channels.add({ kind: 'save', request, partition, token });
    const isSaved = (await within(SAVE_MS, answer)) === true;
    unwatch?.();
    this.#saves.delete(request);
    return isSaved;
  }

  /** Sends at full speed from now on, because the node stops. */
  liftMoveLimit(): void {
    this.#moveThrottle?.stop();
    this.#moveThrottle = undefined;
    this.#mayMove = true;
    this.#users.writableChanged();
  }

  flush(): void {
    this.#isFlushScheduled = false;
    for (const channels of this.#byLink.values()) channels.flush();
  }

  /** Undefined if the link has ended. */
  #channelsOf(link: number): Channels | undefined {
    const known = this.#byLink.get(link);
    if (known !== undefined) return known;
    const { driver, engine, internalErrors, replicator } = this.#node;
    const peer = replicator.linkState(link)?.peer;
    if (peer === undefined) return undefined;
    const channels: Channels = new Channels(engine.replica.node, peer, {
      endOf: this.#users.endOf,
      send: (message) => driver.sendChannels(link, message),
      flushSoon: () => this.#flushSoon(),
      rttMs: () => replicator.linkState(link)?.rttMs ?? 0,
      received: (item) => {
        if (item.kind === 'saved') this.#saves.get(item.request)?.(peer);
        else internalErrors.reportRejection(this.#answerSave(channels, item));
      },
    });
    this.#byLink.set(link, channels);
    return channels;
  }

  async #answerSave(channels: Channels, item: Extract<ChannelItem, { kind: 'save' }>): Promise<void> {
    const label = `${item.partition} ${channels.peer}`;
    const isBusy = this.#answering.has(label);
    this.#answering.set(label, { ...item, channels });
    if (isBusy) return;
    try {
      for (let open = this.#answering.get(label); open !== undefined;) {
        if (await this.#users.save(item.partition, open.token))
          open.channels.add({ kind: 'saved', request: open.request });
        const latest = this.#answering.get(label);
        open = latest === open ? undefined : latest;
      }
    } finally {
      this.#answering.delete(label);
    }
  }

  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    setImmediate(() => this.flush());
  }
}
