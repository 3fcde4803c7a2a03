/**
 * An adapter for the version of Merganser that a simulated node runs. It creates the store and the replicator, and
 * reads their internals for the checks. `CURRENT` is the adapter of this checkout. The build of an older release
 * exports its own `CURRENT`, so a simulation can mix both releases, as a rolling upgrade does (scripts/previous.ts).
 */
import type { Issuers } from '../../base/issuers.js';
import { PROTOCOL } from '../../base/protocol-version.js';
import * as logs from '../../crdt/log/log.js';
import { typeOfName } from '../../crdt/registry.js';
import { TYPE_NAMES } from '../../crdt/schema.js';
import * as windows from '../../crdt/window/window.js';
import type { TypeName } from '../../crdt/crdt.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { LIVE, NO_CELL } from '../../store/replica/cells/cells.js';
import type { ReplicaOptions } from '../../store/replica/replica.js';
import { Engine } from '../../store/engine.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import { requiredProtocol } from '../../store/writes/version-gate.js';
import { JournalWriter, type JournalWriterOptions } from '../../sync/journal/journal-writer.js';
import type { ReplicatorOptions } from '../../sync/options.js';
import { Replicator } from '../../sync/replicator.js';
import type { Random } from '../random.js';
import type { Inspector } from '../subject.js';
import { subjectOfElement, subjectOf } from '../subjects.js';
import { copyFields, registerOf } from '../../crdt/row/row-registers.js';
import { register } from '../../crdt/register/register.js';

export interface Release extends Inspector {
  /** The data types of this release. */
  readonly types: readonly TypeName[];
  /** Its newest protocol between nodes. */
  readonly protocol: number;
  store(options: ReplicaOptions): Engine;
  replicator(store: Engine, options: ReplicatorOptions): Replicator;
  journalWriter(store: Engine, options: JournalWriterOptions): JournalWriter;
  journalReader(store: Engine): JournalReader;
  /**
   * Returns the value of the key with this type and name; for a container such as a set, all elements. Ignores type
   * conflicts, in which a name exists with several types and readers see only one of them.
   */
  shown(store: Engine, type: TypeName, name: string): unknown;
  /** Whether the key with this type and name exists and has not expired. Also ignores type conflicts. */
  isLive(store: Engine, type: TypeName, name: string): boolean;
  /** The incarnations (runs of a node) that have written as this actor. A restarted node can reuse its actor. */
  issuers(store: Engine, actor: number): Issuers;
  /** Runs the store's background work. */
  runBackgroundWork(store: Engine, now: number): void;
  /** Whether the store considers this incarnation down or ended, and therefore hides its gauge shares and presences. */
  hidden(store: Engine, node: string, incarnation: number): boolean;
  /** The number of received cells that await their merge. Large frames (batches of changes) are merged gradually. */
  unmergedCells(store: Engine): number;
  /** Merges up to `cells` cells of received large frames, and sends the next slices of outgoing large frames. */
  runDeferredWork(store: Engine, replicator: Replicator, cells: number, now: number): void;
}

/**
 * Chooses the release that a starting node runs. In 60 % of the restarts, the node is upgraded or rolled back.
 * @param older the older release, if this simulation mixes two releases
 * @param lastRun the release that the node ran last; undefined at its first start
 */
export function releaseFor(random: Random, older: Release | undefined, lastRun: Release | undefined): Release {
  if (older === undefined) return CURRENT;
  if (lastRun === undefined) return random.pick([older, CURRENT]);
  const isChanged = random.chance(60);
  if (!isChanged) return lastRun;
  return lastRun === CURRENT ? older : CURRENT;
}

