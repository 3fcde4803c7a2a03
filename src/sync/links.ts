/**
 * Holds the open links to other nodes, and collects the outputs for the driver, which owns the sockets: messages to
 * send, links to close, and events to report.
 *
 * Any part of the protocol can close a link in the middle of its work. The link is then only noted as closed. The
 * replicator fetches such links afterwards (`takeClosed`), and lets all parts clean up.
 *
 * Messages to another region are compressed if that makes them smaller (wire/compressed-message.ts).
 */
import type { ErrorCode } from '../base/error.js';
import type { Member } from './membership/member.js';
import type { Link } from './link.js';
import { PerLink } from './per-link.js';
import type { EvictOutput, Output, PeerEvent } from './events.js';
import { noTraffic, type Traffic } from './traffic.js';
import { type Compression, type Packer, pack, unpack } from './wire/compressed-message.js';
import { Fragmenter } from './wire/fragmenter.js';
import { type Goodbye, RELAY, writeGoodbye } from './wire/message.js';

/**
 * Short messages to a peer within this round trip are not compressed. Such a link has bandwidth to spare and carries
 * many small frames (node/cluster/step-pace.ts), and each compression leaves native garbage that lengthens collections.
 */
const NEAR_RTT_MS = 2;
const SHORT_BYTES = 8 << 10;

/**
 * The extra fields of a GOODBYE that refuses a process as outdated or evicted: the incarnation numbers that the process
 * must exceed to be admitted, and a signature that authenticates the refusal.
 */
export type RefusalDetails = Omit<Goodbye, 'code' | 'message'>;

/** For all refusals except STALE_INCARNATION and EVICTED. */
const NO_DETAILS: RefusalDetails = { newestIncarnation: 0 };

interface ClosedLink {
  readonly link: Link;
  readonly closedAt: number;
}

interface LinksOptions {
  readonly region: string;
  readonly compression: Compression | undefined;
  readonly fragmentBytes: number;
}

export class Links {
  readonly #region: string;
  readonly #compression: Compression | undefined;
  readonly #open = new Map<number, Link>();
  readonly #traffic = new PerLink<Traffic>(noTraffic);
  /** The compressor of each link to another region, created on first use. */
  readonly #packers = new WeakMap<Link, Packer>();
  readonly #fragmenters: PerLink<Fragmenter>;
  #outputs: Output[] = [];
  /** The links that have ended since the last `takeClosed`. */
  #closed: ClosedLink[] = [];

  constructor({ region, compression, fragmentBytes }: LinksOptions) {
    this.#fragmenters = new PerLink(() => new Fragmenter(fragmentBytes));
    this.#region = region;
    this.#compression = compression;
  }

  /** All open links, including those to peers that are not admitted yet. */
  all(): Iterable<Link> {
    return this.#open.values();
  }

  get(id: number): Link | undefined {
    return this.#open.get(id);
  }

  /** The link to a member, if there is one. */
  to({ linkId }: Member): Link | undefined {
    return linkId === undefined ? undefined : this.#open.get(linkId);
  }

  add(link: Link): void {
    this.#open.set(link.id, link);
  }

  /** The live traffic counters of a link, which the caller may increment. */
  traffic(link: Link): Traffic {
    return this.#traffic.of(link);
  }

  /** Sends a message; does nothing if the link is closed. */
  send(link: Link, message: Uint8Array): void {
    if (!this.#open.has(link.id)) return;
    this.#output(link, this.#compress(link, message), message.length);
  }

  /** Like `send`, for a frame or chunk of any length. The caller may overwrite it afterwards. */
  sendInFragments(link: Link, message: Uint8Array, epoch: number, messageId: number): void {
    if (!this.#open.has(link.id)) return;
    this.#fragmenters.of(link).send(message, epoch, messageId, {
      compress: (plain) => this.#compress(link, plain),
      send: (bytes, plainLength) => this.#output(link, bytes, plainLength),
    });
  }

  #output(link: Link, bytes: Uint8Array, plainLength: number): void {
    const traffic = this.traffic(link);
    traffic.sentBytes += bytes.length;
    traffic.sentPlainBytes += plainLength;
    this.#outputs.push({ kind: 'send', link: link.id, bytes });
  }

  /** Counts a received message as traffic, and decompresses it. Errors: MESSAGE_TOO_LARGE, MALFORMED_MESSAGE. */
  receive(link: Link, bytes: Uint8Array): Uint8Array {
    const traffic = this.traffic(link);
    traffic.receivedBytes += bytes.length;
    const message = unpack(bytes, this.#compression);
    traffic.receivedPlainBytes += message.length;
    return message;
  }

  /** Sends the peer a GOODBYE with the reason, and closes the link. Does nothing if the link is closed already. */
  close(link: Link, code: ErrorCode, message: string, now: number, details: RefusalDetails = NO_DETAILS): void {
    if (!this.#open.has(link.id)) return;
    this.send(link, writeGoodbye({ code, message, ...details }));
    this.closeSilently(link, code, message, now);
  }

  /** Closes a link without a message to the peer. */
  closeSilently(link: Link, code: ErrorCode, message: string, now: number): void {
    this.#outputs.push({ kind: 'close', link: link.id, code, message });
    this.noteClosed(link, now);
  }

  /** Queues an ended link for `takeClosed`. Called directly if the peer or the network has closed the link. */
  noteClosed(link: Link, now: number): void {
    if (this.#open.delete(link.id)) this.#closed.push({ link, closedAt: now });
  }

  /**
   * Reports an event of a node.
   * @param link the link on which the event happened
   * @param code the error code with which the peer refused the link
   */
  report(event: PeerEvent, node: string, message: string, link?: Link, code?: string): void {
    const details = { ...(link !== undefined && { link: link.id }), ...(code !== undefined && { code }) };
    this.#outputs.push({ kind: 'event', event, node, message, ...details });
  }

  /**
   * Has the driver forward an operator's order to evict a member. The order goes to the peer's administration API,
   * because a node accepts no orders over a link.
   */
  relayEviction(order: Omit<EvictOutput, 'kind'>): void {
    this.#outputs.push({ kind: 'evict', ...order });
  }

  /** Has the driver fetch the eviction orders from the administration API of a peer that has reported an eviction. */
  fetchEvictions(link: Link): void {
    this.#outputs.push({ kind: 'fetch-evictions', link: link.id });
  }

  /** Returns the links that have ended since the last call. */
  takeClosed(): readonly ClosedLink[] {
    const closed = this.#closed;
    if (closed.length > 0) this.#closed = [];
    return closed;
  }

  /** Returns the outputs since the last call, in order. */
  takeOutputs(): Output[] {
    const outputs = this.#outputs;
    this.#outputs = [];
    return outputs;
  }

  #compress(link: Link, message: Uint8Array): Uint8Array {
    // `member` is undefined until the handshake has admitted the peer, so the handshake is never compressed.
    const { member } = link;
    if (this.#compression === undefined || member === undefined || member.region === this.#region) return message;
    // Relayed connections mix access tokens with the data of other clients, so compression could reveal them (CRIME).
    if (message[0] === RELAY) return message;
    if (message.length < SHORT_BYTES && link.leastRttMs <= NEAR_RTT_MS) return message;
    let packer = this.#packers.get(link);
    if (packer === undefined) {
      packer = this.#compression.packer();
      this.#packers.set(link, packer);
    }
    return pack(message, packer);
  }
}
