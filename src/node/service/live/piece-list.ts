/**
 * A subscribed doc as the pieces of its encoding, with a journal of its latest rewrites (protocol/doc-patch.ts). As
 * with a list (row-list.ts), a receiver has only a version, and gets a patch from there or else the whole value.
 */
import { joinBytes } from '../../../base/byte-array.js';
import { Writer } from '../../../base/bytes.js';
import { type Pieces, totalLength } from '../../../protocol/pieces.js';

/** A receiver copies the value for each rewrite. */
const MAX_REWRITES = 256;
/** Approximate memory of a rewrite, besides its bytes. */
const REWRITE_BYTES = 200;
/** Equal bytes are skipped in blocks of this length. */
const BLOCK_BYTES = 512;

export class PieceList {
  /** Each rewrite adds 1. */
  version: number;
  /** The length of `whole`. */
  encodedBytes: number;
  #pieces: Pieces;
  readonly #journal: Uint8Array[] = [];
  #journalBytes = 0;
  /** The result of `whole` for the present version. Receivers share it. */
  #whole: Pieces | undefined;

  constructor(pieces: Pieces, version: number) {
    this.version = version;
    this.#pieces = pieces;
    this.encodedBytes = totalLength(pieces);
  }

  get usedBytes(): number {
    return this.#journal.length * REWRITE_BYTES + this.#journalBytes + this.encodedBytes * (this.#whole ? 2 : 1);
  }

  /** Only the pieces that are new objects are compared. The others must have kept their order. */
  assign(pieces: Pieces): void {
    const rewrite = rewriteOf(this.#pieces, pieces);
    this.#pieces = pieces;
    if (rewrite === undefined) return;
    this.version++;
    this.#whole = undefined;
    this.encodedBytes = totalLength(pieces);
    this.#journal.push(rewrite);
    this.#journalBytes += rewrite.length;
    // A patch that is longer than the value would not pay.
    while (this.#journal.length > MAX_REWRITES || this.#journalBytes > this.encodedBytes)
      this.#journalBytes -= (this.#journal.shift() as Uint8Array).length;
  }

  /** The same object until the next rewrite. */
  whole(): Pieces {
    return (this.#whole ??= [joinBytes(this.#pieces)]);
  }

  /** Undefined if the receiver needs the whole value. */
  patchSince(version: number): Uint8Array | undefined {
    const first = this.#journal.length - (this.version - version);
    return first < 0 ? undefined : joinBytes(this.#journal.slice(first));
  }
}

/** Undefined if both have the same bytes. */
function rewriteOf(old: Pieces, pieces: Pieces): Uint8Array | undefined {
  const edits = new Writer();
  let [count, kept] = [0, 0];
  const compare = (from: Uint8Array, to: Uint8Array): void => {
    const [start, end] = sharedEnds(from, to);
    kept += start;
    if (start === from.length && start === to.length) return;
    edits.uint(kept);
    edits.uint(from.length - start - end);
    edits.bytes(to.subarray(start, to.length - end));
    [count, kept] = [count + 1, end];
  };
  for (let i = 0, j = 0; i < old.length || j < pieces.length;) {
    if (old[i] === pieces[j]) {
      kept += (old[i++] as Uint8Array).length;
      j++;
      continue;
    }
    const [oldEnd, end] = nextSharedPiece(old, i, pieces, j);
    // As many pieces as before are usually the same parts, such as a length and a text, of which each has changed little.
    if (oldEnd - i === end - j) while (j < end) compare(old[i++] as Uint8Array, pieces[j++] as Uint8Array);
    else compare(joinBytes(old.slice(i, oldEnd)), joinBytes(pieces.slice(j, end)));
    [i, j] = [oldEnd, end];
  }
  if (count === 0) return undefined;
  const head = new Writer();
  head.uint(count);
  return joinBytes([head.finish(), edits.finish()]);
}

/** The positions of the next piece that both lists have, or else their ends. Visits only the pieces before it. */
function nextSharedPiece(a: Pieces, fromA: number, b: Pieces, fromB: number): [number, number] {
  const [seenInA, seenInB] = [new Map<unknown, number>(), new Map<unknown, number>()];
  for (let i = fromA, j = fromB; i < a.length || j < b.length; i++, j++) {
    if (i < a.length) seenInA.set(a[i], i);
    if (j < b.length) seenInB.set(b[j], j);
    const [inB, inA] = [seenInB.get(a[i]), seenInA.get(b[j])];
    if (inB !== undefined) return [i, inB];
    if (inA !== undefined) return [inA, j];
  }
  return [a.length, b.length];
}

/** The lengths of the start and of the end that both have in common. They do not overlap. */
function sharedEnds(a: Uint8Array, b: Uint8Array): [start: number, end: number] {
  const most = Math.min(a.length, b.length);
  const isSameBlock = (inA: number, inB: number): boolean =>
    Buffer.compare(a.subarray(inA, inA + BLOCK_BYTES), b.subarray(inB, inB + BLOCK_BYTES)) === 0;
  let [start, end] = [0, 0];
  while (start + BLOCK_BYTES <= most && isSameBlock(start, start)) start += BLOCK_BYTES;
  while (start < most && a[start] === b[start]) start++;
  while (start + end + BLOCK_BYTES <= most && isSameBlock(a.length - end - BLOCK_BYTES, b.length - end - BLOCK_BYTES))
    end += BLOCK_BYTES;
  while (start + end < most && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  return [start, end];
}
