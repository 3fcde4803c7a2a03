/**
 * Model of the deletion of sketches and docs. Each write belongs to a *run*, which is named after its first write. A
 * write continues a run that its author had seen and not seen cleared: its own, or in a *shared* sketch that of the
 * first actor by name. If there is none, it begins a run. A clear removes the runs whose first write it has seen. A doc
 * is shared too, but an actor stays with the run that it has *joined*.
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
  const firstWriteOf = (write: Event<O>): Event<Op> => {
    if (!FIRST_WRITES.has(write)) {
      const seen = uncleared(seenBy(write, events));
      const own = runs === 'joined' ? seen.filter(({ actor }) => order(actor, write.actor) === 0) : [];
      const firstWrites = seen.filter((earlier) => firstWriteOf(earlier) === earlier);
      const joined = firstWrites.find((first) => own.some((earlier) => firstWriteOf(earlier) === first));
      FIRST_WRITES.set(
        write,
        joined ?? runToContinue(firstWrites, ({ actor }) => actor, write.actor, order, runs) ?? write,
      );
    }
    return FIRST_WRITES.get(write) as Event<Op>;
  };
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
  readonly firstWrites: readonly Dotted<O>[];
  /** The writes of these runs. */
  readonly writes: readonly (Dotted<O> & { readonly run: OpId })[];
}

/**
 * Creates the reference implementation (reference-type.ts) of a sketch.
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
