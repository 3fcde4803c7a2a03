/**
 * Counts and limits the memory of snapshot copies. To read a key, a snapshot first copies the key as it was at the time
 * of the snapshot (snapshot-view.ts). `SnapshotCopy` is one copy, and `SnapshotCopies` tracks all copies of a node.
 *
 * Copies only borrow free memory: a node does not count them when it decides whether to refuse writes. When copies and
 * data together no longer fit, copies are released, in this order:
 *
 *   1. idle ones, in which no read is running (`use`). Their snapshots copy a key again when they need it
 *   2. the one that is growing, unless it is small
 *   3. the largest others
 *
 * If the copy of a running read is released, the read fails with OUT_OF_MEMORY. Example: 150 MB are free, and two
 * clients export a set of 100 MB, one after the other. The second export fails when its copy has 50 MB, unless the
 * first has ended by then.
 *
 * Invariant: this file and the snapshot keep no reference to the content of a released copy, not even in a paused read,
 * so the garbage collector can free it. A program that embeds the store may still hold the content through a handle.
 * The content then stays readable, and its memory counts as ordinary data.
 */
import { MerganserError } from '../../base/error.js';

/** The free memory is checked after copies have grown by so many bytes. */
const BYTES_PER_CHECK = 1 << 20;
/** The order of release, as in the file header. */
const RANK = { idle: 1, growing: 2, other: 3 } as const;

export class SnapshotCopies {
  /** The memory of all copies. */
  bytes = 0;
  /**
   * While all copies together are within this size, none is released for lack of memory, so small reads always succeed.
   * The node sets this field and the three callbacks below; by default there is no limit.
   */
  guaranteedBytes: number = Number.POSITIVE_INFINITY;
  /** The shortfall if the node must hold `bytes` in addition to its data; 0 if they fit. May collect garbage. */
  missingBytes: (bytes: number) => number = () => 0;
  /** A cheap upper bound of `missingBytes`: it runs no garbage collection, and counts garbage as used memory. */
  missingBytesWithGarbage: (bytes: number) => number = (bytes) => this.missingBytes(bytes);
  /** Called with the size of a copy that is released although a read is using it. */
  onFailedRead: (bytes: number) => void = () => undefined;
  /** The copies, with their sizes. */
  readonly #sizes = new Map<Releasable, number>();
  #grownSinceCheck = 0;

  /**
   * Releases copies, in the order given in the file header, until the remaining copies fit.
   * @param neededBytes additional memory that must be free
   * @param growing the copy that has just grown, if that is the reason for the call
   */
  makeRoom(neededBytes = 0, growing?: Releasable): void {
    if (this.bytes <= this.guaranteedBytes) return;
    const missingWithGarbage = this.missingBytesWithGarbage(this.bytes + neededBytes);
    if (missingWithGarbage === 0) return;
    // Release idle copies based on the cheap estimate. A garbage collection might save them, but it would have to be
    // repeated whenever new garbage accumulates.
    const idle = this.#largestFirst().filter(({ isInUse }) => !isInUse);
    this.#releaseUntilFreed(idle, missingWithGarbage);
    if (this.bytes <= this.guaranteedBytes) return;
    // Running reads may have to fail now, so use the exact shortfall. The sort is stable: largest first within a rank.
    const rank = (copy: Releasable): number => {
      if (!copy.isInUse) return RANK.idle;
      const isLargeAndGrowing = copy === growing && this.#sizeOf(copy) > this.guaranteedBytes;
      return isLargeAndGrowing ? RANK.growing : RANK.other;
    };
    const all = this.#largestFirst().sort((a, b) => rank(a) - rank(b));
    this.#releaseUntilFreed(all, this.missingBytes(this.bytes + neededBytes));
  }

  /**
   * Releases the copies of closed snapshots at once, and copies that share values with the replica once they are idle.
   * Must be called while the node refuses writes for lack of memory. A shared value stays in memory even after the
   * replica has deleted it or moved it to disk, and `bytes` does not include it.
   */
  shrink(): void {
    for (const copy of this.#sizes.keys()) {
      if (copy.owner.isClosed) copy.release();
      else if (copy.sharesValues) copy.retire();
    }
  }

