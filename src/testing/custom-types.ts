/**
 * The checks of custom data types, as `merganser/testing` declares them. They run the harness of the built-in types
 * (subject.ts), but show only the public store and the interfaces of `merganser/types`.
 */
import type { Crdt, Slots } from '../protocol/custom-type.js';
import type { Store } from '../store/api/store.js';
import * as laws from './laws.js';
import type { ActorOrder, Event } from './models/event.js';
import type { Random } from './random.js';
import * as breaks from './simulator/breaks.js';
import * as simulator from './simulator/run.js';
import type { Statistics } from './simulator/statistics.js';
import * as subjects from './subjects.js';

/** Describes a data type to the checks. */
export interface Subject<Op> {
  readonly crdt: Crdt;
  /** Returns a random operation. */
  draw(random: Random): Op;
  /** Performs an operation as the actor `self`. Returns the new head, or undefined if the operation changes nothing. */
  perform(slots: Slots, head: number, self: number, dot: number, op: Op): number | undefined;
  /** Returns the visible value as plain data. */
  value(slots: Slots, head: number): unknown;
  /**
   * Returns the correct value if exactly these events, in any order, are visible.
   * @param order compares two actors, to break ties between concurrent writes
   */
  model(events: readonly Event<Op>[], order: ActorOrder): unknown;
  /** Required for `runSeed`. */
  readonly onStore?: OnStore<Op>;
}

/** The same operations through the handle of the type. */
export interface OnStore<Op> {
  perform(store: Store, key: string, op: Op): void;
  /** Returns the visible value in the same shape as the model. */
  value(store: Store, key: string): unknown;
  /** Returns the operations that deleting the key consists of. */
  deletionOps(store: Store, key: string): readonly { readonly op: Op }[];
  /** Whether the key should exist, given the model's `value` and the events that led to it. */
  exists(this: void, value: unknown, events: readonly Event<Op>[]): boolean;
  /** The names of the kinds of operations. */
  readonly kinds: readonly string[];
}

/** A known bug of replication that the simulator can reintroduce. */
export interface Break {
  readonly bug: string;
}

/** The known bugs by name. */
export const BREAKS: Readonly<Record<string, Break>> = breaks.BREAKS;

export interface SimulationOptions {
  /** One of BREAKS. */
  readonly breakage?: Break | undefined;
  /** The types of the keys; by default all built-in types. */
  readonly types?: readonly string[];
  /** The number of events in the transcript of a failure; 60 by default. */
  readonly lines?: number;
}

/** Checks the laws of a type in one random scenario. Throws `LawBroken`. */
export const checkLaws: <Op>(subject: Subject<Op>, random: Random, run: laws.LawRun) => void = laws.checkLaws;

/** Lets the simulator use a registered type. */
export const addSubject: <Op>(subject: Subject<Op>) => void = subjects.addSubject;

/** Simulates the cluster of one seed, and adds to the statistics. Returns undefined if all checks pass. */
export const runSeed = simulator.runSeed as (
  seed: number,
  statistics: Statistics,
  options?: SimulationOptions,
) => simulator.Failure | undefined;
