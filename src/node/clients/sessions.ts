/**
 * The sessions of all clients that this process serves or has served: finds, continues and ends them. A session's
 * shares are its parts of gauges and presences, and its window is its replicated record of results (session.ts).
 *
 *   connected   a connection serves it
 *   lost        it has no connection. Its shares stay for the grace period, because the client may return
 *   ended       its shares are removed, but its results are kept for the retention time, in case the client returns and
 *               repeats writes
 *
 * A lost session ends early if its shares would count twice: when its browser tab (`page`) connects again after a
 * reload, or when another node continues it. A session that its client closes disappears at once. A client that returns
 * from another process resends its shares, so its old shares here are removed.
 *
 * Invariant: a session is reloaded from the store whenever its client returns, because another node may have served it
 * meanwhile.
 */
import { EXACTLY_ONCE_MS } from '../../base/limits.js';
import type { Engine } from '../../store/engine.js';
import type { InternalErrors } from '../internal-errors.js';
import type { NodeLog } from '../log.js';
import { forgetExpired } from './result-window.js';
import { ClientSession, type SessionConnection, type SessionContext } from './session.js';
import { SessionClosing } from './session-closing.js';
import { SessionQuota } from './session-quota.js';
import { ShareRemoval } from './share-removal.js';
import { Shares } from './shares.js';
import type { Timers } from '../timers.js';

export interface SessionTimes {
  /** How long the shares of a lost client stay. */
  readonly graceMs: number;
  /** How long the results of an ended session are kept for its return. */
  readonly retentionMs: number;
}

export interface SessionsOptions {
  readonly store: Engine;
  readonly identity: { readonly node: string; readonly region: string; readonly incarnation: number };
  readonly timers: Timers;
  readonly times: SessionTimes;
  readonly log: NodeLog;
  readonly internalErrors: InternalErrors;
  /** Wall clock in milliseconds since 1970. */
  readonly wall: () => number;
}

export interface FoundSession {
  readonly session: ClientSession;
  /** Whether this process served the session last, so that it still has the shares of the client. */
  readonly isCurrent: boolean;
}

/** Approximate memory of a lost or ended session. */
const SESSION_BYTES = 3000;
/** The time that a client has to answer the ping of `#challenge`. */
const CHALLENGE_MS = 3000;
/** A new session challenges at most this many others. This bounds the cost if many clients use the same `page`. */
const MAX_TABS = 8;
/** Interval for extending the windows of active sessions and deleting expired ones. */
const SWEEP_MS = 600_000;

export class ClientSessions {
  readonly #options: SessionsOptions;
  readonly #context: SessionContext;
  readonly #removal: ShareRemoval;
  readonly #closing: SessionClosing;
  readonly #quota = new SessionQuota();
  /** Connected and lost sessions. */
  readonly #sessions = new Map<string, ClientSession>();
  /** Page → its lost sessions. */
  readonly #lost = new Map<string, Set<ClientSession>>();
  /** The memory of the lost sessions, with the snapshots that they had when they were lost. */
  #lostBytes = 0;
  /** Page → its newest connected sessions, up to MAX_TABS. */
  readonly #connected = new Map<string, readonly ClientSession[]>();
  /**
   * Connected session → its last `#challenge`: the check to run at the deadline, and a function to cancel the timer.
   */
  readonly #challenges = new Map<ClientSession, { endIfSilent(): boolean; cancel(): void }>();
  /** Ended sessions without `exactlyOnce`, oldest first → function that deletes their results. */
  readonly #ended = new Map<string, () => void>();
  /**
   * The id of a lost or ended session → a function that cancels its grace or retention timer. `#leaveState` calls it.
   */
  readonly #stateTimers = new Map<string, () => void>();
  #stopSweeping: () => void;
  #isStopped = false;
  /** The cell at which the next search for expired windows begins. */
  #sweepCursor = 0;

  constructor(options: SessionsOptions) {
    const { store, identity, timers, times, log, internalErrors } = options;
    this.#options = options;
    this.#removal = new ShareRemoval(timers, log, internalErrors);
    this.#closing = new SessionClosing(store, timers, internalErrors, (session) => this.#quota.delete(session));
    this.#context = {
      store,
      region: identity.region,
      get process() {
        return `${identity.node}@${identity.incarnation}`;
      },
      newExpiry: () => Math.max(...this.#clocks()) + times.graceMs + times.retentionMs,
      removal: this.#removal,
      timers,
    };
    this.#stopSweeping = timers.after(SWEEP_MS, () => this.#sweep());
  }

