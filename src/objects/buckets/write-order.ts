/**
 * Keeps an old change from replacing a later one in a backing store ("the store"): the external object storage, such as
 * S3, to which the nodes upload queued changes in the background. The nodes cannot ensure the order among themselves,
 * because a partitioned node still reaches the store, and does not know that its change is outdated.
 *
 * Each change has a hybrid timestamp (base/hlc.ts), which the store keeps in the metadata of the object. Before a node
 * writes or deletes an object, it reads that timestamp. If it is later than that of the change, the change is
 * *overtaken*, and the node drops it. Otherwise the node sends its request on condition that the object is unchanged.
 *
 * Example: `us` accepts a write with the timestamp 5, and loses its links. `eu` has a copy and uploads it, and then a
 * write with the timestamp 9. When `us` begins its own upload, it finds 9 in the store, and sends nothing.
 *
 * Special cases:
 *
 *   an object without a timestamp    comes from another program, and counts as older, except than old state (`isOvertaken`)
 *   an object that cannot be read    counts as one without a timestamp, and is replaced without a condition
 *   a timestamp in the future        is ignored if it turns out to come from a wrong clock (`#isLater`)
 *   a deleted object                 leaves no timestamp, so a stale upload can resurrect it (`deleteUpTo`)
 *   a store without conditions       can lose a write made between the read and the request (`#compareAndSwap`)
 *
 * Cost: one request for a change if the caller guesses the stored version, and otherwise a HEAD before it.
 */
import { MerganserError } from '../../base/error.js';
import type { BackedInfo, BackingStore, BackedWrite } from '../backing/backing-store.js';
import { toBackingError, UnreadableObjectError } from '../backing/failure.js';
import type { Condition, StoredHeaders } from '../object-store.js';
import { toMilliseconds } from '../../base/hlc.js';

const TIMESTAMP_HEADER = 'x-amz-meta-merganser-timestamp';
/** Appended to the timestamp of a *direct write*, which bypasses the upload queue while its client waits. */
const DIRECT_SUFFIX = '-direct';
/** How often a request is sent with a condition, before the attempt fails or the condition is left out. */
const CONDITIONAL_ATTEMPTS = 3;
/** How long a fault of the store is remembered (`#faultsUntil`). */
const FAULT_MS = 600_000;
const UNCONDITIONAL: Condition = {};

export type Stored = Pick<BackedInfo, 'etag' | 'headers' | 'modified'>;

export interface OrderedChange {
  readonly timestamp: number;
  /** Whether it comes from a data folder or a backup, so that it may have been uploaded long ago. */
  readonly isOld: boolean;
  /** The ETag of a version that is known to precede the change. */
  readonly replaces: string | undefined;
  /** The likely version in the store. It saves the first read; the condition detects a wrong guess. */
  readonly guess?: { readonly stored: Stored | undefined } | undefined;
}
/** Returned by `readMetadata` for an object that exists but cannot be read. Compared by identity. */
const UNREADABLE: Stored = { etag: '', headers: {}, modified: 0 };

export interface WriteOrderOptions {
  readonly backing: BackingStore;
  /** Returns a new hybrid timestamp: later than all changes that this node has received. */
  readonly now: () => number;
  /** Waits until this node has the changes of all members. Returns false if a member is down or does not answer. */
  readonly caughtUp: () => Promise<boolean>;
  /** Reports why a request is sent without a condition. Called at most once per FAULT_MS for each cause. */
  readonly warn: (key: string, cause: string) => void;
}

/** A request that replaces or deletes an object. `stored` is the object in the store; undefined if there is none. */
interface Replacement<T> {
  readonly kind: 'write' | 'delete';
  /** Whether the request should be sent at all. */
  isWanted(stored: Stored | undefined): boolean | Promise<boolean>;
  send(condition: Condition, stored?: Stored): Promise<T>;
  readonly guess?: OrderedChange['guess'];
}

export class WriteOrder {
  readonly #options: WriteOrderOptions;
  /**
   * The recent faults of the store: name → the time (`performance.now()`) until which the fault is remembered. Until
   * then, the fault causes no further warning. The names:
   *
   *   `delete ifMatch` etc.   the store has refused this kind of condition although it held. Requests omit it
   *   `unreadable`            the metadata of an object could not be read
   */
  readonly #faultsUntil = new Map<string, number>();

  constructor(options: WriteOrderOptions) {
    this.#options = options;
  }

