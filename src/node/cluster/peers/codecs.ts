/**
 * The algorithms that compress messages between regions, each at level 1. Zstandard takes less than half the time of
 * deflate for a long frame, and its result is about a quarter shorter.
 */
import zlib from 'node:zlib';

export interface Codec {
  /** @param chunkSize the size of the buffers for the result */
  compress(message: Uint8Array, chunkSize: number): Uint8Array;
  /** Throws ERR_BUFFER_TOO_LARGE beyond `maxOutputLength`. Truncated input may give a shorter result. */
  decompress(packed: Uint8Array, chunkSize: number, maxOutputLength: number): Uint8Array;
}

const LEVEL = 1;
/** The decoder allocates the window that a message names. Level 1 needs 2^19 bytes. */
const MAX_WINDOW_BITS = 22;

export const DEFLATE: Codec = {
  compress: (message, chunkSize) => zlib.deflateRawSync(message, { level: LEVEL, chunkSize }),
  decompress: (packed, chunkSize, maxOutputLength) => zlib.inflateRawSync(packed, { chunkSize, maxOutputLength }),
};

export const ZSTANDARD: Codec = {
  compress: (message, chunkSize) =>
    zlib.zstdCompressSync(message, { chunkSize, params: { [zlib.constants.ZSTD_c_compressionLevel]: LEVEL } }),
  decompress(packed, chunkSize, maxOutputLength) {
    const params = { [zlib.constants.ZSTD_d_windowLogMax]: MAX_WINDOW_BITS };
    return zlib.zstdDecompressSync(packed, { chunkSize, maxOutputLength, params });
  },
};
