/**
 * The interface and helpers for reference implementations, against which tests compare the real data types. A reference
 * is as simple as possible: it uses plain objects, merges whole states, collects no garbage, and shares no code with
 * the type under test. It needs no tombstones, because version vectors reveal removals (`mergeDotted`).
 *
 * Source: the state-based definitions in Shapiro et al. (SSS 2011) and Almeida et al. (JPDC 2018).
 */
import type { ActorOrder } from './models/event.js';

/** A version vector: for each process, the number of its last operation that a replica has seen. */
export type Seen = readonly number[];

/** Identifies an operation by its *dot*: it is the `n`-th operation of a process. */
export interface OpId {
  readonly process: number;
  readonly n: number;
}

export interface ReferenceType<Op, State = unknown> {
  /** The initial state. */
  readonly nothing: State;
  /**
   * Returns the state after a local operation. The operation causally follows everything in `state`.
   * @param order compares two writers, to break ties between concurrent writes in the same way on all replicas
   */
  perform(state: State, op: Op, id: OpId, order: ActorOrder): State;
  merge(one: State, two: State, seenByOne: Seen, seenByTwo: Seen, order: ActorOrder): State;
  /**
   * Returns the value that readers see.
   * @param hidden whether the entries of a process are hidden, for types that depend on which nodes are up
   */
  shown(state: State, order: ActorOrder, hidden: (process: number) => boolean): unknown;
}

/** A value together with the operation that wrote it. */
export interface Dotted<Value = unknown> extends OpId {
  readonly value: Value;
}

/**
 * Creates the reference of a type whose state is a list of `Dotted` values. An operation removes a value by omitting
 * it.
 * @param change returns the list after an operation
 * @param shown computes the value that readers see
 */
export function observedRemoveReference<Op, Value>(
  change: (dots: readonly Dotted<Value>[], op: Op, id: OpId, order: ActorOrder) => readonly Dotted<Value>[],
  shown: (dots: readonly Dotted<Value>[], order: ActorOrder, hidden: (process: number) => boolean) => unknown,
): ReferenceType<Op, readonly Dotted<Value>[]> {
  return { nothing: [], perform: change, merge: mergeDotted, shown };
}

/**
 * An observed-remove merge. An entry that only one side has is kept if the other side has never seen it. If the other
 * side has seen the entry but no longer has it, the entry was removed there, and is dropped.
 */
export function mergeDotted<Value>(
  one: readonly Dotted<Value>[],
  two: readonly Dotted<Value>[],
  seenByOne: Seen,
  seenByTwo: Seen,
): readonly Dotted<Value>[] {
  const kept = one.filter((dot) => has(two, dot) || !hasSeen(seenByTwo, dot));
  return [...kept, ...two.filter((dot) => !has(one, dot) && !hasSeen(seenByOne, dot))];
}

/** Whether the list contains this operation. */
export function has(ids: readonly OpId[], { process, n }: OpId): boolean {
  return ids.some((id) => id.process === process && id.n === n);
}

function hasSeen(seen: Seen, { process, n }: OpId): boolean {
  return n <= (seen[process] ?? 0);
}

export function joinSeen(one: Seen, two: Seen): number[] {
  return Array.from({ length: Math.max(one.length, two.length) }, (_, i) => Math.max(one[i] ?? 0, two[i] ?? 0));
}
