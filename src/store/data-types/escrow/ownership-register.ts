/**
 * Stores which nodes own the initial rights of bounded counters. A *right* is the permission to change a counter by one
 * without consulting other nodes. The rights with which each counter begins are divided into 30 (PARTS) *parts*, and
 * one list records the owner of each part. The list is the value of a register under a reserved name, so it is
 * replicated like any other key.
 *
 * A part is free, applied for, or owned. A node *applies* for a free part by writing its name and the time into the
 * list. It becomes the owner once all members have seen the application, and no earlier one has turned up.
 *
 * If nodes write the register concurrently, it has several values, and they are combined part by part. Example: `us`
 * passes part 3 to `eu`, while `ap` applies for part 7. Part 3 has the higher version in the value of `us`, and part 7
 * in the value of `ap`, so both changes take effect.
 */
import type { Actor } from '../../../base/actor.js';
import { compareUtf16 } from '../../../base/text-order.js';
import { toStorable } from '../../../base/value.js';
import { addPart, hasPart, NO_PARTS, PARTS, type PartSet } from '../../../crdt/bounded/escrow-parts.js';
import { assign, register, values } from '../../../crdt/register/register.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { NO_CELL, NO_PARENT } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';
import { areReservesIntact } from './doubt.js';
import { assert } from '../../../base/assert.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { evidenceOf } from './evidence.js';

/** The name of the register. */
export const INITIAL_RIGHTS: string = reservedKey(RESERVED.initialRights);

/**
 * The state of one part. `node` and `incarnation` name its *holder*: the actor that owns the part, or has applied for
 * it. part-transitions.ts explains how the state changes. Times are hybrid timestamps.
 */
export interface Ownership extends Actor {
  /** Rises with each change. */
  readonly version: number;
  /** When the holder applied to become the owner; undefined once it is the owner, or if the part is free. */
  readonly appliedAt: number | undefined;
  /** Whether the owner may spend some rights of a new counter, the *reserve*, before another node knows the counter. */
  readonly usesReserve: boolean;
  /**
   * When a node noticed the crash of an earlier owner that used reserves. That owner may have spent them unnoticed, so
   * for a while the next owner counts them as lost. Never set together with `usesReserve`.
   */
  readonly crashedAt: number | undefined;
}

/** The holder of a free part. */
export const NO_HOLDER: Actor = { node: '', incarnation: 0 };

const NEVER_HELD: Ownership = {
  version: 0,
  appliedAt: undefined,
  usesReserve: false,
  crashedAt: undefined,
  ...NO_HOLDER,
};

/** The states of all parts before the register is first written. */
export const UNASSIGNED: readonly Ownership[] = Array.from({ length: PARTS }, () => NEVER_HELD);

export function isFree(part: Ownership): boolean {
  return part.node === NO_HOLDER.node;
}

export function isAppliedFor(part: Ownership): boolean {
  return part.appliedAt !== undefined;
}

/** Whether the actor owns the part, or has applied for it. */
export function isHeldBy(part: Ownership, { node, incarnation }: Actor): boolean {
  return part.node === node && part.incarnation === incarnation;
}

export function isOwnedBy(part: Ownership, actor: Actor): boolean {
  return isHeldBy(part, actor) && !isAppliedFor(part);
}

/** The parts whose state fulfils a condition. */
export function partsWhere(ownerships: readonly Ownership[], condition: (part: Ownership) => boolean): PartSet {
  return ownerships.reduce((parts, part, i) => (condition(part) ? addPart(parts, i) : parts), NO_PARTS);
}

/** The state of a part after it was passed to another owner. NO_HOLDER makes it free. */
export function passOn({ version, crashedAt }: Ownership, { node, incarnation }: Actor): Ownership {
  return { version: version + 1, appliedAt: undefined, usesReserve: false, crashedAt, node, incarnation };
}

