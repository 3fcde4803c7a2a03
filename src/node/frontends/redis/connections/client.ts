/**
 * The state of one Redis client: its settings, credentials, subscriptions, open transaction and memory use. The fields
 * are public, because the commands read and set them directly. connection.ts owns the socket.
 */
import { markOf } from '../../../../base/databases.js';
import type { KeyWatch } from '../../../../store/api/handles.js';
import { NO_PERMISSIONS, type Permissions } from '../../../access/permissions.js';
import type { Shares } from '../../../service/shares.js';
import { unpooled } from '../../../runtime/unpooled.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { StreamReaders } from '../streams/stream-readers.js';
import type { Service } from '../../../service/service.js';
import type { PortKind } from '../../../primary/primaries.js';

/** A client subscribes to a channel, to a pattern, or to a sharded channel. Each kind has its own names. */
export type SubscriptionKind = 'channel' | 'pattern' | 'shard';

/** The limit for the queued requests of one transaction, as `Request.usedBytes` counts them. */
const MAX_QUEUED_BYTES = 65 << 20;
/** Memory for a subscription, and for a watched key, besides its name. */
const SUBSCRIPTION_BYTES = 300;
const WATCH_BYTES = 600;
/** Memory for each character of a parsed pattern. */
const PATTERN_CHARACTER_BYTES = 40;
/** Memory for a share in a gauge or presence. */
const SHARE_BYTES = 500;
/** Memory for the client's position in a stream, including the key. */
const READER_BYTES = 600;

/** The state of a connection, for CLIENT LIST. */
export interface ConnectionState {
  readonly idleMs: number;
  /** Whether a command such as BLPOP waits. */
  readonly isBlocked: boolean;
  /** Bytes of requests that are not executed yet, and of replies that are not sent yet. */
  readonly inputBytes: number;
  readonly outputBytes: number;
}

/** The operations that commands can perform on the connection of a client. */
export interface ClientConnection {
  readonly address: string;
  /** The address at which the client has reached the node. */
  readonly localAddress: string;
  /** Whether the connection ends after the replies so far. */
  readonly isEnding: boolean;
  /** Whether the client can still receive replies. */
  readonly isReachable: boolean;
  readonly state: ConnectionState;
  /** Sends a message that answers no request, such as one of a subscription. It arrives between two replies. */
  push(write: (reply: ReplyWriter) => void): void;
  /** Sends the pushed messages now, instead of after the turn. */
  flush(): void;
  /**
   * Ends a blocked command such as BLPOP soon: with `error`, or else as after its timeout. Returns whether a command is
   * blocked.
   */
  interrupt(error?: string): boolean;
  /** Called while the script of another client runs too long. Answers this client's requests, mostly with BUSY. */
  answerWhileBusy(): void;
  /** Closes the connection after the replies so far. */
  end(): void;
  /** Begins to use other credentials. Errors: NOT_AUTHENTICATED. */
  authenticate(token: string): void;
  /** Ends the use of the credentials, and the subscriptions and shares that were opened with them. */
  logOut(): void;
}

export function bytesOfSubscription(kind: SubscriptionKind, name: string): number {
  return SUBSCRIPTION_BYTES + name.length * (kind === 'pattern' ? 1 + PATTERN_CHARACTER_BYTES : 1);
}

export class Client {
  readonly id: number;
  readonly connection: ClientConnection;
  readonly connectedAt: number = Date.now();
  /** Version of RESP, the protocol of Redis. HELLO changes it. */
  respVersion: 2 | 3 = 2;
  /** Set by CLIENT SETNAME. */
  name = '';
  /** The number of the selected database. */
  database = 0;
  /** The prefix that the store gives the keys of that database (base/databases.ts). */
  keyPrefix = '';
  /** The name and version of the client's library, as set by CLIENT SETINFO. */
  library = '';
  libraryVersion = '';
  lastCommand = '';
  permissions: Permissions = NO_PERMISSIONS;
  /** Identifies the access token (access/access-control.ts). */
  credential = '';
  /** The access token itself, which the primary checks again. */
  token: string | undefined;
  port: PortKind = 'main';
  /** Whether another node relays the connection. */
  isGuest = false;
  /** Set by READONLY. */
  readsLocally = false;
  hasUsedPrimary = false;
  /** Whether the client may have written at a previous primary since its last WAIT. */
  hasWritesElsewhere = false;
  /** Whether the node has accepted its credentials. */
  isAuthenticated = false;
  /** Names of channels and patterns. */
  readonly subscriptions: Readonly<Record<SubscriptionKind, Set<string>>> = {
    channel: new Set(),
    pattern: new Set(),
    shard: new Set(),
  };
  /** The memory of `subscriptions`. A running total, because summing it for each check of the budget would be slow. */
  subscriptionBytes = 0;
  /**
   * The client's XREAD position in each stream, so that it also receives entries that arrive late from other regions.
   */
  readonly streamReaders: StreamReaders = new StreamReaders();
  /** Set by CLIENT REPLY: the client wants all replies, none, or all except the next one. */
  replyMode: 'on' | 'off' | 'skip' = 'on';

