/**
 * The Yjs documents that this node keeps for SDK clients. All clients share one copy of each document. A copy is
 * released when it was not used for a while, or when the node's memory budget is exceeded; the next operation builds it
 * again from the store.
 */
import type { Doc } from '../handles/doc.js';
import type { HandleSource } from '../handle-source.js';

interface Copy {
  readonly doc: Doc;
  /** The memory of `doc` when `usedBytes` last measured it. */
  bytes: number;
  /** Whether it was used since the last call of `releaseUnused`. */
  isUsed: boolean;
}

export class DocCopies {
  readonly #store: HandleSource;
  /** By key, in the order of their last use: the most recent copy is last. */
  readonly #copies = new Map<string, Copy>();
  /** Copies that were used or have grown since they were measured. */
  readonly #unmeasured = new Set<Copy>();
  /** The sum of `bytes` over all copies. */
  #bytes = 0;

  constructor(store: HandleSource) {
    this.#store = store;
  }

  /** Returns the shared copy of a document, and counts it as used. Errors: BAD_KEY, KEY_TOO_LONG. */
  open(key: string): Doc {
    const copy = this.#copies.get(key) ?? this.#newCopy(key);
    copy.isUsed = true;
    // Reinsert the copy to move it to the end of the map.
    this.#copies.delete(key);
    this.#copies.set(key, copy);
    this.#unmeasured.add(copy);
    return copy.doc;
  }

  #newCopy(key: string): Copy {
    const copy = { doc: this.#store.doc(key), bytes: 0, isUsed: true };
    // Mark the copy as unmeasured whenever it grows. The mark from `open` is not enough: an operation can pause before
    // it changes the document, and `usedBytes` may clear the mark during that pause.
    copy.doc.onGrowth = () => {
      if (this.#copies.get(key) === copy) this.#unmeasured.add(copy);
    };
    return copy;
  }

  /** Measures the copies that may have changed, and returns the estimated memory of all copies, in bytes. */
  usedBytes(): number {
    for (const copy of this.#unmeasured) {
      const { usedBytes, isBusy } = copy.doc;
      this.#bytes += usedBytes - copy.bytes;
      copy.bytes = usedBytes;
      // A document with an operation in progress is still growing, so it is measured again.
      if (!isBusy) this.#unmeasured.delete(copy);
    }
    return this.#bytes;
  }

  /** Called under memory pressure. Drops the least recently used copies until `usedBytes` has halved. */
  release(): void {
    const targetBytes = this.usedBytes() / 2;
    for (const [key, copy] of this.#copies) {
      if (this.#bytes <= targetBytes) return;
      this.#drop(key, copy);
    }
  }

  /** Releases all copies that were not used since the last call. */
  releaseUnused(): void {
    for (const [key, copy] of this.#copies) {
      if (copy.isUsed) copy.isUsed = false;
      else this.#drop(key, copy);
    }
  }

  #drop(key: string, copy: Copy): void {
    this.#copies.delete(key);
    this.#unmeasured.delete(copy);
    this.#bytes -= copy.bytes;
  }
}
