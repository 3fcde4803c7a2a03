/**
 * Checks the invariants of one region while writes and faults go on:
 *
 * - Values that were written in one transaction become visible together.
 * - Writes that the region has acknowledged stay visible there.
 * - The conditions of each workload hold, such as the bounds of a bounded counter.
 *
 * The checker reads from a snapshot, so it can compare values with each other. Writers change these keys together:
 *
 *   PAIRS     the counters `<pair>/a` and `<pair>/b`, which must be equal
 *   CROWD     a set and a counter, which must equal the size of the set
 *   twinsOf   two registers per writer, which must have the same value
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { connect, type Database } from '../../src/client/database.js';
import { MerganserError } from '../../src/base/error.js';
import { CROWD, PAIRS, twinsOf } from './keys.js';
import type { Ledger } from './ledger.js';

const PAUSE_MS = 15;
/** A violation usually persists, so only the first few are reported. */
const MAX_REPORTED = 3;

export class Checker {
  readonly #region: string;
  readonly #db: Database;
  /** The shared record of the chaos run: its workloads, the acknowledged writes, and the problems found. */
  readonly #ledger: Ledger;
  /** The names of all writers. Each comparison checks the twin registers (`twinsOf`) of the next writer in turn. */
  readonly #writers: readonly string[];
  #reported = 0;
  #stopped = false;
  /** Number of comparisons. */
  comparisons = 0;

  private constructor(region: string, db: Database, ledger: Ledger, writers: readonly string[]) {
    this.#region = region;
    this.#db = db;
    this.#ledger = ledger;
    this.#writers = writers;
  }

  static async open(region: string, url: string, ledger: Ledger, writers: readonly string[] = []): Promise<Checker> {
    return new Checker(region, await connect(url, { timeout: Infinity }), ledger, writers);
  }

  /** Runs until it is closed. */
  async run(): Promise<void> {
    while (!this.#stopped) {
      try {
        await this.#compare();
      } catch (error) {
        const code = error instanceof MerganserError ? error.code : undefined;
        if (this.#stopped && code === 'DISCONNECTED') return;
        // SNAPSHOT_CLOSED is expected if the region was killed after the snapshot was taken, so just retry.
        if (code !== 'SNAPSHOT_CLOSED') throw error;
      }
      await sleep(PAUSE_MS);
    }
  }

  async close(): Promise<void> {
    this.#stopped = true;
    await this.#db.close({ signal: AbortSignal.abort() });
  }

  /** Checks all invariants once. */
  async #compare(): Promise<void> {
    // Read the acknowledged sums before taking the snapshot, so that the snapshot must contain at least these sums.
    const acknowledgedSums = PAIRS.map((pair) => this.#ledger.leastOfPair(this.#region, pair));
    const halves = PAIRS.flatMap((pair) => [`${pair}/a`, `${pair}/b`]);
    const twins = twinsOf(this.#writers[this.comparisons % this.#writers.length] ?? 'nobody');
    const snapshot = await this.#db.snapshot();
    const [twinA, twinB, size, count, ...values] = await Promise.all([
      snapshot.register(twins[0]).get(),
      snapshot.register(twins[1]).get(),
      snapshot.set(CROWD.set).size(),
      snapshot.counter(CROWD.count).value(),
      ...halves.map((half) => snapshot.counter(half).value()),
    ]);
    await snapshot.close();
    for (const [at, pair] of PAIRS.entries()) {
      const [a, b] = [values[2 * at] as number, values[2 * at + 1] as number];
      if (a !== b) this.#report(`${pair} was seen in half: ${a} and ${b}`);
      const answered = acknowledgedSums[at] as number;
      if (a < answered) this.#report(`${pair} shows ${a}, after writes of ${answered} were answered there`);
    }
    if (size !== count) this.#report(`a set of ${size} elements was seen beside a count of ${count}`);
    if (!isDeepStrictEqual(twinA, twinB)) this.#report(`${twins.join(' and ')} were seen apart`);
    for (const workload of this.#ledger.workloads) {
      for (const difference of (await workload.check?.(this.#db)) ?? []) this.#report(difference);
    }
    this.comparisons += 1;
  }

  #report(problem: string): void {
    this.#reported += 1;
    if (this.#reported <= MAX_REPORTED) this.#ledger.problems.push(`${this.#region}: ${problem}`);
  }
}
