/**
 * Model of a stream, and its adapter for the test harness (a `Subject`). A stream has a cell for each entry, and
 * cells with *metadata*, such as the positions of consumer groups. Each cell behaves as a register, so the model of a
 * cell is that of register.ts: it keeps the writes that nothing has overwritten or removed.
 *
 * One call can change several cells: a read of a group moves the group's position and marks an entry as pending. The
 * model therefore takes the changed cells from the store. It checks that they replicate correctly; whether they are the
 * right changes is tested in test/store/data-types/handles/streams.test.ts.
 */
import type { Value } from '../../base/value.js';
import * as registers from '../../crdt/register/register.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { idOfSortKey } from '../../crdt/containers/stream-id.js';
import * as type from '../../crdt/containers/stream.js';
import type { Engine } from '../../store/engine.js';
import { METADATA_PREFIX } from '../../store/writes/elements/stream-entries.js';
import { containerCell, type OnStore, type RecordedOp, type Scene, type Subject } from '../subject.js';
import { INCONSISTENT_READS, isFull, liveElements } from './containers.js';
import { elementSubject, REMOVAL, shownElements } from './list.js';
import type { RegisterOp } from './register-value.js';

const CONSUMER = 'c';
const ENTRIES_PER_READ = 1;

/** The value that is compared between the model and the store. Metadata cells are only counted. */
interface StreamValue {
  readonly entries: readonly (readonly [id: string, value: Value | undefined])[];
  readonly metadataCells: number;
}

/** The value according to the model. @param cells the concurrent values of each cell, by its name */
function expectedValue(cells: ReadonlyMap<string, unknown>): StreamValue {
  // The cells that are not removed, each with its winning value.
  const live = shownElements(cells);
  const entries = live.filter(([name]) => !name.startsWith(METADATA_PREFIX));
  return {
    entries: entries.map(([name, value]) => [idOfSortKey(name), value]),
    metadataCells: live.length - entries.length,
  };
}

/** The value that a reader of the store sees. */
function readValue(store: Engine, key: string): StreamValue | typeof INCONSISTENT_READS {
  const stream = store.stream<Value>(key);
  const entries = stream.last(Number.MAX_SAFE_INTEGER);
  const isConsistent = entries.every(({ id, value }) => stream.get(id) === value) && stream.size() === entries.length;
  if (!isConsistent) return INCONSISTENT_READS;
  const liveCells = store.replica.containers.live(containerCell(store, type.stream.tag, key));
  return { entries: entries.map(({ id, value }) => [id, value]), metadataCells: liveCells - entries.length };
}

/**
 * Calls a random method of the stream or of its consumer group. `dice` selects the method. If that method is impossible
 * or disabled in this simulation, control falls through to the next method.
 */
function changeAtRandom({ store, random, allows, unique }: Scene, key: string): void {
  const stream = store.stream<Value>(key);
  const group = stream.group('g');
  const dice = random.below(100);
  const ids = stream.last().map(({ id }) => id);
  const pending = group.pending().map(({ id }) => id);
  if (dice < 5 && allows('clear')) return stream.clear();
  if (dice < 15 && ids.length > 0 && allows('remove')) return stream.delete(random.pick(ids));
  if (dice < 25 && ids.length > 0 && allows('trim')) return stream.trim(random.below(ids.length));
  if (dice < 35 && pending.length > 0 && allows('acknowledge')) return void group.acknowledge(random.pick(pending));
  // The remaining methods add cells, so skip them once the stream has reached the simulator's size limit.
  if (isFull(store, type.stream, key)) return;
  if (dice < 45 && allows('group')) group.startAfter(ids.length > 0 ? random.pick(ids) : undefined);
  // Unlike `read`, `deliver` changes no cell twice.
  else if (dice < 65 && group.exists() && allows('read')) group.deliver(CONSUMER, ENTRIES_PER_READ);
  else if (allows('append')) stream.append(unique());
}

/** The change of one cell by this replica. `slot` is the replica's own part of the cell's state. */
interface CellChange {
  readonly element: string;
  readonly slot: number;
  /** The sequence number of the change among the writes of this replica. */
  readonly dot: number;
  readonly isRemoval: boolean;
}

/** The cells that this replica has changed after its write number `dotBefore`, in the order of the changes. */
function changesAfter(store: Engine, key: string, dotBefore: number): CellChange[] {
  const { cells, containers, self, slots } = store.replica;
  const changes = [...containers.children(containerCell(store, type.stream.tag, key))].flatMap((cell) => {
    const slot = slots.find(cells.head(cell), self);
    if (slot === NO_SLOT || slots.dot(slot) <= dotBefore) return [];
    // The slot of a register refers to the written value, and holds 0 after a removal.
    const isRemoval = slots.value(slot) === 0;
    return [{ element: cells.name(cell), slot, dot: slots.dot(slot), isRemoval }];
  });
  return changes.sort((a, b) => a.dot - b.dot);
}

/**
 * Makes a random call, and reconstructs its operations from the changed cells: one write or removal per cell. This
 * finds all operations, because no call changes a cell twice.
 */
function performRandom(scene: Scene, key: string): RecordedOp<RegisterOp>[] {
  const { clock, self, slots, vv } = scene.store.replica;
  const dotBefore = vv.get(self);
  changeAtRandom(scene, key);
  const changes = changesAfter(scene.store, key, dotBefore);
  // Reconstruct the timestamps: the writes of one call have consecutive timestamps that end at `clock.last`.
  const writes = changes.filter(({ isRemoval }) => !isRemoval);
  const firstTime = clock.last - writes.length + 1;
  return changes.map((change) => {
    const { element, slot, isRemoval } = change;
    if (isRemoval) return { op: REMOVAL, element };
    const time = firstTime + writes.indexOf(change);
    return { op: { kind: 'set', time, value: registers.writtenValue(slots, slot) }, element };
  });
}

/**
 * How the simulator uses a stream through the public API. It compares `value`, read from the store, with
 * `combineElements`, computed from the models of the cells. `deletionOps` predicts the operations of deleting the key.
 */
const onStore: OnStore<RegisterOp> = {
  perform(store, key, op) {
    const stream = store.stream(key);
    if (op.kind === 'set') stream.append(op.value);
    else stream.trim(Math.max(0, stream.size() - 1));
  },
  value: readValue,
  combineElements: expectedValue,
  deletionOps: (store, key) => liveElements(store, type.stream, key).map((element) => ({ op: REMOVAL, element })),
  exists(value) {
    const { entries, metadataCells } = value as StreamValue;
    return entries.length > 0 || metadataCells > 0;
  },
  kinds: ['append', 'remove', 'trim', 'group', 'read', 'acknowledge', 'clear'],
  performRandom,
};

export const streamSubject: Subject<RegisterOp> = { ...elementSubject, crdt: type.stream, onStore };
