/**
 * `connect`, and the database that it returns. The database provides *handles*: objects with the methods of one key,
 * such as `db.counter('calls')`. It wires three parts together:
 *
 *   `Calls`        turns method calls into operations of the session
 *   `Session`      numbers the operations, sends them in batches, and matches the answers to them
 *   `Connection`   finds a node, and reconnects or fails over; the session outlives each socket
 */
import { checkFunction, wrongArgument } from '../base/argument.js';
import { type ErrorCode, MerganserError } from '../base/error.js';
import { checkKey } from '../base/key.js';
import { IN_PAGE } from '../base/in-page.js';
import { checkKnown, NO_OPTIONS, type NoOptions } from '../base/known-options.js';
import type { TypeName } from '../crdt/crdt.js';
import type { AnyDocument, CollectionOptions } from '../store/features/collections/collection.js';
import type { Welcome } from '../protocol/answer.js';
import type { HandleOptions } from '../protocol/key-target.js';
import { Op } from '../protocol/methods.js';
import { type CallOptions, checkCallOptions, isFulfilledWithin, limitCall, type WithId } from './call-options.js';
import { Collection } from './collection.js';
import { resolveConnectOptions, type ConnectOptions, type Settings } from './connect-options.js';
import { Connection, type ConnectionEvents } from './connection.js';
import { Emitter } from './emitter.js';
import { Calls, throwWithNewStack, withCallerErrors } from './calls.js';
import type { Handle } from './handle.js';
import { KeyWrites } from './key-writes.js';
import { newHandle } from './handles.js';
import { type KeysOptions, listKeys } from './keys.js';
import type { Login } from './login.js';
import { deletePrefix, type DeletePrefixOptions } from './prefix-deletion.js';
import type { PrefixDeletion } from '../protocol/prefix-deletion.js';
import { Session } from './session.js';
import { readSettled } from './settled.js';
import { toKeyOptions } from './settings.js';
import { clientUrls, encryptedClientUrls } from './client-urls.js';
import type { Snapshot } from './snapshot.js';
import { Target } from './target.js';
import { type TotalsHandle, totalsOf } from './totals.js';
import type {
  GroupKey,
  PrefixTableOptions,
  PrefixTotalsOptions,
  TotalsTable,
} from '../store/features/totals/totals-request.js';
import { runTransaction, type Transaction, type TransactionOptions } from './transaction.js';
import { afterThisTurn } from './turn.js';
import { refuseSecondOptions } from './second-options.js';
import type { ChangePage } from '../protocol/changes.js';
import { type ChangesOptions, followChanges } from './changes.js';
import { isSame } from './same.js';
import type { KeySettings } from '../store/api/key-settings.js';
import type { WriteOutcome } from '../base/write-id.js';
import type { LeaseStatus } from '../store/data-types/shares/lease-source.js';

export interface Connected {
  readonly url: string;
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
  /** Whether the node already held this session. */
  readonly known: boolean;
  /**
   * The number of answered writes of this session that this node lacks: they have not reached it yet, or were lost in a
   * crash.
   */
  readonly missing: number;
}

export interface DatabaseEvents extends Record<string, unknown> {
  connected: Connected;
  disconnected: { readonly reason: string };
  reconnecting: { readonly url: string; readonly attempt: number; readonly delayMs: number };
  /** The other regions that the node cannot reach have changed. Their latest writes are missing from all values. */
  unreachable: { readonly regions: readonly string[] };
  /** The client has ended, by `close` or by an error. */
  closed: { readonly error: MerganserError };
  /** The token function has named its first user, another one, or nobody (null). */
  user: { readonly user: string | null };
  /**
   * A refused subscription or token, the error that ended the connection for good, or an exception of a listener. Only
   * the last has no `code`.
   */
  error: Error & { readonly code?: ErrorCode };
}

