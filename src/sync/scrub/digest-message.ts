/**
 * Codec of the DIGEST messages, with which two nodes compare their contents (scrub.ts). Both hash their cells into
 * *buckets*, which form *groups*. They compare the hashes (digests) of all cells, then of groups, buckets and single
 * cells. Each message begins with DIGEST, a byte for one of the kinds below, the id of the comparison, and *actor
 * definitions*: the names behind the sender's actor numbers, as far as the peer may not know them yet.
 *
 *   ASK        requests a comparison: version vector, number of buckets, seed
 *   CUT        the version vector to compare at
 *   LATER      refuses the comparison at the moment
 *   TOTAL      one digest over all buckets
 *   EXCLUDED   buckets with newer changes; requests group digests
 *   GROUPS     the excluded buckets of both sides, and a digest per group
 *   OPEN       requests the buckets of some groups
 *   BUCKETS    a digest per bucket of a group
 *   LIST       requests the cells of some buckets
 *   CELLS      their digests and *paths*: the type and key of a cell and of its parents
 *   REPAIR     a cell's state, to repair the other side; answered with the state of that side
 *   END        the result
 */
import type { ActorTable } from '../../base/actor.js';
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ELEMENT_BYTES, MAX_RESERVED_KEY_BYTES, SMALL_VALUE_BYTES } from '../../base/limits.js';
import { printable } from '../../base/printable.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Digest } from '../../store/replica/digests/digest.js';
import type { ListedCell } from '../../store/replica/digests/digest-walk.js';
import { type CellPath, pathBytes } from '../../store/replica/cells/cell-path.js';
import { DIGEST, readVector, writeVector } from '../wire/message.js';
import { type ActorNumbers, writeActors } from '../wire/actor-numbers.js';

/** Limits for `bits`: a comparison uses 2^bits buckets. */
export const MIN_BITS = 8;
export const MAX_BITS = 16;
/** The first eight hash bits select the group, regardless of the number of buckets. */
export const GROUPS = 256;

/** The index of a kind in this list is its byte on the wire, so the order must not change. */
export const DIGEST_KINDS = [
  'ask',
  'cut',
  'later',
  'total',
  'excluded',
  'groups',
  'open',
  'buckets',
  'list',
  'cells',
  'repair',
  'end',
] as const;

/** The state of a cell at one side, for the repair of the other. */
export interface CellState {
  readonly path: CellPath;
  /** The encoded state; undefined if the sender has no state for the cell, or if the state is too large. */
  readonly state: Uint8Array | undefined;
  /** False in the requester's REPAIR, true in the responder's reply. */
  readonly isAnswer: boolean;
  /** Whether to repair even if the two replicas cannot tell which of them is damaged (cell-repair.ts). */
  readonly mayGuess: boolean;
}

/**
 * `sums` is a list of digests, with two 32-bit integers per digest. `excluded` is a bitmap of the buckets that are left
 * out of the comparison. `numbers` holds group numbers in OPEN, and bucket numbers in LIST.
 */
export type DigestMessage = { readonly id: number } & (
  | {
      readonly kind: 'ask';
      /** Whether an operator waits for the result. */
      readonly urgent: boolean;
      /** The comparison uses 2^bits buckets, over which `seed` distributes the cells. */
      readonly bits: number;
      readonly seed: number;
      readonly vv: VersionVector;
    }
  | { readonly kind: 'cut'; readonly vv: VersionVector }
  | { readonly kind: 'later'; readonly reason: string }
  | { readonly kind: 'total'; readonly total: Digest; readonly isAnyExcluded: boolean }
  | { readonly kind: 'excluded'; readonly excluded: Uint8Array }
  | { readonly kind: 'groups'; readonly excluded: Uint8Array; readonly sums: Int32Array }
  | { readonly kind: 'open' | 'list'; readonly numbers: readonly number[] }
  | { readonly kind: 'buckets'; readonly group: number; readonly sums: Int32Array }
  | { readonly kind: 'cells'; readonly cells: readonly ListedCell[]; readonly last: boolean }
  | { readonly kind: 'repair'; readonly cell: CellState }
  | {
      readonly kind: 'end';
      /** False if the comparison has failed. */
      readonly compared: boolean;
      /** A low estimate of the number of differing cells. `paths` names the first of these cells. */
      readonly differing: number;
      readonly paths: readonly CellPath[];
    }
);

/** In ASK, this flag shares a byte with `bits`. */
const IS_URGENT = 0x80;
/** Flags of REPAIR. */
const IS_ANSWER = 1;
const MAY_GUESS = 2;
const HAS_STATE = 4;

