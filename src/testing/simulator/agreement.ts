/**
 * Checks that the replicas of a simulated cluster agree. Each function returns a failure message, or undefined. The
 * message begins with the name of the violated property (checks.ts lists all of them):
 *
 *   P5         equal version vectors imply equal digests
 *   P7         after all faults are healed, the replicas are equal and then silent
 *   P8         without faults, a write arrives everywhere within bounded time
 *   reference  each replica agrees with its shadow, a simple implementation of the same types (reference.ts)
 *   gauge      the gauge shares of ended incarnations disappear
 *
 * An *incarnation* is one run of a node. `process.seen()` returns the version vector of a replica as an array: for each
 * incarnation in `history.processes`, the sequence number (*dot*) of its last write that the replica has.
 */
import { isDeepStrictEqual } from 'node:util';
import { onStoreOf } from '../subjects.js';
import type { History, ProcessRecord } from './history.js';
import type { Plan } from './plan.js';
import type { Process } from './process.js';

/** Limit in virtual milliseconds for a write to arrive everywhere, over any number of hops. */
const MAX_DELIVERY_MS = 1000;

/** P5: compares one replica with all others that have the same writes at this moment. */
export function checkDigests(one: Process, others: readonly Process[]): string | undefined {
  const different = others.find(
    (two) => two !== one && one.alive && two.alive && haveSameWrites(one, two) && one.digest !== two.digest,
  );
  return different && `P5: ${one.title} and ${different.title} have the same writes but different data`;
}

function haveSameWrites(one: Process, two: Process): boolean {
  return isDeepStrictEqual(one.store.vv(), two.store.vv());
}

/** P8: without faults, the process has every write that is older than `MAX_DELIVERY_MS`. */
export function checkTimely(process: Process, { processes }: History, plan: Plan, now: number): string | undefined {
  if (plan.faults.size > 0) return undefined;
  const seen = process.seen() ?? [];
  for (const [id, { node, incarnation, transactionEnds }] of processes.entries()) {
    // `transactionEnds` maps the last dot of each transaction to its commit time `at`.
    for (const [dot, { at }] of transactionEnds) {
      if (dot > (seen[id] ?? 0) && now - at > MAX_DELIVERY_MS)
        return `P8: ${process.title} lacks a write of ${node}@${incarnation} from ${now - at} ms ago, without any fault`;
    }
  }
  return undefined;
}

/** Advances the shadow of a process to the replica's version vector, and checks that both show the same values. */
export function checkShadow(process: Process, history: History, plan: Plan): string | undefined {
  const { release, shadow, store, title } = process;
  const seen = process.seen() ?? [];
  // The shadow merges recorded states of shadows until it has exactly the writes in `seen`. If no combination gives
  // these writes, the real replica has reached a state that should be impossible.
  if (!shadow.follow(seen))
    return `reference: ${title} covers ${text(seen)}, which no exchange of complete states can produce`;
  // Gauges and presences hide the entries of incarnations that the replica considers down or ended. The shadow must
  // hide the same entries. `release` is the adapter for the version of Merganser that the process runs.
  const hidden = (id: number): boolean => {
    const { node, incarnation } = history.processes[id] as ProcessRecord;
    return release.hidden(store, node, incarnation);
  };
  for (const { type, name } of plan.keys) {
    if (!shadow.knows(type)) continue;
    const shown = process.shownValue(type, name);
    const expected = shadow.shown(type, name, hidden);
    if (isDeepStrictEqual(shown, expected)) continue;
    return `reference: ${title} shows ${type} ${name} = ${text(shown)}, the simple replica ${text(expected)}`;
  }
  return undefined;
}

