/**
 * A snapshot's copy of some keys, and the reads that are running in it. The node can release the copy between any two
 * steps of a read, when it needs the memory (snapshot-copies.ts).
 *
 * Invariant: this file and the snapshot keep no reference to the content of a released copy, not even in a paused read,
 * so the garbage collector can free it. A program that embeds the store may still hold the content through a handle.
 * The content then stays readable, and its memory counts as ordinary data.
 */
import { MerganserError } from '../../../base/error.js';
import type { Owner, Releasable, SnapshotCopies } from './snapshot-copies.js';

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
export class SnapshotCopy<Content extends object> implements Releasable {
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
    this.#copies.updateSizeAndMakeRoom(this, this.#bytesOf(this.#content as Content));
    return step;
  }
}

/** Aborts the generator of a read, which runs its `finally` blocks, and drops the reference to it. */
function abortRead(read: Read): void {
  read.steps?.return(undefined);
  read.steps = undefined;
}
