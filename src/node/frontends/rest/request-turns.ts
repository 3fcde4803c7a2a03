/**
 * Time-slices the HTTP requests of one connection. After a few milliseconds of work, the connection pauses: it joins
 * the `TurnQueue` that all clients share, and resumes in a later turn of the event loop.
 *
 * A connection executes one request at a time (../../http/request-order.ts), so at most one request waits for the end of a
 * pause. When the connection closes, its request is aborted.
 */
import type { Socket } from 'node:net';
import { LATER, type Steps } from '../../../base/steps.js';
import type { TurnQueue } from '../../runtime/turn-queue.js';
import { TurnShare } from '../../runtime/turn-share.js';

/** Executes a request, or begins it and returns the rest as a generator that can pause. It answers errors itself. */
export type RequestWork = () => Steps<void> | undefined;

const schedulers = new WeakMap<Socket, RequestTurns>();

/** The scheduler of a connection. All partitions share it, so a connection has one time slice. */
export function turnsOf(socket: Socket, queue: TurnQueue): RequestTurns {
  let turns = schedulers.get(socket);
  if (turns === undefined) schedulers.set(socket, (turns = new RequestTurns(socket, queue)));
  return turns;
}

export class RequestTurns {
  readonly #socket: Pick<Socket, 'destroyed'>;
  readonly #turns: TurnQueue;
  /**
   * Adds up the time between `beginWork` and `endWork`. Once the time slice is used up, `renewIfUsedUp` and
   * `endWorkAndRenew` start a new slice and return true. The connection must then pause.
   */
  readonly #timeSlice: TurnShare;
  /** Whether a call of `#resume` is queued. Only during a pause does work wait in `#interrupted` or `#next`. */
  #isPaused = false;
  /** The rest of the request that was interrupted. */
  #interrupted: Steps<void> | undefined;
  /** Work that was requested during the pause. */
  #next: RequestWork | undefined;

  constructor(socket: Socket, turns: TurnQueue) {
    this.#socket = socket;
    this.#turns = turns;
    this.#timeSlice = new TurnShare(turns);
    socket.once('close', () => {
      this.#next = undefined;
      // The generator cleans up in its `finally` blocks.
      this.#interrupted?.return();
      this.#interrupted = undefined;
    });
  }

  /**
   * Executes a request now, or defers it if this connection is paused or all clients together have used up the current
   * turn. Does nothing if the connection has closed.
   */
  execute(work: RequestWork): void {
    if (this.#socket.destroyed) return;
    if (!this.#isPaused && !this.#turns.isFull) return this.#beginRequest(work);
    this.#next = work;
    if (this.#isPaused) return;
    this.#isPaused = true;
    // A new request may be short, so `addArrived` queues it ahead of the long work that has been interrupted.
    this.#turns.addArrived(() => this.#resume());
  }

  #beginRequest(work: RequestWork): void {
    this.#timeSlice.beginWork();
    this.#interrupted = work();
    if (this.#interrupted !== undefined) {
      this.#runSteps(this.#interrupted);
      this.#timeSlice.endWork();
    } else {
      // The request is complete. If it has used up the time slice, pause anyway, so that the next request waits.
      const isUsedUp = this.#timeSlice.endWorkAndRenew();
      if (isUsedUp) this.#pause();
    }
  }

  /** Runs steps until they end, the time is used up, or a step must wait for other work (LATER). */
  #runSteps(steps: Steps<void>): void {
    for (;;) {
      const { done, value } = steps.next();
      const isUsedUp = this.#timeSlice.renewIfUsedUp();
      if (done === true) this.#interrupted = undefined;
      if (value === LATER || isUsedUp) return this.#pause();
      if (done === true) return;
    }
  }

  #pause(): void {
    this.#isPaused = true;
    this.#turns.add(() => this.#resume());
  }

  /** Continues the interrupted request, and then begins the next one, unless the connection has paused again. */
  #resume(): void {
    this.#isPaused = false;
    if (this.#interrupted !== undefined) {
      this.#timeSlice.beginWork();
      this.#runSteps(this.#interrupted);
      this.#timeSlice.endWork();
    }
    const next = this.#next;
    if (this.#isPaused || next === undefined) return;
    this.#next = undefined;
    this.#beginRequest(next);
  }
}
