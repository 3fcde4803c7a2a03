/**
 * Limits the memory that a node uses for clients and peers: unread answers, unfinished messages, subscriptions, results
 * of sessions. Everything that holds such memory is a consumer, and all consumers share one budget. While the budget is
 * exceeded, the largest consumers are released with OVER_BUDGET, which usually closes their connections. Example: three
 * clients use 60, 30 and 20 MB, and the budget is 100 MB. The first client is disconnected.
 *
 * release-order.ts has the exceptions to this order, and deliveries.ts the answers that are exempt.
 *
 * Sizes are polled, so a consumer need not report each change. `check` runs ten times per second and measures the
 * consumers round-robin, at least a tenth of them each time. Measuring 50,000 at once would delay all clients.
 *
 * `add` registers any consumer, and the `count…` methods register the usual ones: WebSockets, HTTP connections and
 * single requests. Besides their memory, the class limits their number: at the limit, `refusal` turns new clients away.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';
import { formatBytes } from '../../base/units.js';
import { dropLongMessage } from '../runtime/websocket/unfinished-message.js';
import type { NodeLog } from '../runtime/log.js';
import type { ConnectionLimit } from './budgets.js';
import { ReadPace } from './read-pace.js';
import { RecentTraffic } from './recent-traffic.js';
import { inOrderOfRelease, type Ranked, type Sized } from './release-order.js';
import type { ConnectionMemoryStatus, Purpose } from './connection-status.js';
import { Deliveries } from './deliveries.js';

export interface Consumer extends Ranked {
  /** The category under which the node's status reports this memory. */
  readonly purpose: Purpose;
  /** Describes the consumer in logs. */
  readonly name: string;
  /** Whether it only caches data that the store has. Caches are released first, which disconnects no client. */
  readonly isCache?: boolean;
  /** Memory that it uses, in bytes. */
  usedBytes(): number;
  /** Further memory that does not count towards the budget, in bytes. */
  readonly exempt?: () => number;
  /** Frees its memory. */
  release(reason: MerganserError): void;
}

/** The TCP connection of a WebSocket. */
export interface TcpConnection {
  readonly bytesRead: number;
}

/** The part of the node that serves a WebSocket. */
export interface Owner {
  /** Memory used beyond the socket's buffers, in bytes. */
  usedBytes(): number;
  /**
   * Closes the WebSocket and reports the reason to the client. Without this method, close code 1013 is sent.
   * @param isReachable true for a graceful close; false if the connection is terminated, so that the client may not
   * receive the reason. If a graceful close times out, a second call with false follows
   */
  release?(reason: MerganserError, isReachable: boolean): void;
}

/** The shortest time between two checks of the budget. */
const CHECK_MS = 100;
/** Approximate memory of an HTTP connection, with an event stream, besides unread answers. */
const HTTP_BYTES = 2000;
/** An event stream that starts larger than this is measured at once, because many could start before the next check. */
const LARGE_STREAM_BYTES = 64 << 10;
/** A WebSocket is measured at once after a read of this size, because megabytes could arrive before the next check. */
const LARGE_READ_BYTES = 8 << 10;
/** A large read triggers releases only above this multiple of the budget, because releasing sorts all consumers. */
const TOLERATED_FACTOR = 1.25;
/** Approximate memory of a TLS handshake, besides the bytes that it has received. */
const HANDSHAKE_BYTES = 40_000;
/** The least number of consumers that one check measures. It measures at least a tenth of all. */
const MIN_MEASURED_PER_CHECK = 1000;
/** How long `problems` reports a release. */
const REPORTED_MS = 600_000;
/** How long a released connection may take to close by itself. */
const CLOSE_MS = 100;
/** A WebSocket with more unsent bytes than this is terminated without a close frame. */
const REACHABLE_BYTES = 64 << 10;
/** WebSocket close code: try again later. */
const TRY_AGAIN = 1013;
/** The values of `isReachable` for `Owner.release`. */
const REACHABLE = true;
const UNREACHABLE = false;