/** Runs the final checks. Called once, after all faults were healed and replication has gone quiet. */
export function checkAgreement(
  processes: readonly Process[],
  history: History,
  plan: Plan,
  now: number,
): string | undefined {
  const first = processes[0] as Process;
  for (const process of processes) {
    const problem =
      checkSameData(process, first) ??
      checkNothingPending(process, plan) ??
      checkKnowledgeOfPeers(process, plan, now) ??
      checkGauges(process, processes, history, plan) ??
      checkFinalStates(process, plan);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function checkSameData(process: Process, other: Process): string | undefined {
  const { store, title } = process;
  if (!haveSameWrites(process, other))
    return `P7: ${title} has ${text(store.vv())}, ${other.title} ${text(other.store.vv())}, and neither sends anything`;
  if (store.digest() === other.store.digest()) return undefined;
  return `P7: ${title} and ${other.title} have the same writes but different data`;
}

/** P7: the process awaits no acknowledgements, and has garbage-collected all tombstones (ghosts). */
function checkNothingPending({ store, replicator, title }: Process, { isMesh }: Plan): string | undefined {
  if (!replicator.isQuiet) return `P7: ${title} waits for acknowledgements that do not arrive`;
  const { count } = store.replica.ghosts;
  // Ghosts may remain if the cluster is not a full mesh. The ghost of a counter reset is kept until every member is
  // known to have the reset, and a node cannot establish that without a link to every member.
  return isMesh && count > 0 ? `P7: ${title} keeps ${count} ghosts that every member has seen` : undefined;
}

/** P7: the process reports that no peer lags, and that its own last write has reached all linked regions. */
function checkKnowledgeOfPeers(
  { index, replicator, store, title }: Process,
  plan: Plan,
  now: number,
): string | undefined {
  // A peer is `remote` if there is no direct link to it.
  const isExpected = (state: string): boolean => state === 'live' || (!plan.isMesh && state === 'remote');
  const lagging = replicator.peers(now).find(({ state, lagMs }) => !isExpected(state) || lagMs > 0);
  if (lagging !== undefined)
    return `P7: ${title} reports ${lagging.node} as ${lagging.state}, ${lagging.lagMs} ms behind`;
  const linkedRegions = new Set(plan.regions.filter((_, node) => areLinked(plan, node, index)));
  linkedRegions.delete(plan.regions[index] as string);
  if (replicator.countRegionsCovering(store.dot) >= linkedRegions.size) return undefined;
  return `P7: ${title} does not know that its writes have reached every region`;
}

function areLinked({ edges }: Plan, one: number, two: number): boolean {
  return edges.some(([from, to]) => (from === one && to === two) || (from === two && to === one));
}

/**
 * A gauge is the sum of one *share* per running incarnation. Checks that the replica hides the shares of ended
 * incarnations, and counts all other shares. Applies only to a full mesh.
 */
function checkGauges(
  process: Process,
  processes: readonly Process[],
  history: History,
  plan: Plan,
): string | undefined {
  if (!plan.isMesh) return undefined;
  const { actors } = process.store.replica;
  for (let actor = 0; actor < actors.size; actor++) {
    const { node } = history.processes[process.idOf(actor) as number] as ProcessRecord;
    // A restarted node can continue to write under its earlier identity (actor). The actor's share then belongs to the
    // newest of the incarnations that have used the actor (its issuers).
    const incarnation = process.issuersOf(actor).at(-1)?.incarnation;
    const runningIncarnation = processes.find(({ name }) => name === node)?.store.replica.incarnation;
    const hasEnded = runningIncarnation !== incarnation;
    if (actors.isHidden(actor) !== hasEnded) {
      return `gauge: ${process.title} ${hasEnded ? 'counts' : 'omits'} the share of ${node}@${incarnation}`;
    }
  }
  return undefined;
}

/** Checks the conditions that each data type defines for the end of a simulation. */
function checkFinalStates({ store, title }: Process, { keys }: Plan): string | undefined {
  for (const { type, name } of keys) {
    const problem = onStoreOf(type).checkFinalState?.(store, name);
    if (problem !== undefined) return `${type}: at ${title} ${problem}`;
  }
  return undefined;
}

function text(value: unknown): string {
  return JSON.stringify(value);
}
