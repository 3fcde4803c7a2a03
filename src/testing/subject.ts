/**
 * A *subject* describes a data type to the test harness. The property tests (laws.ts) draw random operations and apply
 * them to a state. They compare its value with the *model*, which computes the correct value from the *events*: the
 * recorded operations, each with its author and the operations that the author had seen.
 *
 * `onStore` describes the same operations through the public handles of a store, for simulated clusters (*worlds*, see
 * simulator/). Plain types need only its members `perform`, `value`, `deletionOps`, `exists` and `kinds`. `reference`
 * is a reference implementation that runs beside each simulated node, as a second opinion.
 *
 * Containers store each element in a cell of its own. Their subject describes one element, and `combineElements`
 * computes the value of the container. If elements have different types, as the fields of a map do, `subjectOfElement`
 * selects the subject of each.
 *
 * The simulator numbers all processes of a world. Each start of a node is a new process, and operations are identified
 * by the process and its dot.
 */
import type { Crdt } from '../crdt/crdt.js';
import type { ExpiryLimits } from '../crdt/window/window.js';
import { NO_SLOT, type Slots } from '../crdt/memory/slots.js';
import { NO_PARENT } from '../store/replica/cells/cells.js';
import type { Engine } from '../store/engine.js';
import type { ActorOrder, Event } from './models/event.js';
import type { Random } from './random.js';
import type { ReferenceType } from './reference-type.js';

export interface Subject<Op> {
  readonly crdt: Crdt;
  /** Returns a random operation. */
  draw(random: Random): Op;
  /**
   * Performs a local operation as the actor `self`, with the new dot `dot`, on the state that begins at the slot
   * `head`. Returns the new head, or undefined if the operation changes nothing.
   */
  perform(slots: Slots, head: number, self: number, dot: number, op: Op): number | undefined;
  /** Returns the visible value as plain data. */
  value(slots: Slots, head: number): unknown;
  /**
   * Returns the correct value if exactly these events, in any order, are visible.
   * @param order compares two actors, to break ties between concurrent writes
   * @param hidden for types whose value depends on the running nodes: whether an actor's node is down
   */
  model(events: readonly Event<Op>[], order: ActorOrder, hidden?: (actor: number) => boolean): unknown;
  /** Required for simulated worlds. */
  readonly onStore?: OnStore<Op>;
  /** The optional reference implementation for simulated worlds. */
  readonly reference?: ReferenceType<Op>;
}

/**
 * Reads properties of a store that handles do not show. A world can run several releases of the code, and each release
 * has its own implementation.
 */
export interface Inspector {
  /** The declared maximum number of entries of a log. */
  cap(store: Engine, name: string): number | undefined;
  /** The declared retention of a window. */
  keep(store: Engine, name: string): number | undefined;
  /**
   * The milliseconds that a log adds to the time of an append, so that it sorts after entries from a clock that is far
   * ahead (crdt/log/log.ts).
   */
  lift(store: Engine, name: string): number;
  /** The buckets that an addition to the bucket at `start` of a window would drop now. */
  expiryLimits(store: Engine, name: string, start: number): ExpiryLimits;
  /** The time of the store's clock, in milliseconds since 1970. */
  wall(store: Engine): number;
}

/** The surroundings of an operation in a simulated world. */
export interface Scene {
  readonly store: Engine;
  readonly random: Random;
  readonly inspector: Inspector;
  /** The true simulated time, without the skew of the node's clock, in milliseconds since 1970. */
  readonly now: number;
  /** Number of distinct elements among which an operation on a container chooses. */
  readonly elements: number;
  /** Whether the world contains operations of this kind. See `OnStore.kinds`. */
  allows(this: void, kind: string): boolean;
  /** Returns a value that no other operation writes. */
  unique(this: void): string;
  /** Opens a handle at the first call. Later calls in the same process return that handle. */
  handleOnce<Handle>(this: void, open: () => Handle): Handle;
}

/** An operation with one dot, as recorded for the model. */
export interface RecordedOp<Op> {
  readonly op: Op;
  /** For a container: the name of the element that the operation changes. */
  readonly element?: string;
}

/** How the simulator uses and checks a data type through the public handles of a store. */
export interface OnStore<Op> {
  /** Performs an operation through a handle. */
  perform(store: Engine, key: string, op: Op): void;
  /** Reads the visible value through a handle, and returns it in the same shape as `expected`, the model's value. */
  value(store: Engine, key: string, expected: unknown): unknown;
  /** Returns the operations that deleting the key consists of. */
  deletionOps(store: Engine, key: string): readonly RecordedOp<Op>[];
  /** Whether the key should exist, given the model's `value` and the events that led to it. */
  exists(this: void, value: unknown, events: readonly Event<Op>[]): boolean;
  /** For a type that stores its own expiry: when a key with these events may expire, in milliseconds since 1970, or NEVER. */
  allowedDeadlines?(this: void, events: readonly Event<Op>[]): readonly number[];
  /** Names of the kinds of operations. Each world omits some kinds. */
  readonly kinds: readonly string[];
  /**
   * Replaces `draw` and `perform` for types that need the `scene`. Draws and performs a random operation, and returns
   * one entry for each dot that it used, in order. An operation that used no dot has no entry.
   */
  performRandom?(scene: Scene, key: string): readonly RecordedOp<Op>[];
  /**
   * Called before the background work of a store (`Engine.runBackgroundWork`). Returns a function that describes the
   * operation which this work has performed on the key under a given dot.
   */
  describeBackgroundOp?(store: Engine, key: string): (dot: number) => RecordedOp<Op> | undefined;
  /**
   * Checks all operations that were ever acknowledged, in order, including lost ones. Returns a description of a
   * violation, or undefined if there is none.
   */
  checkAcknowledged?(this: void, key: string, events: readonly Event<Op>[]): string | undefined;
  /** Checks the key at the end of the simulation. Returns a description of a violation, or undefined. */
  checkFinalState?(store: Engine, key: string): string | undefined;
  /**
   * For containers, instead of `exists`: whether an element exists, visible or hidden, after its events.
   * @param actorOf returns the actor as which a process wrote. A restarted node may continue with its previous actor
   */
  elementExists?(this: void, events: readonly Event<Op>[], actorOf: (process: number) => number): boolean;
  /** For containers: computes the visible value from the values of its elements, by name. */
  combineElements?(this: void, elements: ReadonlyMap<string, unknown>): unknown;
  /**
   * For containers with elements of several types: returns the subject of an element.
   * @param element the type of the element, a space, and its name
   */
  subjectOfElement?(element: string): Subject<unknown>;
}

/** Returns the cell of a container's key, or NO_CELL. First merges the pending received changes of its elements. */
export function containerCell({ replica }: Engine, tag: number, key: string): number {
  const cell = replica.cells.find(tag, replica.cells.encode(key, NO_PARENT), NO_PARENT);
  replica.resolveTree(cell);
  return cell;
}

/** The last dot with which a store has changed a key; 0 if it never has. */
export function lastOwnDot({ replica: { cells, slots, self } }: Engine, tag: number, key: string): number {
  const cell = cells.find(tag, cells.encode(key, NO_PARENT), NO_PARENT);
  const ownSlot = slots.find(cells.head(cell), self);
  return ownSlot === NO_SLOT ? 0 : slots.dot(ownSlot);
}
