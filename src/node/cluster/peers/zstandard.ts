/**
 * Compresses messages between regions: each message by itself, in the turn in which it is sent.
 *
 * Compression runs synchronously: a message of 32 kB takes 0.1 ms, which is no noticeable pause. The
 * thread pool would slow small messages down up to twelvefold and large ones twofold, and change their order. Below 512
 * bytes, a compression stream costs more than it saves: about 20 µs for 70 bytes.
 *
 * At most `TURN_BYTES` are compressed per turn of the event loop (ten milliseconds). The rest of a burst, for example
 * a frame of large values, is sent uncompressed.
 *
 * Compressed or random values do not get smaller: if the last `SAMPLES` messages of a link saved less than a tenth, the
 * next `SKIP_COUNT` ones are sent uncompressed.
 */
import zlib from 'node:zlib';
import { setImmediate } from '../../runtime/real-time.js';
import { MerganserError } from '../../../base/error.js';
import type { Compression, Packer } from '../../../sync/wire/compressed-message.js';

const COMPRESSING = { [zlib.constants.ZSTD_c_compressionLevel]: 1 };
/** The decoder allocates the window that a message names. Level 1 needs 2^19 bytes. */
const DECOMPRESSING = { [zlib.constants.ZSTD_d_windowLogMax]: 22 };
/** Shorter messages are sent uncompressed. */
const MIN_MESSAGE_BYTES = 512;
/** The budget of all links together for one turn of the event loop. */
const TURN_BYTES = 4 << 20;
/** If SAMPLES messages shrink by less than the fraction MIN_SAVING, their link skips the next SKIP_COUNT messages. */
const SAMPLES = 8;
const MIN_SAVING = 0.1;
const SKIP_COUNT = 256;
/**
 * Bounds for the size of zlib's buffers, in bytes. Only a full collection frees zlib's object with its last buffer, so
 * large buffers would make those collections frequent. The maximum also guards against a peer's wrong length.
 */
const MIN_CHUNK = 64;
const MAX_CHUNK = 8 << 10;

export class Zstandard implements Compression {
  readonly #compressesOutgoing: boolean;
  /** The number of bytes that were compressed in this turn. */
  #spentBytes = 0;

  /** @param compressesOutgoing whether to compress sent messages; received ones are decompressed in any case */
  constructor(compressesOutgoing: boolean) {
    this.#compressesOutgoing = compressesOutgoing;
  }

  /** Returns the compressor for one link. It returns undefined for a message that is to be sent uncompressed. */
  packer(): Packer {
    const savings = new Savings();
    return (message) => {
      if (!this.#compressesOutgoing || message.length < MIN_MESSAGE_BYTES) return undefined;
      if (savings.consumeSkip() || !this.#trySpend(message.length)) return undefined;
      const chunkSize = Math.max(MIN_CHUNK, Math.min(Math.ceil(message.length / 8), MAX_CHUNK));
      const packed = zlib.zstdCompressSync(message, { chunkSize, params: COMPRESSING });
      savings.add(message.length, packed.length);
      return packed.length < message.length * (1 - MIN_SAVING) ? packed : undefined;
    };
  }

  /** Decompresses a message. Errors: MALFORMED_MESSAGE. @param length the announced length of the result */
  unpack(packed: Uint8Array, length: number): Uint8Array {
    let message: Uint8Array;
    try {
      // One more byte than the message has, so that zlib notices the end without a second buffer.
      const chunkSize = Math.max(MIN_CHUNK, Math.min(length + 1, MAX_CHUNK));
      message = zlib.zstdDecompressSync(packed, {
        chunkSize,
        maxOutputLength: Math.max(1, length),
        params: DECOMPRESSING,
      });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const reason = code === 'ERR_BUFFER_TOO_LARGE' ? `it is longer than the announced ${length} bytes` : code;
      throw new MerganserError('MALFORMED_MESSAGE', `a compressed message cannot be read: ${reason}`);
    }
    if (message.length === length) return message;
    throw new MerganserError('MALFORMED_MESSAGE', `a compressed message has ${message.length} of ${length} bytes`);
  }

  /** Counts bytes that will be compressed in this turn. Returns false if that would be too many. */
  #trySpend(bytes: number): boolean {
    if (this.#spentBytes + bytes > TURN_BYTES) return false;
    // The first message of a turn schedules the reset of the budget.
    if (this.#spentBytes === 0) setImmediate(() => (this.#spentBytes = 0));
    this.#spentBytes += bytes;
    return true;
  }
}

/** Measures whether compression pays on one link. */
class Savings {
  /** The number of messages since the last decision, and their sizes before and after compression. */
  #samples = 0;
  #plainBytes = 0;
  #packedBytes = 0;
  #skipsLeft = 0;

  /** Returns whether the next message is to be sent uncompressed, and counts it if so. */
  consumeSkip(): boolean {
    if (this.#skipsLeft === 0) return false;
    this.#skipsLeft--;
    return true;
  }

  add(plainBytes: number, packedBytes: number): void {
    this.#samples++;
    this.#plainBytes += plainBytes;
    this.#packedBytes += Math.min(packedBytes, plainBytes);
    if (this.#samples < SAMPLES) return;
    if (this.#packedBytes > this.#plainBytes * (1 - MIN_SAVING)) this.#skipsLeft = SKIP_COUNT;
    this.#samples = this.#plainBytes = this.#packedBytes = 0;
  }
}
