/** Presents the channels of one copy to its driver as links. */
import type { Channel, ChannelEnd } from '../../sync/partitions/channels.js';
import type { NodeParts } from '../assembly/node-parts.js';
import type { Transport } from '../cluster/peers/transport.js';
import type { PeerChannels } from './peer-channels.js';

export class CopyTransport implements Transport, ChannelEnd {
  readonly #peers: PeerChannels;
  readonly #copy: () => NodeParts;
  readonly #channels = new Map<number, Channel>();
  readonly #links = new Map<Channel, number>();
  /** The links that the driver knows as not writable. */
  readonly #blocked = new Set<number>();
  #lastLink = 0;

  /** @param copy returns the parts of the copy, which are created after its transport */
  constructor(peers: PeerChannels, copy: () => NodeParts) {
    this.#peers = peers;
    this.#copy = copy;
  }

  get dot(): number {
    return this.#copy().engine.dot;
  }

  opened(channel: Channel): void {
    const { peer, isOpener } = channel.channels;
    const link = ++this.#lastLink;
    this.#channels.set(link, channel);
    this.#links.set(channel, link);
    // The node has admitted the peer, so the copy trusts it as it would a seed, but only under that name.
    this.#copy().driver.opened(link, isOpener, /* isConfigured */ true, new Set([peer]));
    this.updateWritable();
  }

  received(channel: Channel, bytes: Uint8Array, isRoutine = false): void {
    const link = this.#links.get(channel) as number;
    const { driver, replicator, waits } = this.#copy();
    const mayWait = !waits.hasPending && (isRoutine || replicator.isRoutineAck(link, bytes));
    driver.received(link, bytes, mayWait);
  }

  closed(channel: Channel): void {
    const link = this.#links.get(channel) as number;
    this.#forget(link, channel);
    this.#copy().driver.closed(link);
  }

  send(link: number, bytes: Uint8Array): void {
    const channel = this.#channels.get(link);
    if (channel !== undefined) this.#peers.send(channel, bytes, this.#isMove(channel));
  }

  close(link: number): void {
    const channel = this.#channels.get(link);
    if (channel === undefined) return;
    this.#forget(link, channel);
    channel.channels.close(channel);
  }

  closeAll(): void {
    for (const link of this.#channels.keys()) this.close(link);
  }

  /** Passes the backpressure of the node's links, and of the limit for moves, on to the driver. */
  updateWritable(): void {
    for (const [link, channel] of this.#channels) {
      const isWritable = this.#peers.isWritable(channel, this.#isMove(channel));
      if (isWritable !== this.#blocked.has(link)) continue;
      if (isWritable) this.#blocked.delete(link);
      else this.#blocked.add(link);
      this.#copy().driver.writable(link, isWritable);
    }
  }

  #isMove({ channels }: Channel): boolean {
    return !this.#copy().replicator.membership.hasServed(channels.peer);
  }

  #forget(link: number, channel: Channel): void {
    this.#channels.delete(link);
    this.#links.delete(channel);
    this.#blocked.delete(link);
  }
}