  /** The shares for a client without a session, such as a Redis client. Call `drop` when its connection ends. */
  newShares(): Shares {
    return new Shares(this.#removal);
  }

  get size(): number {
    return this.#sessions.size;
  }

  /** Memory of the sessions without a connection, in bytes. */
  usedBytes(): number {
    return this.#lostBytes + this.#ended.size * SESSION_BYTES;
  }

  /**
   * Called when the memory budget is exceeded. Deletes the results of the older half of the ended sessions. If lost
   * sessions take more memory than ended ones, first cuts short the grace period of the older half of the lost
   * sessions.
   */
  release(): void {
    if (this.#lostBytes > this.#ended.size * SESSION_BYTES)
      for (const sessions of olderHalf(this.#lost)) for (const session of sessions) this.#end(session);
    for (const forget of olderHalf(this.#ended)) forget();
  }

  /**
   * Finds or creates a session, and loads its window from the store. Drops its shares if another process has served it
   * meanwhile. Call `attach` next.
   * @param acked the client has received the answers up to this write. If that write is not visible here, another node
   *   has served the session, and its data may still arrive
   * @param lastProcess the process that has served the session last, if the client names one
   */
  find(id: string, acked: number = 0, lastProcess: string = this.#context.process): FoundSession {
    const session = this.#sessions.get(id);
    if (session === undefined) return { session: new ClientSession(this.#context, id), isCurrent: false };
    const wasWrittenElsewhere = session.refresh();
    const isCurrent = !wasWrittenElsewhere && acked <= session.done && lastProcess === this.#context.process;
    if (!isCurrent) session.dropShares();
    return { session, isCurrent };
  }

  /**
   * Assigns a connection to the session. Earlier sessions of the same browser tab end if they have no connection,
   * because the tab was reloaded. If an earlier session still answers, the tab was duplicated, and both continue.
   * Errors: TOO_MANY_SESSIONS.
   */
  attach(session: ClientSession, connection: SessionConnection, page: string = session.id): void {
    if (session.countsOnce) this.#quota.add(session, this.#options.store.replica.isMemoryFull());
    const previous = session.connection;
    this.#disconnect(session);
    this.#leaveState(session);
    session.page = page;
    this.#sessions.set(session.id, session);
    for (const earlier of this.#lost.get(page) ?? []) if (earlier.hasSameOwner(session)) this.#end(earlier);
    session.connection = connection;
    previous?.superseded();
    const others = this.#connected.get(page) ?? [];
    this.#connected.set(page, [...others, session].slice(-MAX_TABS));
    for (const other of others) if (other.hasShares && other.hasSameOwner(session)) this.#challenge(other);
  }

  /**
   * Pings an earlier session of a page that has connected again, and ends the session unless its client answers. This
   * tells a reloaded tab from a duplicated one: after a reload, the old socket may close late, or never.
   */
  #challenge(session: ClientSession): void {
    // `endIfSilent` only closes the connection. That leads to `detach`, which ends the session.
    const endIfSilent = session.connection?.challenge?.();
    if (endIfSilent === undefined) return;
    this.#challenges.get(session)?.cancel();
    const { timers } = this.#options;
    // Split the timeout over two timers. If this process freezes past the deadline, the second timer gives it time to
    // read a pong that has already arrived.
    let cancel = timers.after(CHALLENGE_MS / 2, () => {
      cancel = timers.after(CHALLENGE_MS / 2, endIfSilent);
    });
    this.#challenges.set(session, { endIfSilent, cancel: () => cancel() });
  }

  /** Undoes the state `connected`: clears the session's connection and its challenge. Does not close the socket. */
  #disconnect(session: ClientSession): void {
    session.connection = undefined;
    const others = this.#connected.get(session.page)?.filter((other) => other !== session) ?? [];
    if (others.length === 0) this.#connected.delete(session.page);
    else this.#connected.set(session.page, others);
    this.#challenges.get(session)?.cancel();
    this.#challenges.delete(session);
  }

  /** Starts the grace period after a lost connection. The session ends unless its client returns. */
  detach(session: ClientSession, connection: SessionConnection): void {
    // Nothing to do if a newer connection has taken over the session.
    if (session.connection !== connection) return;
    // A connection that closes with an unanswered challenge belonged to a tab that was reloaded.
    const wasTabReloaded = this.#challenges.get(session)?.endIfSilent() === true;
    this.#disconnect(session);
    if (this.#isStopped) return;
    // If the client has moved to another node, it has resent its shares there, so they count twice until the session
    // ends here. Ignore this if the store is fenced (refuses writes), because the shares could not be removed anyway.
    const mayCountTwice = (): boolean => session.hasShares && !this.#options.store.isFenced;
    const hasMoved = (): boolean => mayCountTwice() && session.isStored && !session.isOwn;
    if (wasTabReloaded || hasMoved()) return this.#end(session);
    const lost = this.#lost.get(session.page);
    if (lost === undefined) this.#lost.set(session.page, new Set([session]));
    else lost.add(session);
    const bytes = SESSION_BYTES + session.snapshots.bytes;
    this.#lostBytes += bytes;
    const cancel = this.#options.timers.after(this.#options.times.graceMs, () => this.#end(session));
    // The move may become visible only during the grace period, when the other node's version of the window arrives.
    const endIfMoved = (): void => {
      if (hasMoved()) this.#end(session);
    };
    const unwatch = mayCountTwice() ? session.watchWindow(endIfMoved) : undefined;
    this.#stateTimers.set(session.id, () => {
      this.#lostBytes -= bytes;
      cancel();
      unwatch?.();
    });
  }

  /** Ends a session that its client has closed. Nothing of it is kept. */
  close(session: ClientSession, connection: SessionConnection): void {
    if (session.connection !== connection) return;
    this.#disconnect(session);
    session.dropShares();
    session.snapshots.end();
    // With `exactlyOnce`, the session's increments are kept as separate sums. `#closing` folds them into the counters
    // before it deletes the window.
    if (session.countsOnce && session.isStored) this.#closing.close(session);
    else {
      session.deleteWindow();
      this.#quota.delete(session);
    }
    this.#sessions.delete(session.id);
  }

  /** Cancels all timers because the node stops. The shares end with the process. */
  stop(): void {
    this.#isStopped = true;
    this.#stopSweeping();
    this.#removal.stop();
    this.#closing.stop();
    for (const session of this.#sessions.values()) session.snapshots.end();
    for (const cancel of this.#stateTimers.values()) cancel();
    this.#stateTimers.clear();
  }

  /** Removes a session from the lists and timers of the states `lost` and `ended`. */
  #leaveState(session: ClientSession): void {
    this.#stateTimers.get(session.id)?.();
    this.#stateTimers.delete(session.id);
    this.#ended.delete(session.id);
    const lost = this.#lost.get(session.page);
    lost?.delete(session);
    if (lost?.size === 0) this.#lost.delete(session.page);
  }

  /** Moves a session from the state `lost` to `ended`. */
  #end(session: ClientSession): void {
    this.#leaveState(session);
    session.dropShares();
    session.snapshots.end();
    this.#sessions.delete(session.id);
    // A session without writes has no results.
    if (!session.isStored) return this.#quota.delete(session);
    if (session.countsOnce) this.#closeAfterRetention(session);
    else this.#forgetAfterRetention(session);
  }

  /**
   * Closes an ended session with `exactlyOnce` after the retention time, unless another process has continued it. The
   * session is not put into `#ended`, because `release` would delete its window before its sums are added to the
   * counters.
   */
  #closeAfterRetention(session: ClientSession): void {
    const { internalErrors, timers, times } = this.#options;
    const close = (): void => {
      this.#leaveState(session);
      if (session.isOwn) internalErrors.run(() => this.#closing.close(session));
      else this.#quota.delete(session);
    };
    this.#stateTimers.set(session.id, timers.after(Math.max(times.retentionMs, EXACTLY_ONCE_MS), close));
  }

  /** Deletes the window of an ended session after the retention time. `release` may do so earlier. */
  #forgetAfterRetention(session: ClientSession): void {
    const { internalErrors, timers, times } = this.#options;
    const forget = (): void => {
      this.#leaveState(session);
      // If the store refuses writes for a while, a later sweep deletes the window.
      internalErrors.run(() => session.deleteOwnWindow());
    };
    this.#stateTimers.set(session.id, timers.after(times.retentionMs, forget));
    this.#ended.set(session.id, forget);
  }

  /**
   * The current time by two clocks: the wall clock, and the store's expiry clock, which ignores recent jumps of the
   * wall clock. Either may be the correct one, and deleting a window too early lets a write count twice. So callers use
   * the later time to set an expiry, and the earlier time to check it.
   */
  #clocks(): [number, number] {
    return [this.#options.wall(), this.#options.store.replica.expiryIndex.clock.now()];
  }

  /** Extends the windows of active sessions, and deletes expired ones that no running process needs. */
  #sweep(): void {
    const { store, timers } = this.#options;
    this.#stopSweeping = timers.after(SWEEP_MS, () => this.#sweep());
    if (store.isFenced) return;
    for (const session of this.#sessions.values()) if (session.connection !== undefined) this.#extendWindow(session);
    this.#sweepCursor = forgetExpired(store, Math.min(...this.#clocks()), this.#sweepCursor, {
      isForgotten: (id) => !this.#sessions.has(id) && !this.#stateTimers.has(id),
      close: (id) => this.#closing.close(new ClientSession(this.#context, id)),
    });
  }

  /** Saves a window again if it would expire within two sweeps, unless another process has taken over the session. */
  #extendWindow(session: ClientSession): void {
    const wasSavedHere = session.expiresAt !== 0;
    if (!wasSavedHere || session.expiresAt >= Math.max(...this.#clocks()) + 2 * SWEEP_MS) return;
    const wasWrittenElsewhere = session.refresh();
    if (!wasWrittenElsewhere && session.isOpen) session.save();
  }
}

function olderHalf<T>(entries: ReadonlyMap<string, T>): T[] {
  return [...entries.values()].slice(0, Math.ceil(entries.size / 2));
}
