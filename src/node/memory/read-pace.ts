/**
 * Backpressure for long reads: reads with an answer of 64 KB or more. Their answers share the "room", a quarter of the
 * memory budget for connections, and further long reads queue while the room is used up. Otherwise many simultaneous
 * reads would fill the memory, and the node would refuse writes and close connections. Short reads and writes of other
 * connections never wait.
 *
 * An answer takes room while it is built, and until it has been sent. Its size is not known in advance, so every read
 * starts optimistically. If it turns out to be long and there is no room, it discards its partial answer, waits in the
 * queue without holding memory, and starts again. Example: 200 clients read a value of 1 MB, and the room is 8 MB.
 * Eight answers are sent at once, and another one whenever a client has received its answer.
 *
 * The oldest read may exceed the room, so that answers of any length are completed. An answer that its client does not
 * read is "stalled" after `PATIENCE_MS`, and stops taking room. It still counts towards the budget, so
 * connection-memory.ts may close its connection.
 *
 * The stages of a long read:
 *
 *   stage                      kept in     room that it takes
 *   first attempt, short       nowhere     none
 *   waiting or being built     `#queue`    the size of its answer so far (`#queuedBytes`)
 *   being sent (`noteUnsent`)  `#unsent`   the bytes that are not sent yet (`#unsentBytes`)
 *
 * Cost: a waiting read is polled in each turn of the event loop, and repeats the work of its first attempt.
 */
import type { Socket } from 'node:net';
import { isBytes } from '../../base/byte-array.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';

/** An answer is long from this size on. */
export const LONG_ANSWER_BYTES: number = 64 << 10;
/** A connection with this many unsent bytes executes no further requests, even if there is room. */
const FULL_BYTES = 1 << 20;
/** The room as a share of the budget. It leaves a margin, because answers are copied while they are sent. */
const ROOM_SHARE = 1 / 4;
/** How long others wait for an answer that stays unsent, or for a read that its connection has stopped polling. */
const PATIENCE_MS = 2000;
/** The shortest time between two measurements of the unsent answers. */
const MEASURE_MS = 1;

/** One execution of a read. It has no effect if it is ended before its last step. */
export interface Attempt<T> {
  /** A generator that builds the answer, and yields between steps. Calling its `return` discards the attempt. */
  readonly steps: Steps<T>;
  /** The memory that its answer takes so far, or is known to take. */
  bytes(): number;
  /**
   * Discards the completed answer, so that the read can be retried. Needed if the last step can make the answer long.
   */
  withdraw?(): void;
}

/** A long read that runs or waits. */
interface Read {
  /** The size of its answer so far. */
  bytes: number;
  /** Whether it waits for room. */
  isWaiting: boolean;
  /** When its connection last tried to continue it. */
  activeAt: number;
  readonly beganAt: number;
}

/** An answer that was passed to its connection at `since`. `bytesLeft` returns the bytes that are still unsent. */
interface Unsent {
  readonly bytesLeft: () => number;
  readonly since: number;
}

export class ReadPace {
  readonly #budget: () => number;
  readonly #now: () => number;
  /** The queue of running and waiting long reads, oldest first. */
  readonly #queue = new Set<Read>();
  /** The sum of the bytes of `#queue`. */
  #queuedBytes = 0;
  /** The unsent answers, by connection. */
  readonly #unsent = new Map<object, Unsent>();
  /** The bytes of `#unsent` at the last `measure`, plus the answers added since. */
  #unsentBytes = 0;
  #measuredAt = Number.NEGATIVE_INFINITY;
  /** When `measure` last found a stalled answer. */
  #lastStallAt = Number.NEGATIVE_INFINITY;

  /** @param budget for connections, in bytes @param now milliseconds, never backwards */
  constructor(budget: () => number, now: () => number = () => performance.now()) {
    this.#budget = budget;
    this.#now = now;
  }

  /** Whether another long answer may be built now. False while the oldest read waits, so that it is not overtaken. */
  get hasRoom(): boolean {
    return this.#pruneAndGetOldest()?.isWaiting !== true && this.#fits(this.#queuedBytes);
  }

  /** Whether a connection must stop executing requests until its client has read more of the answers, long or short. */
  isFull(unsentBytes: number): boolean {
    return unsentBytes >= FULL_BYTES || (unsentBytes >= LONG_ANSWER_BYTES && !this.hasRoom);
  }

