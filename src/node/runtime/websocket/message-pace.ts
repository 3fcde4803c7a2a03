/**
 * Decides how many messages of a WebSocket are processed in one turn of the event loop. It paces the links to peers,
 * and the connections of editors of shared text.
 *
 * Processing all received messages at once would delay the clients: one read can return a dozen compressed parts of a
 * large frame, with milliseconds of work each. One message per turn is too few: a peer sends up to a thousand frames
 * per second. If clients take 5 ms in each turn, the node has only 200 turns per second, and would stay seconds behind.
 *
 * So each socket gets one message per turn, and more until its time budget, its *share*, is used up. The usual share is
 * USUAL_MS. A socket that uses up its share is *busy*. In the next turn, the busy sockets together get as much time as
 * all other work took in this turn. That time is measured with `foregroundNow`, a clock that stands still during
 * background work such as the removal of expired keys.
 *
 * Example: an application keeps its embedded node busy for 20 ms per turn, and a peer sends 5 ms of work meanwhile. The
 * node processes 2 ms of it, and the rest in the next turn, in which it may take 20 ms.
 *
 * The socket must be a `PacedSocket`, which holds back the messages beyond its share.
 */
import type { RawData, WebSocket } from 'ws';
import { performance, setImmediate } from '../real-time.js';
import { foregroundNow } from '../work-clock.js';
import type { PacedSocket } from './paced-socket.js';

/** Milliseconds per turn: the usual share of a socket, and the most for all sockets together. */
const USUAL_MS = 2;
const MAX_MS = 25;
/** A message counts as at least this many milliseconds, because the time in which ws parses it is not measured. */
const MIN_MESSAGE_MS = 0.01;

export class MessagePace {
  /** The time that each socket has used in this turn, and the sum. */
  readonly #usedMs = new Map<PacedSocket, number>();
  #totalMs = 0;
  /** The time that each socket may use in this turn. */
  #shareMs = USUAL_MS;
  /** When the first message of this turn began, by `foregroundNow`. */
  #beganAt = 0;
  readonly #maxMs: number;

  /** @param maxMs the most time per turn for all sockets together */
  constructor(maxMs: number = MAX_MS) {
    this.#maxMs = maxMs;
  }

  /** Calls `receive` with each message. If `receive` pauses the socket, the next message waits for a later turn. */
  listen(paced: WebSocket, receive: (data: RawData) => void): void {
    const socket = paced as PacedSocket;
    socket.isTrusted = true;
    socket.on('message', (data) => {
      const start = performance.now();
      if (this.#usedMs.size === 0) {
        this.#beganAt = foregroundNow();
        setImmediate(() => this.#endTurn());
      }
      const usedBefore = this.#usedMs.get(socket) ?? 0;
      // Add the entry before calling `receive`, which can throw. If the map stayed empty, the next message would
      // schedule `#endTurn` a second time.
      this.#usedMs.set(socket, usedBefore);
      receive(data);
      const ms = Math.max(performance.now() - start, MIN_MESSAGE_MS);
      this.#usedMs.set(socket, usedBefore + ms);
      this.#totalMs += ms;
      const hasTimeLeft = usedBefore + ms < this.#shareMs && this.#totalMs < this.#maxMs;
      socket.mayContinue = hasTimeLeft && !socket.isPausedByOwner;
    });
    // The time for pings and pongs is not measured, so each of them ends the socket's share of this turn.
    for (const event of ['ping', 'pong']) socket.on(event, () => (socket.mayContinue = false));
  }

  /** Computes the share for the next turn, and resets the counters. Runs before the sockets emit what they have held back. */
  #endTurn(): void {
    let busySockets = 0;
    for (const [socket, ms] of this.#usedMs) {
      socket.mayContinue = false;
      if (ms >= this.#shareMs) busySockets++;
    }
    const otherWorkMs = foregroundNow() - this.#beganAt - this.#totalMs;
    this.#shareMs = busySockets === 0 ? USUAL_MS : Math.min(Math.max(otherWorkMs, USUAL_MS), this.#maxMs) / busySockets;
    this.#usedMs.clear();
    this.#totalMs = 0;
  }
}
