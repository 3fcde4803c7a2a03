/**
 * Sends the messages of a WebSocket, and tracks the memory of those that are queued for a slow reader. `bufferedAmount`
 * counts only their length, but a queued message of five bytes takes over fifty times that much memory.
 */
import type { WebSocket } from 'ws';

/** Measured memory of a waiting message, besides its bytes. */
const MESSAGE_BYTES = 300;

export class UnsentMessages {
  readonly #socket: WebSocket;
  /** A single function, to avoid a closure for each message. */
  readonly #noteSent: () => void;
  /** The number of queued messages. */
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
