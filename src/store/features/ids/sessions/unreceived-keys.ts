/**
 * The keys that a client has written at its former node, in writes that this node lacked when the client came. Only their
 * hashes are kept, because no budget counts this memory.
 */
import { hashText } from '../../../../base/hash.js';
import { MAX_UNRECEIVED_KEYS } from '../../../../base/limits.js';

export class UnreceivedKeys {
  /** Undefined if any key may be among them. A removed key leaves 0, which is no hash. */
  readonly #hashes: Uint32Array | undefined;

  /** @param keys what the client has sent; anything but a short list of keys stands for all keys */
  constructor(keys: unknown) {
    const isList = Array.isArray(keys) && keys.length <= MAX_UNRECEIVED_KEYS;
    if (isList && keys.every((key) => typeof key === 'string')) this.#hashes = Uint32Array.from(keys, hashOf);
  }

  mayHave(key: string): boolean {
    return this.#hashes?.includes(hashOf(key)) ?? true;
  }

  /** Returns whether the key was known to be among them. */
  delete(key: string): boolean {
    const at = this.#hashes?.indexOf(hashOf(key)) ?? -1;
    if (at >= 0) this.#hashes?.fill(0, at, at + 1);
    return at >= 0;
  }
}

function hashOf(key: string): number {
  return hashText(key) || 1;
}
