/**
 * Model of the deletion of sketches (`unique`, `top`, `quantiles`) and Yjs docs. These types cannot remove single
 * writes, so a clear removes whole groups of writes, called *runs*. A run is identified by its first write. A clear
 * that has seen the first write removes the entire run, including writes that are concurrent with the clear.
 *
 * A write continues one of the runs that exist in the replica of its author (*actor*). If there is no suitable run, it
 * starts a new run. The parameter `runs` selects the rule:
 *
 *   own     continue the run that the author itself has started (`top`, `quantiles`)
 *   shared  continue the run of the actor that sorts first (`unique`)
 *   joined  continue the run to which the author has already written; otherwise like `shared` (`doc`)
 *
 * Example: `us` and `eu` clear a key at the same time, and then add one value each. Both values begin new runs, and
 * stay. A value that `ap` adds to an old run, before it has seen either clear, is lost.
 */
import { type Dotted, has, mergeDotted, type OpId, type ReferenceType } from '../reference-type.js';
import { type ActorOrder, type Event, seenBy, unobserved } from './event.js';

interface Op {
  readonly kind: string;
}

type Write<O> = Exclude<O, { readonly kind: 'clear' }>;

/** Whether actors write only to their own runs, or to those of all actors. */
type Runs = 'own' | 'shared';

/** Caches the first write of each write's run. */
const FIRST_WRITES = new WeakMap<Event<Op>, Event<Op>>();

/** The writes of the runs that no clear has removed. */
export function remainingWrites<O extends Op>(
  events: readonly Event<O>[],
  order: ActorOrder,
  runs: Runs | 'joined',
): Event<Write<O>>[] {
  // Finds the run of a write, by repeating its author's choice among the runs that the author had seen.
  const firstWriteOf = (write: Event<O>): Event<Op> => {
    if (!FIRST_WRITES.has(write)) {
      const seen = uncleared(seenBy(write, events));
      const ownWrites = runs === 'joined' ? seen.filter(({ actor }) => order(actor, write.actor) === 0) : [];
      const firstWrites = seen.filter((earlier) => firstWriteOf(earlier) === earlier);
      const joinedRun = firstWrites.find((first) => ownWrites.some((earlier) => firstWriteOf(earlier) === first));
      FIRST_WRITES.set(
        write,
        joinedRun ?? runToContinue(firstWrites, ({ actor }) => actor, write.actor, order, runs) ?? write,
      );
    }
    return FIRST_WRITES.get(write) as Event<Op>;
  };
  // A write survives if no clear has seen either the write itself or the first write of its run.
  const writes = uncleared(events);
  return writes.filter((write) => writes.includes(firstWriteOf(write) as Event<O>)) as Event<Write<O>>[];
}

/** The writes that no clear has seen. */
function uncleared<O extends Op>(events: readonly Event<O>[]): Event<O>[] {
  return unobserved(
    events.filter(({ op }) => op.kind !== 'clear'),
    events.filter(({ op }) => op.kind === 'clear'),
  );
}

/** Chooses the run for a write by `author`. Returns the run's first write, or undefined if a new run must start. */
function runToContinue<T>(
  firstWrites: readonly T[],
  actorOf: (write: T) => number,
  author: number,
  order: ActorOrder,
  runs: Runs | 'joined',
): T | undefined {
  if (runs === 'own') return firstWrites.find((write) => order(actorOf(write), author) === 0);
  return firstWrites.toSorted((a, b) => order(actorOf(a), actorOf(b)))[0];
}

interface State<O> {
  /** The first write of each surviving run. */
  readonly firstWrites: readonly Dotted<O>[];
  /** All writes of the surviving runs. `run` is the id of the run's first write. */
  readonly writes: readonly (Dotted<O> & { readonly run: OpId })[];
}

/**
 * Creates a simple state-based CRDT with the same rules, with which the simulator compares the real sketch.
 * @param valueOf computes the value from the writes that remain
 */
export function sketchReference<O extends Op>(
  valueOf: (writes: readonly Event<Write<O>>[], order: ActorOrder) => unknown,
  runs: Runs,
): ReferenceType<O, State<O>> {
  const nothing = { firstWrites: [], writes: [] };
  return {
    nothing,
    perform({ firstWrites, writes }, op, id, order) {
      if (op.kind === 'clear') return nothing;
      const write = { ...id, value: op };
      const run = runToContinue(firstWrites, ({ process }) => process, id.process, order, runs);
      return {
        firstWrites: run === undefined ? [...firstWrites, write] : firstWrites,
        writes: [...writes, { ...write, run: run ?? id }],
      };
    },
    merge(one, two, seenByOne, seenByTwo) {
      // Observed-remove merge: a run is dropped if one side has seen its first write, but no longer has it.
      const firstWrites = mergeDotted(one.firstWrites, two.firstWrites, seenByOne, seenByTwo);
      const all = [...one.writes, ...two.writes.filter((write) => !has(one.writes, write))];
      return { firstWrites, writes: all.filter(({ run }) => has(firstWrites, run)) };
    },
    shown: ({ writes }, order) =>
      valueOf(
        writes.map(({ process, n, value }) => ({ actor: process, dot: n, context: [], op: value as Write<O> })),
        order,
      ),
  };
}
