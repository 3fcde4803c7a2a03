/**
 * The bytes of one long string of an arena (long-strings.ts). For its readers it never changes, so arenas share it.
 *
 * A *revision* is a new string that differs from another, its *base*, in its head and in a few parts. It only records
 * the difference, until its bytes are read. If nothing else holds the base by then, the revision takes over its memory.
 * Otherwise it makes a copy. So an undo log, a snapshot or a frame that is never merged leaves the base as it was.
 *
 *   memory   room | head | body | room, which has only zeros
 *
 * Invariant: `holders` is never too low. If an arena is dropped without releasing its strings, that costs a copy.
 * Cost: that of the difference. A string is copied when its head or its body outgrows its room, and then gets more.
 */
import { assert } from '../../base/assert.js';

/** A new string has this much at each end: enough for the header of an expiry or an edit. */
const MIN_ROOM = 64;
/** The room of a growing body, and the most that a revision keeps beside its base, as a fraction of the length. */
const SPARE = 1 / 8;

export interface Part {
  /** Counts from the start of the body. */
  readonly at: number;
  readonly bytes: Uint8Array;
}

/** The revision keeps these byte arrays. */
export interface Difference {
  /** Replaces all bytes of the base before `bodyAt`. */
  readonly head: Uint8Array;
  readonly bodyAt: number;
  /** At least that of the base, which is padded with zeros. */
  readonly bodyLength: number;
  readonly parts: readonly Part[];
  /** Whether the bytes that `lend` protects stay as they are. */
  readonly keepsValue: boolean;
}

export class LongString {
  readonly length: number;
  /** The length with the room. */
  readonly size: number;
  /** What the owner has found out about the bytes (register/string-summary.ts). */
  summary: unknown;
  readonly #start: number;
  /** Undefined while there is a `#base`, and after a revision has taken it over. */
  #memory: Uint8Array | undefined;
  #bytes: Uint8Array | undefined;
  #base: { readonly string: LongString; readonly difference: Difference; readonly fits: boolean } | undefined;
  /** The references of arenas, and the revisions whose base this is. */
  #holders = 0;
  #isLent = false;

  private constructor(start: number, length: number, size: number) {
    this.#start = start;
    this.length = length;
    this.size = size;
  }

  /** Keeps the bytes without a copy. */
  static of(bytes: Uint8Array): LongString {
    const string = new LongString(0, bytes.length, bytes.length);
    string.#memory = string.#bytes = bytes;
    return string;
  }

  static copyOf(bytes: Uint8Array): LongString {
    const string = new LongString(MIN_ROOM, bytes.length, bytes.length + 2 * MIN_ROOM);
    string.#memory = new Uint8Array(string.size);
    string.#bytes = string.#memory.subarray(MIN_ROOM, MIN_ROOM + bytes.length);
    string.#bytes.set(bytes);
    return string;
  }

  /** Valid until the string is released, unless it is lent. */
  get bytes(): Uint8Array {
    if (this.#base !== undefined) this.#applyDifference();
    assert(this.#bytes !== undefined, 'a string is read only while it is held');
    return this.#bytes;
  }

  /** At least the head. Unlike `bytes`, it never makes a copy. */
  get beginning(): Uint8Array {
    return this.#base?.difference.head ?? this.bytes;
  }

  /** Keeps the value within `bytes` valid for good. */
  lend(): void {
    if (this.#base !== undefined) this.#applyDifference();
    this.#isLent = true;
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    if (--this.#holders > 0) return;
    this.#base?.string.release();
    this.#base = undefined;
  }

  /** The caller must hold or read the result. */
  revise(difference: Difference): LongString {
    const { head, bodyAt, bodyLength, parts } = difference;
    const length = head.length + bodyLength;
    const before = this.#start + bodyAt - head.length;
    const after = this.size - before - length;
    const start = before < 0 ? MIN_ROOM + (head.length >>> 1) : before;
    const revision = new LongString(start, length, start + length + (after < 0 ? Math.ceil(SPARE * length) : after));
    // Revisions form no chain.
    if (this.#base !== undefined) this.#applyDifference();
    this.hold();
    revision.#base = { string: this, difference, fits: before >= 0 && after >= 0 };
    if (parts.reduce((sum, { bytes }) => sum + bytes.length, 0) > SPARE * length) revision.#applyDifference();
    return revision;
  }

  #applyDifference(): void {
    assert(this.#base !== undefined, 'a difference is applied once');
    const { string: base, difference, fits } = this.#base;
    const { head, bodyAt, parts, keepsValue } = difference;
    const takesOver = fits && base.#holders === 1 && (keepsValue || !base.#isLent);
    const memory = takesOver ? base.#memory : new Uint8Array(this.size);
    assert(memory !== undefined, 'only one revision takes over the memory of a string');
    const bytes = memory.subarray(this.#start, this.#start + this.length);
    if (takesOver) base.#memory = base.#bytes = undefined;
    else bytes.set(base.bytes.subarray(bodyAt), head.length);
    bytes.set(head);
    for (const part of parts) bytes.set(part.bytes, head.length + part.at);
    [this.#memory, this.#bytes, this.#base] = [memory, bytes, undefined];
    this.#isLent = takesOver && base.#isLent;
    base.release();
  }
}
