/**
 * Computes the checksums that S3 knows. The checksum of an object that was uploaded in parts can be *composite*: the
 * checksum of the checksums of its parts, followed by `-` and their number.
 *
 * A node imports this module lazily, because the CRC library takes time to load.
 */
import { createHash } from 'node:crypto';
import { Crc32, Crc32c, Crc64Nvme } from '@aws-sdk/checksums/crc';

export interface Checksum {
  update(bytes: Uint8Array): unknown;
  digest(): Uint8Array | Promise<Uint8Array>;
}

/** The algorithms of the headers `x-amz-checksum-NAME`. */
export const ALGORITHMS: Readonly<Record<string, () => Checksum>> = {
  crc32: () => new Crc32(),
  crc32c: () => new Crc32c(),
  crc64nvme: () => new Crc64Nvme(),
  sha1: () => createHash('sha1'),
  sha256: () => createHash('sha256'),
};

/** Computes a composite checksum, without the number of parts, from bytes that arrive in pieces of any length. */
export class CompositeChecksum implements Checksum {
  readonly #create: () => Checksum;
  readonly #partSizes: readonly number[];
  /** The digests of the completed parts. */
  readonly #finished: ReturnType<Checksum['digest']>[] = [];
  /** The running checksum of the current part. */
  #part: Checksum;
  /** The number of bytes that `#part` has received. */
  #length = 0;

  /** @param partSizes the caller may append to this array, but must add each size before the part's first byte */
  constructor(create: () => Checksum, partSizes: readonly number[]) {
    this.#create = create;
    this.#partSizes = partSizes;
    this.#part = create();
  }

  update(bytes: Uint8Array): void {
    for (let at = 0; ;) {
      // Treat surplus bytes after the last part as one more part, so that they cause a checksum mismatch.
      const missing = (this.#partSizes[this.#finished.length] ?? Infinity) - this.#length;
      const piece = bytes.subarray(at, at + missing);
      this.#part.update(piece);
      this.#length += piece.length;
      at += piece.length;
      if (piece.length < missing) return;
      this.#finished.push(this.#part.digest());
      this.#part = this.#create();
      this.#length = 0;
    }
  }

  async digest(): Promise<Uint8Array> {
    const joined = this.#create();
    for (const digest of this.#finished) joined.update(await digest);
    if (this.#length > 0) joined.update(await this.#part.digest());
    return joined.digest();
  }
}