  /** Records the size of a copy. May release it, or others. */
  updateSizeAndMakeRoom(copy: Releasable, bytes: number): void {
    const growth = bytes - this.#sizeOf(copy);
    this.#sizes.set(copy, bytes);
    this.bytes += growth;
    this.#grownSinceCheck += growth;
    if (this.#grownSinceCheck < BYTES_PER_CHECK) return;
    this.#grownSinceCheck = 0;
    this.makeRoom(0, copy);
  }

  /** Whether a copy takes over half of the guaranteed memory. Its snapshot then puts further keys into a new copy. */
  isLarge(copy: Releasable): boolean {
    return this.#sizeOf(copy) > this.guaranteedBytes / 2;
  }

  /** Stops counting a copy. Called by the copy when it is released. */
  remove(copy: Releasable): void {
    this.bytes -= this.#sizeOf(copy);
    this.#sizes.delete(copy);
  }

  /** Releases `copies` in order, until `bytes` are freed or the total is within `guaranteedBytes`. */
  #releaseUntilFreed(copies: readonly Releasable[], bytes: number): void {
    const allowedBytes = Math.max(this.bytes - bytes, this.guaranteedBytes);
    for (const copy of copies) {
      if (this.bytes <= allowedBytes) return;
      if (copy.isInUse) this.onFailedRead(this.#sizeOf(copy));
      copy.release();
    }
  }

  #largestFirst(): Releasable[] {
    return [...this.#sizes.keys()].sort((a, b) => this.#sizeOf(b) - this.#sizeOf(a));
  }

  #sizeOf(copy: Releasable): number {
    return this.#sizes.get(copy) ?? 0;
  }
}

/** The snapshot to which a copy belongs. */
interface Owner {
  readonly isClosed: boolean;
  /** Whether the snapshot must survive a memory shortage, for example because it is needed to undo a failed write. */
  readonly isPinned: boolean;
}

type Releasable = Pick<SnapshotCopy<object>, 'owner' | 'sharesValues' | 'isInUse' | 'release' | 'retire'>;

/** A running read. `release` clears `steps`, because the paused generator would keep the content in memory. */
interface Read<Yield = unknown, Result = unknown> {
  steps: Generator<Yield, Result, undefined> | undefined;
}

/**
 * The copy of one or more keys. It is in one of three states:
 *
 *   state      entered by    new reads   running reads
 *   live       constructor   may begin   continue
 *   retired    `retire`      must not    continue; the last one to end releases the copy
 *   released   `release`     must not    fail with OUT_OF_MEMORY at their next step
 */
export class SnapshotCopy<Content extends object> {
  readonly owner: Owner;
  /** The keys that were copied completely. */
  readonly keys: Set<string> = new Set();
  /** Whether the copy shares long values with the replica. */
  sharesValues = false;
  readonly #copies: SnapshotCopies;
  readonly #bytesOf: (content: Content) => number;
  readonly #reads = new Set<Read>();
  /** The copied data; undefined after `release`. */
  #content: Content | undefined;
  /** Set by `retire`: running reads may finish, and the last one releases the copy. */
  #isRetired = false;

  constructor(copies: SnapshotCopies, owner: Owner, content: Content, bytesOf: (content: Content) => number) {
    this.#copies = copies;
    this.owner = owner;
    this.#content = content;
    this.#bytesOf = bytesOf;
  }

  /** The copied data; undefined once the copy is retired or released, when no new read may begin. */
  get content(): Content | undefined {
    return this.#isRetired ? undefined : this.#content;
  }

  get isInUse(): boolean {
    return this.#reads.size > 0;
  }

  /** Runs steps that fill or read the copy. Errors: OUT_OF_MEMORY if it is released meanwhile; those of the steps. */
  *use<Yield, Result>(
    begin: (content: Content) => Generator<Yield, Result, undefined>,
  ): Generator<Yield, Result, undefined> {
    const read = this.#beginRead(begin);
    try {
      for (;;) {
        const step = this.#runStep(read);
        if (step.done === true) return step.value;
        yield step.value;
      }
    } finally {
      abortRead(read);
      this.#reads.delete(read);
      if (this.#isRetired && !this.isInUse) this.release();
    }
  }

  /** Releases the copy as soon as no read is using it. */
  retire(): void {
    this.#isRetired = true;
    if (!this.isInUse) this.release();
  }

  /** Releases the copy now. Must not be called within a step of its reads. */
  release(): void {
    this.#content = undefined;
    this.keys.clear();
    for (const read of this.#reads) abortRead(read);
    this.#copies.remove(this);
  }

  // `#beginRead` and `#runStep` must not be inlined into `use`. A paused generator keeps its temporary values alive, so
  // `use` would hold on to the content after its release.

  #beginRead<Yield, Result>(begin: (content: Content) => Generator<Yield, Result, undefined>): Read<Yield, Result> {
    const read = { steps: this.#content && begin(this.#content) };
    this.#reads.add(read);
    return read;
  }

  #runStep<Yield, Result>({ steps }: Read<Yield, Result>): IteratorResult<Yield, Result> {
    if (steps === undefined) {
      const remedy = 'try again when fewer exports and snapshots are open, or give the node more memory';
      throw new MerganserError('OUT_OF_MEMORY', `the node has no memory for a copy of the key that is read; ${remedy}`);
    }
    const step = steps.next();
    // Do not register the copy of a pinned snapshot, because it must not be released for lack of memory. The node
    // counts it as ordinary data.
    if (!this.owner.isPinned) this.#copies.updateSizeAndMakeRoom(this, this.#bytesOf(this.#content as Content));
    return step;
  }
}

/** Aborts the generator of a read, which runs its `finally` blocks, and drops the reference to it. */
function abortRead(read: Read): void {
  read.steps?.return(undefined);
  read.steps = undefined;
}
