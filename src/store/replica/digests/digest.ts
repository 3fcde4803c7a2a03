/**
 * Digests for comparing replicas. Replicas with equal version vectors must have equal contents; a difference indicates
 * a bug or memory corruption. The digest is the XOR of a 64-bit hash of each cell's canonical bytes (type, name,
 * state), so the order of cells has no effect.
 *
 * No digest is stored per cell, because a stored digest could not reveal that the memory has changed since.
 *
 * *Canonical* bytes are an encoding that is the same on all replicas; each data type provides it as `canonical`. The
 * *path* of a cell is its type and name, together with those of its parents.
 *
 * Cost: about 1 µs per cell.
 */
import { Writer } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import type { Crdt } from '../../../crdt/crdt.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { canonicalField } from '../../../crdt/row/row-registers.js';
import { fieldPathsOf, writePathOf } from '../cells/cell-path.js';
import { beginHash, finishHash, hashWord } from '../indexes/key-index.js';
import type { Replica } from '../replica.js';

/** Seeds of the two halves of a digest. */
const SEEDS: Digest = { high: 0x6d657267, low: 0x616e7365 };
/** A longer state is hashed in blocks of this length. */
const BLOCK_BYTES = 32 << 10;

/** 64 bits. 0 for a cell without visible state. */
export interface Digest {
  high: number;
  low: number;
}

interface MeasuredDigest extends Digest {
  /** Length of the encoded state. */
  readonly bytes: number;
}

// Reused, because creating a writer takes longer than filling it.
const state = new Writer();
const pathAndState = new Writer();

/**
 * Digest of one cell's name and state; 0 if it has no visible state. Leaves out the values of caches, because replicas
 * may have evicted them.
 */
export function cellDigest(replica: Replica, cell: number): MeasuredDigest {
  const type = replica.type(cell);
  // Each replica drops such a tombstone at its own time.
  if (type.isRebalanced === true && replica.ghosts.counters?.isRecorded(cell) === true)
    return { high: 0, low: 0, bytes: 0 };
  // A type with evictable values has a second canonical encoding, `cache`, which omits them.
  return digestOf(replica, cell, type.cache ?? type);
}

/** Like `cellDigest`, but includes cached values. key-version.ts derives the version (ETag) of a key from it. */
export function shownDigest(replica: Replica, cell: number): MeasuredDigest {
  const type = replica.type(cell);
  // Some types have a cheaper encoding for this purpose, `version`, which only identifies the writes in the state.
  return digestOf(replica, cell, type.version ?? type);
}

function digestOf(replica: Replica, cell: number, encoding: Pick<Crdt, 'canonical'>): MeasuredDigest {
  replica.cells.records.packIfDue();
  if (replica.rows.isFolded(cell)) return rowDigest(replica, cell);
  const head = replica.cells.head(cell);
  state.restart();
  if (head !== NO_SLOT) encoding.canonical(replica.slots, head, state);
  if (state.length === 0) return { high: 0, low: 0, bytes: 0 };
  pathAndState.restart();
  writePathOf(replica, cell, pathAndState);
  return finishDigest(pathAndState, state, SEEDS);
}

/** The digests that the fields of a row would have as cells. */
export function fieldDigests(replica: Replica, map: number): MeasuredDigest[] {
  const pathOf = fieldPathsOf(replica, map, pathAndState);
  return replica.rows.fieldsOf(map).map((field) => {
    state.restart();
    canonicalField(replica.slots, field, state);
    return state.length === 0 ? { high: 0, low: 0, bytes: 0 } : finishDigest(pathOf(field.name.bytes), state, SEEDS);
  });
}

function rowDigest(replica: Replica, map: number): MeasuredDigest {
  return fieldDigests(replica, map).reduce((a, b) => ({
    high: a.high ^ b.high,
    low: a.low ^ b.low,
    bytes: a.bytes + b.bytes,
  }));
}

/** How many steps of `cellDigestInSteps` a caller runs before it pauses. They take a few milliseconds together. */
export const STEPS_PER_SLICE: number = 16;
/** The digest of this many bytes takes about as long as that of a small cell. */
export const BYTES_PER_CELL: number = 256;

