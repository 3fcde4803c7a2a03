/**
 * Model of the map. A map has no state of its own: each field is a cell of another type, and the model of that type
 * computes its value. This file combines these values. If regions have created a field as several types, readers must
 * see the one that comes first in PRECEDENCE.
 *
 * The simulator names a cell by its type and field, such as "counter age". For an element of a set, the name has a
 * third word: "set tags red". The test harness calls any cell below a key an *element*, so `RecordedOp.element` is
 * such a cell name.
 */
import * as type from '../../crdt/containers/map.js';
import type { MapHandle } from '../../store/data-types/handles/map.js';
import type { Engine } from '../../store/engine.js';
import { DELETION_MARK, needsDeletionMark } from '../../store/writes/elements/deletion-mark.js';
import { errorCode } from '../declared-setting.js';
import { CheckFailed } from '../simulator/check-failed.js';
import { containerCell, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import { byName, INCONSISTENT_READS } from './containers.js';
import { type CounterValue, counterSubject } from './counter.js';
import { flagSubject } from './flag.js';
import { registerSubject } from './register.js';
import { setSubject } from './set.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { register } from '../../crdt/register/register.js';
import { headerOf, winnerOf } from '../../crdt/register/register-writes.js';
import { NO_CELL } from '../../store/replica/cells/cells.js';

/** The model and test adapter (`Subject`) for each type that a field can have. */
const FIELD_SUBJECTS: Readonly<Record<string, Subject<unknown>>> = {
  counter: counterSubject,
  register: registerSubject,
  set: setSubject,
  flag: flagSubject,
};
/** If a field exists with several types, readers see the type that comes first in this list. */
const PRECEDENCE = ['register', 'counter', 'set', 'flag'];

/** By the type of a cell: the operation that removes it. */
const REMOVALS: Readonly<Record<string, unknown>> = {
  counter: { kind: 'reset' },
  register: { kind: 'delete' },
  set: { kind: 'remove' },
  flag: { kind: 'disable' },
};

function parseCellName(name = ''): { readonly fieldType: string; readonly field: string; readonly element: string } {
  const [fieldType = '', field = '', element = ''] = name.split(' ');
  return { fieldType, field, element };
}

/** The value of a map, from the values of its cells. */
function valueOf(cells: ReadonlyMap<string, unknown>): Record<string, unknown> {
  // Field → type → the value that the field has as this type. Removed cells are left out.
  const fields = new Map<string, Map<string, unknown>>();
  for (const [cell, value] of cells) {
    const { fieldType, field, element } = parseCellName(cell);
    const types = fields.get(field) ?? new Map<string, unknown>();
    fields.set(field, types);
    // A register's value is the list of its concurrent writes, winner first. A set has a boolean cell per element.
    if (fieldType === 'counter' && (value as CounterValue).live) types.set(fieldType, (value as CounterValue).value);
    else if (fieldType === 'register' && (value as unknown[]).length > 0) types.set(fieldType, (value as unknown[])[0]);
    else if (fieldType === 'flag' && value === true) types.set(fieldType, true);
    else if (fieldType === 'set' && value === true)
      types.set(fieldType, [...((types.get(fieldType) ?? []) as string[]), element].sort());
  }
  const shown = [...fields].flatMap(([field, types]): [string, unknown][] => {
    const first = PRECEDENCE.find((fieldType) => types.has(fieldType));
    return first === undefined ? [] : [[field, types.get(first)]];
  });
  return Object.fromEntries(shown.sort(byName));
}

/** The names of a map's cells that are not tombstones, in the order in which a clear removes them. */
function liveCells(store: Engine, key: string): string[] {
  const { replica } = store;
  const { cells, containers } = replica;
  const root = containerCell(store, type.map.tag, key);
  if (root !== NO_CELL && cells.head(root) !== NO_SLOT)
    return store
      .map(key)
      .listFields()
      .toArray()
      .map((name) => `register ${name}`);
  const namesBelow = (parent: number): string[] =>
    [...containers.children(parent)].flatMap((cell) => {
      const name = cells.name(cell);
      // Only a set field has children. The recursive call returns the bare names of its elements.
      if (replica.isContainer(cell)) return namesBelow(cell).map((element) => `set ${name} ${element}`);
      if (!replica.type(cell).isLive(replica.slots, cells.head(cell))) return [];
      return [parent === root ? `${replica.type(cell).name} ${name}` : name];
    });
  return namesBelow(root);
}

/** The operations that a clear will perform, in order. Call it before the clear, while the cells are still live. */
function removalsOfClear(store: Engine, key: string): RecordedOp<unknown>[] {
  return liveCells(store, key).map((element) => ({ element, op: REMOVALS[parseCellName(element).fieldType] }));
}

/** Like `removalsOfClear`, with the mark of a deleted document. */
function operationsOfDeletion(store: Engine, key: string): RecordedOp<unknown>[] {
  const [removals, root] = [removalsOfClear(store, key), containerCell(store, type.map.tag, key)];
  if (!needsDeletionMark(store, key, root)) return removals;
  const mark = { element: `register ${DELETION_MARK}`, op: REMOVALS['register'] };
  return store.replica.rows.isFolded(root) ? [...removals, mark] : [mark, ...removals];
}

/** The operations that deleting one field will perform. The store removes the field's types in PRECEDENCE order. */
function removalsOfField(store: Engine, key: string, field: string): RecordedOp<unknown>[] {
  const rankOf = ({ element }: RecordedOp<unknown>): number => PRECEDENCE.indexOf(parseCellName(element).fieldType);
  const removals = removalsOfClear(store, key).filter(({ element }) => parseCellName(element).field === field);
  return removals.sort((a, b) => rankOf(a) - rankOf(b));
}

/** Checks that `work`, which writes to the field as the wrong type, fails with TYPE_CONFLICT. */
function checkRefused(map: MapHandle, field: string, work: () => void): void {
  const own = map.type(field);
  try {
    work();
  } catch (error) {
    if (errorCode(error) === 'TYPE_CONFLICT') return;
    throw error;
  }
  throw new CheckFailed(`type: ${map.key}[${field}] is a ${own} and was written as another type`);
}

/** Clears the map, deletes a field or changes a field, at random. Returns the operations for the model. */
function performRandom(scene: Scene, key: string): readonly RecordedOp<unknown>[] {
  const { store, random, elements, allows } = scene;
  const map = store.map(key);
  if (key.startsWith(DOCUMENT_PREFIX) && random.chance(85)) return changeDocument(scene, map);
  const field = `f${random.below(elements)}`;
  const dice = random.below(100);
  if (dice < 5 && allows('clear')) {
    const operations = operationsOfDeletion(store, key);
    map.clear();
    return operations;
  }
  if (dice < 20 && allows('remove field')) {
    const operations = removalsOfField(store, key, field);
    map.delete(field);
    return operations;
  }
  return changeField(scene, map, field);
}

/** Maps with such names have mostly registers, so that they are rows (crdt/row/row.ts). */
export const DOCUMENT_PREFIX = 'document:';

function changeDocument({ store, random, unique }: Scene, map: MapHandle): RecordedOp<unknown>[] {
  const { replica } = store;
  if (map.size() > 0) {
    const root = containerCell(store, type.map.tag, map.key);
    // Listing the children unfolds a row without a write.
    if (random.chance(8)) replica.containers.children(root);
    const field = `f${random.below(5)}`;
    if (random.chance(20)) return [];
    if (random.chance(25)) {
      const removals = removalsOfField(store, map.key, field);
      map.delete(field);
      return removals;
    }
    if (random.chance(60) && (map.type(field) ?? 'register') === 'register') {
      const value = unique();
      map.set(field, value);
      return [{ element: `register ${field}`, op: { kind: 'set', time: replica.clock.last, value } }];
    }
    const operations = operationsOfDeletion(store, map.key);
    map.clear();
    return operations;
  }
  const fields = (random.chance(75) ? ['f0', 'f1', 'f2'] : ['f3', 'f1']).map((name) => [name, unique()] as const);
  map.assign(Object.fromEntries(fields));
  const { cells, slots } = replica;
  const root = containerCell(store, type.map.tag, map.key);
  const timeOf = (name: string): number => {
    if (cells.head(root) !== NO_SLOT) return replica.clock.last;
    return headerOf(slots, winnerOf(slots, cells.head(cells.find(register.tag, cells.encode(name, root), root)))).time;
  };
  return fields.map(([name, value]) => ({
    element: `register ${name}`,
    op: { kind: 'set', time: timeOf(name), value },
  }));
}

/** Makes a random change to a field. Sometimes uses the wrong type on purpose, to check that the store refuses it. */
function changeField(scene: Scene, map: MapHandle, field: string): RecordedOp<unknown>[] {
  const { random, allows } = scene;
  const existingType = map.type(field);
  const drawnType = existingType === undefined || random.chance(10) ? random.pick(PRECEDENCE) : existingType;
  const change = CHANGES[drawnType]?.(scene, map, field);
  if (change === undefined) return [];
  if (existingType !== undefined && existingType !== drawnType) {
    const wouldCreateField = change.kind !== 'disable' && change.kind !== 'remove';
    if (wouldCreateField) checkRefused(map, field, change.work);
    return [];
  }
  if (!allows(change.kind)) return [];
  change.work();
  return [{ element: change.cell, op: change.describe() }];
}

/** A change of a field that was drawn, but not performed yet. */
interface Change {
  /** The kind of operation, from `onStore.kinds`. A simulation can disable each kind. */
  readonly kind: string;
  /** The name of the changed cell, such as "counter age". */
  readonly cell: string;
  /** Performs the operation. */
  readonly work: () => void;
  /** Describes the operation for the model, after it was performed. */
  readonly describe: () => unknown;
}

/** Draws a change of a field, by the type of the field. */
const CHANGES: Readonly<Record<string, (scene: Scene, map: MapHandle, field: string) => Change>> = {
  counter({ random }, map, field) {
    const op = { kind: 'increment', n: random.between(-3, 9) };
    return { kind: op.kind, cell: `counter ${field}`, work: () => map.increment(field, op.n), describe: () => op };
  },
  register({ store, unique }, map, field) {
    const value = unique();
    const describe = (): unknown => ({ kind: 'set', time: store.replica.clock.last, value });
    return { kind: 'assign', cell: `register ${field}`, work: () => map.set(field, value), describe };
  },
  flag({ random }, map, field) {
    const kind = random.chance(40) ? 'disable' : 'enable';
    return { kind, cell: `flag ${field}`, work: () => map[kind](field), describe: () => ({ kind }) };
  },
  set({ random, elements }, map, field) {
    const element = `e${random.below(elements)}`;
    const kind = random.chance(40) ? 'remove' : 'add';
    return { kind, cell: `set ${field} ${element}`, work: () => map[kind](field, element), describe: () => ({ kind }) };
  },
};

/** How the cluster simulator writes and reads this type through the public API of a store. */
const onStore: OnStore<unknown> = {
  // Empty, because the simulator uses `performRandom` instead.
  perform() {},
  value(store, key) {
    const map = store.map(key);
    const value = map.value();
    const fields = Object.keys(value);
    const hasSameFields = fields.every((field) => map.has(field)) && map.fields().length === fields.length;
    return hasSameFields && map.size() === fields.length ? value : INCONSISTENT_READS;
  },
  deletionOps: operationsOfDeletion,
  exists: (value) => Object.keys(value as object).length > 0,
  kinds: ['increment', 'assign', 'enable', 'disable', 'add', 'remove', 'remove field', 'clear'],
  performRandom,
  combineElements: valueOf,
  subjectOfElement: (element) => FIELD_SUBJECTS[parseCellName(element).fieldType] ?? counterSubject,
};

/** Describes the type to the tests (subject.ts). */
export const mapSubject: Subject<unknown> = {
  crdt: type.map,
  // These are stubs, because a map has no CRDT state of its own. Maps are tested through `onStore`.
  draw: () => undefined,
  perform: () => undefined,
  value: () => undefined,
  model: () => undefined,
  onStore,
};
