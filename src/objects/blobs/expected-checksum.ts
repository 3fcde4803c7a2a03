/**
 * Verifies the bytes of an object against the checksum that its backing store, such as S3, has reported.
 *
 * An object that was uploaded in parts can have a *composite* checksum, written `VALUE-N`: the checksum of the
 * checksums of its N parts. Computing it requires the part boundaries, so the part sizes are requested from the store.
 *
 * For a composite checksum, the outcomes are:
 *
 *   the part sizes add up to the object's size         compare the checksums
 *   they are unusable, and the object's size is wrong  damaged
 *   they are unusable for another reason               unknown
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Checksum } from './checksums.js';
import type { Blob } from '../slices/slice.js';

/** The most bytes that are hashed in one turn of the event loop. With MD5, they take half a millisecond. */
const HASHED_AT_ONCE = 256 << 10;
/** The most part sizes that are requested in one batch. The reader of the object waits for each batch. */
const PARTS_AT_ONCE = 256;
/** The minimum size that S3 requires of each part but the last. */
export const MIN_PART_BYTES: number = 5 << 20;

/**
 * Returns the sizes of `count` consecutive parts of an object; undefined if the store does not report them.
 * @param first the number of the first wanted part, counted from 1
 */
export type PartSizes = (first: number, count: number) => Promise<readonly number[] | undefined>;

/** Requests the size of an object again; undefined if the store no longer has this version. */
export type StoredSize = () => Promise<number | undefined>;

export interface ExpectedChecksum {
  /** Adds the next bytes. Await each call before making the next one. */
  update(bytes: Buffer): Promise<void>;
  /** Whether the bytes match; undefined if the part sizes proved unusable. Call it once, after the last `update`. */
  matches(): Promise<boolean | undefined>;
}

/** The verifier for an object that is known to be damaged before any byte is hashed. */
const NO_MATCH: ExpectedChecksum = { update: () => Promise.resolve(), matches: () => Promise.resolve(false) };

/**
 * Creates a verifier for an object. It uses `md5`, the plain MD5 of all bytes, if that is known, and otherwise
 * `checksum`, which may be composite. Returns undefined if the object has neither, or the checksum cannot be computed.
 */
export async function expectChecksum(
  { size, md5, checksum }: Pick<Blob, 'size' | 'md5' | 'checksum'>,
  partSizes: PartSizes,
  storedSize: StoredSize,
): Promise<ExpectedChecksum | undefined> {
  if (md5 !== undefined) return createVerifier(newMd5(), md5, 'hex');
  if (checksum === undefined) return undefined;
  const { ALGORITHMS, CompositeChecksum } = await import('./checksums.js');
  const create = checksum.algorithm === 'md5' ? newMd5 : ALGORITHMS[checksum.algorithm];
  if (create === undefined) return undefined;
  const [value = '', partCount] = checksum.value.split('-');
  if (partCount === undefined) return createVerifier(create(), value, 'base64');
  const parts = new Parts(Number(partCount), size, partSizes);
  // Part sizes can seem unusable because `size` itself is wrong: the object has lost or gained bytes in transit. To
  // find out, request the size again. If the store gives no size, trust the parts: a contradiction counts as damage.
  const isSizeWrong = async (): Promise<boolean> => {
    const stored = await storedSize().catch(() => undefined);
    return stored === undefined ? parts.contradictSize : stored !== size;
  };
  await parts.loadUpTo(0);
  if (!parts.areUsable) return (await isSizeWrong()) ? NO_MATCH : undefined;
  // `CompositeChecksum` shares the array `parts.sizes`, which `loadUpTo` extends ahead of the hashed bytes.
  const composite = createVerifier(new CompositeChecksum(create, parts.sizes), value, 'base64');
  let receivedBytes = 0;
  return {
    update: async (bytes) => {
      receivedBytes += bytes.length;
      await parts.loadUpTo(receivedBytes);
      if (parts.areUsable) await composite.update(bytes);
    },
    matches: async () => {
      await parts.loadUpTo(receivedBytes);
      if (parts.areUsable) return composite.matches();
      return (await isSizeWrong()) ? false : undefined;
    },
  };
}

/** The sizes of the parts of an object. They are requested as its bytes arrive, because there can be 10,000. */
class Parts {
  readonly sizes: number[] = [];
  /** Becomes false for good once part sizes are missing, or contradict the size of the object. */
  areUsable: boolean;
  /** Whether the number or the sizes of the parts do not fit the size of the object. */
  contradictSize: boolean;
  readonly #count: number;
  readonly #objectSize: number;
  readonly #request: PartSizes;
  /** The sum of `sizes`. */
  #knownBytes = 0;

  constructor(count: number, objectSize: number, request: PartSizes) {
    this.#count = count;
    this.#objectSize = objectSize;
    this.#request = request;
    // Distrust a large part count that is impossible for the object's size, so that a small object cannot cause
    // thousands of requests.
    this.areUsable = count <= PARTS_AT_ONCE || (count - 1) * MIN_PART_BYTES <= objectSize;
    this.contradictSize = !this.areUsable;
  }

  /** Requests the sizes of all parts that begin at or before this byte offset. Check `areUsable` afterwards. */
  async loadUpTo(offset: number): Promise<void> {
    while (this.areUsable && this.sizes.length < this.#count && this.#knownBytes <= offset) {
      const wanted = Math.min(PARTS_AT_ONCE, this.#count - this.sizes.length);
      // Treat an error as "sizes unknown", because it must not fail a read of bytes that have arrived already.
      const sizes = (await this.#request(this.sizes.length + 1, wanted).catch(() => undefined)) ?? [];
      this.sizes.push(...sizes);
      for (const size of sizes) this.#knownBytes += size;
      // Check the sum, because a server may ignore the part number, or report the sizes of its internal storage format.
      const isComplete = this.sizes.length === this.#count;
      const fits = isComplete ? this.#knownBytes === this.#objectSize : this.#knownBytes <= this.#objectSize;
      this.areUsable = sizes.length === wanted && fits;
      this.contradictSize = !fits;
    }
  }
}

function newMd5(): Checksum {
  return createHash('md5');
}

function createVerifier(checksum: Checksum, value: string, encoding: 'hex' | 'base64'): ExpectedChecksum {
  return {
    update: (bytes) => hashInTurns(checksum, bytes),
    matches: async () => Buffer.from(await checksum.digest()).toString(encoding) === value,
  };
}

/** Hashes a large buffer in several turns of the event loop, so that the node can send and write bytes meanwhile. */
export async function hashInTurns(hash: Pick<Checksum, 'update'>, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length; at += HASHED_AT_ONCE) {
    if (bytes.length > HASHED_AT_ONCE) await nextTurn();
    hash.update(bytes.subarray(at, at + HASHED_AT_ONCE));
  }
}
