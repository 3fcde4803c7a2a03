/**
 * A WebSocket that emits one message, ping or pong per turn of the event loop, unless message-pace.ts allows more. Other
 * events, such as the close, keep their place behind them.
 *
 * The option "allowSynchronousEvents" of ws cannot be changed while a socket is open, and its turns never come under an
 * application's fake timers.
 */
import { WebSocket } from 'ws';
import { setImmediate } from '../real-time.js';

const PACED: ReadonlySet<string | symbol> = new Set(['message', 'ping', 'pong']);
/** Reading stops while the waiting events take this much memory. */
const BACKLOG_BYTES = 1 << 16;
/** Approximate memory for an event, besides its content. */
const EVENT_BYTES = 256;

/** ws parses a whole read at once, whose short messages can take thirty times its size. */
const MAX_WAITING = 1000;

interface WaitingEvent {
  readonly name: string | symbol;
  readonly values: readonly unknown[];
  readonly bytes: number;
  next: WaitingEvent | undefined;
}

export class PacedSocket extends WebSocket {
  /** Whether the next event may follow in the same turn. */
  mayContinue = false;
  /** Whether one read may have any number of messages. Otherwise, too many end the connection. */
  isTrusted = false;
  #waiting = 0;
  #hasOverflowed = false;
  #first: WaitingEvent | undefined;
  #last: WaitingEvent | undefined;
  #backlogBytes = 0;
  #isScheduled = false;
  #isPausedByOwner = false;

  override emit(name: string | symbol, ...values: unknown[]): boolean {
    const isPaced = PACED.has(name);
    if (isPaced && !this.isTrusted && this.#waiting >= MAX_WAITING) this.#overflow();
    if (isPaced && this.#hasOverflowed) return false;
    if (this.#first === undefined && (this.mayContinue || !isPaced)) return super.emit(name, ...values);
    const event = { name, values, bytes: EVENT_BYTES + (isPaced ? lengthOf(values[0]) : 0), next: undefined };
    if (this.#last === undefined) this.#first = event;
    else this.#last.next = event;
    this.#last = event;
    this.#waiting++;
    this.#backlogBytes += event.bytes;
    if (this.#isFull) super.pause();
    this.#schedule();
    return true;
  }

  override pause(): void {
    this.#isPausedByOwner = true;
    super.pause();
  }

  override resume(): void {
    this.#isPausedByOwner = false;
    if (!this.#isFull) super.resume();
  }

  /** Unlike `isPaused`, it ignores a pause for the backlog. */
  get isPausedByOwner(): boolean {
    return this.#isPausedByOwner;
  }

  get #isFull(): boolean {
    return this.#backlogBytes >= BACKLOG_BYTES;
  }

  #overflow(): void {
    this.#hasOverflowed = true;
    this.#first = this.#last = undefined;
    this.#waiting = this.#backlogBytes = 0;
    this.terminate();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#first === undefined) return;
    this.#isScheduled = true;
    setImmediate(() => this.#emitWaiting());
  }

  #emitWaiting(): void {
    try {
      for (let event = this.#first; event !== undefined; event = this.mayContinue ? this.#first : undefined) {
        this.#first = event.next;
        if (event.next === undefined) this.#last = undefined;
        this.#waiting--;
        this.#backlogBytes -= event.bytes;
        super.emit(event.name, ...event.values);
      }
    } finally {
      this.#isScheduled = false;
      this.#schedule();
      if (this.isPaused && !this.#isPausedByOwner && !this.#isFull) super.resume();
    }
  }
}

/** @param data a buffer, or the fragments of a message */
function lengthOf(data: unknown): number {
  return Array.isArray(data) ? data.reduce((sum: number, part) => sum + lengthOf(part), 0) : (data as Buffer).length;
}