  /** Writes an object, and returns its ETag. Returns undefined if the write is overtaken. */
  write(
    key: string,
    headers: StoredHeaders,
    change: OrderedChange,
    signal: AbortSignal,
    send: (write: BackedWrite, stored: Stored | undefined) => Promise<string>,
  ): Promise<string | undefined> {
    const options = { headers: withTimestamp(headers, change.timestamp), signal };
    return this.#compareAndSwap(key, signal, {
      kind: 'write',
      guess: change.guess,
      isWanted: async (stored) => !(await this.isOvertaken(key, stored, change, signal)),
      send: (condition, stored) => send({ ...options, ...condition }, stored),
    });
  }

  /** Whether the store has exactly the write with this ETag and timestamp. */
  async has(key: string, etag: string, timestamp: number, signal: AbortSignal): Promise<boolean> {
    const stored = await this.readMetadata(key, signal);
    return stored?.etag === etag && timestampIn(stored.headers) === timestamp;
  }

  /**
   * Deletes an object, unless the deletion is overtaken.
   * @param beforeRequest receives the timestamp of the object that is about to be deleted, if it has one
   */
  delete(
    key: string,
    change: OrderedChange,
    signal: AbortSignal,
    beforeRequest: (deleted: number) => void,
  ): Promise<void> {
    return this.#deleteIf(
      key,
      signal,
      async (stored) => {
        if (await this.isOvertaken(key, stored, change, signal)) return false;
        signal.throwIfAborted();
        const deleted = timestampIn(stored.headers);
        if (deleted !== undefined) beforeRequest(deleted);
        return true;
      },
      change.guess,
    );
  }

  /**
   * Deletes an object again if a stale upload has resurrected it, that is, if its timestamp is at most `timestamp`.
   * tombstones.ts calls this with the timestamp of the deleted write, once all members know of the deletion.
   *
   * A direct write is never deleted: no node replays it, so it cannot be a stale upload. Its timestamp alone would be
   * misleading, because a direct write can begin before the deletion and succeed after it.
   */
  deleteUpTo(key: string, timestamp: number, signal: AbortSignal): Promise<void> {
    return this.#deleteIf(key, signal, ({ headers }) => {
      const isDirect = headers[TIMESTAMP_HEADER]?.endsWith(DIRECT_SUFFIX) === true;
      return !isDirect && (timestampIn(headers) ?? Infinity) <= timestamp;
    });
  }

  async #deleteIf(
    key: string,
    signal: AbortSignal,
    isWanted: (stored: Stored) => boolean | Promise<boolean>,
    guess?: OrderedChange['guess'],
  ): Promise<void> {
    try {
      await this.#compareAndSwap(key, signal, {
        kind: 'delete',
        guess,
        isWanted: (stored) => stored !== undefined && isWanted(stored),
        send: ({ ifMatch }) => this.#options.backing.delete(key, signal, ifMatch?.[0]),
      });
    } catch (error) {
      // Ignore BAD_KEY: if the store refuses the key, it has no such object to delete.
      if (!(error instanceof MerganserError) || error.code !== 'BAD_KEY') throw error;
    }
  }

  /** Only old state is compared with the clock of the store, whose skew could otherwise cost any new change. */
  async isOvertaken(
    key: string,
    stored: Stored | undefined,
    change: OrderedChange,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (!change.isOld || stored === undefined || timestampIn(stored.headers) !== undefined)
      return this.#isLater(stored, change.timestamp);
    if (stored.etag === change.replaces) return false;
    const madeAt = toMilliseconds(change.timestamp);
    if (stored.modified > madeAt || stored.modified + 1000 <= madeAt) return stored.modified > madeAt;
    // HEAD has whole seconds. Some stores list exact times; in doubt, the stored object stays.
    const { objects } = await this.#options.backing.list({ prefix: key, delimiter: '', after: '', limit: 1 }, signal);
    const { modified } = objects.find((info) => info.key === key) ?? stored;
    return modified > madeAt || modified % 1000 === 0;
  }

  /**
   * Whether the object in the store has a later timestamp than a change.
   *
   * A stored timestamp in the future belongs to a change that has not replicated here yet, or comes from a wrong clock.
   * A wrong clock must not make the node drop an acknowledged change. To tell the cases apart, the node catches up with
   * all members, which advances its hybrid clock past all real changes. A timestamp that is still in the future is
   * ignored. Errors: BACKING_STORE_FAILED if a member does not answer, so that the change stays queued.
   */
  async #isLater(stored: Stored | undefined, timestamp: number): Promise<boolean> {
    const { now, caughtUp } = this.#options;
    const storedTimestamp = stored && timestampIn(stored.headers);
    if (storedTimestamp === undefined || storedTimestamp <= timestamp) return false;
    if (storedTimestamp <= now()) return true;
    const hasAllChanges = await caughtUp();
    if (storedTimestamp <= now()) return true;
    if (hasAllChanges) return false;
    throw toBackingError(new Error('its object has a timestamp in the future, and a member does not answer'));
  }

  /**
   * A compare-and-swap: reads the metadata of an object, and sends a request on condition that the object is still the
   * same. Begins again if the store refuses the condition. Returns undefined if the request is not wanted.
   *
   * Some stores refuse conditions that hold. So after several refusals during which the object has not changed, the
   * request is sent without a condition. The fault may be transient, so the condition is tried again after FAULT_MS.
   */
  async #compareAndSwap<T>(key: string, signal: AbortSignal, request: Replacement<T>): Promise<T | undefined> {
    const { guess } = request;
    const refusesConditions = ['ifMatch', 'ifNoneMatch'].some((name) =>
      this.#hasRecentFault(`${request.kind} ${name}`),
    );
    if (guess !== undefined && !refusesConditions && (await request.isWanted(guess.stored))) {
      try {
        return await request.send(conditionFor(guess.stored));
      } catch (error) {
        if (!mayBeRefusedCondition(error) && !(error instanceof UnreadableObjectError)) throw error;
      }
    }
    const versionsSeen = new Set<string>();
    for (let refusals = 0; ; refusals++) {
      const stored = await this.readMetadata(key, signal);
      if (!(await request.isWanted(stored))) return undefined;
      signal.throwIfAborted();
      if (stored === UNREADABLE) return request.send(UNCONDITIONAL);
      versionsSeen.add(`${stored?.etag} ${stored?.headers[TIMESTAMP_HEADER]}`);
      const condition = conditionFor(stored);
      const conditionName = `${request.kind} ${Object.keys(condition).join()}`;
      const isLastAttempt = refusals === CONDITIONAL_ATTEMPTS;
      // If the object has changed between the attempts, the refusals were justified, so the condition must stay.
      if (isLastAttempt && versionsSeen.size > 1) throw toBackingError(new Error(`others keep changing ${key}`));
      if (isLastAttempt || this.#hasRecentFault(conditionName)) {
        const result = await request.send(UNCONDITIONAL);
        if (isLastAttempt)
          this.#reportFault(conditionName, key, `the store refuses a condition that holds (${conditionName})`);
        return result;
      }
      try {
        return await request.send(condition, stored);
      } catch (error) {
        if (!mayBeRefusedCondition(error)) throw error;
      }
    }
  }

  async readMetadata(key: string, signal: AbortSignal): Promise<Stored | undefined> {
    try {
      return await this.#options.backing.info(key, signal);
    } catch (error) {
      if (!(error instanceof UnreadableObjectError)) throw error;
      this.#reportFault('unreadable', key, error.message);
      return UNREADABLE;
    }
  }

  #hasRecentFault(name: string): boolean {
    return performance.now() < (this.#faultsUntil.get(name) ?? 0);
  }

  /** Warns of a fault and remembers it for FAULT_MS. Does nothing if the fault is still remembered. */
  #reportFault(name: string, key: string, cause: string): void {
    if (this.#hasRecentFault(name)) return;
    this.#faultsUntil.set(name, performance.now() + FAULT_MS);
    this.#options.warn(key, cause);
  }
}

