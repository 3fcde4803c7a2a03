/**
 * Verifies blobs that may come from a backing store, such as S3, while clients read them. A *blob* is the content of an
 * object. It is read and cached in *slices* of 4 MB. A reader withholds the last bytes of a slice until the slice has
 * passed its check (body.ts), so a verified read never completes with a wrong byte.
 *
 * Each reader compares each of its slices with a CRC, because a slice can be evicted at any time and arrive again with
 * other bytes. The expected CRCs have two origins:
 *
 * - If this cluster wrote the blob, its *record* (its metadata) lists the CRCs, so every range can be verified.
 * - Otherwise, there is only the checksum that the backing store reports for the whole blob. The readers then share a
 *   `Comparison`: the first reader to reach a slice adds it to a running hash, and notes its CRC. If the final hash
 *   matches the checksum, the noted CRCs are correct, and later readers use them.
 *
 * If a reader wants only a range and the CRCs are unknown, it first reads all slices that are not hashed yet. Other
 * range readers wait for it. If the blob is too large for that, the range is served unverified. So is a blob that has
 * neither CRCs nor a usable checksum.
 *
 * Cost: each byte is hashed once. A slice needs its CRC for the disk and for other nodes anyway (slices/slice.ts).
 */
import { onAbort } from '../../base/abort.js';
import { MerganserError } from '../../base/error.js';
import { expectChecksum, type ExpectedChecksum, type PartSizes, type StoredSize } from './expected-checksum.js';
import { type Blob, crcOf, sliceCount, sliceName } from '../slices/slice.js';

/** The node forgets all results when they cover more slices than this, and then hashes the blobs again. */
const MAX_SLICES = 100_000;

/** Verifies a complete slice. A reader must call it for its slices in their order. Errors: BAD_CHECKSUM. */
export type SliceCheck = (index: number, bytes: Buffer) => Promise<void>;

/** The access of one reader to the backing store and the cache. */
export interface BlobOrigin {
  /** Requests the sizes of the object's parts, which are needed to verify a multipart checksum. */
  readonly partSizes: PartSizes;
  /** Requests the size of the object again, to detect bytes that were lost or added in transit. */
  readonly storedSize: StoredSize;
  /** The largest blob that is read completely to verify a range of it. */
  readonly maxVerifiedBytes: number;
  /** Aborted when the reader leaves. */
  readonly signal: AbortSignal;
  /** Reads the blob from a slice on, and passes each slice to `check`. */
  readFrom(index: number, check: SliceCheck): AsyncIterable<unknown>;
  /**
   * Removes a damaged blob from this node.
   * @param mayRecordBeWrong whether the fault could lie in the checksum that the store reported, rather than the bytes
   */
  discard(mayRecordBeWrong: boolean): Promise<void>;
}

/** The comparison of one blob with the checksum from the store, which its readers share. */
interface Comparison {
  /** The CRCs of the slices passed to the hash so far. The length is the index of the next slice to hash. */
  readonly crcs: number[];
  /**
   * The running hash. Resolves once it includes all slices in `crcs`. Undefined before the first slice is added, and
   * after the last slice is hashed.
   */
  hashed: Promise<ExpectedChecksum | undefined> | undefined;
  /** The `readRest` in flight, for which all range readers wait. */
  reading?: Promise<void> | undefined;
  /** 'impossible' means that the checksum cannot be computed, so the blob is served unverified. */
  state: 'running' | 'correct' | 'damaged' | 'impossible';
}

export class BlobChecks {
  /** By the id of the blob. */
  readonly #comparisons = new Map<string, Comparison>();
  /** The ids of the blobs that have failed a check. */
  readonly #damaged = new Set<string>();
  /** Counts towards MAX_SLICES: the slices of each comparison and 1 for each failed check, since the last reset. */
  #rememberedSlices = 0;
  /** The buffers that have passed a check as slice 0 of their blob, for `isCorrect`. */
  readonly #verifiedFirstSlices = new WeakSet<Buffer>();

  /** Whether this copy of the first slice of a blob needs no check. */
  isCorrect(blob: Blob, bytes: Buffer): boolean {
    return this.#verifiedFirstSlices.has(bytes) || this.#isUnverifiable(blob);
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
    if (crcs !== undefined) return this.#newCrcCheck(blob, crcs, origin);
    if (this.#isUnverifiable(blob)) return undefined;
    const canHashWholeBlob = readsAllSlices || blob.size <= origin.maxVerifiedBytes;
    if (!canHashWholeBlob) return undefined;
    const comparison = known ?? this.#beginComparison(blob);
    const compare: SliceCheck = (index, bytes) => this.#checkSlice(blob, comparison, origin, index, bytes);
    return readsAllSlices ? compare : newRangeCheck(blob, comparison, origin, compare);
  }

  #beginComparison(blob: Blob): Comparison {
    const comparison: Comparison = { crcs: [], hashed: undefined, state: 'running' };
    this.#makeRoom(sliceCount(blob));
    this.#comparisons.set(blob.id, comparison);
    return comparison;
  }

