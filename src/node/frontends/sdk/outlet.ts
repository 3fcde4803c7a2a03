/**
 * The sending side of a client's connection, with its backpressure. Answers are collected into messages of about
 * `MESSAGE_BYTES`. Messages of more than twice that size are sent in fragments, as fast as the client reads. While the
 * socket is full, nothing is read from it, so a client that sends requests without reading the answers has to wait and
 * costs no memory.
 *
 * One read of a socket can return megabytes, and executing requests takes longer than reading them. After
 * `TURN_READ_BYTES` the socket therefore pauses until all other clients were served. It also pauses within a long
 * answer, because a fast client never lets the socket fill.
 *
 * No request is read or executed in these states, which can overlap:
 *
 *   state      begins when                                   ends when
 *   full       too many unsent bytes are in the socket       they have fallen below half of the limit
 *   paused     the client has used up its turn               the other clients were served
 *   stopping   the node stops (`stopExecuting`)              the move of a partition is abandoned
 */
import type { WebSocket } from 'ws';
import { isErrorCode, type MerganserError } from '../../../base/error.js';
import { joinBytes } from '../../../base/byte-array.js';
import { AnswerWriter, fragmentsOf } from '../../../protocol/answer.js';
import { LONG_ANSWER_BYTES, type ReadPace } from '../../memory/read-pace.js';
import { UnsentMessages } from '../../memory/unsent-messages.js';

/** Approximate size of the messages. */
const MESSAGE_BYTES = 64 * 1024;
/** The longest message for a `SharedOutput`. */
const SHORT_BYTES = 1024;
/** The socket pauses after this many bytes were read in one turn of the event loop. */
const TURN_READ_BYTES = 64 * 1024;
/** The socket also pauses after this many bytes were sent in fragments, which takes a few milliseconds. */
const TURN_FRAGMENT_BYTES = 2 << 20;
/** Maximum length of the reason in a close frame. */
const REASON_BYTES = 120;
/**
 * The label of the progress ping, which is sent after every PING_BYTES of answers. It has two purposes:
 *
 * - Its pong shows that a slow client is still reading, while the regular heartbeat ping is stuck behind megabytes in
 *   the buffers of the kernel or a proxy.
 * - Its pong confirms that a long answer has arrived, which clears `hasBacklog`. Otherwise a browser tab that was
 *   closed after a long answer would be taken for a slow reader.
 */
export const PROGRESS_PING = 'progress';
const PING_BYTES = LONG_ANSWER_BYTES;

/** WebSocket close status by error code; policy violation for the rest. */
const CLOSE_STATUS: Readonly<Record<string, number>> = {
  MALFORMED_MESSAGE: 1007, // invalid payload
  UNSUPPORTED_VERSION: 1002, // protocol error
  MESSAGE_TOO_LARGE: 1009, // message too big
  NOT_READY: 1013, // try again later
  QUEUE_FULL: 1013,
  SHUTTING_DOWN: 1012, // service restart
};
const POLICY_VIOLATION = 1008;

/** The part of the turn queue that an outlet uses (turn-queue.ts). */
export interface Turns {
  /** Runs `work` in a later turn of the event loop, after the clients that have waited longer. */
  add(work: () => void): void;
}

export interface OutletEvents {
  /** Called when the client proves to be alive: a full socket has flushed a message, or a long answer has advanced. */
  progressed(): void;
  /** Called when the next request can be executed, after `isBusy` was true. */
  ready(): void;
  /** Called before a message with answers is sent, so that more can be added to its end. */
  finishing(): void;
}

/** The channel of a partition. It can copy a short message into one that the channels of its client share. */
export interface SharedOutput {
  /** False if the client lags behind. Messages must then be tracked until they are flushed, for backpressure. */
  readonly hasRoom: boolean;
  sendCopy(buffer: Uint8Array, length: number): void;
}