/** The excluded buckets are sent as one bit per bucket. */
const MAX_EXCLUDED_BYTES = 2 ** MAX_BITS / 8;
const MAX_REASON_BYTES = 1024;
const MAX_STATE_BYTES = 2 * SMALL_VALUE_BYTES;
const INT_BYTES = 4;
const INTS_PER_DIGEST = 2;
/** A path has a tag, the kind of its parent, and a key. A listed cell also has a digest of 8 bytes, and a flag. */
const MIN_PATH_BYTES = 3;
const MIN_CELL_BYTES = MIN_PATH_BYTES + 9;

/** @param confirmed number of this node's actor definitions that the peer has confirmed. Only later ones are sent */
export function writeDigestMessage(message: DigestMessage, table: ActorTable, confirmed: number): Uint8Array {
  const w = new Writer();
  w.byte(DIGEST);
  w.byte(DIGEST_KINDS.indexOf(message.kind));
  w.uint(message.id);
  writeActors(w, table, confirmed);
  switch (message.kind) {
    case 'ask':
      w.byte((message.urgent ? IS_URGENT : 0) | message.bits);
      w.uint(message.seed);
      writeVector(w, message.vv);
      break;
    case 'cut':
      writeVector(w, message.vv);
      break;
    case 'later':
      w.string(message.reason);
      break;
    case 'total':
      writeDigest(w, message.total);
      w.byte(message.isAnyExcluded ? 1 : 0);
      break;
    case 'excluded':
      w.bytes(message.excluded);
      break;
    case 'groups':
      w.bytes(message.excluded);
      writeInts(w, message.sums);
      break;
    case 'open':
    case 'list':
      w.uint(message.numbers.length);
      for (const n of message.numbers) w.uint(n);
      break;
    case 'buckets':
      w.uint(message.group);
      writeInts(w, message.sums);
      break;
    case 'cells':
      writeCells(w, message.cells, message.last);
      break;
    case 'repair':
      writeCellState(w, message.cell);
      break;
    case 'end':
      w.byte(message.compared ? 1 : 0);
      w.uint(message.differing);
      w.uint(message.paths.length);
      for (const path of message.paths) writePath(w, path);
      break;
  }
  return w.finish();
}

/** Errors: MALFORMED_MESSAGE. */
export function readDigestMessage(r: Reader, actors: ActorNumbers): DigestMessage {
  const kind = DIGEST_KINDS[r.byte()];
  const id = r.uint();
  actors.read(r);
  switch (kind) {
    case 'ask': {
      const flags = r.byte();
      const bits = flags & ~IS_URGENT;
      if (bits < MIN_BITS || bits > MAX_BITS) throwMalformed(`2^${bits} buckets`);
      return { kind, id, urgent: (flags & IS_URGENT) !== 0, bits, seed: r.uint(), vv: readVector(r, actors) };
    }
    case 'cut':
      return { kind, id, vv: readVector(r, actors) };
    case 'later':
      return { kind, id, reason: printable(r.string(MAX_REASON_BYTES)) };
    case 'total':
      return { kind, id, total: readDigest(r), isAnyExcluded: r.byte() !== 0 };
    case 'excluded':
      return { kind, id, excluded: r.bytes(MAX_EXCLUDED_BYTES) };
    case 'groups':
      return { kind, id, excluded: r.bytes(MAX_EXCLUDED_BYTES), sums: readInts(r, INTS_PER_DIGEST * GROUPS) };
    case 'open':
    case 'list':
      return { kind, id, numbers: readNumbers(r) };
    case 'buckets': {
      const group = r.uint();
      if (group >= GROUPS) throwMalformed(`group ${group}`);
      return { kind, id, group, sums: readInts(r, Math.floor(r.left / INT_BYTES)) };
    }
    case 'cells':
      return { kind, id, ...readCells(r) };
    case 'repair':
      return { kind, id, cell: readCellState(r) };
    case 'end': {
      const compared = r.byte() !== 0;
      const differing = r.uint();
      const paths: CellPath[] = [];
      for (let left = r.count(MIN_PATH_BYTES); left > 0; left--) paths.push(readPath(r));
      return { kind, id, compared, differing, paths };
    }
    default:
      return throwMalformed('an unknown type of message');
  }
}

