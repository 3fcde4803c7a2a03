/**
 * Lets long reads wait while earlier answers take their room: a quarter of the budget for connections. Otherwise many
 * simultaneous reads would fill the memory, and the node would refuse writes and close connections. Short reads and
 * writes of other connections never wait.
 *
 * An answer takes room while it is made, and until the client has received it. A read shows only while it runs that it
 * is long. If there is no room then, it drops what it has, and begins again when its turn has come. So a read that
 * waits in this way holds no memory. Example: 200 clients read a value of 1 MB, and the room is 8 MB. Eight answers
 * leave at once, and each further one when a client has received its own.
 *
 * The oldest read may exceed the room, so that answers of any length are completed. Clients that do not read delay the
 * others only for `PATIENCE_MS`. After that, the budget alone limits their memory (connection-memory.ts). Such delays
 * do not add up: a read that has waited that long begins as soon as another answer turns out to be unread.
 *
 * Cost: a read that waits is asked again in each turn of the event loop, and repeats the work of its first attempt.
 */
import type { Socket } from 'node:net';
import { isBytes } from '../../base/byte-array.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';

/** An answer is long from this size on. */
export const LONG_ANSWER_BYTES: number = 64 << 10;
/** A connection with this many unsent bytes executes no further requests, unless the room is used up earlier. */
const FULL_BYTES = 1 << 20;
/** The share of the budget. The rest is needed too, because answers are copied on their way. */
const ROOM_SHARE = 1 / 4;
/** How long an unsent answer, or a read whose connection does not continue it, keeps others waiting. */
const PATIENCE_MS = 2000;
/** The shortest time between two measurements of the unsent answers. */
const MEASURE_MS = 1;

/** One execution of a read. It has no effect if it is ended before its last step. */
export interface Attempt<T> {
  readonly steps: Steps<T>;
  /** The memory that its answer takes so far, or is known to take. */
  bytes(): number;
  /** Takes a complete answer back. Needed if the last step can make the answer long. */
  withdraw?(): void;
}

/** A long read that runs or waits. */
interface Read {
  bytes: number;
  isWaiting: boolean;
  /** When its connection last tried to continue it. */
  activeAt: number;
  readonly beganAt: number;
}

interface Unsent {
  readonly measure: () => number;
  readonly since: number;
}

export class ReadPace {
  readonly #budget: () => number;
  readonly #now: () => number;
  /** Oldest first, and the sum of their bytes. */
  readonly #reads = new Set<Read>();
  #readBytes = 0;
  /** By connection, and their bytes at the last measurement plus those that were noted since. */
  readonly #unsent = new Map<object, Unsent>();
  #unsentBytes = 0;
  #measuredAt = Number.NEGATIVE_INFINITY;
  /** The last time at which an answer had been unsent for `PATIENCE_MS`. */
  #unreadAt = Number.NEGATIVE_INFINITY;

  /** @param budget for connections, in bytes @param now milliseconds, never backwards */
  constructor(budget: () => number, now: () => number = () => performance.now()) {
    this.#budget = budget;
    this.#now = now;
  }

  /** Whether another long answer may be made now. */
  get hasRoom(): boolean {
    return this.#oldest()?.isWaiting !== true && this.#fits(this.#readBytes);
  }

  /** Whether a connection with so many unsent bytes must wait for its client. Many short answers add up as well. */
  isFull(unsentBytes: number): boolean {
    return unsentBytes >= FULL_BYTES || (unsentBytes >= LONG_ANSWER_BYTES && !this.hasRoom);
  }

