/**
 * Limits the memory and time that a WebSocket message costs while it arrives.
 *
 * A message consists of frames, and each frame arrives in one or more TCP reads. The sender chooses both sizes. ws keeps
 * a buffer for each such *piece*, which takes up to 200 bytes of the heap even for one byte of content. The limits of ws
 * do not help, because they are fixed counts that must allow for the longest message.
 *
 * ws frees an unfinished message only with its WebSocket, so nothing may refer to that after it has closed.
 */
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { setImmediate } from '../real-time.js';
import { CONTROL, FIN, FrameReader } from './frame-reader.js';

/** A message may have this many pieces of any length, and one more for each `AVERAGE_BYTES` of its content. */
const FREE_PIECES = 64;
const AVERAGE_BYTES = 256;
/** An unfinished message counts as long from this size on. */
const LONG_BYTES = 1 << 15;
/** Sockets with long messages pause once they have together received this many bytes in one turn of the event loop. */
const TURN_BYTES = 1 << 19;

/** What ws holds of the message that is arriving. */
class UnfinishedMessage extends FrameReader {
  bytes = 0;
  /** The complete frames that have content, and the reads of the current one. */
  #frames = 0;
  #reads = 0;

  get pieces(): number {
    return this.#frames + this.#reads;
  }

  protected beginFrame(): void {
    this.#reads = 0;
  }

  protected readPayload(_bytes: Buffer, start: number, end: number, isLast: boolean): void {
    const first = this.header[0] as number;
    if ((first & CONTROL) !== 0) return;
    this.bytes += end - start;
    this.#reads = isLast ? 0 : this.#reads + 1;
    if (isLast && end > start) this.#frames++;
    if (isLast && (first & FIN) !== 0) this.bytes = this.#frames = 0;
  }
}

const messages = new WeakMap<WebSocket, UnfinishedMessage>();

/**
 * Limits how much of their long messages all WebSockets together receive in one turn of the event loop. Node.js reads
 * up to 2 MB from each socket, so thirty senders would keep all other clients waiting for half a second.
 */
export class LongMessagePace {
  #bytesInTurn = 0;

  /** Call it after each read that has left a long message unfinished. */
  count(socket: WebSocket, stream: Duplex, bytes: number): void {
    if (this.#bytesInTurn === 0) setImmediate(() => (this.#bytesInTurn = 0));
    this.#bytesInTurn += bytes;
    if (this.#bytesInTurn < TURN_BYTES) return;
    stream.pause();
    setImmediate(() => {
      // If the owner of the WebSocket has paused it too, leave resuming to them.
      if (!socket.isPaused) socket.resume();
    });
  }
}

/**
 * Terminates a WebSocket whose message arrives in too many short pieces, and applies the pace to its long messages.
 * @param stream from which it reads
 */
export function limitUnfinishedMessages(socket: WebSocket, stream: Duplex, pace?: LongMessagePace): void {
  const message = new UnfinishedMessage();
  messages.set(socket, message);
  stream.on('data', (bytes: Buffer) => {
    message.read(bytes);
    if (message.pieces > FREE_PIECES + message.bytes / AVERAGE_BYTES) abandon(socket);
    else if (message.bytes >= LONG_BYTES) pace?.count(socket, stream, bytes.length);
  });
}

/** Terminates a closing WebSocket if it holds a long message, instead of waiting for the other end to answer. */
export function dropLongMessage(socket: WebSocket): void {
  if ((messages.get(socket)?.bytes ?? 0) >= LONG_BYTES) abandon(socket);
}

function abandon(socket: WebSocket): void {
  socket.removeAllListeners('message');
  socket.terminate();
}
