/**
 * The connection of one editor of a shared doc, at `/doc/KEY`. The *room* (room.ts) relays the changes among all
 * editors of that doc. If an editor reads slowly, further updates for it are dropped. Once it has read most of its
 * data, the room sends it all missed changes as one update. Its unread data is therefore never more than one state of
 * the doc plus `FULL_BYTES`.
 *
 * A provider (the editor's client library) reconnects after 30 seconds without a complete message. So the room must
 * split a long answer, such as a whole doc, if the connection is slow. It finds that out in this sequence:
 *
 *   1. The room sends some padding, and calls `measureAndHold`, which sends a ping. From now on, `send` drops messages.
 *   2. The pong arrives. Its delay tells the room how fast the editor reads.
 *   3. The room splits the held answer accordingly, and passes it to `sendHeld`.
 *   4. The socket drains, and `onWritable` lets the room send the changes that were dropped meanwhile.
 */
import type { WebSocket } from 'ws';
import type { TcpConnection } from '../../memory/connection-memory.js';
import { UnsentMessages } from '../../memory/unsent-messages.js';

/** An editor with this much unread data receives nothing more until half of it is read. */
const FULL_BYTES = 1 << 20;
/** `sendHeld` inserts a ping after this many bytes, so that a slow editor sends pongs while it reads a long answer. */
const PING_BYTES = 1 << 16;
/** The payload of the ping that `measureAndHold` sends. The matching pong ends the measurement. */
const MEASURING = 'measuring';
/** The timeout of a measurement, checked by `probe`. */
const MAX_MEASURING_MS = 5000;
/** The number of calls of `pause` that are ignored during a measurement, so that the pong can still be read. */
const MAX_IGNORED_PAUSES = 16;

export type EditorId = WeakRef<Editor>;

export class Editor {
  /** Stands for the editor after its socket has closed, and so lets an unfinished message be freed with the socket. */
  readonly id: EditorId = new WeakRef(this);
  readonly socket: WebSocket;
  readonly #tcp: TcpConnection;
  readonly #onWritable: () => void;
  /** Sends to the socket, and tracks the memory of the messages that are still queued there. */
  readonly #unsent: UnsentMessages;
  /** Set by the room once it has sent this editor the awareness states (names, cursors) of the other editors. */
  isGreeted = false;
  /** Set by the room when the doc is deleted. The room then drops the updates of this editor that are in flight. */
  hasDeletedDoc = false;
  /** Whether the room ignores the updates of this editor, because it may only read. */
  isViewer = false;
  /** Received bytes that the room has not processed yet. */
  unprocessedBytes = 0;
  /** Whether `send` drops messages, because the editor has too much unread data or an answer is held. */
  #isDropping = false;
  /** The length of the answer for which `measureAndHold` was called; 0 after `sendHeld`. */
  #heldBytes = 0;
  /** Set while `measureAndHold` waits for its pong. `pauseCalls` counts the calls of `pause` in that time. */
  #measurement: { readonly startedAt: number; readonly end: () => void; pauseCalls: number } | undefined;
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

  /** Memory of this editor's messages outside the socket's buffers, in bytes. */
  get usedBytes(): number {
    return this.unprocessedBytes + this.#heldBytes + this.#unsent.overheadBytes;
  }

  /** Whether messages are dropped at the moment. `onWritable` is called when that ends. */
  get isFull(): boolean {
    return this.#isDropping;
  }

  /**
   * Returns false if the message was dropped because the editor reads slowly. `onWritable` will then be called.
   * @param parts of the message; several are sent as fragments, without a copy
   */
  send(...parts: readonly Uint8Array[]): boolean {
    const { socket } = this;
    if (this.#isDropping) return false;
    // A closing socket needs no catch-up, so the message does not count as dropped.
    if (socket.readyState !== socket.OPEN) return true;
    for (const [i, part] of parts.entries()) this.#unsent.send(part, i === parts.length - 1);
    this.#isDropping = this.#unsent.usedBytes > FULL_BYTES;
    return true;
  }

  /**
   * Measures the speed of the connection before a long answer: sends a ping, and times the pong, which arrives once the
   * editor has read all earlier data. The caller must then call `sendHeld`. Meanwhile, `send` drops all messages.
   * @param bytes the length of the waiting answer, for memory accounting
   * @param onMeasured receives the time until the pong; not called if the connection closes
   */
  measureAndHold(bytes: number, onMeasured: (ms: number) => void): void {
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
    this.#isDropping = true;
    this.#heldBytes = bytes;
    this.#measurement = { startedAt, end, pauseCalls: 0 };
    socket.on('pong', notePong).on('close', end).ping(MEASURING);
  }

  /**
   * Applies backpressure: stops reading while a received message waits to be processed. The room resumes the socket.
   */
  pause(): void {
    if (this.#measurement !== undefined) {
      // Keep reading for a while, because a paused socket would not deliver the pong.
      this.#measurement.pauseCalls++;
      if (this.#measurement.pauseCalls <= MAX_IGNORED_PAUSES) return;
    }
    this.socket.pause();
  }

  /**
   * Sends the answer that `measureAndHold` has delayed. `onWritable` is called once the socket has drained.
   * @param messages each consists of parts, as for `send`
   */
  sendHeld(messages: readonly (readonly Uint8Array[])[]): void {
    const { socket } = this;
    this.#heldBytes = 0;
    if (socket.readyState !== socket.OPEN) return;
    for (const parts of messages)
      for (const [i, part] of parts.entries())
        for (let at = 0; at < part.length; at += PING_BYTES) {
          const end = at + PING_BYTES;
          const isLastFragment = i === parts.length - 1 && end >= part.length;
          this.#unsent.send(part.subarray(at, end), isLastFragment);
          socket.ping();
        }
  }

  /**
   * The periodic liveness check. Pings the editor, or disconnects it if it has sent nothing since the last probe. An
   * editor with unread data may not have reached the ping yet, so it may miss one probe per `FULL_BYTES` of that data.
   */
  probe(): void {
    // Counts bytes, because a part of a message is a sign of life as well.
    const { bytesRead } = this.#tcp;
    this.#silentProbes = bytesRead === this.#bytesRead ? this.#silentProbes + 1 : 0;
    this.#bytesRead = bytesRead;
    const toleratedProbes = (this.socket.bufferedAmount + this.#heldBytes) / FULL_BYTES;
    if (this.#silentProbes > toleratedProbes) this.socket.terminate();
    else this.socket.ping();
    // Time out a measurement, because its pong can be stuck behind a long message from the editor.
    const measurement = this.#measurement;
    if (measurement !== undefined && performance.now() - measurement.startedAt > MAX_MEASURING_MS) measurement.end();
  }

  /** Called as the socket drains. Stops dropping messages once the backlog is small and no answer is held. */
  #noteSent(): void {
    if (!this.#isDropping || this.#heldBytes > 0 || this.#unsent.usedBytes > FULL_BYTES / 2) return;
    this.#isDropping = false;
    this.#onWritable();
  }
}