export const CURRENT: Release = {
  protocol: PROTOCOL,
  store(options) {
    const store = new Engine({ ...options, verifies: true });
    // A world has too few cells to exceed the usual budget.
    store.replica.pager.setLeastBudget(1);
    store.replica.pager.step(0, /* maxBytes */ 0);
    store.replica.rows.policy.minFields = 2;
    return store;
  },
  replicator: (store, options) => new Replicator(store, options),
  journalWriter: (store, options) =>
    new JournalWriter(store.replica, { protocol: requiredProtocol(store.replica), ...options }),
  journalReader: (store) => new JournalReader(store.replica),
  types: TYPE_NAMES,
  shown(store, type, name) {
    // A subject is the test adapter of a data type; its `value` reads the state of one cell. Only the subjects of
    // containers have `combineElements`.
    const subject = subjectOf(type);
    const { cells, containers, slots } = store.replica;
    if (subject.onStore?.combineElements === undefined) return subject.value(slots, headOf(store, type, name));
    // The key is a container, with a cell for each element. Merge pending changes (`resolveTree`), then read each cell.
    const root = cellOf(store, type, name);
    const elements = new Map<string, unknown>();
    store.replica.resolveTree(root);
    const visit = (cell: number): void => {
      const element = elementOf(store, type, cell);
      if (store.replica.isContainer(cell)) containers.children(cell).forEach(visit);
      else elements.set(element, subjectOfElement(type, element).value(slots, cells.head(cell)));
    };
    if (store.replica.rows.isFolded(root)) {
      // A check must not unfold the row.
      slots.inline = NO_SLOT;
      copyFields(slots, cells.head(root)).forEach((field) => {
        const head = registerOf(slots, field);
        elements.set(`register ${field.name.text}`, subjectOf('register').value(slots, head));
        register.free(slots, head);
      });
    } else containers.children(root).forEach(visit);
    return subject.onStore.combineElements(elements);
  },
  isLive(store, type, name) {
    const cell = cellOf(store, type, name);
    return cell !== NO_CELL && (store.replica.cells.flags(cell) & LIVE) !== 0;
  },
  // The methods of `Inspector`, which the models of logs and windowed counters need:
  //   cap            the declared maximum length of a log
  //   keep           the declared retention time of a window
  //   lift           by how much the last append to a log was moved, to come after newer entries
  //   expiryLimits   the buckets that an addition to a window would drop now
  //   wall           the time of the store's clock
  cap: (store, name) => logs.capOf(store.replica.slots, headOf(store, 'log', name)),
  keep: (store, name) => windows.keepOf(store.replica.slots, headOf(store, 'window', name)),
  lift: (store, name) => logs.liftAt(store.replica.slots, headOf(store, 'log', name), Number.POSITIVE_INFINITY),
  expiryLimits(store, name, start) {
    const { slots, self, clock } = store.replica;
    return windows.expiryLimits(slots, headOf(store, 'window', name), self, start, clock.wall);
  },
  wall: (store) => store.replica.clock.wall,

  hidden({ replica: { actors } }, node, incarnation) {
    // An incarnation has ended once a later one continues its actor, even if the member table does not show that yet.
    const actor = actors.actorOfIncarnation(node, incarnation);
    const isContinued = actor !== undefined && actors.newestIssuer(actor).incarnation > incarnation;
    return isContinued || actors.nodes.isHidden(node, incarnation);
  },
  issuers: (store, actor) => store.replica.actors.issuers(actor),
  runBackgroundWork: (store, now) => store.runBackgroundWork(now),
  unmergedCells: (store) => store.replica.unmergedCells,
  runDeferredWork(store, replicator, cells, now) {
    store.replica.runDeferredWork(cells);
    // Each `advance` continues the outgoing transfers a little. `cells` also serves as the limit for the further calls.
    replicator.advance(now);
    for (let left = cells; left > 0 && replicator.canAdvance; left--) replicator.advance(now);
  },
};

/** Returns the cell (storage record) of a top-level key, or NO_CELL. */
function cellOf({ replica: { cells } }: Engine, type: TypeName, name: string): number {
  const tag = typeOfName(type)?.tag ?? 0;
  const parent = NO_CELL;
  // `encode` leaves the name in an internal buffer, from which `find` reads it.
  const nameLength = cells.encode(name, parent);
  return cells.find(tag, nameLength, parent);
}

/** Merges pending changes into a key, and returns the first slot of its state; NO_SLOT if the key has no cell. */
function headOf(store: Engine, type: TypeName, name: string): number {
  const cell = cellOf(store, type, name);
  store.replica.resolveTree(cell);
  return cell === NO_CELL ? NO_SLOT : store.replica.cells.head(cell);
}

/**
 * Returns the name under which the simulation records the operations on an element. Examples: `red` in a set; `counter
 * age` for a field of a map; `set tags red` for an element of the set in the field `tags`.
 * @param type the type of the top-level key
 */
function elementOf(store: Engine, type: TypeName, cell: number): string {
  const { cells } = store.replica;
  const cellType = store.replica.type(cell).name;
  const parent = cells.parent(cell);
  if (cells.isChild(parent)) return `${elementOf(store, type, parent)} ${cells.name(cell)}`;
  return cellType === type ? cells.name(cell) : `${cellType} ${cells.name(cell)}`;
}