/** Returns the states of all parts, in order; UNASSIGNED if the register was never written. */
export function readOwnerships({ cells, slots, overlay }: Replica): readonly Ownership[] {
  const cell = cells.findKey(register.tag, INITIAL_RIGHTS);
  if (cell === NO_CELL) return UNASSIGNED;
  // If a large frame is still being merged, merge its writes to this cell first.
  overlay?.resolve(cell);
  const latest = UNASSIGNED.slice();
  // For each part, keep the winning state among all concurrent values of the register.
  for (const [parts, ...stored] of values(slots, cells.head(cell)).flatMap(entriesIn)) {
    const state = decodeState(stored);
    for (let i = 0; i < PARTS; i++)
      if (hasPart(parts, i) && compareStates(state, latest[i] as Ownership) > 0) latest[i] = state;
  }
  return latest;
}

/** Whether a holder is this node before a crash, and has certainly spent nothing in a counter that the crash has lost. */
export function hasLostNoReserve(replica: Replica, { node, incarnation }: Actor): boolean {
  const actor = node === replica.node ? replica.actors.actorNamed({ node, incarnation }) : undefined;
  const cell = replica.cells.findKey(register.tag, INITIAL_RIGHTS);
  return actor !== undefined && cell !== NO_CELL && areReservesIntact(replica, cell, actor);
}

/** Replaces the content of the register by the states of all parts, in order. */
export function writeOwnerships(replica: Replica, writer: CellWriter, states: readonly Ownership[]): void {
  assert(states.length === PARTS, 'each part has one state');
  // Group the parts by state: parts with the same state share one entry.
  const entriesByState = new Map<string, Entry>();
  states.map(encodeState).forEach((stored, i) => {
    const key = JSON.stringify(stored);
    const [parts] = entriesByState.get(key) ?? [NO_PARTS];
    entriesByState.set(key, [addPart(parts, i), ...stored]);
  });
  const { cells, slots, self, clock } = replica;
  const cell = replica.findOrCreate(register.tag, cells.encode(INITIAL_RIGHTS, NO_PARENT), NO_PARENT);
  const value = toStorable([...entriesByState.values()]);
  evidenceOf(replica).spendingRecord?.begin();
  writer.mutate(cell, (head, dot) => assign(slots, head, self, dot, clock.next(), value));
}

/**
 * Compares two states of a part; positive if `a` wins. The higher version wins. At equal versions, an application loses
 * against any other state, and a later application against an earlier one. The holder's name and incarnation break
 * ties.
 */
function compareStates(a: Ownership, b: Ownership): number {
  return (
    a.version - b.version ||
    Number(isAppliedFor(b)) - Number(isAppliedFor(a)) ||
    (b.appliedAt ?? NO_TIME) - (a.appliedAt ?? NO_TIME) ||
    compareUtf16(b.node, a.node) ||
    a.incarnation - b.incarnation
  );
}

// The stored format: a list of entries. Parts with the same state share one entry, which names them in a bit mask.

type Entry = [parts: PartSet, ...state: StoredState];
/** `reserve` packs two fields that are never both set: it is USES_RESERVE, the time `crashedAt`, or NO_TIME. */
type StoredState = [version: number, appliedAt: number, reserve: number, node: string, incarnation: number];

const ENTRY_TYPES = ['number', 'number', 'number', 'number', 'string', 'number'];
const NO_TIME = 0;
const USES_RESERVE = -1;

/** The entries in a value of the register. A faulty member may have written anything else, which is ignored. */
function entriesIn(value: unknown): Entry[] {
  const isEntry = (entry: unknown): entry is Entry =>
    Array.isArray(entry) && ENTRY_TYPES.every((type, i) => typeof entry[i] === type);
  return Array.isArray(value) ? value.filter(isEntry) : [];
}

function encodeState({ version, appliedAt, usesReserve, crashedAt, node, incarnation }: Ownership): StoredState {
  assert(!usesReserve || crashedAt === undefined, 'no reserve is used while an earlier one is in doubt');
  return [version, appliedAt ?? NO_TIME, usesReserve ? USES_RESERVE : (crashedAt ?? NO_TIME), node, incarnation];
}

function decodeState([version, appliedAt, reserve, node, incarnation]: StoredState): Ownership {
  const usesReserve = reserve === USES_RESERVE;
  return {
    version,
    appliedAt: appliedAt === NO_TIME ? undefined : appliedAt,
    usesReserve,
    crashedAt: usesReserve || reserve === NO_TIME ? undefined : reserve,
    node,
    incarnation,
  };
}