  /**
   * Runs a read, and returns its result. Yields LATER ("poll me again") while the read waits for room.
   * @param attempt the first attempt; undefined if the caller has already discarded it for lack of room
   * @param startRetry starts the retry after a discarded attempt; called at most once
   */
  *run<T>(attempt: Attempt<T> | undefined, startRetry: () => Attempt<T>): Steps<T> {
    const read: Read = { bytes: 0, isWaiting: false, activeAt: 0, beganAt: this.#now() };
    try {
      // Phase 1: run optimistically. An object as the outcome means that the read has completed.
      const outcome = attempt && (yield* this.#runWhileShort(attempt, read));
      if (typeof outcome === 'object') return outcome.value;
      if (outcome === 'no room') {
        attempt?.steps.return(undefined as T);
        attempt = undefined;
      }
      // Phase 2: the read is long. It joins the queue, and needs room before each further step.
      for (;;) {
        this.#track(read, attempt?.bytes() ?? 0);
        read.isWaiting = !this.#mayContinue(read);
        if (read.isWaiting) {
          yield LATER;
          continue;
        }
        attempt ??= startRetry();
        const step = attempt.steps.next();
        if (step.done === true) return step.value;
        // If the read itself is blocked by other work, move it to the back of the queue: remove it here, and let
        // `#track` append it. The other work may be a younger read, and the two would deadlock otherwise.
        if (step.value === LATER) this.#remove(read);
        this.#track(read, attempt.bytes());
        yield step.value;
      }
    } finally {
      this.#remove(read);
      attempt?.steps.return(undefined as T);
    }
  }

  /** Waits in the queue, for a read that then builds its answer without a pause. */
  *waitForRoom(): Steps<void> {
    const read: Read = { bytes: 0, isWaiting: true, activeAt: 0, beganAt: this.#now() };
    try {
      for (this.#track(read, 0); !this.#mayContinue(read); this.#track(read, 0)) yield LATER;
    } finally {
      this.#remove(read);
    }
  }

  /** Counts a long answer until its connection has sent it. @param bytesLeft returns the bytes that are still unsent */
  noteUnsent(connection: object, bytesLeft: () => number): void {
    const bytes = this.#cappedBytes(bytesLeft);
    if (bytes === 0) return;
    this.#unsent.set(connection, { bytesLeft, since: this.#now() });
    this.#unsentBytes += bytes;
  }

  /**
   * Like `noteUnsent`, for a connection whose socket has the whole answer.
   * @param writer the response, if it is sent in chunks: Node.js 26 passes these to the socket only in the next tick
   */
  noteUnsentIn(socket: Socket, writer: Pick<Socket, 'writableLength'> = socket): void {
    if (writer.writableLength < LONG_ANSWER_BYTES) return;
    this.noteUnsent(socket, () => (socket.destroyed ? 0 : writer.writableLength));
  }

  /** Measures the unsent answers. Must be called regularly, so that closed connections are forgotten. */
  measure(): void {
    this.#measuredAt = this.#now();
    this.#unsentBytes = 0;
    for (const [connection, { bytesLeft, since }] of this.#unsent) {
      const isOverdue = this.#measuredAt - since >= PATIENCE_MS;
      if (isOverdue && bytesLeft() > 0) this.#lastStallAt = this.#measuredAt;
      const bytes = isOverdue ? 0 : this.#cappedBytes(bytesLeft);
      if (bytes === 0) this.#unsent.delete(connection);
      this.#unsentBytes += bytes;
    }
  }

  /**
   * Runs the optimistic first attempt. Returns its result if it completes. Stops early when the answer becomes long:
   * with 'room' if the attempt may continue, and with 'no room' if it must be discarded.
   */
  *#runWhileShort<T>(attempt: Attempt<T>, read: Read): Steps<{ readonly value: T } | 'room' | 'no room'> {
    if (attempt.bytes() >= LONG_ANSWER_BYTES) return this.hasRoom ? 'room' : 'no room';
    for (;;) {
      const step = attempt.steps.next();
      const isLong = attempt.bytes() >= LONG_ANSWER_BYTES;
      if (step.done === true) {
        // If the last step has made the answer long and there is no room, withdraw the answer if that is possible.
        if (!isLong || attempt.withdraw === undefined || this.hasRoom) return step;
        attempt.withdraw();
        return 'no room';
      }
      // Discard or count a long read before yielding, because other reads check for room during the pause.
      if (isLong && !this.hasRoom) return 'no room';
      if (isLong) this.#track(read, attempt.bytes());
      yield step.value;
      if (isLong) return 'room';
    }
  }

  /** Whether a queued read may run its next step. */
  #mayContinue(read: Read): boolean {
    // A read that has already waited `PATIENCE_MS` proceeds at the next stall. Otherwise each stalled client ahead of
    // it would add the same delay again.
    if (this.#lastStallAt - read.beganAt >= PATIENCE_MS) return true;
    // The oldest read waits only for unsent answers, and ignores the answers that are still being built.
    return this.#pruneAndGetOldest() === read ? this.#fits(0) : this.hasRoom;
  }

  /**
   * Whether the unsent answers plus `bytes` fit into the room. Refreshes a stale measurement before it returns false.
   */
  #fits(bytes: number): boolean {
    const fits = (): boolean => this.#unsentBytes + bytes < this.#roomBytes;
    if (!fits() && this.#now() - this.#measuredAt >= MEASURE_MS) this.measure();
    return fits();
  }

  get #roomBytes(): number {
    return ROOM_SHARE * this.#budget();
  }

  /** The unsent bytes of a connection, capped at half of the room, so that a single slow client delays no others. */
  #cappedBytes(bytesLeft: () => number): number {
    return Math.min(bytesLeft(), this.#roomBytes / 2);
  }

  /** Returns the head of the queue, after removing heads that have not been polled for `PATIENCE_MS`. */
  #pruneAndGetOldest(): Read | undefined {
    for (const read of this.#queue) {
      if (this.#now() - read.activeAt < PATIENCE_MS) return read;
      this.#remove(read);
    }
    return undefined;
  }

  /** Records the size of a read and marks it as active. Appends it to the queue if it is not queued. */
  #track(read: Read, bytes: number): void {
    this.#queue.add(read);
    this.#queuedBytes += bytes - read.bytes;
    read.bytes = bytes;
    read.activeAt = this.#now();
  }

  #remove(read: Read): void {
    // Take its bytes out of `#queuedBytes`.
    this.#track(read, 0);
    this.#queue.delete(read);
  }
}

/**
 * A cheap lower bound for the size of an answer: the length of a string, byte array or encoded value, or the sum of
 * these lengths in a short list. 0 for all other values.
 */
export function knownBytes(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  if (isBytes(value)) return value.length;
  if (EncodedValue.is(value)) return value.encoded.length;
  const isShortList = Array.isArray(value) && value.length <= ITEMS_PER_STEP;
  return isShortList ? value.reduce((sum: number, item) => sum + (Array.isArray(item) ? 0 : knownBytes(item)), 0) : 0;
}
