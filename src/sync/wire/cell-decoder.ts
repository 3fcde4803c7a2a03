/**
 * Decodes the cells of a message, which cell-encoder.ts explains, in two phases:
 *
 *   1. `read` checks the whole message and decodes the states into *staging* slots, which are separate from the
 *      replica's slots. The replica does not change.
 *   2. `create` creates the defined cells that do not exist yet, still without state.
 *
 * A message refers to cells by number. At its first use, a number is *defined* by the cell's type, parent and key. A
 * *container*, such as the key of a set, has no state. A message contains it *bare*, only to define it as a parent.
 *
 * Each cell in the message consists of:
 *
 *   code         the signed distance from the previous cell number, and the flags DEFINED and BARE
 *   definition   only with DEFINED: the type tag, the parent's number and the key
 *   state        unless BARE
 *
 * Names that begin with `remote` are the sender's numbers, those that begin with `local` this replica's.
 */
import type { Reader } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_CELLS, MAX_ELEMENT_BYTES, MAX_KEY_BYTES, MAX_RESERVED_KEY_BYTES } from '../../base/limits.js';
import type { Crdt, WireContext } from '../../crdt/crdt.js';
import { isContainerCell, mayBeChildOf } from '../../crdt/nesting.js';
import { typeOfTag } from '../../crdt/registry.js';
import { NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { checkCapacity } from '../../store/replica/cells/capacity.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';
import { hashPart } from '../../store/replica/cells/name-buffer.js';
import type { Replica } from '../../store/replica/replica.js';
import type { ActorNumbers } from './actor-numbers.js';
import { CellBitSet } from './cell-bit-set.js';
import { CellDefinitions } from './cell-definitions.js';
import { BARE, DEFINED, PATCHED } from './cell-encoder.js';
import type { CellNumbers } from './cell-numbers.js';
import { isUtf8 } from '../../base/is-utf8.js';
import { map } from '../../crdt/containers/map.js';
import { ROW_TAG, UNIFORM_ROW_TAG } from '../../crdt/row/row-codec.js';
import { widthOf } from '../../crdt/row/stored-row.js';
import { register } from '../../crdt/register/register.js';
import { readPatched } from './value-patches.js';

/** Translates the sender's numbers. */
export interface PeerNumbers {
  readonly actors: ActorNumbers;
  readonly cells: CellNumbers;
  /** Whether to decode even the values of writes that the replica has seen, which a merge does not need. */
  readonly keepsKnownValues?: boolean;
}

/** The decoded cells of one message. */
export interface StagedCells {
  /** Local numbers of the cells, and for each the first slot (head) of its state in the staging slots. */
  readonly cells: readonly number[];
  readonly heads: readonly number[];
  /** The containers that the message defined. Some of them may be new. */
  readonly containers: readonly number[];
}

/**
 * Decodes the rest of a message into `staging`, and creates the cells that it defines, without state. Returns
 * undefined, and creates nothing, if this node lacks the definition of a cell number, or the base of a patch.
 * Errors: MALFORMED_MESSAGE, UNKNOWN_TYPE, TOO_MANY_KEYS.
 * @param top the sender's version vector; dots are encoded as distances below it
 */
export function stageCells(
  replica: Replica,
  numbers: PeerNumbers,
  r: Reader,
  top: VersionVector,
  staging: Slots,
): StagedCells | undefined {
  const decoder = new CellDecoder(replica, numbers, r);
  let staged: StagedCells | undefined;
  try {
    if (decoder.read(top, staging)) staged = decoder.create();
  } finally {
    // Release the states after a failure. Decoding may have moved long values to disk, where they would leak.
    if (staged === undefined) decoder.releaseStates(staging);
  }
  return staged;
}

/** The type tag of an earlier encoding of docs. It is recognised only to give a helpful error message. */
const EARLIER_DOC_TAG = 12;
/** The largest valid code: the largest distance, followed by three bits for the sign and the two flags. */
const MAX_CODE = MAX_CELLS * 8 + 7;
/** Decoded values may take many times their bytes, so the free memory is checked again after this many bytes. */
const BYTES_PER_MEMORY_CHECK = 64 << 10;

/** Number of cells whose index entries are prefetched together, and the buffer for their hashes. */
const PREFETCH_GROUP = 32;
const HASHES = new Int32Array(PREFETCH_GROUP);
const PARENTS = new Int32Array(HASHES.length);

/**
 * The sender's numbers of the cells for which the current message had a state so far; used to detect duplicates. All
 * decoders share this set, and `read` empties it, because a new `Set` would cost more than decoding a counter.
 */
const SEEN_WITH_STATE = new CellBitSet();

/** A container that the message defines. */
interface DefinedContainer {
  readonly type: Crdt;
  /**
   * Whether the message also defines a child. A container without a child is refused, because it would never be
   * dropped.
   */
  hasChild: boolean;
}

/** Decodes the cells of one message. */
class CellDecoder {
  readonly #replica: Replica;
  readonly #actors: ActorNumbers;
  readonly #cellNumbers: CellNumbers;
  readonly #r: Reader;
  readonly #known: VersionVector | undefined;
  readonly #definitions = new CellDefinitions();
  /** The containers among the definitions, by the sender's numbers. */
  readonly #containers = new Map<number, DefinedContainer>();
  /** The cells with a state, by the sender's numbers, and the heads of their states. */
  readonly #cellsWithState: number[] = [];
  readonly #heads: number[] = [];
  readonly #types: Crdt[] = [];
  /** The number of fields in each row, by the sender's number of its map. */
  #rowWidths: Map<number, number> | undefined;
  #rowFields = 0;

  constructor(replica: Replica, { actors, cells, keepsKnownValues }: PeerNumbers, r: Reader) {
    this.#known = keepsKnownValues === true ? undefined : replica.vv;
    this.#replica = replica;
    this.#actors = actors;
    this.#cellNumbers = cells;
    this.#r = r;
  }

  /** Reads all cells without changing the replica. Returns false for an unknown number or a missing base. */
  read(top: VersionVector, staging: Slots): boolean {
    try {
      return this.#readCells(top, staging);
    } finally {
      for (const remote of this.#cellsWithState) SEEN_WITH_STATE.delete(remote);
    }
  }

  #readCells(top: VersionVector, staging: Slots): boolean {
    const r = this.#r;
    const context = {
      top,
      known: this.#known,
      names: [],
      shapes: [],
      actor: (remote: number): number => this.#actors.toLocal(remote),
    };
    let previous = 0;
    let leftAtMemoryCheck = r.left;
    while (!r.done) {
      if (leftAtMemoryCheck - r.left > BYTES_PER_MEMORY_CHECK) {
        this.#replica.host.transfers.checkMemoryForFrame();
        leftAtMemoryCheck = r.left;
      }
      this.#replica.cells.records.packIfDue();
      const code = r.uint();
      const remote = numberAfter(previous, code);
      previous = remote;
      const isDefined = (code & DEFINED) !== 0;
      const isPatched = (code & PATCHED) !== 0 && (!isDefined || r.source[r.position] === register.tag);
      const isBare = (code & BARE) !== 0 && !isPatched;
      const type = isDefined ? this.#readDefinition(remote, isBare) : this.#typeOfEarlierCell(remote);
      if (type === undefined) return false;
      if (isBare) continue;
      if (SEEN_WITH_STATE.has(remote)) throwMalformed('a cell appears twice in a frame');
      SEEN_WITH_STATE.add(remote);
      this.#cellsWithState.push(remote);
      if (isPatched && type !== register) throwMalformed('a cell has neither a definition nor a state');
      const patched = isPatched
        ? readPatched(this.#replica, this.#lastCell(remote, isDefined), staging, r, context)
        : undefined;
      const head = patched?.head ?? readState(type, staging, r, context);
      this.#heads.push(head);
      this.#types.push(type);
      if (patched?.lacksBase === true) return false;
      if (type !== map) continue;
      (this.#rowWidths ??= new Map()).set(remote, widthOf(staging, head));
      this.#rowFields += widthOf(staging, head);
    }
    for (const [remote, { hasChild }] of this.#containers) {
      if (!hasChild) throwMalformed('a container is defined without a child');
      if (SEEN_WITH_STATE.has(remote)) throwMalformed('a container has a state');
    }
    return true;
  }

  /** Creates the defined cells, and returns all cells by their local numbers. Errors: TOO_MANY_KEYS. */
  create(): StagedCells {
    const { cells } = this.#replica;
    const definitions = this.#definitions;
    // Counting costs a look-up per definition, so it is done only if the cells might not fit.
    if (definitions.count + this.#rowFields >= cells.room) {
      const missing = this.#countMissing();
      // Add 1, because `findOrCreate` creates a key only if there is also room for a first child.
      if (missing > 0) checkCapacity(cells, missing + 1);
    }
    for (let i = 0; i < definitions.count; i++) {
      if (i % PREFETCH_GROUP === 0) this.#prefetch(i, Math.min(i + PREFETCH_GROUP, definitions.count));
      const localParent = this.#toLocal(definitions.parent(i));
      const keyLength = this.#loadLookupKey(i, localParent);
      const local = this.#replica.findOrCreate(definitions.tag(i), keyLength, localParent);
      this.#cellNumbers.set(definitions.number(i), local);
    }
    return {
      cells: this.#allToLocal(this.#cellsWithState),
      heads: this.#heads,
      containers: this.#allToLocal([...this.#containers.keys()]),
    };
  }

  /** Releases the states that were read, because the message cannot be used. */
  releaseStates(staging: Slots): void {
    this.#heads.forEach((head, i) => this.#types[i]?.free(staging, head));
  }

  /**
   * Reads a definition. Returns the type of the cell; undefined if the number of its parent is unknown. Errors:
   * UNKNOWN_TYPE; MALFORMED_MESSAGE if the key is invalid or the parent cannot have such a child.
   */
  #readDefinition(remote: number, isBare: boolean): Crdt | undefined {
    const r = this.#r;
    const isRow = definesRow(r);
    const type = readType(r);
    // The message has the number of the parent plus 1, or 0 for a top-level key.
    const remoteParent = Math.max(NO_CELL, r.uint() - 1);
    const isTopLevel = remoteParent === NO_CELL;
    const keyStart = skipKey(r, isTopLevel);
    const keyEnd = r.position;
    let parentType: Crdt | undefined;
    if (!isTopLevel) {
      parentType = this.#useAsParent(remoteParent, type);
      if (parentType === undefined) return undefined;
    }
    const isContainer = !isRow && isContainerCell(type, parentType);
    if (!mayBeChildOf(type, parentType) || isContainer !== isBare) throwMisplaced(type);
    this.#definitions.add(remote, type.tag, remoteParent, keyStart, keyEnd);
    if (isBare) this.#containers.set(remote, { type, hasChild: false });
    return type;
  }

  /**
   * Notes that a container, which this message or an earlier one has defined, gets a child. Returns the container's
   * type; undefined if its number is unknown. Errors: MALFORMED_MESSAGE for a cell that is not a container.
   */
  #useAsParent(remote: number, child: Crdt): Crdt | undefined {
    const container = this.#containers.get(remote);
    if (container !== undefined) {
      container.hasChild = true;
      return container.type;
    }
    // This message gave the cell a state, so it is no container. Check that first: if the message has redefined the
    // number, `#toLocal` still returns the previous cell, which may be a container.
    if (SEEN_WITH_STATE.has(remote)) throwMisplaced(child);
    const local = this.#toLocal(remote);
    if (local === NO_CELL) return undefined;
    if (!this.#replica.isContainer(local)) throwMisplaced(child);
    return this.#replica.type(local);
  }

  /**
   * Returns the type of a cell that an earlier message has defined; undefined if the number is unknown.
   * Errors: MALFORMED_MESSAGE if the cell is a container that cannot have a row, because the caller expects a state.
   */
  #typeOfEarlierCell(remote: number): Crdt | undefined {
    const local = this.#toLocal(remote);
    if (local === NO_CELL) return undefined;
    const type = this.#replica.type(local);
    if (type.hasChildren && type !== map && this.#replica.isContainer(local)) throwMisplaced(type);
    return type;
  }

  /** The local number of a cell. Returns NO_CELL for an unknown number, and for the parent of a top-level key. */
  #toLocal(remote: number): number {
    return remote === NO_CELL ? NO_CELL : this.#cellNumbers.get(remote);
  }

  #allToLocal(remotes: readonly number[]): number[] {
    return remotes.map((remote) => this.#toLocal(remote));
  }

  /**
   * Loads the hash index entries for the definitions in [`from`, `to`) into the CPU cache, to speed up their look-ups.
   * This has no benefit for a child of a container that is not created yet, because the hash includes the parent.
   */
  #prefetch(from: number, to: number): void {
    const definitions = this.#definitions;
    for (let i = from; i < to; i++) {
      const localParent = this.#toLocal(definitions.parent(i));
      PARENTS[i - from] = localParent;
      HASHES[i - from] = hashPart(this.#r.source, definitions.keyStart(i), definitions.keyEnd(i), localParent);
    }
    this.#replica.cells.prefetch(HASHES, PARENTS, to - from);
  }

  /** Number of defined cells that do not exist yet. */
  #countMissing(): number {
    let missing = 0;
    for (let i = 0; i < this.#definitions.count; i++)
      if (this.#find(i) === NO_CELL) missing += 1 + (this.#rowWidths?.get(this.#definitions.number(i)) ?? 0);
    return missing;
  }

  /** The local cell whose header was read last, or NO_CELL. */
  #lastCell(remote: number, isDefined: boolean): number {
    return isDefined ? this.#find(this.#definitions.count - 1) : this.#toLocal(remote);
  }

  /** The cell of a definition if it exists here, or NO_CELL. */
  #find(i: number): number {
    const definitions = this.#definitions;
    const localParent = this.#toLocal(definitions.parent(i));
    const isParentMissing = localParent === NO_CELL && definitions.parent(i) !== NO_CELL;
    if (isParentMissing) return NO_CELL;
    return this.#replica.cells.find(definitions.tag(i), this.#loadLookupKey(i, localParent), localParent);
  }

  /** Copies the key of a definition into the buffer that the next look-up of a cell reads. Returns its length. */
  #loadLookupKey(i: number, localParent: number): number {
    const definitions = this.#definitions;
    const { cells } = this.#replica;
    return cells.encodePart(this.#r.source, definitions.keyStart(i), definitions.keyEnd(i), localParent);
  }
}