export class Outlet {
  sharedOutput: SharedOutput | undefined;
  /** The buffer to which callers append answers. `send` flushes it. */
  readonly answers: AnswerWriter = new AnswerWriter();
  readonly #socket: WebSocket;
  readonly #events: OutletEvents;
  readonly #turns: Turns;
  /** The node-wide backpressure for long answers. It decides how many unsent bytes make a socket full. */
  readonly #pace: ReadPace;
  /** Sends messages, and counts the memory of those that the socket has not flushed yet. */
  readonly #messages: UnsentMessages;
  /** The fragments of a large message that were not sent yet. Later answers wait behind them. */
  #unsentFragments: Iterator<Uint8Array, void> | undefined;
  /** The size of the unsent fragments. */
  #unsentFragmentBytes = 0;
  /** The event of `holdUntil`. */
  #awaited: Promise<void> | undefined;
  // No request is executed while one of the next three is true.
  /** Set when too many unsent bytes have piled up in the socket. `#onFlushed` clears it. */
  #isFull = false;
  /** Set by `pauseForOthers`, until this client's next turn. */
  #isPaused = false;
  /** Set by `stopExecuting`, until `resumeExecuting`. */
  #isStopping = false;
  /** Bytes read, and bytes sent in fragments, since the last pause. */
  #readBytesInTurn = 0;
  #fragmentBytesInTurn = 0;
  /** The total number of bytes sent. */
  #sentBytes = 0;
  /** The value of `#sentBytes` at the last ping. */
  #pingedBytes = 0;
  /** The value of `#sentBytes` at the last ping that the client has answered. The client has received these bytes. */
  #confirmedBytes = 0;

  constructor(socket: WebSocket, turns: Turns, pace: ReadPace, events: OutletEvents) {
    this.#pace = pace;
    this.#turns = turns;
    this.#socket = socket;
    this.#events = events;
    this.#messages = new UnsentMessages(socket, () => this.#onFlushed());
  }

  /** Whether this client is waiting for its next turn. `ready` is called when that turn comes. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether `stopExecuting` was called. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** The memory of answers, besides the bytes in the socket. */
  get usedBytes(): number {
    return this.waitingBytes + this.#messages.overheadBytes;
  }

  /** The answers that have yet to enter the socket. */
  get waitingBytes(): number {
    return this.#unsentFragmentBytes + this.answers.size;
  }

  /** Whether no request may be executed now. `ready` is called when that ends, unless the node stops. */
  get isBusy(): boolean {
    return this.#isFull || this.#isPaused || this.#isStopping;
  }

  /** Executes no further requests of this client, because the node stops. Answers are still sent. */
  stopExecuting(): void {
    this.#isStopping = true;
    this.#socket.pause();
  }

  resumeExecuting(): void {
    this.#isStopping = false;
    this.#resume();
  }

