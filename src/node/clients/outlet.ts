/**
 * The sending side of a client's connection, with its back-pressure. Answers are collected into messages of about
 * `MESSAGE_BYTES`. Messages of more than twice that size are sent in fragments, as fast as the client reads. While the
 * socket is full, nothing is read from it, so a client that sends requests without reading the answers has to wait and
 * costs no memory.
 *
 * One read of a socket can return megabytes, and executing requests takes longer than reading them. After `TURN_BYTES`
 * the socket therefore pauses until all other clients were served. It also pauses within a long answer, because a fast
 * client never lets the socket fill.
 */
import type { WebSocket } from 'ws';
import { isErrorCode, type MerganserError } from '../../base/error.js';
import { joinBytes } from '../../base/byte-array.js';
import { AnswerWriter, fragmentsOf } from '../../protocol/answer.js';
import { LONG_ANSWER_BYTES, type ReadPace } from '../memory/read-pace.js';
import { UnsentMessages } from '../memory/unsent-messages.js';

/** Approximate size of the messages. */
const MESSAGE_BYTES = 64 * 1024;
/** The socket pauses after this many bytes were read in one turn of the event loop. */
const TURN_BYTES = 64 * 1024;
/** The socket also pauses after this many bytes were sent in fragments, which takes a few milliseconds. */
const TURN_FRAGMENT_BYTES = 2 << 20;
/** Maximum length of the reason in a close frame. */
const REASON_BYTES = 120;
/**
 * A ping with this label follows each PING_BYTES of answers. Its pong shows that a slow client is still reading,
 * while the regular ping waits behind megabytes in the buffers of the system or of a proxy. It also confirms a long answer
 * at once, which otherwise would excuse the silence of a page that has ended since (`hasBacklog`).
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
  add(work: () => void): void;
}

export interface OutletEvents {
  /** Called when the client has read from a socket that was full, or a part of a long answer. */
  progressed(): void;
  /** Called when the next request can be executed, after `isBusy` was true. */
  ready(): void;
  /** Called before a message with answers is sent, so that more can be added to its end. */
  finishing(): void;
}

export class Outlet {
  readonly answers: AnswerWriter = new AnswerWriter();
  readonly #socket: WebSocket;
  readonly #events: OutletEvents;
  readonly #turns: Turns;
  readonly #pace: ReadPace;
  /** The messages that wait in the socket. */
  readonly #messages: UnsentMessages;
  /** The fragments of a large message that were not sent yet. Later answers wait behind them. */
  #unsentFragments: Iterator<Uint8Array, void> | undefined;
  /** The size of the unsent fragments. */
  #unsentBytes = 0;
  // No request is executed while one of the next three is true.
  /** Whether the client does not read its answers. */
  #isFull = false;
  /** Whether other clients are served first. */
  #isPaused = false;
  /** Whether the node stops. */
  #isStopping = false;
  /** Bytes read, and bytes sent in fragments, since the last pause. */
  #readBytes = 0;
  #fragmentBytes = 0;
  /** Bytes sent: in total, before the last ping, and before the last ping that the client has answered. */
  #sentBytes = 0;
  #pingedBytes = 0;
  #confirmedBytes = 0;

  constructor(socket: WebSocket, turns: Turns, pace: ReadPace, events: OutletEvents) {
    this.#pace = pace;
    this.#turns = turns;
    this.#socket = socket;
    this.#events = events;
    this.#messages = new UnsentMessages(socket, () => this.#noteSent());
  }

