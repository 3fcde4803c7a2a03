/** Measures the recent traffic of a connection in both directions, as a sum of bytes with exponential decay. */
import type { Socket } from 'node:net';

/** After this time, a byte counts half. */
const HALF_LIFE_MS = 5_000;

export class RecentTraffic {
  readonly #socket: Socket;
  /** The decayed sum at the last measurement. */
  #recentBytes = 0;
  /** The total traffic of the socket at the last measurement. */
  #allBytes = 0;
  #measuredAt = Number.NEGATIVE_INFINITY;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Returns the decayed sum. Bytes since the last call count in full. @param now milliseconds of a monotonic clock */
  measure(now: number): number {
    const allBytes = this.#socket.bytesRead + this.#socket.bytesWritten;
    if (now > this.#measuredAt) this.#recentBytes *= 0.5 ** ((now - this.#measuredAt) / HALF_LIFE_MS);
    this.#recentBytes += allBytes - this.#allBytes;
    this.#allBytes = allBytes;
    this.#measuredAt = now;
    return this.#recentBytes;
  }
}