/** The content of OPEN and LIST. */
function readNumbers(r: Reader): number[] {
  const numbers: number[] = [];
  const count = r.count(1);
  if (count > GROUPS) throwMalformed(`${count} numbers`);
  for (let left = count; left > 0; left--) numbers.push(r.uint());
  return numbers;
}

/** The content of REPAIR. */
function writeCellState(w: Writer, { path, state, isAnswer, mayGuess }: CellState): void {
  writePath(w, path);
  w.byte((isAnswer ? IS_ANSWER : 0) | (mayGuess ? MAY_GUESS : 0) | (state === undefined ? 0 : HAS_STATE));
  if (state !== undefined) w.bytes(state);
}

function readCellState(r: Reader): CellState {
  const path = readPath(r);
  const flags = r.byte();
  const state = (flags & HAS_STATE) === 0 ? undefined : r.bytes(MAX_STATE_BYTES);
  return { path, state, isAnswer: (flags & IS_ANSWER) !== 0, mayGuess: (flags & MAY_GUESS) !== 0 };
}

/**
 * The content of CELLS. `isNewer` marks a cell that has changed since the cut, and so cannot be compared.
 * @param last whether no further CELLS message follows
 */
function writeCells(w: Writer, cells: readonly ListedCell[], last: boolean): void {
  w.byte(last ? 1 : 0);
  w.uint(cells.length);
  for (const cell of cells) {
    writePath(w, cell);
    writeDigest(w, cell);
    w.byte(cell.isNewer ? 1 : 0);
  }
}

function readCells(r: Reader): { cells: ListedCell[]; last: boolean } {
  const last = r.byte() !== 0;
  const cells: ListedCell[] = [];
  for (let left = r.count(MIN_CELL_BYTES); left > 0; left--)
    cells.push({ ...readPath(r), ...readDigest(r), isNewer: r.byte() !== 0 });
  return { cells, last };
}

/**
 * How a path encodes the parent cell. NO_PARENT: there is none. SAME_TYPE: it is a top-level key of the cell's type, so
 * only its key follows. BY_PATH: its full path follows.
 */
const NO_PARENT = 0;
const SAME_TYPE = 1;
const BY_PATH = 2;
/** Maximum number of ancestors of a cell. The deepest case is an element of a set in a field of a map. */
const MAX_DEPTH = 2;

function writePath(w: Writer, { tag, parent, key }: CellPath): void {
  w.byte(tag);
  if (parent === undefined) w.byte(NO_PARENT);
  else if (parent.tag === tag && parent.parent === undefined) {
    w.byte(SAME_TYPE);
    w.bytes(parent.key);
  } else {
    w.byte(BY_PATH);
    writePath(w, parent);
  }
  w.bytes(key);
}

function readPath(r: Reader, depthLeft: number = MAX_DEPTH): CellPath {
  const tag = r.byte();
  const parentKind = r.byte();
  if (parentKind > BY_PATH || (parentKind !== NO_PARENT && depthLeft === 0))
    throwMalformed('a cell that is nested too deeply');
  let parent: CellPath | undefined;
  if (parentKind === SAME_TYPE) parent = { tag, parent: undefined, key: r.bytes(MAX_RESERVED_KEY_BYTES) };
  else if (parentKind === BY_PATH) parent = readPath(r, depthLeft - 1);
  return { tag, parent, key: r.bytes(MAX_ELEMENT_BYTES) };
}

/** A single digest. */
function writeDigest(w: Writer, { high, low }: Digest): void {
  writeInts(w, Int32Array.of(high, low));
}

function readDigest(r: Reader): Digest {
  const [high, low] = readInts(r, INTS_PER_DIGEST);
  return { high: high as number, low: low as number };
}

function writeInts(w: Writer, ints: Int32Array): void {
  w.rest(new Uint8Array(ints.buffer, ints.byteOffset, ints.byteLength));
}

/** Reads `count` integers of four bytes each. */
function readInts(r: Reader, count: number): Int32Array {
  const bytes = new Uint8Array(count * INT_BYTES);
  for (let i = 0; i < bytes.length; i++) bytes[i] = r.byte();
  return new Int32Array(bytes.buffer);
}

function throwMalformed(content: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', `${content} in a DIGEST`);
}

/** Leaves room for a state, within the limit of a message. */
const MAX_PATH_BYTES = 2 << 20;

/** How many of the first paths fit into one message. */
export function fittingPaths(paths: readonly CellPath[]): number {
  let bytes = 0;
  const count = paths.findIndex((path) => (bytes += pathBytes(path)) > MAX_PATH_BYTES);
  return count < 0 ? paths.length : count;
}
