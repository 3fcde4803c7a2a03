/** Measures how many bytes a connection has received and sent lately, as a sum in which older bytes count less. */
import type { Socket } from 'node:net';

/** After this time, a byte counts half. */
const HALF_LIFE_MS = 5_000;

export class RecentTraffic {
  readonly #socket: Socket;
  /** The sum, all bytes of the connection, and the time, at the last measurement. */
  #recentBytes = 0;
  #allBytes = 0;
  #measuredAt = Number.NEGATIVE_INFINITY;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Returns the sum. All bytes since the last call count as new. @param now milliseconds, never backwards */
  measure(now: number): number {
    const allBytes = this.#socket.bytesRead + this.#socket.bytesWritten;
    if (now > this.#measuredAt) this.#recentBytes *= 0.5 ** ((now - this.#measuredAt) / HALF_LIFE_MS);
    this.#recentBytes += allBytes - this.#allBytes;
    this.#allBytes = allBytes;
    this.#measuredAt = now;
    return this.#recentBytes;
  }
}
