/**
 * Cuts the frames and chunks of one link into fragments (fragment-message.ts), and compresses these.
 *
 * The size limit applies after compression. Each call of the compressor and of the socket has a fixed cost, so data
 * that compresses well is cut into longer pieces. A piece that turns out too long is cut again.
 */
import { Writer } from '../../base/bytes.js';
import { writeFragment } from './fragment-message.js';

/** A piece is at most this many times the size limit. */
const MAX_STRETCH = 8;
/** The share of the size limit that a longer piece aims at, because the compression ratio varies. */
const FILL = 0.75;
const KEPT_BYTES = 1 << 20;

const sharedWriter = new Writer();

interface Outlet {
  /** Returns its argument if compression does not pay. */
  compress(message: Uint8Array): Uint8Array;
  send(bytes: Uint8Array, plainLength: number): void;
}

export class Fragmenter {
  readonly #maxBytes: number;
  /** The length of the next piece before compression. */
  #pieceBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = this.#pieceBytes = maxBytes;
  }

  /** Sends a message, as it is if it fits into one piece. The caller may overwrite it afterwards. */
  send(message: Uint8Array, epoch: number, messageId: number, outlet: Outlet): void {
    const { length } = message;
    const maxBytes = this.#maxBytes;
    for (let start = 0, index = 0; start < length;) {
      const bytes = message.subarray(start, start + this.#pieceBytes);
      sharedWriter.restart(KEPT_BYTES);
      const plain =
        bytes.length === length ? message : writeFragment({ epoch, messageId, index, length, bytes }, sharedWriter);
      const packed = outlet.compress(plain);
      if (bytes.length > maxBytes && packed.length > maxBytes) {
        this.#pieceBytes = maxBytes;
        continue;
      }
      if (bytes.length >= maxBytes) {
        const stretch = Math.min(Math.max((FILL * plain.length) / packed.length, 1), MAX_STRETCH);
        this.#pieceBytes = Math.floor(maxBytes * stretch);
      }
      outlet.send(packed === plain ? plain.slice() : packed, plain.length);
      start += bytes.length;
      index++;
    }
  }
}
