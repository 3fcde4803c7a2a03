/**
 * Runs the chaos test: starts each region as a process, lets clients write all data types while faults occur, heals all
 * faults, and compares the content of each region with the writes.
 *
 * Each region has three kinds of clients:
 *
 *   writers    write all the time, and record each write in the *ledger*, which thus knows the expected final content
 *   checker    reads during the faults, and checks invariants, such as that transactions appear atomically
 *   visitors   connect, write and close. A visitor's *share* of a gauge must disappear with its session
 *
 * Violations are collected in the ledger's `problems`, and do not stop the run.
 *
 * The seed determines the writes and the schedule of the faults, but not the exact timing of the processes. A violation
 * therefore often recurs with its seed, but not always.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../src/client/database.js';
import { Random } from '../../src/testing/random.js';
import { Cluster } from '../../test/processes/cluster.js';
import { waitUntilLinked, waitForComparisons, waitUntilEqual } from '../../test/processes/status.js';
import { BackgroundErrors } from '../../test/processes/background-errors.js';
import { Checker } from './checker.js';
import { Faults } from './faults.js';
import { Ledger } from './ledger.js';
import { makePlan, type Plan } from './plan.js';
import { measureIdleTraffic } from './idle-traffic.js';
import { judge, judgeTogether } from './verdict.js';
import { runVisitors } from './visitor.js';
import { Writer } from './writer.js';

export interface ChaosOptions {
  readonly seed: number;
  /** Duration of the faults. */
  readonly seconds: number;
  readonly regions: number;
  /** Folder in which the regions keep their data. By default, a killed region restarts without data. */
  readonly data?: string | undefined;
  readonly writersPerRegion?: number;
  /** Receives a description of each event. */
  readonly say?: (event: string) => void;
  /** Receives the output of the regions' processes. */
  readonly onOutput?: (region: string, text: string) => void;
}

export interface ChaosOutcome {
  readonly seed: number;
  /** Number of other regions that had to hold each write. */
  readonly durable: number;
  /** Kinds of faults that this seed omits. */
  readonly without: readonly string[];
  /** Number of faults by kind. */
  readonly faults: Readonly<Record<string, number>>;
  readonly writes: number;
  /** Number of comparisons that the checkers made during the run. */
  readonly comparisons: number;
  /** Time from the end of the last fault until all regions were equal. */
  readonly convergedMs: number;
  /** Traffic of the busiest link after everything has settled. */
  readonly idleBytesPerSecond: number;
  readonly seconds: number;
  /** One line per violation. */
  readonly violations: readonly string[];
}

/** Client options that outlast the restart of a killed region, which can take over half a minute on a busy machine. */
const PATIENT_TIMEOUTS = { connectTimeout: 120_000, timeout: Infinity, durableTimeout: Infinity };
/** After the last fault, all writes must be acknowledged within this time. */
const ANSWERS_MS = 40_000;
const CONVERGE_MS = 40_000;
/** How long a node keeps the gauge share of a client that has disconnected without closing its session. */
const GRACE_MS = 1_000;
const SERVER_FLAGS = ['--grace', String(GRACE_MS), '--join-timeout', '20000'];
/** Largest one-way latency between two regions. */
const FARTHEST_MS = 60;

export async function chaos(options: ChaosOptions): Promise<ChaosOutcome> {
  const names = Array.from({ length: options.regions }, (_, at) => `r${at + 1}`);
  const distances = Random.seeded(options.seed + 1);
  const backgroundErrors = new BackgroundErrors();
  const runEnded = new AbortController();
  const cluster = await Cluster.start({
    name: `chaos-${options.seed}-${process.pid}`,
    regions: names,
    oneWayMs: () => distances.between(1, FARTHEST_MS),
    flags: SERVER_FLAGS,
    data: options.data,
    died: (reason) => backgroundErrors.raise(reason),
    ...(options.onOutput !== undefined && { onOutput: options.onOutput }),
  });
  const run = new Run(cluster, options, backgroundErrors, runEnded);
  try {
    // `interrupt` rejects as soon as a background error is raised, without waiting for `drive`.
    return await backgroundErrors.interrupt(run.drive());
  } finally {
    runEnded.abort();
    await run.close();
    await cluster.stop();
  }
}