  /** The client's contributions to gauges and presences, for each store. They end with the connection. */
  readonly #shares = new Map<Service, Shares>();
  /** Set during WAIT. Called when a partition that the client has used leaves this node. */
  onUsedCopyEnd: (() => void) | undefined;

  /** Set by CLIENT CACHING, for the next command, transaction or script. */
  hasCachingException = false;

  // The transaction.

  /** The requests since MULTI; undefined outside of a transaction. */
  queue: Request[] | undefined;
  /** Memory for the transaction, in bytes. */
  queuedBytes = 0;
  /** Whether a request since MULTI was refused. EXEC then refuses the whole transaction. */
  hasQueueFailed = false;
  /** The keys of WATCH. */
  readonly watched: Map<string, KeyWatch> = new Map();
  /** Whether a command of the present transaction or script has failed for lack of memory, or of room in its reply. */
  hasLackedRoom = false;

  // The current command.

  /** Whether the present request has changed data. */
  hasWritten = false;
  /** Whether the present request has run a command that writes, even if it has changed nothing. */
  hasTriedWrite = false;
  /** Whether EXEC executes the present command. */
  isInExec = false;
  /** Whether a script executes the present command. */
  isInScript = false;
  /** Whether the running script has the flag `allow-oom`, which exempts it from the setting `maxmemory`. */
  ignoresMaxMemory = false;
  /**
   * Backpressure for PUBLISH: set if the *outbox*, the node's queue of messages for subscribers at other nodes, is
   * full. The client's next request then waits until there is room.
   */
  hasFilledOutbox = false;

  /** Ends the shares that the client has in partitions with another master (partitions/shares/kept-shares.ts). */
  endKeptShares: (() => void) | undefined;

  constructor(id: number, connection: ClientConnection) {
    this.id = id;
    this.connection = connection;
  }

  sharesAt(service: Service): Shares {
    const shares = this.#shares.get(service) ?? service.sessions.newShares();
    this.#shares.set(service, shares);
    return shares;
  }

  /** Returns whether the client had shares in the store of this service. */
  dropSharesAt(service: Service): boolean {
    const shares = this.#shares.get(service);
    this.#shares.delete(service);
    if (shares === undefined || shares.size === 0) return false;
    shares.drop();
    return true;
  }

  /** Recognizes the client at the next master. Anybody can choose a name, so the access token counts too. */
  get identity(): string {
    return `${this.name} ${this.permissions.owner}`;
  }

  hasSharesAt(service: Service): boolean {
    return (this.#shares.get(service)?.size ?? 0) > 0;
  }

  dropShares(): void {
    this.endKeptShares?.();
    for (const service of this.#shares.keys()) this.dropSharesAt(service);
  }

  /** Whether the client has subscriptions. With RESP 2, it can then use only the commands for subscribers. */
  get isSubscribed(): boolean {
    return this.subscriptionCount > 0;
  }

  get subscriptionCount(): number {
    const { channel, pattern, shard } = this.subscriptions;
    return channel.size + pattern.size + shard.size;
  }

  select(database: number): void {
    this.database = database;
    this.keyPrefix = markOf(database);
  }

  /** Memory for the transaction, watched keys, subscriptions, streams and shares, in bytes. */
  usedBytes(): number {
    let bytes = this.queuedBytes + this.streamReaders.size * READER_BYTES;
    for (const { size } of this.#shares.values()) bytes += size * SHARE_BYTES;
    for (const key of this.watched.keys()) bytes += key.length + WATCH_BYTES;
    return bytes + this.subscriptionBytes;
  }

  /** Adds a request to the transaction, unless EXEC will refuse it anyway. Errors: ERR if it has too many. */
  enqueue(request: Request): void {
    if (this.hasQueueFailed) return;
    const bytes = this.queuedBytes + request.usedBytes;
    if (bytes > MAX_QUEUED_BYTES)
      throw new RedisError('ERR the transaction is too large; divide its commands among several');
    this.queuedBytes = bytes;
    const copy = request.copy();
    // Node.js cuts small buffers out of larger pools, and one queued buffer keeps its whole pool alive. To pin at most
    // one pool, copy a request into its own memory unless it shares the pool of the first request, as it usually does.
    const first = this.queue?.[0] ?? copy;
    if (copy.bytes.buffer !== first.bytes.buffer) copy.bytes = unpooled(copy.bytes);
    this.queue?.push(copy);
  }

  /** Makes EXEC refuse the transaction. */
  markTransactionFailed(): void {
    this.queue = [];
    this.queuedBytes = 0;
    this.hasQueueFailed = true;
  }

  endTransaction(): void {
    this.queue = undefined;
    this.queuedBytes = 0;
    this.hasQueueFailed = false;
    this.unwatch();
  }

  unwatch(): void {
    if (this.watched.size === 0) return;
    for (const watch of this.watched.values()) watch.end();
    this.watched.clear();
  }

  /** Forgets everything that the client has set, also its credentials. */
  reset(): void {
    this.connection.logOut();
    this.endTransaction();
    this.select(0);
    this.respVersion = 2;
    this.name = '';
    this.readsLocally = false;
    this.replyMode = 'on';
  }
}
