/**
 * Compares blobs from a backing store with their MD5 while clients read them. A reader receives the last bytes of a
 * blob only if all match, so an object with a wrong byte never arrives as a whole.
 *
 * The slices of a blob can arrive at different times, from the store and from other nodes, and may be wrong until then.
 * So the bytes are hashed on their way to the readers. Concurrent readers share one hash, which the fastest reader
 * continues. A blob that has passed is remembered as correct, and later readers skip the check. That requires that the
 * hashed bytes are the stored ones: a reader can hold a slice that was evicted, and has arrived again with other bytes.
 *
 * Limit: if a slice is evicted and arrives again, two kinds of readers receive it unchecked: those that are behind the
 * shared hash, and those that began while the blob was known to be correct.
 *
 * Cost: each byte is hashed once, until a slice of the blob arrives again.
 */
import { createHash, type Hash } from 'node:crypto';
import { MerganserError } from '../base/error.js';
import { type Blob, blobIdOf, SLICE_BYTES, sliceIndexOf } from './slices/slice.js';

/** The most blobs that are known to be correct. */
const MAX_CORRECT = 100_000;

/** The hash of one blob, which its concurrent readers share. */
interface Check {
  /** Created after the first bytes were passed on, so that they do not wait for that. */
  hash?: Hash;
  /** The number of bytes that were hashed. */
  position: number;
  readers: number;
  /** The memory of each slice that was hashed or has arrived, by index. Weak, so that evicted slices are freed. */
  readonly copies: Map<number, { readonly buffer: WeakRef<ArrayBufferLike>; readonly start: number }>;
  /** Whether a slice had several copies. The result then says nothing about the stored bytes. */
  isOutdated: boolean;
  /** Undefined until all bytes were hashed. */
  isCorrect: boolean | undefined;
}

export class BlobChecks {
  readonly #correct = new Set<string>();
  readonly #running = new Map<string, Check>();

  /** Whether the bytes of a blob need no check. */
  isCorrect({ id, md5 }: Blob): boolean {
    return md5 === undefined || this.#correct.has(id);
  }

  noteCorrect(id: string): void {
    if (this.#correct.size >= MAX_CORRECT) this.#correct.clear();
    this.#correct.add(id);
  }

  /** Must be called before a reader begins with a blob whose slices must arrive again. */
  noteMissing({ id }: Blob): void {
    this.#correct.delete(id);
  }

  /** Must be called when a slice has arrived from the store or another node, before readers receive its last bytes. */
  noteArrival(name: string, bytes: Uint8Array): void {
    const id = blobIdOf(name);
    this.#correct.delete(id);
    const check = this.#running.get(id);
    if (check !== undefined) noteCopy(check, SLICE_BYTES * sliceIndexOf(name), bytes);
  }

  /** Must be called in place of `noteArrival` if the slice is not stored, because the node has another copy. */
  noteSecondCopy(name: string): void {
    const check = this.#running.get(blobIdOf(name));
    if (check !== undefined) check.isOutdated = true;
  }

  /**
   * Passes on the bytes of whole blobs, and checks each blob before its last chunk. Errors: BAD_CHECKSUM.
   * @param bytes those of all blobs, in order. No chunk crosses the border between two slices
   * @param discard called with a blob that is damaged
   */
  async *check(
    blobs: readonly Blob[],
    bytes: AsyncIterable<Uint8Array>,
    discard: (blob: Blob) => Promise<void>,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const rest = blobs.filter(({ size }) => size > 0)[Symbol.iterator]();
    let blob = rest.next().value;
    let check = this.#join(blob);
    // The check of the next blob begins early, because its first slice is read ahead.
    let nextBlob = rest.next().value;
    let nextCheck = this.#join(nextBlob);
    /** This reader's position within `blob`. */
    let position = 0;
    try {
      for await (const chunk of bytes) {
        // Only the last chunk must wait for the hash.
        const isLast = position + chunk.length === blob?.size;
        if (!isLast) yield chunk;
        // Hashes only the bytes that no faster reader has hashed.
        if (check !== undefined && check.position < position + chunk.length) {
          noteCopy(check, position, chunk);
          (check.hash ??= createHash('md5')).update(chunk.subarray(check.position - position));
          check.position = position + chunk.length;
        }
        position += chunk.length;
        if (blob !== undefined && isLast) {
          if (check !== undefined && !this.#finish(blob, check)) {
            await discard(blob);
            const message = `the backing store sent other bytes than those with the MD5 ${blob.md5}`;
            throw new MerganserError('BAD_CHECKSUM', message);
          }
          this.#leave(blob, check);
          [blob, check] = [nextBlob, nextCheck];
          nextBlob = rest.next().value;
          nextCheck = this.#join(nextBlob);
          position = 0;
          yield chunk;
        }
      }
    } finally {
      this.#leave(blob, check);
      this.#leave(nextBlob, nextCheck);
    }
  }

  /** Adds a reader to the check of a blob. Returns undefined if there is nothing to check. */
  #join(blob: Blob | undefined): Check | undefined {
    if (blob === undefined || this.isCorrect(blob)) return undefined;
    let check = this.#running.get(blob.id);
    if (check === undefined) {
      check = { position: 0, readers: 0, copies: new Map(), isOutdated: false, isCorrect: undefined };
      this.#running.set(blob.id, check);
    }
    check.readers++;
    return check;
  }

  #leave(blob: Blob | undefined, check: Check | undefined): void {
    if (blob !== undefined && check !== undefined && --check.readers === 0) this.#end(blob.id, check);
  }

  /** Later readers begin another check. */
  #end(id: string, check: Check): void {
    if (this.#running.get(id) === check) this.#running.delete(id);
  }

  /** Called when a reader has reached the end of a blob. Returns whether the MD5 matches. */
  #finish({ id, md5 }: Blob, check: Check): boolean {
    if (check.isCorrect === undefined) {
      check.isCorrect = check.hash?.digest('hex') === md5;
      if (check.isCorrect && !check.isOutdated) this.noteCorrect(id);
      this.#end(id, check);
    }
    return check.isCorrect;
  }
}

/** Outdates a check that has met another copy of the slice with these bytes. @param position theirs in the blob */
function noteCopy(check: Check, position: number, { buffer, byteOffset }: Uint8Array): void {
  const index = Math.floor(position / SLICE_BYTES);
  const start = byteOffset - (position % SLICE_BYTES);
  const known = check.copies.get(index);
  if (known === undefined) check.copies.set(index, { buffer: new WeakRef(buffer), start });
  else if (known.buffer.deref() !== buffer || known.start !== start) check.isOutdated = true;
}
