/**
 * Model of the deletion of bounded counters. Their operations are divided into numbered *generations*. An operation
 * belongs to the generation that its author saw, a clear starts the next one, and only the last generation counts.
 *
 * Example: in generation 0, `us` and `eu` clear a key at the same time, and then add one value each. Both clears start
 * generation 1, so both values stay. A value that `ap` adds before it has seen either clear is lost.
 *
 * An *event* is a recorded operation. Its `context` is the version vector of its author at that time, from which
 * `seenBy` determines the events that the author had seen.
 */
import { type Dotted, has, type ReferenceType } from '../reference-type.js';
import { type ActorOrder, type Event, seenBy } from './event.js';

interface Op {
  readonly kind: string;
}

interface Cleared {
  readonly kind: 'clear';
}

/** The generation of each event, in the order of the events. A clear belongs to the generation that it starts. */
export function generationsOf<O extends Op>(events: readonly Event<O>[]): Map<Event<O>, number> {
  const clears = events.filter(({ op }) => op.kind === 'clear');
  const cache = new Map<Event<O>, number>();
  const generationOf = (event: Event<O>): number => {
    if (!cache.has(event)) {
      const seenGeneration = Math.max(0, ...seenBy(event, clears).map(generationOf));
      cache.set(event, event.op.kind === 'clear' ? seenGeneration + 1 : seenGeneration);
    }
    return cache.get(event) as number;
  };
  return new Map(events.map((event) => [event, generationOf(event)]));
}

/** The operations of the last generation, without clears. */
export function lastGeneration<O extends Op>(events: readonly Event<O>[]): Event<Exclude<O, Cleared>>[] {
  const generations = generationsOf(events);
  const last = Math.max(0, ...generations.values());
  return events.filter(
    (event): event is Event<Exclude<O, Cleared>> => event.op.kind !== 'clear' && generations.get(event) === last,
  );
}

/**
 * Groups events by actor (author). The groups are sorted by `order`, and each group by sequence number (`dot`). A node
 * that continues its actor after a restart has a new `event.actor`, but compares as equal, and so stays in one group.
 */
export function byActor<O>(events: readonly Event<O>[], order: ActorOrder): Event<O>[][] {
  const groups: Event<O>[][] = [];
  for (const event of events.toSorted((a, b) => order(a.actor, b.actor) || a.dot - b.dot)) {
    const group = groups.at(-1);
    if (group?.[0] !== undefined && order(group[0].actor, event.actor) === 0) group.push(event);
    else groups.push([event]);
  }
  return groups;
}

interface State<O> {
  readonly generation: number;
  /** The operations of this generation. Each is tagged with its author (`process`) and sequence number (`n`). */
  readonly done: readonly Dotted<O>[];
}

/**
 * Creates a simple state-based CRDT with generations, with which the simulator compares the real type. Its state keeps
 * every operation of the last generation, and `model` computes the value from them. The model needs an event's
 * `context` only to relate it to clears. The state contains no clears, so the contexts can be empty.
 */
export function generationalReference<O extends Op>(
  model: (events: readonly Event<O>[], order: ActorOrder) => unknown,
): ReferenceType<O, State<O>> {
  return {
    nothing: { generation: 0, done: [] },
    perform: ({ generation, done }, op, id) =>
      op.kind === 'clear'
        ? { generation: generation + 1, done: [] }
        : { generation, done: [...done, { ...id, value: op }] },
    merge(one, two) {
      if (one.generation !== two.generation) return one.generation > two.generation ? one : two;
      const onlyInTwo = two.done.filter((op) => !has(one.done, op));
      return { generation: one.generation, done: [...one.done, ...onlyInTwo] };
    },
    shown: ({ done }, order) =>
      model(
        done.map(({ process, n, value }) => ({ actor: process, dot: n, context: [], op: value })),
        order,
      ),
  };
}
