/**
 * Reads and removes single *versions*. A version is what one overwrite has left in one cell: the value of a register or
 * field, an element, a flag, a score, an expiry, or the last leased join or leave mark of a member. A number that was
 * incremented is none, because take-back.ts corrects it.
 *
 * Only this file knows how types and rows keep versions, so the repairs of writes with ids need not.
 */
import { EncodedValue } from '../../base/encoded-value.js';
import { sameValue } from '../../base/value.js';
import { map } from '../../crdt/containers/map.js';
import { set } from '../../crdt/containers/set.js';
import * as scores from '../../crdt/containers/sorted.js';
import { isScore } from '../../crdt/containers/sorted-slots.js';
import { baseKindOf, isActorKind, NO_BLOCK, NO_SLOT, type Slots } from '../../crdt/memory/slots.js';
import { BYTES, type EntryStorage, NUMBERS, REMOVED, removeEntry } from '../../crdt/merge/observed-remove.js';
import { storableOf, valueDotOf } from '../../crdt/register/register-expiry.js';
import { isIncremented } from '../../crdt/register/register-sums.js';
import { hasValue, headerOf, plainBlock, winnerOf } from '../../crdt/register/register-writes.js';
import * as registers from '../../crdt/register/register.js';
import { type Field, REMOVED_TIME, shownVersion, type Version } from '../../crdt/row/fields.js';
import { expiry, isSet } from '../../crdt/scalars/expiry.js';
import { enable, flag } from '../../crdt/scalars/flag.js';
import { hasLeasedVersion, removeLeasedVersion } from '../../crdt/shares/leased-sessions.js';
import { presence } from '../../crdt/shares/presence.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Access } from '../writes/access.js';
import { editRow, type RowEdit } from '../writes/elements/row-writes.js';
import { LIVE } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';

/** A key, then perhaps a field, member or element, and then perhaps an element of that field. */
export type Place = readonly string[];

/** Names one write of one actor. */
export interface Dot {
  readonly actor: number;
  readonly dot: number;
}

/** An actor's last change of a cell. */
export interface Change extends Dot {
  /** Whether it is a version that nobody has removed. */
  readonly isLive: boolean;
  /** The same for all live versions of the cell that have the same value. */
  readonly value: number;
}

/** A copy, which stays valid while the store changes. */
export interface CellVersions {
  readonly place: Place;
  readonly tag: number;
  readonly isExpiry: boolean;
  /** Whether it can end without its key: a member with a lease, or a field with an expiry of its own. */
  readonly endsByItself: boolean;
  readonly changes: readonly Change[];
}

interface Kind {
  isLive(slots: Slots, head: number, slot: number): boolean;
  isSame(slots: Slots, a: number, b: number): boolean;
  /** Gives `self` the new dot, and keeps its own version unless that is the one in `slot`. Returns the new head. */
  remove(slots: Slots, head: number, self: number, dot: number, slot: number): number;
}

function removalOf(storage: EntryStorage): Kind['remove'] {
  return (slots, head, self, dot, slot) => {
    removeEntry(slots, slot, storage);
    const own = slots.find(head, self);
    if (own === NO_SLOT) return slots.push(head, self, dot, REMOVED);
    slots.setDot(own, dot);
    return head;
  };
}

const IN_SLOT: Kind = {
  isLive: (slots, _head, slot) => slots.value(slot) !== REMOVED,
  isSame: (slots, a, b) => slots.value(a) === slots.value(b),
  remove: removalOf(NUMBERS),
};

/** A larger container is not searched, because that would block the node. Its single places still are. */
const MAX_CHILDREN = 10_000;

const REGISTER = registers.register.tag;

const KINDS: Readonly<Record<number, Kind | undefined>> = {
  [REGISTER]: {
    isLive: (slots, head, slot) =>
      plainBlock(slots, head) !== NO_BLOCK ||
      (hasValue(slots, slot) && !isIncremented(slots, head, headerOf(slots, slot))),
    isSame: (slots, a, b) => sameValue(storableOf(slots, a), storableOf(slots, b)),
    remove: removalOf(BYTES),
  },
  [set.tag]: IN_SLOT,
  [flag.tag]: IN_SLOT,
  // A kept or restored expiry is negative. No user has set it, so it is no renewal, and no repair removes it.
  [expiry.tag]: { ...IN_SLOT, isLive: (slots, _head, slot) => slots.value(slot) > 0 },
  [scores.sorted.tag]: {
    isLive(slots, head, slot) {
      const base = slots.find(head, baseKindOf(slots.actor(slot)));
      return base !== NO_SLOT && isScore(slots, base) && slots.dot(base) === slots.dot(slot);
    },
    isSame: () => false,
    remove: scores.removeScore,
  },
  [presence.tag]: {
    isLive: (slots, _head, slot) => hasLeasedVersion(slots, slot),
    isSame: () => false,
    remove: removeLeasedVersion,
  },
};