  /** Creates the check for a blob with known, correct CRCs. */
  #newCrcCheck(blob: Blob, crcs: readonly number[], origin: BlobOrigin): SliceCheck {
    return async (index, bytes) => {
      if (crcOf(sliceName(blob.id, index), bytes) !== crcs[index])
        await this.#discardAndThrow(blob, origin, /* mayRecordBeWrong */ false);
      if (index === 0) this.#verifiedFirstSlices.add(bytes);
    };
  }

  /** Whether a blob has no checksum that can be verified. */
  #isUnverifiable({ id, md5, checksum }: Blob): boolean {
    return (md5 ?? checksum) === undefined || this.#comparisons.get(id)?.state === 'impossible';
  }

  /**
   * Checks one slice for a reader. The first reader to reach a slice adds it to the shared hash; later readers compare
   * their bytes with the CRC that the first one has noted. Errors: BAD_CHECKSUM.
   */
  async #checkSlice(
    blob: Blob,
    comparison: Comparison,
    origin: BlobOrigin,
    index: number,
    bytes: Buffer,
  ): Promise<void> {
    const { crcs } = comparison;
    const crc = crcOf(sliceName(blob.id, index), bytes);
    if (index === crcs.length && comparison.state === 'running') {
      crcs.push(crc);
      comparison.hashed = this.#addToHash(blob, comparison, origin, bytes);
    }
    await comparison.hashed;
    if (comparison.state === 'impossible') return;
    const differsFromHashedCopy = crc !== crcs[index];
    // Until the checksum has matched, either copy may be the wrong one, so a difference fails the whole comparison.
    if (differsFromHashedCopy && comparison.state === 'running') comparison.state = 'damaged';
    if (comparison.state === 'damaged') {
      this.#forget(blob, comparison);
      await this.#discardAndThrow(blob, origin, /* mayRecordBeWrong */ true);
    } else if (differsFromHashedCopy) {
      // The checksum has confirmed the hashed copy, so this reader's copy is wrong.
      await this.#discardAndThrow(blob, origin, /* mayRecordBeWrong */ false);
    }
    if (index === 0 && comparison.state === 'correct') this.#verifiedFirstSlices.add(bytes);
  }

  /**
   * Adds a slice to the hash, once the earlier slices are hashed. Its CRC must already be in `comparison.crcs`. Returns
   * the running hash, or undefined after setting the final `comparison.state`.
   */
  async #addToHash(
    blob: Blob,
    comparison: Comparison,
    { partSizes, storedSize }: BlobOrigin,
    bytes: Buffer,
  ): Promise<ExpectedChecksum | undefined> {
    const isLast = comparison.crcs.length === sliceCount(blob);
    // The first slice creates the hash. Each later slice waits for the slice before it.
    const expected = await (comparison.hashed ?? expectChecksum(blob, partSizes, storedSize));
    if (expected === undefined) {
      comparison.state = 'impossible';
      return undefined;
    }
    await expected.update(bytes);
    if (!isLast) return expected;
    // `matches` returns undefined if the part sizes of a multipart checksum have proved unusable.
    const isMatch = await expected.matches();
    const result = isMatch === true ? 'correct' : 'damaged';
    if (comparison.state === 'running') comparison.state = isMatch === undefined ? 'impossible' : result;
    comparison.hashed = undefined;
    return undefined;
  }

  /** Removes a failed comparison, so that later readers start a new one. */
  #forget({ id }: Blob, comparison: Comparison): void {
    if (this.#comparisons.get(id) === comparison) this.#comparisons.delete(id);
  }

  async #discardAndThrow({ id }: Blob, origin: BlobOrigin, mayRecordBeWrong: boolean): Promise<never> {
    this.#makeRoom(1);
    this.#damaged.add(id);
    await origin.discard(mayRecordBeWrong);
    throw new MerganserError(
      'BAD_CHECKSUM',
      'the backing store sent bytes that do not match the checksum of the object',
    );
  }

  /** Accounts for `slices` more slices, and clears all results if the total exceeds MAX_SLICES. */
  #makeRoom(slices: number): void {
    this.#rememberedSlices += slices;
    if (this.#rememberedSlices <= MAX_SLICES) return;
    this.#comparisons.clear();
    this.#damaged.clear();
    this.#rememberedSlices = slices;
  }
}

/**
 * A range reader must wait until the whole blob is hashed. One reader runs `readRest` for all. If that reader
 * disconnects, the loop lets another reader take over.
 */
function newRangeCheck(blob: Blob, comparison: Comparison, origin: BlobOrigin, compare: SliceCheck): SliceCheck {
  return async (index, bytes) => {
    while (comparison.state === 'running' && comparison.crcs.length < sliceCount(blob)) {
      comparison.reading ??= readRest(comparison, origin, compare).finally(() => (comparison.reading = undefined));
      await waitUnlessAborted(comparison.reading, origin.signal);
    }
    await compare(index, bytes);
  };
}

/** Reads the slices that are not hashed yet, and passes them to `compare`. Returns early if the reader disconnects. */
async function readRest(comparison: Comparison, origin: BlobOrigin, compare: SliceCheck): Promise<void> {
  try {
    for await (const _ of origin.readFrom(comparison.crcs.length, compare)) if (comparison.state !== 'running') return;
  } catch (error) {
    if (!origin.signal.aborted) throw error;
  }
}

/** Waits for `work`, but throws the signal's reason as soon as it is aborted. Also throws if `work` fails. */
async function waitUnlessAborted(work: Promise<void>, signal: AbortSignal): Promise<void> {
  let removeAbortListener: (() => void) | undefined;
  const aborted = new Promise<void>((resolve) => (removeAbortListener = onAbort(signal, resolve)));
  await Promise.race([work, aborted]).finally(removeAbortListener);
  signal.throwIfAborted();
}