function conditionFor(stored: Stored | undefined): Condition {
  return stored === undefined ? { ifNoneMatch: ['*'] } : { ifMatch: [stored.etag] };
}

/** Whether an error can mean that a condition does not hold, or that the store does not support it. */
function mayBeRefusedCondition(error: unknown): boolean {
  return error instanceof MerganserError && (error.code === 'VERSION_CHANGED' || error.code === 'BAD_ARGUMENT');
}

/** The headers of an object as the store receives them. */
export function withTimestamp(headers: StoredHeaders, timestamp: number, kind?: 'direct'): StoredHeaders {
  return { ...headers, [TIMESTAMP_HEADER]: `${timestamp}${kind === 'direct' ? DIRECT_SUFFIX : ''}` };
}

/** The headers of an object as clients receive them. */
export function withoutTimestamp(headers: StoredHeaders): StoredHeaders {
  const { [TIMESTAMP_HEADER]: timestamp, ...others } = headers;
  return timestamp === undefined ? headers : others;
}

/** The timestamp of a stored object; undefined if another program has written the object. */
export function timestampIn(headers: StoredHeaders): number | undefined {
  const timestamp = Number(headers[TIMESTAMP_HEADER]?.replace(DIRECT_SUFFIX, ''));
  return Number.isSafeInteger(timestamp) ? timestamp : undefined;
}
