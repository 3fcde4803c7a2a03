/**
 * The connection of one editor, a Yjs provider at `/doc/KEY`. If the editor reads slowly, further updates are dropped.
 * Once it has read most of its data, the room (room.ts) sends it all missed changes as one update. Its unread data is
 * therefore never more than one state of the doc plus `FULL_BYTES`.
 */
import type { WebSocket } from 'ws';
import type { TcpConnection } from '../memory/connection-memory.js';
import { UnsentMessages } from '../memory/unsent-messages.js';

/** An editor with this much unread data receives nothing more until half of it is read. */
const FULL_BYTES = 1 << 20;

export class Editor {
  readonly socket: WebSocket;
  readonly #tcp: TcpConnection;
  readonly #onWritable: () => void;
  readonly #unsent: UnsentMessages;
  /** Whether it has received the awareness states of the other editors (awareness.ts). */
  isGreeted = false;
  /** Whether the doc was deleted while it was connected. Its updates that are still on their way are then dropped. */
  hasDeletedDoc = false;
  /** Received bytes that the room has not processed yet. */
  unprocessedBytes = 0;
  #isFull = false;
  /** The received bytes at the last probe. */
  #bytesRead = -1;
  /** The number of successive probes without any received byte. */
  #silentProbes = 0;

  /** @param onWritable called when the editor can receive again after `send` has dropped a message */
  constructor(socket: WebSocket, tcp: TcpConnection, onWritable: () => void) {
    this.socket = socket;
    this.#tcp = tcp;
    this.#onWritable = onWritable;
    this.#unsent = new UnsentMessages(socket, () => this.#noteSent());
  }

  /** Memory of its messages beyond the socket's buffers, in bytes. */
  get usedBytes(): number {
    return this.unprocessedBytes + this.#unsent.overheadBytes;
  }

  /** Whether messages are dropped at the moment. `onWritable` is called when that ends. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Returns false if the message was dropped because the editor reads slowly. `onWritable` will then be called.
   * @param parts of the message; several are sent as fragments, without a copy
   */
  send(...parts: readonly Uint8Array[]): boolean {
    const { socket } = this;
    if (this.#isFull) return false;
    if (socket.readyState !== socket.OPEN) return true;
    for (const [i, part] of parts.entries()) this.#unsent.send(part, i === parts.length - 1);
    this.#isFull = this.#unsent.usedBytes > FULL_BYTES;
    return true;
  }

  /**
   * Requests a sign of life. Disconnects an editor that has sent nothing since the last call. An editor with unread
   * data may not have reached the ping yet, so it gets one more call for each `FULL_BYTES` of that data.
   */
  probe(): void {
    // Counts bytes, because a part of a message is a sign of life as well.
    const { bytesRead } = this.#tcp;
    this.#silentProbes = bytesRead === this.#bytesRead ? this.#silentProbes + 1 : 0;
    this.#bytesRead = bytesRead;
    if (this.#silentProbes * FULL_BYTES > this.socket.bufferedAmount) this.socket.terminate();
    else this.socket.ping();
  }

  #noteSent(): void {
    if (!this.#isFull || this.#unsent.usedBytes > FULL_BYTES / 2) return;
    this.#isFull = false;
    this.#onWritable();
  }
}
