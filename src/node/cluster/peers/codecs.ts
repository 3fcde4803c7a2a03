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

/** The types of Node.js 20 lack these members of `node:zlib`. */
interface ZstdApi {
  readonly constants: Readonly<Record<'ZSTD_c_compressionLevel' | 'ZSTD_d_windowLogMax', number>>;
  zstdCompressSync(bytes: Uint8Array, options: object): Uint8Array;
  zstdDecompressSync(bytes: Uint8Array, options: object): Uint8Array;
}

const LEVEL = 1;
/** The decoder allocates the window that a message names. Level 1 needs 2^19 bytes. */
const MAX_WINDOW_BITS = 22;
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
const api = zlib as unknown as ZstdApi;

export const DEFLATE: Codec = {
  compress: (message, chunkSize) => zlib.deflateRawSync(message, { level: LEVEL, chunkSize }),
  decompress: (packed, chunkSize, maxOutputLength) => zlib.inflateRawSync(packed, { chunkSize, maxOutputLength }),
};

/** The binding is young, so it is used only from the version on with which its memory was measured. */
export const HAS_ZSTD: boolean = 'zstdCompressSync' in zlib && (major === 24 ? minor >= 16 : major >= 26);

export const ZSTANDARD: Codec = {
  compress: (message, chunkSize) =>
    api.zstdCompressSync(message, { chunkSize, params: { [api.constants.ZSTD_c_compressionLevel]: LEVEL } }),
  decompress(packed, chunkSize, maxOutputLength) {
    const params = { [api.constants.ZSTD_d_windowLogMax]: MAX_WINDOW_BITS };
    return api.zstdDecompressSync(packed, { chunkSize, maxOutputLength, params });
  },
};