export interface DatabaseStatus {
  readonly state: 'connecting' | 'connected' | 'signed-out' | 'closed';
  /** With a token function: the `sub` of its JWT, or the name of its stored token. Null if signed out. */
  readonly user: string | null | undefined;
  /** The option `session`, or a random id. */
  readonly session: string;
  /** The current or the last connection. */
  readonly connected: Connected | undefined;
  /** The other regions that the node of that connection cannot reach. */
  readonly unreachable: readonly string[];
  /** Number of operations without an answer. */
  readonly queued: number;
  readonly subscriptions: number;
  /** The number of the last write. A session numbers its writes from 1. */
  readonly lastWrite: number;
  /** All writes up to this number are answered. */
  readonly ackedWrite: number;
}

const EVENTS: Readonly<Record<keyof DatabaseEvents & string, true>> = {
  connected: true,
  disconnected: true,
  reconnecting: true,
  unreachable: true,
  closed: true,
  user: true,
  error: true,
};
/** Default time that `close` waits for answers. */
const CLOSE_MS = 5_000;
/** The size limit of each cache of handles or collections. */
const MAX_HANDLES = 65_536;

/** A connection to the store. It returns a handle for each key, and reconnects by itself until it is closed. */
export class Database extends KeyWrites {
  readonly #emitter = new Emitter<DatabaseEvents>((name, error) => {
    // A listener has thrown. Report that as an `error` event, unless this would call the same listener again.
    if (name === 'error') throwLater(error);
    else this.#reportError(error);
  });
  protected override readonly calls: Calls;
  /** Both are replaced if the cluster has partitions. */
  #session: Session;
  #connection: Connection;
  readonly #settings: Settings;
  /** Undefined without a token function, and until its code is loaded. */
  #login: Login | undefined;
  /** Handles by type, then by key and options. */
  readonly #handles = new Map<TypeName, Map<string, Handle>>();
  /** The collections that were opened without options, by name. */
  readonly #collections = new Map<string, Collection>();
  #state: DatabaseStatus['state'] = 'connecting';
  #lastConnected: Connected | undefined;
  #unreachable: readonly string[] = [];
  /** Settles the promise of `start`. Undefined once a node has accepted the session, or the client has ended. */
  #settleStart: ((error?: Error) => void) | undefined;

  /** Use `connect` or `createClient`. */
  constructor(urls: readonly string[], options: ConnectOptions) {
    super();
    let addresses = clientUrls(urls);
    const settings = (this.#settings = resolveConnectOptions(options));
    const { token } = settings;
    // With `ca`, default to TLS, because the caller expects the node to be verified before it receives the token. The
    // browser bundle (`IN_PAGE`) omits this code.
    if (!IN_PAGE && settings.ca !== undefined) addresses = encryptedClientUrls(urls);
    this.#session = new Session(settings, {
      welcomed: (welcome, missing) => this.#connection.welcomed(welcome, missing),
      closingError: (error) => this.#connection.refused(error),
      problem: (error) => this.#reportError(error),
      unreachable: (regions) => this.#setUnreachable(regions),
      tokenExpires: (ms) => this.#login?.expires(ms),
      flushSoon: () => {
        // A client from `createClient` connects only now, with its first call.
        this.#connection.start();
        afterThisTurn(() => this.#session.flush());
      },
      flushWhenRoom: () => this.#connection.waitForRoom(),
      connectionProblem: () => this.#connection.lastProblem,
    });
    this.calls = new Calls(this.#session);
    const events: ConnectionEvents = {
      connected: (url, welcome, missing) => this.#onWelcome(url, welcome, missing),
      disconnected: (reason) => {
        this.#state = 'connecting';
        this.#emitter.emit('disconnected', { reason });
      },
      reconnecting: (url, attempt, delayMs) => this.#emitter.emit('reconnecting', { url, attempt, delayMs }),
      // `token` reports a failure to load.
      started: () => typeof token === 'function' && this.#withLogin((login) => login.prepare()).catch(() => undefined),
      token: async () => (typeof token === 'function' ? this.#withLogin((login) => login.token()) : token),
      tokenRefused: (error) => this.#login?.refused(error),
      failed: async (error) => {
        try {
          if (error.code !== 'UNSUPPORTED_VERSION') throw error;
          // A node with partitions refuses a plain session with this code.
          const partitions = await import('./partitions/index.js');
          if (this.#state !== 'closed')
            [this.#session, this.#connection] = partitions.connect(
              error,
              this.#session,
              this.#connection,
              addresses,
              settings,
              events,
              (problem) => this.#reportError(problem),
            );
        } catch {
          this.#endAndReport(error);
        }
      },
    };
    this.#connection = new Connection(addresses, this.#session, settings, events);
  }

  /** Calls `use` synchronously if the code is loaded. */
  async #withLogin<T>(use: (login: Login) => T | Promise<T>): Promise<T> {
    if (this.#login !== undefined) return use(this.#login);
    const loaded = await import('./login.js');
    this.#login ??= new loaded.Login(this, this.#settings, {
      session: () => this.#session,
      connection: () => this.#connection,
      userChanged: (user) => {
        if (this.#state !== 'closed') this.#setState(user === null ? 'signed-out' : 'connecting');
        this.#emitter.emit('user', { user });
      },
      // The client keeps trying, so without a listener this must not end the program.
      report: (error) => this.#emitter.emit('error', error),
    });
    return use(this.#login);
  }

  /**
   * Asks the token function again, after a login, a logout, or a change of the user, tenant or role. Resolves when a
   * node has accepted the token, or the client is signed out. If the user has changed, unanswered calls reject with
   * NOT_AUTHENTICATED, and presences and gauge shares end. Errors: NOT_AUTHENTICATED, TIMEOUT, BAD_ARGUMENT.
   */
  reauthenticate(options?: CallOptions): Promise<void> {
    return this.calls.promised(() => {
      const limits = checkCallOptions(options);
      return this.#withLogin((login) => login.reauthenticate(limits));
    });
  }

  /** Starts connecting. Resolves when a node accepts the session or nobody is signed in; rejects after the timeout or an abort. */
  async start(): Promise<void> {
    let cancelLimits: (() => void) | undefined;
    const started = new Promise<void>((resolve, reject) => {
      this.#settleStart = (error) => (error === undefined ? resolve() : reject(error));
      const onTimeout = (ms: number): void => {
        const problem = this.#connection.lastProblem;
        const [, refusal] = problem.split('NOT_AUTHENTICATED: ');
        const message = refusal ?? `no node could be reached within ${ms} ms; last: ${problem}`;
        this.#endAndReport(new MerganserError(refusal ? 'NOT_AUTHENTICATED' : 'CONNECT_FAILED', message));
      };
      // The last callback runs if the caller's signal is aborted.
      cancelLimits = limitCall({ ...this.#settings, timeout: this.#settings.connectTimeout }, onTimeout, (reason) => {
        this.#end(new MerganserError('DISCONNECTED', 'the attempt to connect was aborted'));
        reject(reason);
      });
      if (this.#state !== 'closed') this.#connection.start();
    });
    await started.finally(cancelLimits);
  }

  /** Milliseconds until the key expires; Infinity if it does not, undefined if there is no such key. */
  ttl(key: string, options?: CallOptions): Promise<number | undefined> {
    return this.calls.readOfKey(Op.store.ttl, options, key);
  }

  /** The valid leases whose names begin with `prefix`, in order. */
  leases(prefix?: string, options?: CallOptions): Promise<LeaseStatus[]> {
    return this.calls.read(Op.store.leases, options, prefix === undefined ? '' : prefix);
  }

  /** The type of a key and its settings, such as `scale` and `keep`; undefined if there is no such key. */
  settings(key: string, options?: CallOptions): Promise<KeySettings | undefined> {
    return this.calls.readOfKey(Op.store.settings, options, key);
  }

  /**
   * A session token: a short text that stands for all writes that are visible at the node now. Pass it to `waitFor` of
   * another client, or to `node.waitFor` of an embedded node.
   */
  token(options?: CallOptions): Promise<string> {
    return this.calls.read(Op.store.token, options);
  }

  /**
   * Resolves once the node shows everything that a session token covers. Rejects with LOST_WRITES if some of these
   * writes exist on no node any more, and with BAD_TOKEN if the token is invalid.
   */
  waitFor(token: string, options?: CallOptions): Promise<void> {
    return this.calls.read(Op.store.waitFor, options, token);
  }

  /**
   * Resolves once the node shows every write that any reachable node acknowledged before this call. The result names
   * the regions for which this is uncertain.
   */
  fresh(options?: CallOptions): Promise<{ readonly unreachable: readonly string[] }> {
    return this.calls
      .read<{ unreachable: string[] }>(Op.store.fresh, options)
      .then(({ unreachable }) => ({ unreachable }));
  }

  /**
   * Resolves once the node shows every write that any region acknowledged before this call, and their duplicates are
   * undone. Rejects with TIMEOUT if that takes too long, as in a network partition.
   */
  settled(options?: CallOptions): Promise<void> {
    return readSettled(this.calls, options);
  }

  /**
   * The version of a key: a short text that changes with every visible change, and '0' if the key does not exist. Read
   * it before the value, and pass it to `transaction` as a condition. Rejects with BAD_ARGUMENT for a key with more
   * than 1,000 elements or 4 MiB of content. With `element`, it covers only that element and whether the key exists.
   */
  version(key: string, options?: CallOptions & { readonly element?: string | undefined }): Promise<string> {
    return this.calls.promised(() => {
      const { element, ...limits } = checkKnown(options === undefined ? {} : options, {
        element: true,
        timeout: true,
        signal: true,
      });
      if (element === undefined) return this.calls.read(Op.store.version, limits, checkKey(key));
      return this.calls.read(Op.store.elementVersion, limits, element, checkKey(key));
    });
  }

  /** With an id, it counts once. */
  transaction(work: (tx: Transaction) => void, options: WithId<TransactionOptions>): Promise<WriteOutcome>;
  /**
   * Calls `work`, collects the writes that it makes on `tx` or this client, and sends them together. The node executes
   * all of them or none, and other regions show all of them at once. Rejects with the error of a write; with
   * VERSION_CHANGED if a condition does not hold; with INSUFFICIENT_RIGHTS if no rights for a bounded counter arrive in
   * time; with TRANSACTION_ASYNC if `work` returns a promise. In all these cases, no write is applied.
   */
  transaction(work: (tx: Transaction) => void, options?: TransactionOptions): Promise<void>;
  transaction(work: (tx: Transaction) => void, options?: TransactionOptions): Promise<unknown> {
    return this.calls.promised(() => this.calls.delayClose(runTransaction(this.calls, work, options)));
  }

  /**
   * Opens a collection: documents with indexes and queries. A policy in the options (indexes, expiry, backing store)
   * applies to all regions. Calls reject with CONFIG_CONFLICT if the collection already has a different expiry.
   * Errors: BAD_KEY, BAD_ARGUMENT.
   */
  collection<T extends object = AnyDocument, Input = never>(
    name: string,
    options?: CollectionOptions<T, Input>,
  ): Collection<T, Input> {
    if (options !== undefined) return new Collection(this.calls, name, options);
    const collection = this.#collections.get(name) ?? new Collection(this.calls, name, NO_OPTIONS);
    if (this.#collections.size < MAX_HANDLES) this.#collections.set(name, collection);
    return collection as unknown as Collection<T, Input>;
  }

  /**
   * The live keys that begin with `prefix`, in the order of their bytes. Many keys come in several pages: keys that are
   * written or deleted meanwhile may be missing.
   */
  keys(prefix?: string, options?: KeysOptions): Promise<string[]> {
    return listKeys(this.calls, prefix, options);
  }

  /**
   * Deletes every key that begins with `prefix`, which must end in one of `/ : | }`. The node first catches up with the
   * other regions. If it cannot reach one, it deletes what it has, and the call rejects with MEMBER_DOWN. It is safe to
   * repeat. The default timeout is an hour.
   */
  deletePrefix(prefix: string, options?: DeletePrefixOptions): Promise<PrefixDeletion> {
    return deletePrefix(this.calls, prefix, options);
  }

  /**
   * Follows the keys that begin with `prefix`: yields pages with the present keys, and then with the newest state of
   * each key that has changed, was deleted or has expired. Pass the `cursor` of the last handled page to continue later.
   * Where that is impossible, the next page has `reset`, and all keys are listed again.
   */
  changes<T = unknown>(prefix?: string, options?: ChangesOptions): AsyncGenerator<ChangePage<T>, void, undefined> {
    return followChanges(this.calls, (ended) => this.on('closed', ({ error }) => ended(error)), prefix, options);
  }

  /**
   * A read-only view of this moment at the node: all reads from it are consistent, while writes continue. The node
   * keeps a snapshot until it is closed, for ten minutes at most, and keeps up to four snapshots. Reads of a snapshot
   * that has ended reject with SNAPSHOT_CLOSED, as they do after the connection has moved to another node.
   */
  async snapshot(options?: CallOptions): Promise<Snapshot> {
    const taken = await this.calls.read<{ id: string; time: number }>(Op.store.snapshot, options);
    // Few pages use snapshots, so their code is loaded on demand.
    const loaded = await import('./snapshot.js');
    return new loaded.Snapshot(this.calls, taken);
  }

  /** The count and the sum of the numbers under a prefix, and the largest of them. Errors: BAD_ARGUMENT. */
  totals<Name extends string = never>(
    prefix: string,
    options: PrefixTableOptions<Name>,
  ): TotalsHandle<GroupKey, TotalsTable<Name>>;
  totals(prefix: string, options?: PrefixTotalsOptions): TotalsHandle<string>;
  totals(prefix: string, options?: object): unknown {
    return totalsOf(this.calls, { prefix }, options);
  }

  /** Adds a listener. Returns a function that removes it. Errors: BAD_ARGUMENT. */
  on<Name extends keyof DatabaseEvents & string>(
    name: Name,
    listener: (event: DatabaseEvents[Name]) => void,
    options?: NoOptions,
  ): () => void {
    if (options !== undefined) checkKnown(options, NO_OPTIONS);
    if (typeof name !== 'string' || !Object.hasOwn(EVENTS, name))
      throw wrongArgument(`an event must be one of ${Object.keys(EVENTS).join(', ')}`, name);
    return this.#emitter.on(name, checkFunction('the listener', listener));
  }

  status(options?: NoOptions): DatabaseStatus {
    if (options !== undefined) checkKnown(options, NO_OPTIONS);
    const { lastId, answeredUpTo } = this.#session.position;
    return {
      state: this.#state,
      user: this.#settings.user.name,
      session: this.#session.name,
      connected: this.#lastConnected,
      unreachable: this.#unreachable,
      queued: this.#session.queuedCount,
      subscriptions: this.#session.subscriptionCount,
      lastWrite: lastId,
      ackedWrite: answeredUpTo,
    };
  }

  /**
   * Ends the session. It first waits for pending calls, or without a connection for pending writes: five seconds at most, or
   * `timeout`, or until `signal` is aborted. Then the node forgets the session, and calls without an answer reject with
   * DISCONNECTED. Without options, it waits longer while writes behind a debit are being sent one after another.
   */
  async close(options?: CallOptions): Promise<void> {
    const { timeout = CLOSE_MS, signal } = withCallerErrors(() => checkCallOptions(options)) ?? {};
    if (this.#state === 'closed') return;
    if (
      this.#state === 'connected' ||
      this.calls.sink.longWrites?.size ||
      // Merely opening a collection declares its policy. `configure` is among the long writes.
      this.#session
        .all()
        .some(
          ({ kind, isCancelled, operation }) =>
            kind === 'write' && !isCancelled && operation.code !== Op.store.declareCollection,
        )
    )
      await this.#finishCalls({ timeout, signal }, options === undefined);
    if (this.status().state === 'closed') return;
    this.#session.sendBye();
    this.#end(new MerganserError('DISCONNECTED', 'the connection was closed'));
  }

  /** @param outlastsHeld whether to wait on while held writes make progress, since each needs a round trip of its own */
  async #finishCalls(limits: CallOptions, outlastsHeld: boolean): Promise<void> {
    const released = (): number => this.calls.sink.heldWrites?.released ?? 0;
    const idle = this.#whenIdle();
    for (;;) {
      const before = released();
      if (await isFulfilledWithin(limits, idle)) return;
      if (!outlastsHeld || this.#state !== 'connected' || released() === before) return;
    }
  }

  async #whenIdle(): Promise<void> {
    await Promise.allSettled(this.calls.sink.longWrites ?? new Set<Promise<unknown>>());
    const session = this.#session;
    await session.whenIdle();
    // The cluster has turned out to have partitions.
    if (session !== this.#session) await this.#whenIdle();
  }

  /**
   * The inherited methods, such as `counter(key)`, get their handles here. Handles are cached by key and options,
   * because each new handle has a new `Target`, for which the client must send the key to the node again.
   */
  protected handle(type: TypeName, key: string, given?: object): Handle {
    const options = given === undefined ? NO_OPTIONS : toKeyOptions(type, given);
    const name = options === NO_OPTIONS ? key : cacheNameOf(type, key, options);
    let cache = this.#handles.get(type);
    if (cache === undefined) this.#handles.set(type, (cache = new Map()));
    const existing = cache.get(name);
    if (existing !== undefined) return existing;
    const handle = newHandle(this.calls, new Target(type, checkKey(key), options));
    if (cache.size >= MAX_HANDLES) cache.clear();
    cache.set(name, handle);
    return handle;
  }

  /** Called each time a node has accepted the session. */
  #onWelcome(url: string, welcome: Welcome, missing: number): void {
    const { node, region, incarnation, isKnown: known } = welcome;
    this.#lastConnected = { url, node, region, incarnation, known, missing };
    this.#setState('connected');
    this.#notifyHooks();
    this.#emitter.emit('connected', this.#lastConnected);
  }

  #setState(state: DatabaseStatus['state']): void {
    this.#state = state;
    if (state === 'connecting') return;
    this.#settleStart?.();
    this.#settleStart = undefined;
  }

  #notifyHooks(problem?: MerganserError): void {
    const { user } = this.#settings;
    user.problem = problem;
    for (const listener of user.listeners) listener(problem === undefined);
  }

  #setUnreachable(regions: readonly string[]): void {
    this.#connection.noteUnreachable(regions);
    if (isSame(regions, this.#unreachable)) return;
    this.#unreachable = Object.freeze(regions);
    this.#emitter.emit('unreachable', { regions });
  }

  /** Ends the client after an error that no further attempt can avoid. */
  #endAndReport(error: MerganserError): void {
    // Reject a pending `start`, or else emit the error. Decide first, because `#end` clears `#settleStart`.
    const report = this.#settleStart ?? ((): void => this.#reportError(error));
    this.#end(error);
    report(error);
  }

  #end(error: MerganserError): void {
    this.#state = 'closed';
    this.#settleStart = undefined;
    this.#connection.stop();
    this.#session.close(error);
    this.#notifyHooks(error);
    this.#emitter.emit('closed', { error });
  }

  /**
   * Emits an `error` event. If there is no listener, the error becomes an uncaught exception, so that it is neither
   * lost nor caught by accident.
   */
  #reportError(error: Error): void {
    if (!this.#emitter.emit('error', error)) throwLater(error);
  }
}

/** Throws in a timer, where no code of the client is running. */
function throwLater(error: Error): void {
  setTimeout(() => {
    throw error;
  });
}

/** The name under which a handle with options is cached. It starts with U+0000, so it differs from every key. */
function cacheNameOf(type: TypeName, key: string, options: HandleOptions): string {
  return `\u0000${JSON.stringify([type, checkKey(key), options])}`;
}

/**
 * Returns a client at once. It connects with the first call, which waits until a node is reached. Modules that also run
 * while a page is rendered on a server can therefore create it. Errors: BAD_ARGUMENT.
 */
export function createClient(url: string | readonly string[], options: Omit<ConnectOptions, 'signal'> = {}): Database {
  return new Database(typeof url === 'string' ? [url] : url, options);
}

/** Connects to the nearest of several nodes, or to the only one. */
export async function connect(url: string | readonly string[], options: ConnectOptions = {}): Promise<Database> {
  const database = createClient(url, options);
  await database.start().catch(throwWithNewStack);
  return database;
}

// Wrap the methods, so that they refuse a second object of options instead of silently ignoring it.
refuseSecondOptions(Database);