  /**
   * Runs a read.
   * @param attempt undefined if the caller has already dropped one, because there was no room
   * @param again begins another attempt; it is called at most once
   */
  *run<T>(attempt: Attempt<T> | undefined, again: () => Attempt<T>): Steps<T> {
    const read: Read = { bytes: 0, isWaiting: false, activeAt: 0, beganAt: this.#now() };
    try {
      const outcome = attempt && (yield* this.#runWhileShort(attempt, read));
      if (typeof outcome === 'object') return outcome.value;
      if (outcome === 'no room') {
        attempt?.steps.return(undefined as T);
        attempt = undefined;
      }
      for (;;) {
        this.#update(read, attempt?.bytes() ?? 0);
        read.isWaiting = !this.#mayContinue(read);
        if (read.isWaiting) {
          yield LATER;
          continue;
        }
        attempt ??= again();
        const step = attempt.steps.next();
        if (step.done === true) return step.value;
        // A read that waits for other work gives up its place, because that work may be a younger read.
        if (step.value === LATER) this.#remove(read);
        this.#update(read, attempt.bytes());
        yield step.value;
      }
    } finally {
      this.#remove(read);
      attempt?.steps.return(undefined as T);
    }
  }

  /** Counts the long answer that was just handed to a connection, until that has sent it. */
  noteUnsent(connection: object, measure: () => number): void {
    const bytes = this.#counted(measure);
    if (bytes === 0) return;
    this.#unsent.set(connection, { measure, since: this.#now() });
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
    for (const [connection, { measure, since }] of this.#unsent) {
      const isOverdue = this.#measuredAt - since >= PATIENCE_MS;
      if (isOverdue && measure() > 0) this.#unreadAt = this.#measuredAt;
      const bytes = isOverdue ? 0 : this.#counted(measure);
      if (bytes === 0) this.#unsent.delete(connection);
      this.#unsentBytes += bytes;
    }
  }

  /** Returns the result, or else, as soon as the answer is long, whether it has room. */
  *#runWhileShort<T>(attempt: Attempt<T>, read: Read): Steps<{ readonly value: T } | 'room' | 'no room'> {
    if (attempt.bytes() >= LONG_ANSWER_BYTES) return this.hasRoom ? 'room' : 'no room';
    for (;;) {
      const step = attempt.steps.next();
      const isLong = attempt.bytes() >= LONG_ANSWER_BYTES;
      if (step.done === true) {
        if (!isLong || attempt.withdraw === undefined || this.hasRoom) return step;
        attempt.withdraw();
        return 'no room';
      }
      // The read is dropped or counted before the pause, in which others ask for room.
      if (isLong && !this.hasRoom) return 'no room';
      if (isLong) this.#update(read, attempt.bytes());
      yield step.value;
      if (isLong) return 'room';
    }
  }

  #mayContinue(read: Read): boolean {
    if (this.#unreadAt - read.beganAt >= PATIENCE_MS) return true;
    return this.#oldest() === read ? this.#fits(0) : this.hasRoom;
  }

  /** Whether the unsent answers and so many further bytes leave room. */
  #fits(bytes: number): boolean {
    const fits = (): boolean => this.#unsentBytes + bytes < this.#roomBytes;
    if (!fits() && this.#now() - this.#measuredAt >= MEASURE_MS) this.measure();
    return fits();
  }

  get #roomBytes(): number {
    return ROOM_SHARE * this.#budget();
  }

  /** One connection counts with at most half of the room, so that a single slow client delays nobody. */
  #counted(measure: () => number): number {
    return Math.min(measure(), this.#roomBytes / 2);
  }

  /** Reads that are not continued lose their place. */
  #oldest(): Read | undefined {
    for (const read of this.#reads) {
      if (this.#now() - read.activeAt < PATIENCE_MS) return read;
      this.#remove(read);
    }
    return undefined;
  }

  /** Notes that a read is active. It becomes the youngest if it has no place. */
  #update(read: Read, bytes: number): void {
    this.#reads.add(read);
    this.#readBytes += bytes - read.bytes;
    read.bytes = bytes;
    read.activeAt = this.#now();
  }

  #remove(read: Read): void {
    this.#update(read, 0);
    this.#reads.delete(read);
  }
}

/** The length of a text, of bytes or of an encoded value, or of those in a short list; 0 for all other values. */
export function knownBytes(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  if (isBytes(value)) return value.length;
  if (EncodedValue.is(value)) return value.encoded.length;
  const isShortList = Array.isArray(value) && value.length <= ITEMS_PER_STEP;
  return isShortList ? value.reduce((sum: number, item) => sum + (Array.isArray(item) ? 0 : knownBytes(item)), 0) : 0;
}
