/**
 * Node.js allocates small buffers as views of a shared pool of 64 KiB. Retaining one
 * such buffer keeps the whole pool in memory, which can be a thousand times the size that a memory budget counts.
 */

/** Returns a buffer that is safe to retain: a copy if `bytes` is a view of a larger allocation, otherwise `bytes`. */
export function unpooled(bytes: Buffer): Buffer {
  if (bytes.length === bytes.buffer.byteLength) return bytes;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}
