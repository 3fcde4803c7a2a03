/**
 * Node.js cuts small buffers out of pools, of 8 KiB in Node.js 20 and 64 KiB in Node.js 26. One kept buffer keeps its
 * whole pool, so many of them can take a thousand times the memory that a budget counts for them.
 */

/** The bytes in memory of their own. Copies them only if they are part of a larger buffer. */
export function unpooled(bytes: Buffer): Buffer {
  if (bytes.length === bytes.buffer.byteLength) return bytes;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}