  /** Counts received bytes, and pauses the client after `TURN_READ_BYTES`. */
  noteReceived(bytes: number): void {
    this.#readBytesInTurn += bytes;
    if (this.#readBytesInTurn >= TURN_READ_BYTES) this.pauseForOthers();
  }

  /** Pauses this client until all others were served, and `until` has resolved. */
  pauseForOthers(until?: Promise<unknown>): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#socket.pause();
    const resume = (): void => {
      this.#isPaused = false;
      this.#readBytesInTurn = 0;
      this.#fragmentBytesInTurn = 0;
      // A long answer continues before further requests, whose answers would pile up behind it.
      if (this.#unsentFragments !== undefined) this.send();
      this.#resume();
    };
    if (until === undefined) this.#turns.add(resume);
    else void until.then(() => this.#turns.add(resume));
  }

  /** Sends nothing until the event. */
  async holdUntil(event: Promise<void>): Promise<void> {
    this.#awaited = event;
    await event;
    if (this.#awaited !== event) return;
    this.#awaited = undefined;
    this.send();
  }

  /** Sends the answers so far if they fill a message. */
  sendIfMany(): void {
    if (this.answers.size >= MESSAGE_BYTES) this.send();
  }

  /**
   * Flushes `answers`, after any remaining fragments of a large message. Sending fragments stops when the socket is
   * full or this turn's quota is used up, and resumes automatically.
   */
  send(): void {
    while (this.#socket.readyState === this.#socket.OPEN && this.#awaited === undefined) {
      if (this.#unsentFragments !== undefined) {
        if (this.#isFull) return;
        if (this.#fragmentBytesInTurn >= TURN_FRAGMENT_BYTES) {
          this.#events.progressed();
          return this.pauseForOthers();
        }
        this.#sendFragment(this.#unsentFragments);
        continue;
      }
      if (this.answers.hasAnswers) this.#events.finishing();
      const bytes = this.answers.size;
      if (bytes === 0) return;
      if (bytes <= SHORT_BYTES && this.sharedOutput?.hasRoom === true) {
        this.sharedOutput.sendCopy(this.answers.takeInPlace(), bytes);
        return this.#countSent(bytes);
      }
      const message = this.answers.take();
      if (bytes <= 2 * MESSAGE_BYTES) this.#transmit(joinBytes(message));
      else {
        this.#unsentFragments = fragmentsOf(message);
        this.#unsentFragmentBytes = bytes;
      }
      // Report a long answer to `#pace`, which delays other long reads while too many such answers are unsent.
      if (bytes >= LONG_ANSWER_BYTES) this.#pace.noteUnsent(this, () => this.#bufferedBytes);
      if (this.#unsentFragments === undefined) return;
    }
  }

  /** The bytes that this process still holds for the client: unsent fragments, and the socket's buffer. */
  get #bufferedBytes(): number {
    return this.#socket.readyState === this.#socket.OPEN ? this.#unsentFragmentBytes + this.#socket.bufferedAmount : 0;
  }

  #sendFragment(fragments: Iterator<Uint8Array, void>): void {
    const { done, value } = fragments.next();
    if (done === true) {
      this.#unsentFragments = undefined;
      this.#unsentFragmentBytes = 0;
    } else {
      this.#unsentFragmentBytes -= value.length - 1; // without the byte that marks a fragment
      this.#fragmentBytesInTurn += value.length;
      this.#transmit(value);
    }
  }

  /** Writes one message to the socket. If that fills the socket, stops reading requests. */
  #transmit(message: Uint8Array): void {
    this.#messages.send(message);
    this.#countSent(message.length);
    if (this.#isFull || !this.#pace.isFull(this.#messages.usedBytes)) return;
    this.#isFull = true;
    this.#socket.pause();
  }

  #countSent(bytes: number): void {
    this.#sentBytes += bytes;
    if (this.#sentBytes - this.#pingedBytes >= PING_BYTES) this.probe(PROGRESS_PING);
  }

  /** Sends the error and closes the connection. */
  fail(error: MerganserError): void {
    // Abandon a partly sent large message; the client ignores the fragments that it has. Discard the later answers too
    // (`take`). They could acknowledge a write whose error or result was in the abandoned message, and the client would
    // miss that outcome. The node sends errors and results again when the client reconnects.
    if (this.#unsentFragments !== undefined || this.#awaited !== undefined) this.answers.take();
    this.#awaited = undefined;
    this.#unsentFragments = undefined;
    this.#unsentFragmentBytes = 0;
    this.answers.closingError(error.code, error.message);
    this.send();
    this.#socket.close(
      isErrorCode(error.code) ? (CLOSE_STATUS[error.code] ?? POLICY_VIOLATION) : POLICY_VIOLATION,
      error.code.slice(0, REASON_BYTES),
    );
    // A paused socket would not read the client's answer to the close frame.
    this.#socket.resume();
  }

  /** Sends a ping with the payload `label@sentBytes`. The client's pong echoes the payload (see `notePong`). */
  probe(label = ''): void {
    this.#pingedBytes = this.#sentBytes;
    this.#socket.ping(`${label}@${this.#sentBytes}`);
  }

  /** Records how many bytes a pong confirms, and returns its label. An unsolicited pong may have any content. */
  notePong(content: string): string {
    const [label = '', bytes] = content.split('@');
    if (Number(bytes) > this.#confirmedBytes) this.#confirmedBytes = Number(bytes);
    return label;
  }

  /** Whether a ping that is sent now may wait behind long answers, which are still on their way. */
  get hasBacklog(): boolean {
    return this.#sentBytes - this.#confirmedBytes >= LONG_ANSWER_BYTES;
  }

  terminate(): void {
    this.#socket.terminate();
  }

  /** Called when the socket has flushed a message. Ends the backpressure once the socket has drained. */
  #onFlushed(): void {
    // The callback also runs when the connection closes.
    if (!this.#isFull || this.#socket.readyState !== this.#socket.OPEN) return;
    this.#events.progressed();
    // Hysteresis: stay full until the unsent bytes have fallen below half of the limit.
    if (this.#pace.isFull(2 * this.#messages.usedBytes)) return;
    this.#isFull = false;
    this.send();
    this.#resume();
  }

  #resume(): void {
    if (!this.#isPaused) this.#events.ready();
    // `ready` executes waiting requests, which may have made the outlet busy again.
    if (!this.isBusy) this.#socket.resume();
  }
}
