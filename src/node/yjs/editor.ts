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
/** A ping follows this much of a long answer, so that an editor gives signs of life while it reads. */
const PING_BYTES = 1 << 16;
/** The content of the ping that ends a measurement, and the time after which a probe ends it without a pong. */
const MEASURING = 'measuring';
const MAX_MEASURING_MS = 5000;
/** This many messages are read ahead to reach that pong. */
const MAX_READ_AHEAD = 16;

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
  /** The length of the answer for which `hold` was called; 0 after `sendHeld`. */
  #heldBytes = 0;
  #measurement: { readonly startedAt: number; readonly end: () => void; readAhead: number } | undefined;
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
    return this.unprocessedBytes + this.#heldBytes + this.#unsent.overheadBytes;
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
   * Measures how long the editor takes to read what was sent so far. Messages are dropped until `sendHeld`.
   * @param bytes the length of the answer that waits for the result
   * @param onMeasured is not called if the connection closes
   */
  hold(bytes: number, onMeasured: (ms: number) => void): void {
    const { socket } = this;
    if (socket.readyState !== socket.OPEN) return;
    const startedAt = performance.now();
    const notePong = (data: Buffer): void => {
      if (data.toString() === MEASURING) end();
    };
    const end = (): void => {
      this.#measurement = undefined;
      socket.off('pong', notePong).off('close', end);
      if (socket.readyState === socket.OPEN) onMeasured(performance.now() - startedAt);
    };
    this.#isFull = true;
    this.#heldBytes = bytes;
    this.#measurement = { startedAt, end, readAhead: 0 };
    socket.on('pong', notePong).on('close', end).ping(MEASURING);
  }

  /** Stops reading, because a message has to wait. */
  pause(): void {
    if (this.#measurement === undefined || ++this.#measurement.readAhead > MAX_READ_AHEAD) this.socket.pause();
  }

  /** Sends the answer after `hold`. `onWritable` will be called. @param messages each in parts, as for `send` */
  sendHeld(messages: readonly (readonly Uint8Array[])[]): void {
    const { socket } = this;
    this.#heldBytes = 0;
    if (socket.readyState !== socket.OPEN) return;
    for (const parts of messages)
      for (const [i, part] of parts.entries())
        for (let at = 0; at < part.length; at += PING_BYTES) {
          const end = at + PING_BYTES;
          this.#unsent.send(part.subarray(at, end), i === parts.length - 1 && end >= part.length);
          socket.ping();
        }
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
    if (this.#silentProbes * FULL_BYTES > this.socket.bufferedAmount + this.#heldBytes) this.socket.terminate();
    else this.socket.ping();
    // The pong can be behind a long message of the editor.
    const measurement = this.#measurement;
    if (measurement !== undefined && performance.now() - measurement.startedAt > MAX_MEASURING_MS) measurement.end();
  }

  #noteSent(): void {
    if (!this.#isFull || this.#heldBytes > 0 || this.#unsent.usedBytes > FULL_BYTES / 2) return;
    this.#isFull = false;
    this.#onWritable();
  }
}