/**
 * Like `cellDigest`, as a generator that can pause within a large state. The digest describes the state at the
 * generator's first step. Returns undefined if the cell needs no pauses; the caller then uses `cellDigest`.
 */
export function cellDigestInSteps(replica: Replica, cell: number): Steps<Digest> | undefined {
  const { canonicalInSteps } = replica.type(cell);
  const head = replica.cells.head(cell);
  if (canonicalInSteps === undefined || head === NO_SLOT) return undefined;
  // The shared writers cannot be used here, because other digests overwrite them during the pauses.
  const encoded = new Writer();
  const encoding = canonicalInSteps(replica.slots, head, encoded);
  return encoding === undefined ? undefined : hashWhileEncoding(replica, cell, encoding, encoded);
}

/** Runs `encoding`, which appends the cell's state to `encoded`, and hashes the complete blocks after each step. */
function* hashWhileEncoding(replica: Replica, cell: number, encoding: Steps<void>, encoded: Writer): Steps<Digest> {
  const path = new Writer();
  writePathOf(replica, cell, path);
  let seeds = SEEDS;
  for (const step of encoding) {
    seeds = consumeBlocks(encoded, seeds);
    yield step;
  }
  return encoded.length === 0 ? { high: 0, low: 0 } : finishDigest(path, encoded, seeds);
}

/**
 * Hashes and removes all blocks of `encoded` except the last, so that a long state need not be in memory at once. The
 * hash of each block is the seed for the next. Returns the seeds for the bytes that remain.
 *
 * Example: of 70 KiB, two blocks of 32 KiB are hashed, and 6 KiB remain.
 */
function consumeBlocks(encoded: Writer, seeds: Digest): Digest {
  const { buffer, length } = encoded;
  if (length <= BLOCK_BYTES) return seeds;
  let digestSoFar = seeds;
  let at = 0;
  for (; length - at > BLOCK_BYTES; at += BLOCK_BYTES) digestSoFar = hashRange(encoded, at, BLOCK_BYTES, digestSoFar);
  // Move the remaining bytes to the front: empty the writer, and append them again.
  encoded.restart();
  encoded.rest(buffer.subarray(at, length));
  return digestSoFar;
}

/** `hashBytes` with each of the two seeds, in one pass. The processor computes both halves side by side. */
function hashRange({ view }: Writer, start: number, length: number, seeds: Digest): Digest {
  const end = start + length;
  let high = beginHash(length, seeds.high);
  let low = beginHash(length, seeds.low);
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = view.getInt32(at, true);
    high = hashWord(high, word);
    low = hashWord(low, word);
  }
  if (at === end) return { high: finishHash(high), low: finishHash(low) };
  let last = 0;
  for (let shift = 0; at < end; at++, shift += 8) last |= view.getUint8(at) << shift;
  return { high: finishHash(hashWord(high, last)), low: finishHash(hashWord(low, last)) };
}

/** Consumes the leading blocks of `encoded`, appends the last block to `path`, and hashes the two together. */
function finishDigest(path: Writer, encoded: Writer, seeds: Digest): MeasuredDigest {
  const bytes = encoded.length;
  const ofBlocks = consumeBlocks(encoded, seeds);
  path.bytes(encoded.buffer.subarray(0, encoded.length));
  const { high, low } = hashRange(path, 0, path.length, ofBlocks);
  return { high, low, bytes };
}

/** Digest of the whole replica, as 16 hex digits. It blocks until all cells are read; exact-digest.ts can pause. */
export function digest(replica: Replica): string {
  replica.finishMerging();
  let high = 0;
  let low = 0;
  replica.cells.forEach((cell) => {
    const digestOfCell = cellDigest(replica, cell);
    high ^= digestOfCell.high;
    low ^= digestOfCell.low;
  });
  return hex(high) + hex(low);
}

const HEX_BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/**
 * Formats 32 bits as eight hex digits. Each ETag needs two calls, and a table is several times faster than `toString`.
 */
export function hex(n: number): string {
  return HEX_BYTES[n >>> 24]! + HEX_BYTES[(n >>> 16) & 255]! + HEX_BYTES[(n >>> 8) & 255]! + HEX_BYTES[n & 255]!;
}
