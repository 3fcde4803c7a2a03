/**
 * Keeps the memory for an unfinished WebSocket message proportional to its length, and the work at its end short.
 *
 * The sender chooses the fragments of a message, and the pieces in which each of them arrives. The library ws keeps a
 * buffer for each, which takes up to 200 bytes of the heap, even for one byte of content. Its own limits are fixed
 * numbers, which must be high enough for the longest message.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';

/** A message may have this many pieces of any length, and one more for each `AVERAGE_BYTES` of its content. */
const FREE_PIECES = 64;
const AVERAGE_BYTES = 256;

/** The part of ws that collects a message. */
interface Receiver {
  /** The complete fragments, and their length. */
  _fragments: Buffer[];
  _messageLength: number;
  /** The pieces of the next fragment, and their length. */
  _buffers: readonly Buffer[];
  _bufferedBytes: number;
  /** Removes bytes from these pieces. */
  consume(length: number): Buffer;
  /** The four bytes with which that fragment is masked; undefined until its header is read. */
  readonly _mask: Buffer | undefined;
  _payloadLength: number;
  /** The kind of that fragment, and that of the message if it has several. */
  _opcode: number;
  _fragmented: number;
  /** Whether the library has paused the socket, because earlier messages are not delivered yet. */
  readonly writableNeedDrain: boolean;
}

/** Kinds of messages (RFC 6455). */
const TEXT = 1;
const BINARY = 2;
/** This many bytes of an unfinished fragment are unmasked at once. */
const UNMASKED_BYTES = 1 << 15;
/** An unfinished message is long from this size on. After TURN_BYTES of such messages, their sockets pause. */
const LONG_BYTES = 1 << 15;
const TURN_BYTES = 1 << 19;

/**
 * Lets a server's WebSocket unmask a long message while it arrives, and deliver it as a list of fragments, even if it
 * is a text. The library would copy, unmask and check all of it after the last byte, for 3 ms per megabyte.
 * @param tcp its TCP connection
 */
export function receiveInFragments(socket: WebSocket & { readonly _receiver?: Receiver }, tcp: Socket): void {
  const receiver = socket._receiver;
  if (receiver === undefined) return;
  socket.binaryType = 'fragments';
  tcp.on('data', () => {
    if (receiver._opcode === TEXT) receiver._opcode = BINARY;
    if (receiver._fragmented === TEXT) receiver._fragmented = BINARY;
    const { _mask: mask, _bufferedBytes: buffered } = receiver;
    if (mask === undefined || buffered < UNMASKED_BYTES || buffered >= receiver._payloadLength) return;
    // The mask continues with its first byte after a multiple of four.
    const part = receiver.consume(buffered - (buffered % 4));
    for (let i = 0; i < part.length; i++) part[i] = (part[i] as number) ^ (mask[i & 3] as number);
    receiver._fragments.push(part);
    receiver._messageLength += part.length;
    receiver._payloadLength -= part.length;
  });
}

/**
 * Limits how much of their long messages all WebSockets together receive in one turn of the event loop. Node.js reads up
 * to 2 MB from each socket, so thirty senders would keep all other clients waiting for half a second.
 */
export class LongMessagePace {
  #bytesInTurn = 0;

  /** @param tcp its TCP connection */
  add(socket: WebSocket & { readonly _receiver?: Receiver }, tcp: Socket): void {
    const receiver = socket._receiver;
    if (receiver === undefined) return;
    tcp.on('data', ({ length }: Buffer) => {
      if (receiver._messageLength + receiver._bufferedBytes < LONG_BYTES) return;
      if (this.#bytesInTurn === 0) setImmediate(() => (this.#bytesInTurn = 0));
      this.#bytesInTurn += length;
      if (this.#bytesInTurn < TURN_BYTES) return;
      tcp.pause();
      setImmediate(() => {
        // The owner of the WebSocket, or the library, may have paused it as well, and then resumes it.
        if (!socket.isPaused && !receiver.writableNeedDrain) tcp.resume();
      });
    });
  }
}

/**
 * Frees the unfinished message of a WebSocket when it closes. No budget counts a closed WebSocket, but its owner may
 * keep it, as a room does while it waits for an editor to return.
 */
export function freePiecesOnClose(socket: WebSocket): void {
  socket.on('close', () => freePieces(socket));
}

/**
 * Frees a long unfinished message of a WebSocket that is closing, which then receives nothing more. A thousand other
 * connections can be read before the event `close`.
 * @param tcp its TCP connection
 */
export function dropLongMessage(socket: WebSocket & { readonly _receiver?: Receiver }, tcp: Socket): void {
  const receiver = socket._receiver;
  if (receiver === undefined || receiver._messageLength + receiver._bufferedBytes < LONG_BYTES) return;
  socket.removeAllListeners('message');
  socket.pause();
  tcp.removeAllListeners('data');
  freePieces(socket);
}

function freePieces({ _receiver: receiver }: WebSocket & { readonly _receiver?: Receiver }): void {
  if (receiver === undefined) return;
  receiver._fragments = [];
  receiver._buffers = [];
  receiver._messageLength = receiver._bufferedBytes = 0;
}

/** Terminates a WebSocket whose message arrives in too many short pieces. @param tcp its TCP connection */
export function limitPieces(socket: WebSocket & { readonly _receiver?: Receiver }, tcp: Socket): void {
  const receiver = socket._receiver;
  if (receiver === undefined) return;
  tcp.on('data', () => {
    const pieces = receiver._fragments.length + receiver._buffers.length;
    const bytes = receiver._messageLength + receiver._bufferedBytes;
    if (pieces <= FREE_PIECES + bytes / AVERAGE_BYTES) return;
    socket.removeAllListeners('message');
    socket.terminate();
    // Frees the memory now, because a thousand other connections can be read before the event `close`.
    receiver._fragments = [];
  });
}