class Run {
  readonly #cluster: Cluster;
  readonly #options: ChaosOptions;
  /** Ends the run with an error if a region dies unexpectedly, or if a client's loop throws. */
  readonly #backgroundErrors: BackgroundErrors;
  /** Aborted at the end of the run. */
  readonly #runEnded: AbortController;
  readonly #ledger = new Ledger();
  readonly #start: number = performance.now();
  readonly #random: Random;
  /** The choices of the seed: the schedule of the faults, and the `durable` option of the writes. */
  readonly #plan: Plan;
  /** Aborted when the clients must stop writing. */
  readonly #stopWriting = new AbortController();
  #writers: Writer[] = [];
  #checkers: Checker[] = [];
  /** The loops of the writers, checkers and visitors, as started by `#runInBackground`. */
  #clientLoops: Promise<void>[] = [];

  constructor(cluster: Cluster, options: ChaosOptions, backgroundErrors: BackgroundErrors, runEnded: AbortController) {
    this.#cluster = cluster;
    this.#options = options;
    this.#backgroundErrors = backgroundErrors;
    this.#runEnded = runEnded;
    this.#random = Random.seeded(options.seed);
    this.#plan = makePlan(this.#random, options.seconds * 1000, cluster.regions, cluster.mesh.names);
  }

