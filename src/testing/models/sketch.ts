/**
 * Model of the deletion of sketches (`unique`, `top`, `quantiles`) and Yjs docs. These types cannot remove single
 * writes, so a clear removes whole groups of writes, called *runs*. A run is identified by its first write. A clear
 * that has seen the first write removes the entire run, including writes that are concurrent with the clear.
 *
 * A write continues one of the runs that exist in the replica of its author (*actor*). If there is no suitable run, it
 * starts a new run. Each data type has one of these rules:
 *
 *   own     continue the run that the author itself has started (`top`, `quantiles`)
 *   shared  continue the run of the actor that sorts first (`unique`)
 *   joined  continue the run to which the author has already written; otherwise like `shared` (`doc`)
 *
 * Example: `us` and `eu` clear a key at the same time, and then add one value each. Both values begin new runs, and
 * stay. A value that `ap` adds to an old run, before it has seen either clear, is lost.
 *
 * The file implements the rules twice: `remainingWrites` works on the history of operations (*events*), and
 * `sketchReference` on states that are merged. `order` compares two actors, and returns 0 if they are the same.
 */
import { type Dotted, has, mergeDotted, type OpId, type ReferenceType } from '../reference-type.js';
import { type ActorOrder, type Event, seenBy, unobserved } from './event.js';

interface Op {
  readonly kind: string;
}

type Write<O> = Exclude<O, { readonly kind: 'clear' }>;

/** The rule for choosing a run (see the file header). Only `remainingWrites` also supports `joined`. */
type RunRule = 'own' | 'shared';

/** Caches the first write of each write's run. */
const FIRST_WRITES = new WeakMap<Event<Op>, Event<Op>>();

/** The writes of the runs that no clear has removed. */
export function remainingWrites<O extends Op>(
  events: readonly Event<O>[],
  order: ActorOrder,
  rule: RunRule | 'joined',
): Event<Write<O>>[] {
  // Repeats the choice that the author of `write` has made. Returns the first write of the chosen run.
  const chooseRun = (write: Event<O>): Event<Op> => {
    // The writes and runs that the author had seen, and that had not been cleared in its replica.
    const seen = uncleared(seenBy(write, events));
    const firstWrites = seen.filter((earlier) => firstWriteOf(earlier) === earlier);
    if (rule === 'joined') {
      const ownWrites = seen.filter(({ actor }) => order(actor, write.actor) === 0);
      const joinedRun = firstWrites.find((first) => ownWrites.some((own) => firstWriteOf(own) === first));
      if (joinedRun !== undefined) return joinedRun;
    }
    // If there is no run to continue, the write starts a new run.
    return runToContinue(firstWrites, ({ actor }) => actor, write.actor, order, rule) ?? write;
  };
  const firstWriteOf = (write: Event<O>): Event<Op> => {
    if (!FIRST_WRITES.has(write)) FIRST_WRITES.set(write, chooseRun(write));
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
  rule: RunRule | 'joined',
): T | undefined {
  if (rule === 'own') return firstWrites.find((write) => order(actorOf(write), author) === 0);
  return firstWrites.toSorted((a, b) => order(actorOf(a), actorOf(b)))[0];
}

/** A `Dotted` value carries the id of its write: the author (`process`) and its sequence number (`n`). */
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
  rule: RunRule,
): ReferenceType<O, State<O>> {
  const nothing = { firstWrites: [], writes: [] };
  return {
    nothing,
    perform({ firstWrites, writes }, op, id, order) {
      if (op.kind === 'clear') return nothing;
      const write = { ...id, value: op };
      const run = runToContinue(firstWrites, ({ process }) => process, id.process, order, rule);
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
        // Convert the writes to events. The state keeps no causal history, so each `context` is empty.
        writes.map(({ process, n, value }) => ({ actor: process, dot: n, context: [], op: value as Write<O> })),
        order,
      ),
  };
}