export class ConnectionMemory {
  /** Applies backpressure to large reads, so that their answers stay within the budget without any release. */
  readonly readPace: ReadPace = new ReadPace(() => this.#lastBudget);
  readonly deliveries: Deliveries = new Deliveries(() => this.#lastBudget);
  readonly #budget: () => number;
  readonly #log: NodeLog;
  readonly #limit: ConnectionLimit | undefined;
  /** The consumers, with their sizes when they were last measured. */
  readonly #consumers = new Map<Consumer, number>();
  /** The consumer of each HTTP connection. */
  readonly #httpConsumers = new WeakMap<Socket, Consumer>();
  /** By HTTP connection: measures its current event stream or waiting request (`chargeConnection`). */
  readonly #chargedBytes = new WeakMap<Socket, () => number>();
  /** The sum of the sizes in `#consumers`. */
  #totalBytes = 0;
  /** The consumers that have not been measured in the present round. */
  #unmeasured: Iterator<Consumer> = this.#consumers.keys();
  #checkedAt = Number.NEGATIVE_INFINITY;
  /** The budget at the last check. */
  #lastBudget = Number.POSITIVE_INFINITY;
  /** The number of released connections, and the time of the last release. */
  #releasedCount = 0;
  #releasedAt = Number.NEGATIVE_INFINITY;

  /**
   * @param budget in bytes; changes with the available memory
   * @param limit the number of clients to accept
   */
  constructor(budget: () => number, log: NodeLog, limit?: ConnectionLimit) {
    this.#budget = budget;
    this.#log = log;
    this.#limit = limit;
  }

  /** The reason to refuse another client, if there are too many. */
  get refusal(): MerganserError | undefined {
    if (this.#limit === undefined || this.#consumers.size < this.#limit.count) return undefined;
    const { count, cause, remedy } = this.#limit;
    const message = `the ${cause} of this node allows ${count} connections; connect to another node, or ${remedy}`;
    return new MerganserError('OVER_BUDGET', message);
  }

  /** The budget at the last check. */
  get budgetBytes(): number {
    return this.#lastBudget;
  }

  get status(): ConnectionMemoryStatus {
    return { heldBytes: this.#totalBytes, budgetBytes: Math.round(this.#budget()), released: this.#releasedCount };
  }

  /** All memory by purpose, in bytes, as last measured. */
  get parts(): Readonly<Record<Purpose, number>> {
    const parts = { clients: this.deliveries.totalBytes, documents: 0, peers: 0 };
    for (const [{ purpose, exempt }, bytes] of this.#consumers) parts[purpose] += bytes + (exempt?.() ?? 0);
    return parts;
  }

  /** Problems for the operator. */
  problems(now: number): string[] {
    if (now - this.#releasedAt > REPORTED_MS) return [];
    return [
      `OVER_BUDGET: closed ${this.#releasedCount} connections that used the most memory; see the log for the largest`,
    ];
  }

  /** Registers a consumer, with size 0 until it is first measured. Returns a function that unregisters it. */
  add(consumer: Consumer): () => void {
    this.#consumers.set(consumer, 0);
    return () => {
      this.#setSize(consumer, 0);
      this.#consumers.delete(consumer);
    };
  }

  /**
   * Counts the memory that a request uses until `work` is done. Errors: OVER_BUDGET if the request is released, and
   * those of `work`.
   * @param released is aborted if the request is released, so that `work` can end
   */
  countDuring<T>(name: string, usedBytes: () => number, work: Promise<T>, released?: AbortController): Promise<T> {
    return new Promise((resolve, reject) => {
      const remove = this.add({
        purpose: 'clients',
        name,
        usedBytes,
        release: (reason) => {
          remove();
          released?.abort(reason);
          reject(reason);
        },
      });
      void work.then(resolve, reject).finally(remove);
    });
  }

  /** Like `countDuring`, for work in steps. If it is released, it ends before its next step. */
  *countSteps<T>(name: string, usedBytes: () => number, work: Steps<T>): Steps<T> {
    let refusal: MerganserError | undefined;
    const release = (reason: MerganserError): void => {
      remove();
      refusal = reason;
    };
    const remove = this.add({ purpose: 'clients', name, usedBytes, release });
    try {
      for (;;) {
        const step = work.next();
        if (step.done === true) return step.value;
        yield step.value;
        if (refusal !== undefined) throw refusal;
      }
    } finally {
      remove();
      work.return(undefined as T);
    }
  }

  /** Counts the unfinished message and unread answers of a WebSocket, and the memory of its owner, until it closes. */
  countSocket(purpose: Purpose, name: string, socket: WebSocket, tcp: Socket, owner?: Owner): void {
    const unfinished = unfinishedBytes(socket, tcp);
    this.#countUntilClosed(socket, tcp, {
      purpose,
      name,
      connection: tcp,
      usedBytes: () => unfinished() + socket.bufferedAmount + (owner?.usedBytes() ?? 0),
      release: (reason) => closeToFreeMemory(socket, reason, owner),
    });
  }

  /**
   * Counts an HTTP connection, its unread answers and the memory of its requests, until it closes or the returned
   * function is called.
   */
  countHttp(socket: Socket, requestBytes: () => number, order?: Pick<Consumer, 'rank'>): () => void {
    // The stream of a destroyed socket is about to end. Count it as 0, so that it causes no further releases.
    const chargedBytes = (): number => (socket.destroyed ? 0 : (this.#chargedBytes.get(socket)?.() ?? 0));
    const consumer: Consumer = {
      ...order,
      purpose: 'clients',
      name: `an HTTP connection of ${socket.remoteAddress}`,
      connection: socket,
      usedBytes: () => HTTP_BYTES + socket.writableLength + requestBytes() + chargedBytes(),
      release: () => socket.destroy(),
    };
    this.#httpConsumers.set(socket, consumer);
    const remove = this.add(consumer);
    socket.once('close', remove);
    return remove;
  }

  /** Charges an HTTP connection for its event stream or waiting request, until the returned function is called. */
  chargeConnection(socket: Socket, usedBytes: () => number): () => void {
    this.#chargedBytes.set(socket, usedBytes);
    const consumer = this.#httpConsumers.get(socket);
    if (consumer !== undefined && usedBytes() > LARGE_STREAM_BYTES) this.noteGrowth(consumer);
    return () => {
      // A later request on the same connection may have replaced the entry.
      if (this.#chargedBytes.get(socket) === usedBytes) this.#chargedBytes.delete(socket);
    };
  }

  /**
   * Like `countHttp`, for uploads and downloads. The transfer that holds the most memory per recently transferred byte
   * is released first. Releasing by size would keep stalled transfers, and abort fast ones that are slightly larger.
   */
  countTransfers(socket: Socket, heldBytes: () => number): () => void {
    const traffic = new RecentTraffic(socket);
    let rank = 0;
    const measure = (): number => {
      const bytes = heldBytes();
      // Each measurement also updates the rank. The 1 avoids a division by zero for a stalled transfer.
      rank = bytes === 0 ? 0 : bytes / (1 + traffic.measure(this.#checkedAt));
      return bytes;
    };
    return this.countHttp(socket, measure, { rank: () => rank });
  }

  /** Counts a TLS handshake, until the connection closes or the returned function is called. */
  countHandshake(socket: Socket): () => void {
    return this.countHttp(socket, () => HANDSHAKE_BYTES + socket.bytesRead);
  }

  /**
   * Counts the unfinished message of a peer, until its WebSocket closes. Data that the peer has not read yet is exempt
   * from the budget, because a joining node receives all data of the store.
   */
  countPeerSocket(name: string, socket: WebSocket, tcp: Socket): void {
    this.#countUntilClosed(socket, tcp, {
      purpose: 'peers',
      name,
      connection: tcp,
      usedBytes: unfinishedBytes(socket, tcp),
      exempt: () => socket.bufferedAmount,
      release: (reason) => closeToFreeMemory(socket, reason),
    });
  }

  /**
   * Enforces the budget. Must be called regularly; runs at most once per CHECK_MS.
   * @param now milliseconds of a monotonic clock
   */
  check(now: number): void {
    if (now - this.#checkedAt < CHECK_MS) return;
    this.#checkedAt = now;
    this.deliveries.prune();
    this.#measureNext(Math.max(MIN_MEASURED_PER_CHECK, this.#consumers.size / 10));
    this.#lastBudget = this.#budget();
    this.readPace.measure();
    this.#enforce();
  }

  /** Measures a consumer and enforces the budget at once. For growth that is too fast to wait for the next `check`. */
  noteGrowth(consumer: Consumer): void {
    if (!this.#consumers.has(consumer)) return;
    this.#setSize(consumer, consumer.usedBytes());
    this.#enforce();
  }

  /** Releases consumers while the budget is exceeded. */
  #enforce(): void {
    const budget = this.#lastBudget;
    if (this.#totalBytes <= budget) return;
    // The total is partly stale, so measure all consumers before releasing any. Caches go first.
    this.#measureNext(this.#consumers.size);
    for (const consumer of this.#consumers.keys()) if (consumer.isCache === true) this.#shrinkCache(consumer, budget);
    this.#releaseLargest(budget);
  }

  /** Releases consumers until the budget is met, and logs that. */
  #releaseLargest(budget: number): void {
    const inOrder = inOrderOfRelease(this.#consumers, budget);
    const releasedBefore = this.#releasedCount;
    for (const [consumer, bytes] of inOrder) {
      if (this.#totalBytes <= budget) break;
      // Counts as released at once, although the connection may take a moment to close.
      if (this.#consumers.has(consumer)) this.#setSize(consumer, 0);
      this.#releaseOne(consumer, bytes, budget);
    }
    const count = this.#releasedCount - releasedBefore;
    if (count === 0) return;
    this.#releasedAt = this.#checkedAt;
    const [largest, largestBytes] = inOrder[0] as Sized<Consumer>;
    const effect = `closed ${count} connections, the largest with ${formatBytes(largestBytes)}`;
    this.#log.warn(
      { code: 'OVER_BUDGET', largest: largest.name },
      `the memory for clients and peers is used up: ${effect}`,
    );
  }

  /** Measures the next `count` consumers, each at most once. */
  #measureNext(count: number): void {
    for (let i = Math.min(count, this.#consumers.size); i > 0; i--) {
      const consumer = this.#nextUnmeasured();
      this.#setSize(consumer, consumer.usedBytes());
    }
  }

  /** The next consumer of this round, or the first one of a new round. There must be a consumer. */
  #nextUnmeasured(): Consumer {
    const next = this.#unmeasured.next();
    if (next.done !== true) return next.value;
    this.#unmeasured = this.#consumers.keys();
    return this.#unmeasured.next().value as Consumer;
  }

  #setSize(consumer: Consumer, usedBytes: number): void {
    const bytes = Math.max(0, usedBytes - this.deliveries.exemptBytes(consumer.connection));
    this.#totalBytes += bytes - (this.#consumers.get(consumer) ?? 0);
    this.#consumers.set(consumer, bytes);
  }

  /** Counts a consumer until its WebSocket closes or is released. */
  #countUntilClosed(socket: WebSocket, tcp: Socket, consumer: Consumer): void {
    const counted: Consumer = {
      ...consumer,
      release: (reason) => {
        remove();
        consumer.release(reason);
        dropLongMessage(socket);
      },
    };
    const remove = this.add(counted);
    tcp.on('data', ({ length }: Buffer) => {
      if (length < LARGE_READ_BYTES || !this.#consumers.has(counted)) return;
      this.#setSize(counted, counted.usedBytes());
      if (this.#totalBytes > TOLERATED_FACTOR * this.#lastBudget) this.#enforce();
    });
    socket.once('close', remove);
  }

  /**
   * Shrinks a cache until the budget is met or it shrinks no further. One call of `release` frees only a part of it.
   */
  #shrinkCache(consumer: Consumer, budget: number): void {
    let bytes = consumer.usedBytes();
    let bytesBefore = Infinity;
    while (this.#totalBytes > budget && bytes < bytesBefore) {
      this.#releaseOne(consumer, bytes, budget);
      bytesBefore = bytes;
      bytes = consumer.usedBytes();
      this.#setSize(consumer, bytes);
    }
  }

  /** Releases a consumer with an error that names the cause. */
  #releaseOne(consumer: Consumer, bytes: number, budget: number): void {
    if (consumer.isCache !== true) this.#releasedCount++;
    const message = `this connection used ${formatBytes(bytes)}, more than others, of the ${formatBytes(budget)} for all connections`;
    consumer.release(new MerganserError('OVER_BUDGET', message));
  }
}

/** Returns a function that reports the received bytes of an unfinished message. */
function unfinishedBytes(socket: WebSocket, tcp: TcpConnection): () => number {
  let readAtLastMessage = tcp.bytesRead;
  socket.on('message', () => {
    readAtLastMessage = tcp.bytesRead;
  });
  return () => tcp.bytesRead - readAtLastMessage;
}

/** Closes a WebSocket to free its memory. */
export function closeToFreeMemory(socket: WebSocket, reason: MerganserError, owner?: Owner): void {
  const terminate = (): void => {
    if (socket.readyState === socket.CLOSED) return;
    owner?.release?.(reason, UNREACHABLE);
    socket.terminate();
  };
  // Skip the graceful close if the close frame would be stuck behind much unsent data.
  if (socket.bufferedAmount > REACHABLE_BYTES) return terminate();
  if (owner?.release === undefined) socket.close(TRY_AGAIN, reason.code);
  else owner.release(reason, REACHABLE);
  // Terminate if the client does not complete the close in time. The reason may never reach such a client, because a
  // reset of the connection drops the kernel's buffers.
  setTimeout(terminate, CLOSE_MS).unref();
}
