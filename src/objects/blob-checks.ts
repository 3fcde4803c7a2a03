/**
 * Verifies blobs that may come from a backing store while clients read them. A reader passes on the last bytes of a
 * slice only after its check (body.ts), so an answer with a wrong byte never arrives as a whole.
 *
 * Each reader compares each of its slices with a CRC, because a slice can be evicted at any time and arrive again with
 * other bytes. The CRCs have two origins:
 *
 *   the cluster has written the blob      its record has them, so every range is verified
 *   the store has described the blob      its checksum covers all bytes, so only readers of the whole blob can verify
 *                                         it. They share one hash, which the fastest reader continues, and note the CRC
 *                                         of each hashed slice. If the checksum matches, these CRCs serve all readers
 *
 * The reader of a range without such CRCs first reads the slices that the hash lacks, unless the blob is too large.
 * One such reader does so at a time, and the others wait for it.
 *
 * Cost: each byte is hashed once. A slice needs its CRC for the disk and for other nodes anyway (slices/slice.ts).
 */
import { onAbort } from '../base/abort.js';
import { MerganserError } from '../base/error.js';
import { expectChecksum, type ExpectedChecksum, type PartSizes, type StoredSize } from './expected-checksum.js';
import { type Blob, crcOf, sliceCount, sliceName } from './slices/slice.js';

/** The node forgets all results when they cover more slices than this, and then hashes the blobs again. */
const MAX_SLICES = 100_000;

/** Verifies a complete slice. A reader must call it for its slices in their order. Errors: BAD_CHECKSUM. */
export type SliceCheck = (index: number, bytes: Buffer) => Promise<void>;

/** What a check needs from the backing store and the cache. */
export interface BlobOrigin {
  readonly partSizes: PartSizes;
  readonly storedSize: StoredSize;
  /** The largest blob that is read completely to verify a range of it. */
  readonly maxVerifiedBytes: number;
  /** Aborted when the reader leaves. */
  readonly signal: AbortSignal;
  /** Reads the blob from a slice on, and passes each slice to `check`. */
  readFrom(index: number, check: SliceCheck): AsyncIterable<unknown>;
  /** Removes a damaged blob from this node. @param mayRecordBeWrong whether the store may have named a wrong checksum */
  discard(mayRecordBeWrong: boolean): Promise<void>;
}

/** The comparison of one blob with the checksum from the store, which its readers share. */
interface Comparison {
  /** Those of the slices that readers have passed to the hash. */
  readonly crcs: number[];
  /** Resolves when these slices are hashed. Undefined before the first slice and after the last one. */
  hashed: Promise<ExpectedChecksum | undefined> | undefined;
  /** Set while the reader of a range reads the remaining slices. Rejects with its error, unless it has left. */
  reading?: Promise<void> | undefined;
  state: 'running' | 'correct' | 'damaged' | 'impossible';
}

export class BlobChecks {
  /** By the id of the blob. */
  readonly #comparisons = new Map<string, Comparison>();
  /** The ids of the blobs that have failed a check. */
  readonly #damaged = new Set<string>();
  /** The number of slices in both collections. */
  #sliceCount = 0;
  /** The copies of first slices that have passed a check. */
  readonly #correct = new WeakSet<Buffer>();

  /** Whether this copy of the first slice of a blob needs no check. */
  isCorrect(blob: Blob, bytes: Buffer): boolean {
    return this.#correct.has(bytes) || this.#isImpossible(blob);
  }

  /** Whether a blob has failed a check. Other nodes may then have cached the same wrong bytes. */
  wasDamaged({ id }: Blob): boolean {
    return this.#damaged.has(id);
  }

