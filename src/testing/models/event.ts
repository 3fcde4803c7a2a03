/**
 * The input of a model. A *model* computes the correct value of a data type from the list of operations that a replica
 * has received, its *visible* events. It uses no states, merges or codecs, so it cannot share a mistake with them.
 *
 * Example: `{ actor: 1, dot: 3, context: [5, 2], op }` is the third operation of actor 1. Its author had seen the first
 * five operations of actor 0, and its own two earlier ones.
 */

/** One operation. `actor` identifies its author, and `dot` is its sequence number among that author's operations. */
export interface Event<Op> {
  readonly actor: number;
  readonly dot: number;
  /** The author's version vector just before the operation, by actor number. */
  readonly context: readonly number[];
  readonly op: Op;
}

/** Compares two actors, to break ties between concurrent writes. All replicas use the same order. */
export type ActorOrder = (a: number, b: number) => number;

/** Whether the author of `later` had seen `earlier`. */
export function sees(later: Event<unknown>, earlier: Event<unknown>): boolean {
  return (later.context[earlier.actor] ?? 0) >= earlier.dot;
}

/** The events that the author of `later` had seen. */
export function seenBy<Op>(later: Event<Op>, events: readonly Event<Op>[]): Event<Op>[] {
  return events.filter((earlier) => sees(later, earlier));
}

/** The maximum of the events' contexts: for each actor, the last dot that the author of any event had seen. */
export function observed(events: readonly Event<unknown>[]): number[] {
  const last: number[] = [];
  for (const { context } of events) {
    for (let actor = 0; actor < context.length; actor++) {
      const dot = context[actor] as number;
      if (dot > (last[actor] ?? 0)) last[actor] = dot;
    }
  }
  return last;
}

/**
 * Returns the `events` that no author of `others` had seen. For example, `unobserved(adds, removals)` returns the adds
 * that survive, and `unobserved(events, events)` returns the latest events, which are concurrent with each other.
 */
export function unobserved<Op>(events: readonly Event<Op>[], others: readonly Event<unknown>[]): Event<Op>[] {
  const last = observed(others);
  return events.filter(({ actor, dot }) => dot > (last[actor] ?? 0));
}
