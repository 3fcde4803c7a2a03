/**
 * The compression codec of the simulator. It only omits zero bytes, which works even for the short messages of a
 * simulation. Each group of eight bytes is encoded as a bit mask of its non-zero bytes, followed by these bytes.
 *
 * Example: the bytes 5, 0, 0, 7, 0, 0, 0, 0 become three: the mask 0b1001, 5 and 7.
 */
import { MerganserError } from '../../base/error.js';
import type { Compression } from '../../sync/wire/compressed-message.js';
import { unpack as unpackIfCompressed } from '../../sync/wire/compressed-message.js';
import { DIGEST, HEARTBEAT, INQUIRY } from '../../sync/wire/message.js';

const GROUP_BYTES = 8;

/** The kinds of messages that even an idle cluster sends. */
export const PERIODIC: ReadonlySet<number | undefined> = new Set([HEARTBEAT, DIGEST, INQUIRY]);

export const CODEC: Compression = {
  // `packer` creates the compressor of a link, which returns undefined to leave a message uncompressed. Periodic
  // messages must stay uncompressed, because the simulator recognises them by their first byte.
  packer: () => (message) => (PERIODIC.has(message[0]) ? undefined : withoutZeros(message)),
  unpack(packed, length) {
    const message = new Uint8Array(length);
    let from = 0;
    for (let at = 0; at < length; at += GROUP_BYTES) {
      const nonZeroBits = packed[from++] ?? 0;
      for (let i = 0; i < GROUP_BYTES; i++) if ((nonZeroBits & (1 << i)) !== 0) message[at + i] = packed[from++] ?? 0;
    }
    if (from !== packed.length) throw new MerganserError('MALFORMED_MESSAGE', 'a compressed message cannot be read');
    return message;
  },
};

function withoutZeros(message: Uint8Array): Uint8Array {
  const packed: number[] = [];
  for (let at = 0; at < message.length; at += GROUP_BYTES) {
    const group = [...message.subarray(at, at + GROUP_BYTES)];
    let nonZeroBits = 0;
    for (const [i, byte] of group.entries()) if (byte !== 0) nonZeroBits |= 1 << i;
    packed.push(nonZeroBits, ...group.filter((byte) => byte !== 0));
  }
  return Uint8Array.from(packed);
}

/** Returns the uncompressed bytes of a message, whether it was sent compressed or not. */
export function plain(bytes: Uint8Array): Uint8Array {
  return unpackIfCompressed(bytes, CODEC);
}
