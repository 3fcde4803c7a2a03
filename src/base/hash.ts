/** Non-cryptographic 32-bit hashes, the same on every machine. Used for digests and to distribute items evenly. */

/** Mixes 32 bits so that every output bit depends on every input bit (finaliser of MurmurHash3, public domain). */
export function mix(hash: number): number {
  let h = hash;
  h ^= h >>> 16;
  h = Math.imul(h, 0x85ebca6b);
  h ^= h >>> 13;
  h = Math.imul(h, 0xc2b2ae35);
  return h ^ (h >>> 16);
}

/** Hashes a text (FNV-1a). Similar texts have similar hashes; pass the result to `mix` if that matters. */
export function hashText(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