  /** Whether other clients are served first. `ready` is called after that. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether `stopExecuting` was called. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** The memory of answers, besides the bytes in the socket. */
  get usedBytes(): number {
    return this.#unsentBytes + this.answers.size + this.#messages.overheadBytes;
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

  /** Counts received bytes, and pauses the client after `TURN_BYTES`. */
  noteReceived(bytes: number): void {
    this.#readBytes += bytes;
    if (this.#readBytes >= TURN_BYTES) this.pauseForOthers();
  }

  /** Pauses this client until all others were served. */
  pauseForOthers(): void {
    if (this.#isPaused) return;
    this.#isPaused = true;
    this.#socket.pause();
    this.#turns.add(() => {
      this.#isPaused = false;
      this.#readBytes = 0;
      this.#fragmentBytes = 0;
      // A long answer continues before further requests, whose answers would pile up behind it.
      if (this.#unsentFragments !== undefined) this.send();
      this.#resume();
    });
  }

  /** Sends the answers so far if they fill a message. */
  sendIfMany(): void {
    if (this.answers.size >= MESSAGE_BYTES) this.send();
  }

  /** Sends the answers so far, as far as the client reads them. */
  send(): void {
    while (this.#socket.readyState === this.#socket.OPEN) {
      if (this.#unsentFragments !== undefined) {
        if (this.#isFull) return;
        if (this.#fragmentBytes >= TURN_FRAGMENT_BYTES) {
          this.#events.progressed();
          return this.pauseForOthers();
        }
        this.#sendFragment(this.#unsentFragments);
        continue;
      }
      if (this.answers.hasAnswers) this.#events.finishing();
      const bytes = this.answers.size;
      if (bytes === 0) return;
      const message = this.answers.take();
      if (bytes <= 2 * MESSAGE_BYTES) this.#transmit(joinBytes(message));
      else {
        this.#unsentFragments = fragmentsOf(message);
        this.#unsentBytes = bytes;
      }
      if (bytes >= LONG_ANSWER_BYTES) this.#pace.noteUnsent(this, () => this.#unreceivedBytes);
      if (this.#unsentFragments === undefined) return;
    }
  }

  /** The bytes that wait for the client. */
  get #unreceivedBytes(): number {
    return this.#socket.readyState === this.#socket.OPEN ? this.#unsentBytes + this.#socket.bufferedAmount : 0;
  }

  #sendFragment(fragments: Iterator<Uint8Array, void>): void {
    const { done, value } = fragments.next();
    if (done === true) {
      this.#unsentFragments = undefined;
      this.#unsentBytes = 0;
    } else {
      this.#unsentBytes -= value.length - 1; // without the byte that marks a fragment
      this.#fragmentBytes += value.length;
      this.#transmit(value);
    }
  }

  #transmit(message: Uint8Array): void {
    this.#messages.send(message);
    this.#sentBytes += message.length;
    if (this.#sentBytes - this.#pingedBytes >= PING_BYTES) this.probe(PROGRESS_PING);
    if (this.#isFull || !this.#pace.isFull(this.#messages.usedBytes)) return;
    this.#isFull = true;
    this.#socket.pause();
  }

  /** Sends the error and closes the connection. */
  fail(error: MerganserError): void {
    // The rest of a large message is not sent, and the client ignores its beginning. The answers behind it are dropped
    // too: they may confirm a write although its error or result was in the dropped message. The next welcome repeats
    // both.
    if (this.#unsentFragments !== undefined) this.answers.take();
    this.#unsentFragments = undefined;
    this.#unsentBytes = 0;
    this.answers.closingError(error.code, error.message);
    this.send();
    this.#socket.close(
      isErrorCode(error.code) ? (CLOSE_STATUS[error.code] ?? POLICY_VIOLATION) : POLICY_VIOLATION,
      error.code.slice(0, REASON_BYTES),
    );
    // A paused socket would not read the client's answer to the close frame.
    this.#socket.resume();
  }

  /** Requests a sign of life. The pong repeats the label, and the number of bytes that were sent before the ping. */
  probe(label = ''): void {
    this.#pingedBytes = this.#sentBytes;
    this.#socket.ping(`${label}@${this.#sentBytes}`);
  }

  /** Returns the label of the ping. A client may also send a pong unprompted, with any content. */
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

  /** Called after each message. */
  #noteSent(): void {
    // The callback also runs when the connection closes.
    if (!this.#isFull || this.#socket.readyState !== this.#socket.OPEN) return;
    this.#events.progressed();
    // The socket has drained if even twice as much would not fill it.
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
