/**
 * Long absences in a simulated cluster, and the check `absence`: an expired key is not removed before the writes of
 * every member that knew it have arrived.
 *
 * An absence cuts some nodes off from the others for many times `downAfterMs`, while both sides write to the same
 * names. The links break and return one by one, so for a while only a third node reaches the absent ones.
 */
import { expiryModel, type ExpiryOp } from '../models/expiry.js';
import { type Event, unobserved } from '../models/event.js';
import type { Random } from '../random.js';
import type { History, Operation } from './history.js';
import type { Network } from './network.js';
import type { Bias, Fault, Plan } from './plan.js';
import { EPOCH_MS, type Process } from './process.js';

/** The check assumes true clocks, and that no process ends (sync/replication/exposures.ts). */
const LINK_FAULTS: readonly Fault[] = [
  'long absence',
  'break',
  'cut',
  'one-way cut',
  'slow link',
  'pause',
  'duplicate',
];
const PROCESS_FAULTS: readonly Fault[] = ['crash', 'half-open crash', 'stop', 'old disk', 'leave'];

/** A world in which keys come and go during absences, and are collected eagerly. */
export function drawOutage(random: Random): Bias {
  const others = [...LINK_FAULTS, ...(random.chance(40) ? PROCESS_FAULTS : [])].filter(() => random.chance(25));
  return {
    types: random.pick([['counter', 'expiry'], ['counter'], ['sorted'], ['map', 'sorted', 'set']]),
    faults: ['long absence', ...others],
    shape: random.pick(['mesh', 'mesh', 'mesh', 'line']),
    nodes: random.pick([2, 3, 3, 4, 4]),
    steps: 400,
    writePercent: random.pick([3, 8, 20]),
    faultPercent: 2,
    times: { heartbeatMs: 30, maxGhosts: random.pick([0, 2]), scrubMs: Infinity },
  };
}

export class Absences {
  readonly #network: Network;
  readonly #plan: Plan;
  /** The links of the present absence, and the times between which each is cut. */
  #cuts: { readonly a: number; readonly b: number; readonly from: number; readonly until: number }[] = [];
  /** The version vectors of all processes after each step; undefined if the check does not apply. */
  readonly #vectors: { readonly at: number; readonly seen: readonly number[][] }[] | undefined;

  constructor(network: Network, plan: Plan) {
    this.#network = network;
    this.#plan = plan;
    const hasExpiry = plan.keys.some(({ type }) => type === 'expiry');
    this.#vectors = hasExpiry && [...plan.faults].every((fault) => LINK_FAULTS.includes(fault)) ? [] : undefined;
  }

  /** Returns false while the previous absence lasts. */
  begin(random: Random, now: number): boolean {
    if (this.#cuts.length > 0) return false;
    const { nodes, edges } = this.#plan;
    const absent = new Set(Array.from({ length: random.between(1, nodes >> 1) }, () => random.below(nodes)));
    const end = now + random.between(1000, 2500);
    const lag = (): number => (random.chance(50) ? 0 : random.below(600));
    const crossing = edges.filter(([a, b]) => absent.has(a) !== absent.has(b));
    this.#cuts = crossing.map(([a, b]) => ({ a, b, from: now + lag(), until: end + lag() }));
    return true;
  }

  /** Cuts and heals the links that are due. */
  advance(now: number): void {
    for (const { a, b, from, until } of this.#cuts) {
      if (now < from) continue;
      const change = now < until ? 'cut' : 'heal';
      this.#network[change](a, b);
      this.#network[change](b, a);
    }
    this.#cuts = this.#cuts.filter(({ until }) => now < until);
  }

  /** Must be called after each step. */
  record(processes: readonly Process[], now: number): void {
    this.#vectors?.push({ at: now, seen: processes.map((process) => process.seen() ?? []) });
  }

  /** Checks an operation of the background work of `remover`. Returns a failure message, or undefined. */
  check(remover: Process, { type, key, context, op }: Operation, history: History): string | undefined {
    if (this.#vectors === undefined || type !== 'expiry') return undefined;
    // Restoring the expiry that a deletion has kept removes nothing, and nor does dropping it beside another.
    if ((op as ExpiryOp).time > 0 || (op as ExpiryOp).dropsKept === true) return undefined;
    const isIn = (vector: readonly number[]) => (event: Event<unknown>) => event.dot <= (vector[event.actor] ?? 0);
    const expiresAt = expiryModel(history.eventsOn(type, key).filter(isIn(context)) as Event<ExpiryOp>[]);
    const events = history.eventsOn('counter', key).filter(isIn(context));
    const isIncrement = ({ op }: Event<unknown>): boolean => (op as { kind: string }).kind === 'increment';
    const resets = events.filter((event) => !isIncrement(event));
    const content = unobserved(events.filter(isIncrement), resets);
    // No process has ended, so its index is its number in the history.
    for (const [id, seen] of (this.#vectors.findLast(({ at }) => EPOCH_MS + at < expiresAt)?.seen ?? []).entries()) {
      const member = remover.replicator.membership.members.get(history.processes[id]?.node as string);
      if (member !== undefined && content.some(isIn(seen)) && (seen[id] ?? 0) > (context[id] ?? 0))
        return `absence: ${remover.title} removes ${key}, which ${member.node} may have extended`;
    }
    return undefined;
  }
}
