/**
 * Serves one SDK connection at a node with partitions (protocol/partitions/frames.ts). It connects each channel with the
 * local copy of its partition, or relays it to a node that has one. A channel never changes its copy: when the copy
 * ends, so does the channel, and the client resumes its session on a new one. The client also ends a channel in order to
 * move to a nearer copy (../nearer-copies.ts).
 *
 * The node's own gateway authenticates, probes and ends the connection. It receives only HELLO, RENEW and BYE, so no operation
 * of a client reaches the cluster store.
 */
import { queueMicrotask } from '../../runtime/real-time.js';
import type { WebSocket } from 'ws';
import { MerganserError } from '../../../base/error.js';
import { MAX_TOKEN_CHARACTERS } from '../../../base/limits.js';
import { splitToken } from '../../../protocol/partitions/compound-token.js';
import {
  CLIENT_HELLO,
  CLOSE,
  DATA,
  FRAMES,
  FrameWriter,
  NEARER,
  OPEN,
  type Opening,
  partitionsRefusal,
  PING,
  PONG,
  PROBE,
  readFrames,
  readOpening,
  RELAY_HELLO,
  hasOtherCount,
} from '../../../protocol/partitions/frames.js';
import { helloIn, isBye, renewalIn } from '../../../protocol/request.js';
import type { ClientConnection, MessageRouter, SharedTurn } from '../../frontends/sdk/connection.js';
import { UnsentMessages } from '../../memory/unsent-messages.js';
import { nearerCopy } from '../nearer-copies.js';
import type { Partitions } from '../partitions.js';
import { CopyProbes } from './copy-probes.js';
import { type Carrier, LocalChannel } from './local-channel.js';
import { Relay } from './relay.js';

/** Nothing is read from relays while the client's socket has so many unsent bytes. */
const FULL_BYTES = 256 << 10;
/** Below so many unsent bytes, short answers need no backpressure. */
const ROOM_BYTES = 16 << 10;
/** Limits the work for one message. A client's message of 64 KiB has fewer frames. */
const MAX_FRAMES = 16_384;

/** The memory of a ping that waits. */
const PING_BYTES = 200;

interface Channel {
  readonly id: number;
  readonly end: LocalChannel | Relay;
  /** The node with the copy. */
  readonly node: string;
  /** The node with a nearer copy, as the client was last told. */
  nearer?: string | undefined;
  isProbing?: boolean;
}

