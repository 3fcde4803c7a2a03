/**
 * Sends and receives the state of a single cell, to repair two replicas that have the same writes but different data.
 * store/replica/digests/repair.ts decides which state is right. A repair makes no new write, so the version vector does not change.
 *
 * Example: a bit error has erased the increments of `us` in the counter `calls` at `eu`. Both nodes call
 * `encodeForRepair` and exchange the results. `mergeForRepair` then restores the increments at `eu`, and changes
 * nothing at the other node.
 *
 * Cell numbers differ between replicas, so a cell is identified by its `CellPath`: its type tag and name, and the path
 * of its parent. Repairs run inside `replica.repair`, which marks the replica as inconsistent if its callback throws.
 */
import { Reader, Writer } from '../../base/bytes.js';
import { hasDotsBeyond } from '../../crdt/merge/chain.js';
import type { Crdt } from '../../crdt/crdt.js';
import { isContainerCell, mayBeChildOf } from '../../crdt/nesting.js';
import { typeOfTag } from '../../crdt/registry.js';
import { NO_SLOT, Slots } from '../../crdt/memory/slots.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { cellDigest } from '../../store/replica/digests/digest.js';
import { type CellPath, cellAt } from '../../store/replica/cells/cell-path.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';
import { dropImpossible, repair as repairCell } from '../../store/replica/digests/repair.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Link } from '../link.js';
import { isUtf8 } from '../../base/is-utf8.js';

/** Larger states are not repaired. */
const MAX_STATE_BYTES = 1 << 20;

/**
 * A version vector that is above every dot. A frame encodes each dot as its distance below the sender's version vector.
 * A repair message contains no version vector, so both sides use this one instead.
 */
class Ceiling extends VersionVector {
  override get(): number {
    return 2 ** 48 - 1;
  }
}

const CEILING = new Ceiling();
/** Passed to `Crdt.write` instead of the receiver's version vector, to encode the whole state rather than a delta. */
const WHOLE_STATE = undefined;

/**
 * Returns the encoded state of a cell; undefined if the cell has no state, or if the state is too large. As a side
 * effect, first deletes the slots of the cell that cannot be valid, so that this damage is not sent to the peer.
 */
export function encodeForRepair(replica: Replica, path: CellPath): Uint8Array | undefined {
  const { cells, slots } = replica;
  const cell = cellAt(replica, path);
  if (cell === NO_CELL) return undefined;
  replica.repair(() => {
    // Large frames are merged lazily, so first merge their pending changes for this cell.
    replica.resolveTree(cell);
    dropImpossible(replica, cell);
  });
  const head = cells.head(cell);
  if (head === NO_SLOT || isTooLarge(replica, cell)) return undefined;
  const w = new Writer();
  replica.type(cell).write(slots, head, w, CEILING, WHOLE_STATE);
  return w.length <= MAX_STATE_BYTES ? w.finish() : undefined;
}

/**
 * Whether the state exceeds MAX_STATE_BYTES, judged without encoding it, which could take seconds. Types with long
 * states, such as logs and docs, implement `divide`, which returns parts only for a state above the limit.
 */
function isTooLarge(replica: Replica, cell: number): boolean {
  const head = replica.cells.head(cell);
  return replica.type(cell).divide?.(replica.slots, head, replica.vv, MAX_STATE_BYTES) !== undefined;
}

/**
 * Joins a peer's state of a cell into the local one. Returns whether anything changed. Errors: MALFORMED_MESSAGE.
 * @param mayGuess whether to repair even if two replicas cannot tell which of them is damaged. Example: the write
 *   `us:5` has the value 3 here and 7 at the peer. The guess prefers the replica that made the write, or else the
 *   larger value. A guess is also needed if only one side has a tombstone, which the other may have rightly dropped
 */
export function mergeForRepair(
  replica: Replica,
  link: Link,
  path: CellPath,
  state: Uint8Array,
  mayGuess: boolean,
): boolean {
  const { actors, vv } = replica;
  const type = typeWithState(path);
  if (type === undefined) return false;
  // Decode into scratch storage, and translate the peer's actor numbers. `read` records each decoded dot in
  // `highestDots`.
  const peerSlots = new Slots(actors);
  const actor = (remote: number): number => link.actors.toLocal(remote);
  const highestDots = new VersionVector();
  const peerHead = type.read(peerSlots, new Reader(state), { top: CEILING, actor, highestDots });
  // Ignore a state with dots that this replica has not seen. If these writes are real, a frame will deliver them.
  if (peerHead === NO_SLOT || hasDotsBeyond(peerSlots, peerHead, vv) || !vv.covers(highestDots)) return false;
  const cell = findOrCreate(replica, path);
  // A guess prefers the replica that made a write, so look up the actor under which the peer's process writes.
  const peerActor = link.process && actors.actorOfIncarnation(link.process.node, link.process.incarnation);
  return replica.repair(() => {
    // Large frames are merged lazily, so first merge their pending changes for this cell.
    replica.resolveTree(cell);
    if (isTooLarge(replica, cell)) return false;
    const before = cellDigest(replica, cell);
    repairCell(replica, cell, peerSlots, peerHead, { peer: peerActor, mayGuess });
    const after = cellDigest(replica, cell);
    return before.high !== after.high || before.low !== after.low;
  });
}

/** The type of the cell at this path; undefined if there can be no such cell, or if it has no state. */
function typeWithState(path: CellPath): Crdt | undefined {
  return isValidPath(path) && !isContainer(path) ? typeOfTag(path.tag) : undefined;
}

/** Whether the cell at this path only holds other cells, like the key of a set. */
function isContainer({ tag, parent }: CellPath): boolean {
  const type = typeOfTag(tag);
  return type !== undefined && isContainerCell(type, parent && typeOfTag(parent.tag));
}

/** Whether the keys are valid, and the types can contain each other. */
function isValidPath({ tag, parent, key }: CellPath): boolean {
  const type = typeOfTag(tag);
  if (type === undefined || !isUtf8(key)) return false;
  if (parent === undefined) return key.length > 0;
  return isContainer(parent) && mayBeChildOf(type, typeOfTag(parent.tag)) && isValidPath(parent);
}

/** The local cell at this path, which is created with its parents if it does not exist. */
function findOrCreate(replica: Replica, { tag, parent, key }: CellPath): number {
  const container = parent === undefined ? NO_CELL : findOrCreate(replica, parent);
  return replica.findOrCreate(tag, replica.cells.encodeBytes(key, container), container);
}