  /** Lets clients write during the faults, waits until all regions are equal, and checks their content. */
  async drive(): Promise<ChaosOutcome> {
    await waitUntilLinked(this.#cluster);
    const { seed, regions, seconds } = this.#options;
    const { durable, without } = this.#plan;
    this.#log(`${regions} regions, seed ${seed}, durable ${durable}; without ${without.join(', ') || 'nothing'}`);
    await this.#openClients();
    const faults = new Faults(
      this.#cluster,
      (region) => this.#unansweredWrites(region),
      this.#runEnded.signal,
      (event) => this.#log(event),
    );
    await Promise.all([
      faults.run(this.#plan, seconds * 1000),
      sleep(seconds * 1000, undefined, { signal: this.#runEnded.signal }),
    ]);

    // The faults are over. Stop writing, and let the regions converge.
    const healed = performance.now();
    this.#log('everything is healed');
    this.#stopWriting.abort();
    await this.#waitForAnswers();
    await this.#waitForConvergence();
    const convergedMs = Math.round(performance.now() - healed);
    this.#log(`converged ${convergedMs} ms after the last fault`);

    // Verify the final state.
    await Promise.all(this.#checkers.map((checker) => checker.close()));
    await Promise.all(this.#clientLoops);
    await this.#checkContents();
    await Promise.all(this.#writers.map((writer) => writer.close()));
    // Closing the writers removes their gauge shares. Wait until these removals have replicated.
    await this.#waitForConvergence();
    await this.#checkScrub();
    const idleTraffic = await measureIdleTraffic(this.#cluster);
    // Nothing was written meanwhile, so the regions must still be equal.
    await this.#waitForConvergence();
    return {
      seed,
      durable,
      without,
      faults: Object.fromEntries(faults.counts),
      writes: this.#ledger.issued,
      comparisons: this.#checkers.reduce((sum, { comparisons }) => sum + comparisons, 0),
      convergedMs,
      idleBytesPerSecond: idleTraffic.bytesPerSecond,
      seconds: Math.round((performance.now() - this.#start) / 1000),
      violations: [...this.#ledger.problems, ...idleTraffic.problems],
    };
  }

  /** Closes all clients, also after a failure. */
  async close(): Promise<void> {
    this.#stopWriting.abort();
    await Promise.all([
      ...this.#checkers.map((one) => one.close()),
      ...this.#writers.map((one) => one.close({ signal: AbortSignal.abort() })),
    ]);
  }

  #log(event: string): void {
    this.#options.say?.(event);
  }

  #unansweredWrites(region: string): number {
    return this.#writers.reduce((sum, writer) => sum + (writer.region === region ? writer.unanswered : 0), 0);
  }

  /** Starts the clients of each region: its writers, a checker, and short-lived visitors. */
  async #openClients(): Promise<void> {
    const { seed, writersPerRegion = 2 } = this.#options;
    const { durable } = this.#plan;
    const { signal } = this.#stopWriting;
    const { regions } = this.#cluster;
    const writerNumbers = Array.from({ length: writersPerRegion }, (_, at) => at + 1);
    const writerNames = regions.flatMap((region) => writerNumbers.map((nth) => `${region}w${nth}`));
    for (const [at, region] of regions.entries()) {
      const url = this.#cluster.region(region).clientUrl;
      for (const nth of writerNumbers) {
        const db = await connect(url, { durable, ...PATIENT_TIMEOUTS });
        // Give each client a seed of its own. Writers count from 1, and the visitors below take the number 0.
        const random = Random.seeded(seed * 1000 + at * 10 + nth);
        const writer = new Writer(`${region}w${nth}`, region, db, random, this.#ledger);
        this.#writers.push(writer);
        this.#runInBackground(writer.run(signal));
      }
      const checker = await Checker.open(region, url, this.#ledger, writerNames);
      this.#checkers.push(checker);
      this.#runInBackground(checker.run());
      const visitor = { name: `${region}v`, url, connectOptions: { durable, ...PATIENT_TIMEOUTS } };
      this.#runInBackground(runVisitors(visitor, Random.seeded(seed * 1000 + at * 10), this.#ledger, signal));
    }
  }

  /** Starts work in parallel to the faults. Its exceptions end the run. */
  #runInBackground(work: Promise<void>): void {
    const guarded = work.catch((error: unknown) =>
      this.#backgroundErrors.raise(error instanceof Error ? error : new Error(String(error))),
    );
    this.#clientLoops.push(guarded);
  }

  async #waitForAnswers(): Promise<void> {
    const deadline = performance.now() + ANSWERS_MS;
    const waiting = (): number => this.#ledger.issued - this.#ledger.answered;
    while (waiting() > 0 && performance.now() < deadline) await sleep(10);
    if (waiting() > 0)
      this.#ledger.problems.push(`${waiting()} writes were not acknowledged within ${ANSWERS_MS / 1000} s`);
    else this.#log(`all ${this.#ledger.issued} writes are acknowledged`);
  }

  async #waitForConvergence(): Promise<void> {
    try {
      await waitUntilLinked(this.#cluster, CONVERGE_MS);
      await waitUntilEqual(this.#cluster, CONVERGE_MS);
    } catch (error) {
      this.#noteProblem(error);
    }
  }

  #noteProblem(error: unknown): void {
    this.#ledger.problems.push(error instanceof Error ? error.message : String(error));
  }

  /** Checks that the nodes' built-in comparison of their replicas (scrub) finds no difference. */
  async #checkScrub(): Promise<void> {
    try {
      await waitForComparisons(this.#cluster, CONVERGE_MS);
    } catch (error) {
      this.#noteProblem(error);
    }
  }

  /** Compares the content of each region with the ledger of all writes, and then the regions with each other. */
  async #checkContents(): Promise<void> {
    // Wait out the grace period, because the gauge share of a visitor that could not close its session lasts that long.
    await sleep(GRACE_MS);
    await this.#waitForConvergence();
    for (const region of this.#cluster.regions) {
      this.#ledger.problems.push(...(await judge(region, this.#cluster.region(region).clientUrl, this.#ledger)));
    }
    const urls = this.#cluster.regions.map((region) => this.#cluster.region(region).clientUrl);
    const clients = await Promise.all(urls.map((url) => connect(url, { timeout: Infinity })));
    try {
      // `judgeTogether` repeats its reads until this digest of all regions is the same before and after them.
      const commonDigest = (): Promise<string> => waitUntilEqual(this.#cluster, CONVERGE_MS);
      this.#ledger.problems.push(...(await judgeTogether(clients, this.#ledger, commonDigest)));
    } catch (error) {
      this.#noteProblem(error);
    } finally {
      await Promise.all(clients.map((db) => db.close()));
    }
  }
}