/** The cells of a place that can have versions. @param isDeep includes those of the places within it */
export function versionsAt(replica: Replica, place: Place, isDeep: boolean): CellVersions[] {
  const found: CellVersions[] = [];
  forEachCell(replica, place, isDeep, {
    cell(cell, at) {
      const tag = replica.cells.tag(cell);
      const kind = KINDS[tag];
      if (kind === undefined) return;
      const endsByItself = tag === presence.tag || (replica.cells.isChild(cell) && hasOwnExpiry(replica, cell));
      found.push({
        place: at,
        tag,
        isExpiry: tag === expiry.tag,
        endsByItself,
        changes: changesOf(replica, cell, kind),
      });
    },
    fieldOfRow: (field, at) =>
      found.push({ place: at, tag: REGISTER, isExpiry: false, endsByItself: false, changes: changesOfField(field) }),
  });
  return found;
}

function hasOwnExpiry({ cells, slots }: Replica, child: number): boolean {
  const field = cells.isChild(cells.parent(child)) ? cells.parent(child) : child;
  return [field, ...cells.cellsWithNameOf(field)].some(
    (cell) => cells.tag(cell) === expiry.tag && isSet(slots, cells.head(cell)),
  );
}

/** The writes that make up a place, with increments but without expiries; undefined if it is too large to search. */
export function dotsAt(replica: Replica, place: Place): Dot[] | undefined {
  const { cells, slots } = replica;
  const dots: Dot[] = [];
  const isComplete = forEachCell(replica, place, /* isDeep */ true, {
    cell(cell) {
      if (!cells.hasFlag(cell, LIVE)) return;
      const kind = KINDS[cells.tag(cell)];
      const versions = kind === undefined ? [] : changesOf(replica, cell, kind).filter(({ isLive }) => isLive);
      if (versions.length > 0) return void dots.push(...versions);
      for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
        if (isActorKind(slots.actor(slot))) dots.push({ actor: slots.actor(slot), dot: slots.dot(slot) });
    },
    fieldOfRow: (field) => dots.push(...field.versions.filter(({ time }) => time !== REMOVED_TIME)),
  });
  return isComplete ? dots : undefined;
}

interface Visitor {
  cell(cell: number, place: Place): void;
  /** Without it, rows are unfolded. */
  fieldOfRow?(field: Field, place: Place): void;
}

/** Returns false if it has left out a large container. */
function forEachCell(replica: Replica, place: Place, isDeep: boolean, visitor: Visitor): boolean {
  const { cells, containers, rows } = replica;
  let isComplete = true;
  const visit = (cell: number, at: Place): void => {
    replica.overlay?.resolve(cell);
    cells.records.packIfDue();
    const name = place[at.length];
    if (!replica.isContainer(cell)) return name === undefined ? visitor.cell(cell, at) : undefined;
    if (name === undefined && !isDeep) return;
    if (visitor.fieldOfRow !== undefined && rows.isFolded(cell)) {
      for (const field of rows.fieldsOf(cell)) {
        const { text } = field.name;
        if (name === undefined || (name === text && place.length === 2)) visitor.fieldOfRow(field, [...at, text]);
      }
    } else if (name !== undefined)
      for (const child of cells.cellsNamed(cells.encode(name, cell), cell)) visit(child, [...at, name]);
    else if (containers.size(cell) <= MAX_CHILDREN)
      for (const child of Array.from(containers.children(cell))) visit(child, [...at, cells.name(child)]);
    else isComplete = false;
  };
  for (const cell of cells.cellsOfKey(place[0] as string)) visit(cell, place.slice(0, 1));
  return isComplete;
}

function changesOf({ cells, slots }: Replica, cell: number, kind: Kind): Change[] {
  const head = cells.head(cell);
  const changes: Change[] = [];
  const live: number[] = [];
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
    if (!isActorKind(slots.actor(slot))) continue;
    const isLive = kind.isLive(slots, head, slot);
    // A new expiry leaves the value of a register as it is.
    const dot = isLive && cells.tag(cell) === REGISTER ? valueDotOf(slots, slot) : slots.dot(slot);
    const same = isLive ? live.find((other) => kind.isSame(slots, other, slot)) : undefined;
    if (isLive) live.push(slot);
    changes.push({ actor: slots.actor(slot), dot, isLive, value: same ?? slot });
  }
  return changes;
}

