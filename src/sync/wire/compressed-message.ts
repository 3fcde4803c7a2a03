/**
 * Compresses and decompresses the messages between nodes of different regions.
 *
 *   ZSTD   length of the original message, the message in Zstandard (RFC 8878)
 *
 * It contains exactly one message of another kind, so order and sequence numbers are unaffected. The
 * node provides the algorithm and decides whether compression pays (node/cluster/peers/zstandard.ts). The length is checked
 * before decompression, which never produces more than that, so a decompression bomb only ends its sender's link.
 */
import { joinBytes } from '../../base/byte-array.js';
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_PEER_MESSAGE_BYTES } from '../../base/limits.js';
import { ZSTD } from './message.js';

/** Compresses the messages of one link, in order. Returns undefined if compression does not pay. */
export type Packer = (message: Uint8Array) => Uint8Array | undefined;

/** A compression algorithm. */
export interface Compression {
  /** Creates the compressor for one link. */
  packer(): Packer;
  /**
   * Decompresses to exactly `length` bytes and never produces more. Errors: MALFORMED_MESSAGE if the length does not
   * match.
   */
  unpack(packed: Uint8Array, length: number): Uint8Array;
}

/** Compresses a message if that pays. */
export function pack(message: Uint8Array, packer: Packer): Uint8Array {
  const packed = packer(message);
  if (packed === undefined) return message;
  const w = new Writer();
  w.byte(ZSTD);
  w.uint(message.length);
  return joinBytes([w.finish(), packed]);
}

/** Decompresses a message if necessary. Errors: MESSAGE_TOO_LARGE, MALFORMED_MESSAGE. */
export function unpack(bytes: Uint8Array, compression: Compression | undefined): Uint8Array {
  if (compression === undefined || bytes[0] !== ZSTD) return bytes;
  const r = new Reader(bytes);
  // Skip the kind.
  r.byte();
  const length = r.uint();
  if (length > MAX_PEER_MESSAGE_BYTES) {
    throw new MerganserError(
      'MESSAGE_TOO_LARGE',
      `a compressed message of ${length} bytes; the limit is ${MAX_PEER_MESSAGE_BYTES}`,
    );
  }
  const message = compression.unpack(r.rest(), length);
  if (message[0] === ZSTD) throw new MerganserError('MALFORMED_MESSAGE', 'a message is compressed twice');
  return message;
}
