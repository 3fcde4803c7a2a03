/** Compares bytes with the checksum that a backing store has named for them. */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Checksum } from './checksums.js';
import type { Blob } from './slices/slice.js';

/** The most bytes that are hashed in one turn of the event loop. With MD5, they take half a millisecond. */
const HASHED_AT_ONCE = 256 << 10;
/** The most parts of which the sizes are requested together. A reader waits for them. */
const PARTS_AT_ONCE = 256;
/** The limit of S3 for each part but the last. */
export const MIN_PART_BYTES: number = 5 << 20;

/**
 * Returns the sizes of some of the parts in which an object was uploaded; undefined if the store does not tell them.
 * @param first the number of a part, from 1
 */
export type PartSizes = (first: number, count: number) => Promise<readonly number[] | undefined>;

/** Requests the size of an object again; undefined if the store no longer has this version. */
export type StoredSize = () => Promise<number | undefined>;

export interface ExpectedChecksum {
  /** Adds the next bytes. The previous call must have ended. */
  update(bytes: Buffer): Promise<void>;
  /** Whether the bytes have the checksum; undefined if it could not be computed after all. Can be called once. */
  matches(): Promise<boolean | undefined>;
}

const NO_MATCH: ExpectedChecksum = { update: () => Promise.resolve(), matches: () => Promise.resolve(false) };

/** Undefined if there is no checksum, or it cannot be computed. */
export async function expectChecksum(
  { size, md5, checksum }: Pick<Blob, 'size' | 'md5' | 'checksum'>,
  partSizes: PartSizes,
  storedSize: StoredSize,
): Promise<ExpectedChecksum | undefined> {
  if (md5 !== undefined) return expecting(newMd5(), md5, 'hex');
  if (checksum === undefined) return undefined;
  const { ALGORITHMS, CompositeChecksum } = await import('./checksums.js');
  const create = checksum.algorithm === 'md5' ? newMd5 : ALGORITHMS[checksum.algorithm];
  if (create === undefined) return undefined;
  const [value = '', count] = checksum.value.split('-');
  if (count === undefined) return expecting(create(), value, 'base64');
  const parts = new Parts(Number(count), size, partSizes);
  // Parts that do not fit the size can mean that the object has lost or gained bytes on the way.
  const isSizeWrong = async (): Promise<boolean> => {
    const stored = await storedSize().catch(() => undefined);
    return stored === undefined ? parts.contradictSize : stored !== size;
  };
  if (!(await parts.cover(0))) return (await isSizeWrong()) ? NO_MATCH : undefined;
  const composite = expecting(new CompositeChecksum(create, parts.sizes), value, 'base64');
  let length = 0;
  return {
    update: async (bytes) => {
      length += bytes.length;
      if (await parts.cover(length)) await composite.update(bytes);
    },
    matches: async () => {
      if (await parts.cover(length)) return composite.matches();
      return (await isSizeWrong()) ? false : undefined;
    },
  };
}

/** The sizes of the parts of an object. They are requested as its bytes arrive, because there can be 10,000. */
class Parts {
  readonly sizes: number[] = [];
  /** Whether the number or the sizes of the parts do not fit the size of the object. */
  contradictSize: boolean;
  readonly #count: number;
  readonly #objectSize: number;
  readonly #request: PartSizes;
  /** The sum of `sizes`. */
  #knownBytes = 0;
  #isUsable: boolean;

  constructor(count: number, objectSize: number, request: PartSizes) {
    this.#count = count;
    this.#objectSize = objectSize;
    this.#request = request;
    // A small object must not cause thousands of requests.
    this.#isUsable = count <= PARTS_AT_ONCE || (count - 1) * MIN_PART_BYTES <= objectSize;
    this.contradictSize = !this.#isUsable;
  }

  /** Requests the sizes of all parts that begin up to this offset. Returns false if they are unknown, or wrong. */
  async cover(offset: number): Promise<boolean> {
    while (this.#isUsable && this.sizes.length < this.#count && this.#knownBytes <= offset) {
      const wanted = Math.min(PARTS_AT_ONCE, this.#count - this.sizes.length);
      // A store that fails must not keep clients from bytes that have arrived.
      const sizes = (await this.#request(this.sizes.length + 1, wanted).catch(() => undefined)) ?? [];
      this.sizes.push(...sizes);
      for (const size of sizes) this.#knownBytes += size;
      // A server may ignore the number of a part, or name the sizes in which it stores the parts.
      const isComplete = this.sizes.length === this.#count;
      const fits = isComplete ? this.#knownBytes === this.#objectSize : this.#knownBytes <= this.#objectSize;
      this.#isUsable = sizes.length === wanted && fits;
      this.contradictSize = !fits;
    }
    return this.#isUsable;
  }
}

function newMd5(): Checksum {
  return createHash('md5');
}

function expecting(checksum: Checksum, value: string, encoding: 'hex' | 'base64'): ExpectedChecksum {
  return {
    update: (bytes) => hashInTurns(checksum, bytes),
    matches: async () => Buffer.from(await checksum.digest()).toString(encoding) === value,
  };
}

/** Hashes a slice in several turns of the event loop, so that the node can send and write bytes meanwhile. */
export async function hashInTurns(hash: Pick<Checksum, 'update'>, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length; at += HASHED_AT_ONCE) {
    if (bytes.length > HASHED_AT_ONCE) await nextTurn();
    hash.update(bytes.subarray(at, at + HASHED_AT_ONCE));
  }
}