function changesOfField({ versions }: Field): Change[] {
  const valueOf = ({ bytes, start, end }: Version): EncodedValue => new EncodedValue(bytes.slice(start, end));
  return versions.map((version) => {
    const isLive = version.time !== REMOVED_TIME;
    // Live versions come first.
    const value = versions.findIndex(
      (other) => other === version || (isLive && sameValue(valueOf(other), valueOf(version))),
    );
    return { actor: version.actor, dot: version.dot, isLive, value };
  });
}

/** Changes fields within their row. Returns false if the key has none, or if it must be unfolded. */
function editFields(
  access: Access,
  key: string,
  names: readonly string[],
  change: (edit: RowEdit, field: Field) => void,
): boolean {
  const cell = access.replica.cells.findKey(map.tag, key);
  const changeAll = (edit: RowEdit): void => {
    for (const name of names) {
      const field = edit.find(name);
      if (field !== undefined) change(edit, field);
    }
  };
  return access.replica.rows.isFolded(cell) && editRow(access, cell, changeAll);
}

/** The names of the versions that this node has written to a cell after `dot`: none, the cell's, or the fields of a row. */
export function namesWritten(replica: Replica, cell: number, dot: number): readonly string[] | boolean {
  const { cells, rows, self, slots } = replica;
  const kind = KINDS[cells.tag(cell)];
  if (kind === undefined) {
    const names = rows.isFolded(cell) ? rows.namesWrittenAfter(cell, dot) : [];
    return names.length > 0 && names;
  }
  const head = cells.head(cell);
  const own = slots.find(head, self);
  if (own === NO_SLOT || !kind.isLive(slots, head, own)) return false;
  return (cells.tag(cell) === REGISTER ? valueDotOf(slots, own) : slots.dot(own)) > dot;
}

/** Removes one version, and no other. If this node has another one in the cell, that then counts as written again. */
export function removeVersion(access: Access, { place, tag }: CellVersions, { actor }: Change): void {
  const { cells, self, slots } = access.replica;
  const [key = '', ...names] = place;
  const isField = tag === REGISTER && names.length === 1;
  if (isField && editFields(access, key, names, (edit, field) => edit.removeVersion(field, actor))) return;
  forEachCell(access.replica, place, /* isDeep */ false, {
    cell(cell) {
      if (cells.tag(cell) !== tag) return;
      access.mutate(cell, (head, dot) => (KINDS[tag] as Kind).remove(slots, head, self, dot, slots.find(head, actor)));
    },
  });
}

/**
 * Writes those of the fields again that this node has not written after the dot `from`. They keep their values and times.
 * So they outlive the removal of their present versions, and still lose to any change that another region has made meanwhile.
 * @param spared fields whose versions it covers stay as they are
 */
export function renewFields(
  access: Access,
  key: string,
  names: readonly string[],
  from: number,
  spared?: VersionVector,
): void {
  const { replica } = access;
  const { cells, self, slots } = replica;
  const isDue = (changes: readonly Change[]): boolean => {
    const live = changes.filter(({ isLive }) => isLive);
    return (
      live.some(({ actor, dot }) => dot > (spared?.get(actor) ?? 0)) &&
      live.every(({ actor, dot }) => actor !== self || dot <= from)
    );
  };
  const renewInRow = (edit: RowEdit, field: Field): void => {
    const { time, bytes, start, end } = shownVersion(field);
    if (isDue(changesOfField(field))) edit.set(field.name, time, bytes, start, end);
  };
  if (editFields(access, key, names, renewInRow)) return;
  const renew = (cell: number, tag: number): void => {
    if (cells.tag(cell) !== tag || !cells.hasFlag(cell, LIVE)) return;
    if (tag !== REGISTER) return access.mutate(cell, (head, dot) => enable(slots, head, self, dot));
    const { time, until } = headerOf(slots, winnerOf(slots, cells.head(cell)));
    access.mutate(cell, (head, dot) => registers.expireAt(slots, head, self, dot, until, time));
  };
  for (const name of names)
    for (const { place, tag, changes } of versionsAt(replica, [key, name], /* isDeep */ true))
      if ([REGISTER, set.tag, flag.tag].includes(tag) && isDue(changes))
        forEachCell(replica, place, /* isDeep */ false, { cell: (cell) => renew(cell, tag) });
}
