/** The sources of scripts by their SHA-1. Evicts the least recently used ones, but never the newest. */
import { unpooled } from '../../../runtime/unpooled.js';
import { SCRIPT_BYTES, sha1 } from './interpreter.js';

/** Limits for passing scripts to the next primary. Clients send the others again. */
const MAX_PASSED_BYTES = 8 << 20;
const MAX_PASSED_SCRIPT_BYTES = 1 << 20;

export class SourceCache {
  readonly #maxBytes: number;
  /** The most recently used one last. */
  readonly #sources = new Map<string, Buffer>();
  /** The hash of one cached source of each length. */
  readonly #hashByLength = new Map<number, string>();
  #lastUsed = '';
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

  /** The SHA-1 of any source. Comparing it with a cached one is several times faster than hashing it. */
  hashOf(source: Buffer): string {
    const likely = this.#hashByLength.get(source.length);
    if (likely !== undefined && this.#sources.get(likely)?.equals(source) === true) return likely;
    return sha1(source);
  }

  /** The script must not be cached yet. */
  add(hash: string, source: Buffer): void {
    // Copy the source into an allocation of its own, so that the cache does not keep a larger buffer in memory.
    this.#sources.set(hash, unpooled(Buffer.from(source)));
    this.#hashByLength.set(source.length, hash);
    this.#lastUsed = hash;
    this.#bytes += source.length + SCRIPT_BYTES;
    for (const [oldest, { length }] of this.#sources) {
      if (this.#bytes <= this.#maxBytes || oldest === hash) break;
      this.#bytes -= length + SCRIPT_BYTES;
      this.#sources.delete(oldest);
      if (this.#hashByLength.get(length) === oldest) this.#hashByLength.delete(length);
    }
  }

  /** The most recently used scripts, for the next primary. */
  newest(): Buffer[] {
    let bytes = 0;
    return [...this.#sources.values()]
      .reverse()
      .filter(({ length }) => length <= MAX_PASSED_SCRIPT_BYTES && (bytes += length + SCRIPT_BYTES) <= MAX_PASSED_BYTES)
      .reverse();
  }

  /** Adds a script that the previous primary has checked. */
  adopt(source: Uint8Array): void {
    const hash = sha1(source);
    if (!this.#sources.has(hash)) this.add(hash, Buffer.from(source));
  }

  noteUsed(hash: string, source: Buffer): void {
    if (hash === this.#lastUsed) return;
    this.#lastUsed = hash;
    this.#sources.delete(hash);
    this.#sources.set(hash, source);
  }

  clear(): void {
    this.#sources.clear();
    this.#hashByLength.clear();
    this.#bytes = 0;
  }
}
