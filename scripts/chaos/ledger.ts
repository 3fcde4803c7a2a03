/**
 * Records the writes of a chaos run, and so the content that all regions must have in the end: every write must be
 * acknowledged, and counted once.
 *
 * Expectations are recorded when a write is issued. Where the order of writes matters (registers, elements, counters
 * that are reset), a single session makes all of them, and so preserves their order. All other operations commute.
 *
 * A *pair* consists of two counters that clients always increment together, in one transaction.
 */
import type { Workload } from './workload.js';
import { allWorkloads } from './workloads.js';

export class Ledger {
  /** `counters`, `registers` and `sets` map each key to its expected final value. */
  readonly counters: Map<string, number> = new Map();
  readonly registers: Map<string, unknown> = new Map();
  readonly sets: Map<string, Set<string>> = new Map();
  /** Gauge → session → its *share*: the amount that the session contributes until it ends. */
  readonly gauges: Map<string, Map<string, number>> = new Map();
  /** The tests of all other data types. Each workload defines its own writes and checks. */
  readonly workloads: readonly Workload[] = allWorkloads();
  /** One line per violation. */
  readonly problems: string[] = [];
  /** How many writes were sent, and how many were answered, with success or with an error. */
  issued = 0;
  answered = 0;
  /** "REGION PAIR" → the sum of the increments of the pair that were acknowledged in the region. */
  readonly #pairs = new Map<string, number>();

  /** Awaits the answer to a write. Calls `done` on success, and records an error in `problems`. Never rejects. */
  async track(label: string, answer: Promise<void>, done?: () => void): Promise<void> {
    this.issued += 1;
    try {
      await answer;
      done?.();
    } catch (error) {
      this.problems.push(`${label} was refused: ${String(error)}`);
    }
    this.answered += 1;
  }

  /** Adds `n` to the expected value of a counter. */
  add(key: string, n: number): void {
    this.counters.set(key, (this.counters.get(key) ?? 0) + n);
  }

  noteElement(key: string, element: string, isPresent: boolean): void {
    const set = getOrCreate(this.sets, key, () => new Set<string>());
    if (isPresent) set.add(element);
    else set.delete(element);
  }

  noteShare(key: string, session: string, share: number): void {
    getOrCreate(this.gauges, key, () => new Map<string, number>()).set(session, share);
  }

  /** Removes the gauge shares of an ended session. */
  endSession(session: string): void {
    for (const shares of this.gauges.values()) shares.delete(session);
  }

  expectedGauge(key: string): number {
    return [...(this.gauges.get(key)?.values() ?? [])].reduce((sum, share) => sum + share, 0);
  }

  /** Records an acknowledged write to a pair by a client of this region. */
  noteAnsweredPair(region: string, pair: string, n: number): void {
    const key = `${region} ${pair}`;
    this.#pairs.set(key, (this.#pairs.get(key) ?? 0) + n);
  }

  /** The minimum that both counters of the pair must show in this region: the increments acknowledged there. */
  leastOfPair(region: string, pair: string): number {
    return this.#pairs.get(`${region} ${pair}`) ?? 0;
  }
}

function getOrCreate<V>(map: Map<string, V>, key: string, make: () => V): V {
  let value = map.get(key);
  if (value === undefined) map.set(key, (value = make()));
  return value;
}
