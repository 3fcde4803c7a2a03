/**
 * Sends the messages of a WebSocket, and knows the memory of those that wait for a slow reader. `bufferedAmount` has
 * only their length, but a message of five bytes takes fifty times as much.
 */
import type { WebSocket } from 'ws';

/** Measured memory of a waiting message, besides its bytes. */
const MESSAGE_BYTES = 300;

export class UnsentMessages {
  readonly #socket: WebSocket;
  /** A single function, to avoid a closure for each message. */
  readonly #noteSent: () => void;
  #count = 0;

  /** @param onSent called after each message, also if the connection has closed */
  constructor(socket: WebSocket, onSent: () => void) {
    this.#socket = socket;
    this.#noteSent = () => {
      this.#count--;
      onSent();
    };
  }

  /** The memory that `bufferedAmount` omits, in bytes. */
  get overheadBytes(): number {
    return this.#count * MESSAGE_BYTES;
  }

  get usedBytes(): number {
    return this.#socket.bufferedAmount + this.overheadBytes;
  }

  /** @param isEnd false for a fragment that others follow */
  send(bytes: Uint8Array, isEnd = true): void {
    this.#count++;
    this.#socket.send(bytes, { fin: isEnd }, this.#noteSent);
  }
}
