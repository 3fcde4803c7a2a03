/**
 * Keeps the memory for the body of a request proportional to its length.
 *
 * The sender chooses the pieces in which a body arrives. Node.js allocates a buffer for each piece, and applies
 * backpressure only after some kilobytes of content. With chunks of one byte, these buffers take megabytes before the
 * request is even authenticated. So short pieces are joined into one buffer.
 */
import { IncomingMessage } from 'node:http';
import { unpooled } from '../unpooled.js';
import { noteProgress } from './unfinished-head.js';

/** Approximate memory for a piece of a body, besides its bytes. */
export const PIECE_BYTES = 300;
/** Shorter pieces are joined. */
const SHORT_BYTES = 1024;
/** The most pieces that wait to be joined. */
const MAX_JOINED = 256;
/** The shortest framing of a chunk: one digit and two line breaks. */
const FRAMING_BYTES = 5;

/** A request that joins the short pieces of its body which arrive in the same turn of the event loop. */
export class JoiningRequest extends IncomingMessage {
  /**
   * The short pieces that wait to be joined. Undefined before the first piece, which is passed on at once, because most
   * bodies have no other.
   */
  #pending: Buffer[] | undefined;
  /** Backs `upgrade`. It cannot be a #private field: the base constructor sets `upgrade` before such fields exist. */
  declare private offersUpgrade: boolean | null;

  /**
   * Node.js reads this to choose between the events `upgrade` and `request`. The node accepts only WebSockets, and
   * ignores other offers, such as that of HTTP/2 by Java's client and `curl --http2` (RFC 9110, section 7.8).
   */
  get upgrade(): boolean {
    return this.offersUpgrade === true && (this.method === 'CONNECT' || /websocket/i.test(this.headers.upgrade ?? ''));
  }

  set upgrade(isOffered: boolean | null) {
    this.offersUpgrade = isOffered;
  }

  /** The parser calls this with each piece, and with null at the end. Returns whether there is room for more. */
  override push(piece: Buffer | null): boolean {
    const short = this.#pending;
    if (piece !== null) noteProgress(this.socket, piece.length + FRAMING_BYTES);
    // The end, the first piece and long pieces are passed on at once, after the pieces that wait.
    if (piece === null || short === undefined || piece.length >= SHORT_BYTES) {
      if (piece !== null) this.#pending ??= [];
      this.#flush();
      return super.push(piece);
    }
    if (short.length === 0) setImmediate(() => this.#flush());
    short.push(piece);
    if (short.length >= MAX_JOINED) return this.#flush();
    return this.readableLength < this.readableHighWaterMark;
  }

  /** Passes on the waiting pieces. Returns whether there is room for more. */
  #flush(): boolean {
    const short = this.#pending;
    if (short === undefined || short.length === 0) return true;
    return super.push(unpooled(Buffer.concat(short.splice(0))));
  }
}

/** Memory for the part of a body that has arrived and was not read yet, in bytes. */
export function unreadBytes(request: IncomingMessage & { readonly readableBuffer?: ArrayLike<unknown> }): number {
  return request.readableLength + PIECE_BYTES * (request.readableBuffer?.length ?? 0);
}