export class ClientChannels implements MessageRouter, Carrier {
  hasRoom = true;
  readonly #partitions: Partitions;
  readonly #socket: WebSocket;
  readonly #connection: ClientConnection;
  readonly #unsent: UnsentMessages;
  readonly frames: FrameWriter = new FrameWriter((message) => this.#send(message), queueMicrotask);
  /** By partition. */
  readonly #channels = new Map<number, Channel>();
  /** By the name of the other node. */
  readonly #relays = new Map<string, Relay>();
  /** By partition: the node that has passed the probe of a moving client, until the channel opens. */
  readonly #probed = new Map<number, string>();
  /** By partition: the node that the session has left for a nearer one. It may return, if that one refuses it. */
  readonly #left = new Map<number, string>();
  #isProbing = false;
  #copyProbes: CopyProbes | undefined;
  /** The callbacks of the frames in `frames`, and those of each unsent message. */
  #onFlushed: (() => void)[] = [];
  readonly #onSent: (() => void)[][] = [];
  /** The pings of channels that wait for the next ping of the WebSocket, and those that wait for its pong. */
  readonly #nextPings: [id: number, content: Uint8Array][] = [];
  #sentPings: [id: number, content: Uint8Array][] = [];
  #pingCount = 0;
  readonly sharedTurn: SharedTurn = { last: -1, share: undefined };
  #caller: { readonly token: string | undefined; readonly isRelay: boolean } | undefined;

  constructor(partitions: Partitions, socket: WebSocket, connection: ClientConnection) {
    this.#partitions = partitions;
    this.#socket = socket;
    this.#connection = connection;
    this.#unsent = new UnsentMessages(socket, () => this.#sent());
    socket.on('pong', (content) => this.#receivePong(String(content)));
  }

  get isRelay(): boolean {
    return this.#caller?.isRelay === true;
  }

  get #probes(): CopyProbes {
    return (this.#copyProbes ??= new CopyProbes(this.#partitions));
  }

  usedBytes(): number {
    let bytes = this.#unsent.overheadBytes + this.#nextPings.length * PING_BYTES;
    for (const { end } of this.#channels.values()) if (end instanceof LocalChannel) bytes += end.usedBytes();
    for (const relay of this.#relays.values()) bytes += relay.usedBytes();
    return bytes;
  }

  receive(message: Uint8Array): Uint8Array | undefined {
    const [kind] = message;
    if (this.#caller === undefined) {
      const hello = kind === CLIENT_HELLO || kind === RELAY_HELLO ? helloIn(message.subarray(1)) : undefined;
      if (hello === undefined || hasOtherCount(hello.page, this.#partitions.count))
        throw partitionsRefusal(this.#partitions.count);
      if (hello.probe === undefined) this.#caller = { token: hello.token, isRelay: kind === RELAY_HELLO };
      return message.subarray(1);
    }
    if (isBye(message)) return message;
    const token = renewalIn(message);
    if (token !== undefined && this.#connection.hasSession) {
      // Each recipient checks the token itself.
      this.#caller = { ...this.#caller, token };
      for (const { end } of this.#channels.values()) if (end instanceof LocalChannel) end.receive(DATA, message);
      for (const relay of this.#relays.values()) relay.renew(message);
      return message;
    }
    if (kind !== FRAMES || !this.#connection.hasSession) throw malformed('only frames may follow the welcome');
    if (message.length === 1) {
      this.frames.flush();
      this.#send(Uint8Array.of(FRAMES));
    }
    let [frames, openings] = [0, 0];
    readFrames(message, (frame, id, bytes) => {
      if (++frames > MAX_FRAMES || (frame === OPEN && ++openings > this.#partitions.count))
        throw malformed('too many frames');
      if (frame === OPEN) this.#open(id, bytes);
      else if (frame === DATA && (helloIn(bytes) ?? renewalIn(bytes)) !== undefined) throw malformed('a second hello');
      else if (frame === PROBE) this.#probe(id, bytes);
      else if (frame === CLOSE) this.#closeChannel(id);
      else this.#toCopy(frame, id, bytes);
    });
    return undefined;
  }

  /** Errors: BAD_TOKEN, MALFORMED_MESSAGE, TIMEOUT. */
  async awaitToken(token: string, accessToken: string | undefined): Promise<void> {
    if (this.#isProbing) throw malformed('a second probe');
    this.#isProbing = true;
    const probes = Array.from(splitToken(token, this.#partitions.count), async ([partition, part]) => {
      const node = this.#chooseNode(partition, { lastNode: '', attempt: 0 });
      if (!(await this.#probes.hasWrites(node, partition, part, accessToken)))
        throw new MerganserError('TIMEOUT', `${node} still lacks writes to partition ${partition}`);
      return [partition, node] as const;
    });
    for (const [partition, node] of await Promise.all(probes)) this.#probed.set(partition, node);
    this.#isProbing = false;
  }

  close(): void {
    this.#partitions.onChange.delete(this.#announceAll);
    this.#copyProbes?.close();
    this.frames.flush();
    const channels = [...this.#channels.values()];
    this.#channels.clear();
    for (const { end } of channels) if (end instanceof LocalChannel) end.close();
    for (const relay of this.#relays.values()) relay.close();
    this.#relays.clear();
  }

  #open(id: number, bytes: Uint8Array): void {
    const { count, self } = this.#partitions;
    const partition = id % count;
    const opening = readOpening(bytes);
    if (opening.count !== count) throw partitionsRefusal(count);
    const hello = helloIn(opening.hello);
    // Channels must not serve for guessing access tokens.
    if (hello === undefined || hello.token !== this.#caller?.token)
      throw malformed('a channel needs a hello with the token of its connection');
    if (this.#channels.has(partition)) throw malformed(`a second channel for partition ${partition}`);
    const lastNode = this.#probed.get(partition) ?? opening.lastNode;
    if (this.#probed.delete(partition)) this.#left.set(partition, opening.lastNode);
    const node = this.isRelay ? self : this.#chooseNode(partition, { ...opening, lastNode });
    const copy = this.#partitions.localForSession(partition, opening.lastNode);
    if (node !== self) {
      const end = this.#relayTo(node);
      const channel = { id, end, node };
      this.#channels.set(partition, channel);
      end.frames.add(OPEN, id, bytes);
      this.#partitions.onChange.add(this.#announceAll);
      this.#announceNearer(channel);
    } else if (copy === undefined) {
      const { code, message } = this.#partitions.unavailable(partition);
      this.frames.add(CLOSE, id, Buffer.from(`${code}: ${message}`));
    } else {
      const end = new LocalChannel(this, id);
      this.#channels.set(partition, { id, end, node });
      end.connect(copy.gateway, this.#connection.address, opening.hello);
    }
  }

  /** Prefers the session's last node, because another one may still lack its last writes, and would repeat them. */
  #chooseNode(partition: number, { lastNode, attempt }: Pick<Opening, 'lastNode' | 'attempt'>): string {
    const { self, options } = this.#partitions;
    const local =
      this.#partitions.localForSession(partition, lastNode) === undefined
        ? []
        : [{ node: self, region: options.region }];
    const servers = [...local, ...this.#partitions.remote(partition)];
    const nearest = servers.filter(({ region }) => region === servers[0]?.region).map(({ node }) => node);
    const isWayBack = lastNode === this.#left.get(partition) && servers.some(({ node }) => node === lastNode);
    return isWayBack || nearest.includes(lastNode) ? lastNode : (nearest[attempt % nearest.length] ?? self);
  }

  readonly #announceAll = (): void => {
    for (const channel of this.#channels.values()) if (channel.end instanceof Relay) this.#announceNearer(channel);
  };

  #announceNearer(channel: Channel): void {
    const nearer = nearerCopy(this.#partitions, channel.id % this.#partitions.count, channel.node);
    if (nearer !== undefined && nearer !== channel.nearer) this.frames.add(NEARER, channel.id);
    channel.nearer = nearer;
  }

  /** Errors: MALFORMED_MESSAGE. */
  #probe(id: number, token: Uint8Array): void {
    const channel = this.#channelOf(id);
    if (channel?.isProbing === true) throw malformed('a second probe');
    if (channel?.nearer === undefined || token.length > MAX_TOKEN_CHARACTERS) return this.toClient(PROBE, id);
    const answering = this.#answerProbe(channel, channel.nearer, Buffer.from(token).toString());
    this.#partitions.host.internalErrors.reportRejection(answering);
  }

  async #answerProbe(channel: Channel, node: string, token: string): Promise<void> {
    channel.isProbing = true;
    const isCovered = await this.#probes.hasWrites(
      node,
      channel.id % this.#partitions.count,
      token,
      this.#caller?.token,
    );
    channel.isProbing = false;
    this.toClient(PROBE, channel.id, Buffer.from(isCovered ? node : ''));
  }

  /** Frees the partition at once, because its next channel follows in the same message. */
  #closeChannel(id: number): void {
    const channel = this.#channelOf(id);
    this.#toCopy(CLOSE, id, new Uint8Array());
    if (!(channel?.end instanceof Relay)) return;
    this.#left.set(id % this.#partitions.count, channel.node);
    this.toClient(CLOSE, id);
    if ([...this.#channels.values()].some(({ end }) => end === channel.end)) return;
    this.#relays.delete(channel.node);
    channel.end.close();
  }

  #relayTo(node: string): Relay {
    const relay: Relay =
      this.#relays.get(node) ??
      new Relay(this.#partitions.requests, node, this.#caller?.token, {
        frame: (kind, id, bytes) => this.toClient(kind, id, bytes),
        closed: (reason) => {
          if (this.#relays.get(node) === relay) this.#relays.delete(node);
          for (const { id, end } of this.#channels.values())
            if (end === relay) this.toClient(CLOSE, id, Buffer.from(reason));
        },
      });
    this.#relays.set(node, relay);
    return relay;
  }

  #channelOf(id: number): Channel | undefined {
    const channel = this.#channels.get(id % this.#partitions.count);
    return channel?.id === id ? channel : undefined;
  }

  #toCopy(kind: number, id: number, bytes: Uint8Array): void {
    const end = this.#channelOf(id)?.end;
    if (end instanceof Relay) end.frames.add(kind, id, bytes);
    else end?.receive(kind, bytes);
  }

  toClient(kind: number, id: number, bytes: Uint8Array = new Uint8Array(), onFlushed?: () => void): void {
    if (this.#channelOf(id) === undefined) return;
    if (kind === CLOSE) this.#channels.delete(id % this.#partitions.count);
    if (kind === PING && this.#caller?.isRelay === false) {
      this.#nextPings.push([id, Uint8Array.from(bytes)]);
      return this.#ping();
    }
    this.frames.add(kind, id, bytes);
    if (onFlushed !== undefined) this.#onFlushed.push(onFlushed);
  }

  /** Uses a ping of the WebSocket, which a browser answers even while the scripts of its tab are suspended. */
  #ping(): void {
    if (this.#sentPings.length > 0 || this.#nextPings.length === 0) return;
    this.#sentPings = this.#nextPings.splice(0);
    this.frames.flush();
    this.#socket.ping(`channels ${++this.#pingCount}`);
  }

  #receivePong(content: string): void {
    // A client may answer only the latest of several pings (RFC 6455, section 5.5.3).
    const mayBeSkipped = this.#sentPings.length > 0 && !content.startsWith('channels');
    if (mayBeSkipped && this.#socket.bufferedAmount === 0) this.#socket.ping(`channels ${this.#pingCount}`);
    if (content !== `channels ${this.#pingCount}`) return;
    for (const [id, bytes] of this.#sentPings.splice(0)) this.#toCopy(PONG, id, bytes);
    this.#ping();
  }

  #send(message: Uint8Array): void {
    this.#onSent.push(this.#onFlushed);
    this.#onFlushed = [];
    this.#unsent.send(message);
    this.hasRoom = this.#unsent.usedBytes < ROOM_BYTES;
    if (this.#unsent.usedBytes >= FULL_BYTES) for (const { socket } of this.#relays.values()) socket?.pause();
  }

  #sent(): void {
    this.hasRoom = this.#unsent.usedBytes < ROOM_BYTES;
    for (const callback of this.#onSent.shift() ?? []) callback();
    if (this.#unsent.usedBytes >= FULL_BYTES) return;
    for (const { socket } of this.#relays.values()) if (socket?.isPaused === true) socket.resume();
  }
}

function malformed(reason: string): MerganserError {
  return new MerganserError('MALFORMED_MESSAGE', `${reason}; use the SDK`);
}
