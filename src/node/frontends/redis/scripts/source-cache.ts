/** The sources of scripts by their SHA-1. Evicts the least recently used ones, but never the newest. */
import { unpooled } from '../../../runtime/unpooled.js';
import { SCRIPT_BYTES } from './interpreter.js';

export class SourceCache {
  readonly #maxBytes: number;
  /** The most recently used one last. */
  readonly #sources = new Map<string, Buffer>();
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get size(): number {
    return this.#sources.size;
  }

  get(hash: string): Buffer | undefined {
    return this.#sources.get(hash);
  }

  /** The script must not be cached yet. */
  add(hash: string, source: Buffer): void {
    // Copy the source into an allocation of its own, so that the cache does not keep a larger buffer in memory.
    this.#sources.set(hash, unpooled(Buffer.from(source)));
    this.#bytes += source.length + SCRIPT_BYTES;
    for (const [oldest, { length }] of this.#sources) {
      if (this.#bytes <= this.#maxBytes || oldest === hash) break;
      this.#bytes -= length + SCRIPT_BYTES;
      this.#sources.delete(oldest);
    }
  }

  noteUsed(hash: string, source: Buffer): void {
    this.#sources.delete(hash);
    this.#sources.set(hash, source);
  }

  clear(): void {
    this.#sources.clear();
    this.#bytes = 0;
  }
}