  /**
   * The check for one reader of a blob; undefined if its bytes cannot be verified.
   * @param readsAllSlices whether the reader needs bytes of each slice
   */
  checkFor(blob: Blob, readsAllSlices: boolean, origin: BlobOrigin): SliceCheck | undefined {
    const known = this.#comparisons.get(blob.id);
    const crcs = blob.crcs ?? (known?.state === 'correct' ? known.crcs : undefined);
    if (crcs !== undefined)
      return async (index, bytes) => {
        if (crcOf(sliceName(blob.id, index), bytes) !== crcs[index]) await this.#reject(blob, origin, false);
        if (index === 0) this.#correct.add(bytes);
      };
    if (this.#isImpossible(blob) || !(readsAllSlices || blob.size <= origin.maxVerifiedBytes)) return undefined;
    const comparison = known ?? { crcs: [], hashed: undefined, state: 'running' };
    if (known === undefined) {
      this.#makeRoom(sliceCount(blob));
      this.#comparisons.set(blob.id, comparison);
    }
    const compare: SliceCheck = (index, bytes) => this.#compare(blob, comparison, origin, index, bytes);
    if (readsAllSlices) return compare;
    return async (index, bytes) => {
      while (comparison.state === 'running' && comparison.crcs.length < sliceCount(blob)) {
        comparison.reading ??= readRest(comparison, origin, compare).finally(() => (comparison.reading = undefined));
        await waitUnlessAborted(comparison.reading, origin.signal);
      }
      await compare(index, bytes);
    };
  }

  #isImpossible({ id, md5, checksum }: Blob): boolean {
    return (md5 ?? checksum) === undefined || this.#comparisons.get(id)?.state === 'impossible';
  }

  async #compare(blob: Blob, comparison: Comparison, origin: BlobOrigin, index: number, bytes: Buffer): Promise<void> {
    const { crcs } = comparison;
    const crc = crcOf(sliceName(blob.id, index), bytes);
    if (index === crcs.length && comparison.state === 'running') {
      crcs.push(crc);
      comparison.hashed = this.#hash(blob, comparison, origin, bytes);
    }
    await comparison.hashed;
    if (comparison.state === 'impossible') return;
    // With two different copies of a slice, either can be the wrong one.
    if (crc !== crcs[index] && comparison.state === 'running') comparison.state = 'damaged';
    if (comparison.state === 'damaged') this.#forget(blob, comparison);
    if (comparison.state === 'damaged' || crc !== crcs[index])
      await this.#reject(blob, origin, comparison.state === 'damaged');
    if (index === 0 && comparison.state === 'correct') this.#correct.add(bytes);
  }

  /** Hashes the slice with the last CRC after the earlier ones. Ends the comparison if it is the last of the blob. */
  async #hash(
    blob: Blob,
    comparison: Comparison,
    { partSizes, storedSize }: BlobOrigin,
    bytes: Buffer,
  ): Promise<ExpectedChecksum | undefined> {
    const isLast = comparison.crcs.length === sliceCount(blob);
    const expected = await (comparison.hashed ?? expectChecksum(blob, partSizes, storedSize));
    if (expected === undefined) {
      comparison.state = 'impossible';
      return undefined;
    }
    await expected.update(bytes);
    if (!isLast) return expected;
    const isMatch = await expected.matches();
    const result = isMatch === true ? 'correct' : 'damaged';
    if (comparison.state === 'running') comparison.state = isMatch === undefined ? 'impossible' : result;
    comparison.hashed = undefined;
    return undefined;
  }

  /** Later readers begin another comparison. */
  #forget({ id }: Blob, comparison: Comparison): void {
    if (this.#comparisons.get(id) === comparison) this.#comparisons.delete(id);
  }

  async #reject({ id }: Blob, origin: BlobOrigin, mayRecordBeWrong: boolean): Promise<never> {
    this.#makeRoom(1);
    this.#damaged.add(id);
    await origin.discard(mayRecordBeWrong);
    throw new MerganserError(
      'BAD_CHECKSUM',
      'the backing store sent bytes that do not match the checksum of the object',
    );
  }

  #makeRoom(slices: number): void {
    this.#sliceCount += slices;
    if (this.#sliceCount <= MAX_SLICES) return;
    this.#comparisons.clear();
    this.#damaged.clear();
    this.#sliceCount = slices;
  }
}

/** Passes the slices that a comparison lacks to `compare`. Ends early if the reader leaves; another one continues. */
async function readRest(comparison: Comparison, origin: BlobOrigin, compare: SliceCheck): Promise<void> {
  try {
    for await (const _ of origin.readFrom(comparison.crcs.length, compare)) if (comparison.state !== 'running') return;
  } catch (error) {
    if (!origin.signal.aborted) throw error;
  }
}

/** Errors: that of `work`, and the reason of the signal. */
async function waitUnlessAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  let removeAbortListener: (() => void) | undefined;
  const aborted = new Promise<void>((resolve) => (removeAbortListener = onAbort(signal, resolve)));
  await Promise.race([work, aborted]).finally(removeAbortListener);
  signal.throwIfAborted();
}