/** Whether the next definition is that of a map with a row. */
export function definesRow(r: Reader): boolean {
  return r.source[r.position] === ROW_TAG || r.source[r.position] === UNIFORM_ROW_TAG;
}

/** Errors: MALFORMED_MESSAGE. */
export function readState(type: Crdt, slots: Slots, r: Reader, context: WireContext): number {
  const head = type.read(slots, r, context);
  if (type === map && head === NO_SLOT) throwMalformed('a row has no shape');
  return head;
}

/** Errors: UNKNOWN_TYPE. */
export function readType(r: Reader): Crdt {
  const tag = r.byte();
  return tag === ROW_TAG || tag === UNIFORM_ROW_TAG ? map : (typeOfTag(tag) ?? throwUnknownType(tag));
}

/** Checks the key in a definition, and returns where it begins. Errors: MALFORMED_MESSAGE. */
export function skipKey(r: Reader, isTopLevel: boolean): number {
  const start = r.skipBytes(isTopLevel ? MAX_RESERVED_KEY_BYTES : MAX_ELEMENT_BYTES);
  if (isTopLevel) checkKeyLength(r.source, start, r.position);
  if (!isText(r.source, start, r.position)) throwMalformed('a key is not UTF-8');
  return start;
}

/** Checks the length of a top-level key. Errors: MALFORMED_MESSAGE. */
function checkKeyLength(message: Uint8Array, start: number, end: number): void {
  // Keys with Merganser's own data begin with a zero byte, and may be longer than those of applications.
  const isReserved = message[start] === 0;
  if (!isReserved && end - start > MAX_KEY_BYTES) throwMalformed('a key is too long');
  if (start === end) throwMalformed('a key is empty');
}

/** Whether a part of the message is UTF-8. Most keys are ASCII, which needs no decoder. */
function isText(message: Uint8Array, start: number, end: number): boolean {
  let i = start;
  while (i < end && (message[i] as number) < 128) i++;
  return i === end || isUtf8(message.subarray(i, end));
}

/** The cell number in a code, whose bits above the two flags are the distance from the previous number. */
export function numberAfter(previous: number, code: number): number {
  const remote = previous + unzigzag(code >>> 2);
  if (code > MAX_CODE || remote <= 0 || remote > MAX_CELLS) throwMalformed('a cell number is out of range');
  return remote;
}

/** Decodes a signed integer: 0, 1, 2, 3 become 0, −1, 1, −2. */
function unzigzag(n: number): number {
  return (n >>> 1) ^ -(n & 1);
}

function throwUnknownType(tag: number): never {
  const message =
    tag === EARLIER_DOC_TAG
      ? 'the data has docs in an earlier encoding, which only an export and an import can convert'
      : `type ${tag} is not known to this version`;
  throw new MerganserError('UNKNOWN_TYPE', message);
}

function throwMisplaced(type: Crdt): never {
  throwMalformed(`a ${type.name} is not allowed there`);
}

function throwMalformed(message: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', message);
}
