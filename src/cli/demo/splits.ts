/**
 * Cuts and heals the links between the demo's regions, and measures the cost of a heal (heal-report.ts). A *split* is
 * the time during which at least one link is cut. A *reading* is the `/status` of a region at one moment.
 *
 * All regions are read before the first cut (`#split`) and at the first heal (`#atHeal`). They are then polled until
 * each region has caught up with the regions that it can reach (`#measurement`). The demo's generated traffic waits
 * meanwhile (`waitForMeasurement`), so that only the missing writes are transferred.
 *
 *   situation                               fields that are set
 *   all links are up                        none
 *   a link is cut                           #split, and #apart after the next `updateWrites`
 *   a link is healed, writes are arriving   #split, #apart, #atHeal, #measurement
 *   all writes have arrived                 none; #split if another link is still cut
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Apart, HealReport } from './demo-state.js';
import { covers, healReport, type Readings, writesPerRegion } from './heal-report.js';
import type { World } from './world.js';

const POLL_MS = 25;
/** How long a measurement may take. A node can take two seconds to redial a lost connection. */
const LIMIT_MS = 10_000;

export interface SplitsOptions {
  readonly world: World;
  /** Reads the status of every region. */
  readonly read: () => Promise<Readings>;
  /** Called with the cost of a heal, unless no region lacked any writes. */
  readonly healed: (report: HealReport) => void;
}

/** The state when the first link was cut. */
interface Split {
  readonly since: number;
  readonly before: Readings;
}

export class Splits {
  readonly #options: SplitsOptions;
  /** The start of the current split. It is a promise, so that concurrent calls of `cut` share one set of readings. */
  #split: Promise<Split> | undefined;
  /** The readings when the first link was healed. */
  #atHeal: Promise<Readings> | undefined;
  /** The measurement that began when the first link was healed. */
  #measurement: Promise<HealReport> | undefined;
  #apart: Apart | undefined;

  constructor(options: SplitsOptions) {
    this.#options = options;
  }

  /** How long links have been cut, and the writes since then; undefined if none is cut. */
  get apart(): Apart | undefined {
    return this.#apart;
  }

  /** Cuts the named links, after reading all regions if this begins a split. Returns false if a name is unknown. */
  async cut(names: readonly string[]): Promise<boolean> {
    this.#split ??= this.#readStart();
    await this.#split;
    const found = names.map((name) => this.#options.world.cut(name));
    return found.every(Boolean);
  }

  /**
   * Heals the named links, and starts the measurement without waiting for its result. Returns false if a name is
   * unknown.
   */
  async heal(names: readonly string[]): Promise<boolean> {
    this.#atHeal ??= this.#options.read();
    const atHeal = await this.#atHeal;
    const found = names.map((name) => this.#options.world.heal(name));
    const split = await this.#split;
    // If no link was cut, there is nothing to measure.
    if (split === undefined) this.#atHeal = undefined;
    else this.#measurement ??= this.#measure(split, atHeal);
    return found.every(Boolean);
  }

  /** Waits for the running measurement, and resolves with its result; undefined if there is none. */
  async waitForMeasurement(): Promise<HealReport | undefined> {
    // A concurrent `heal` sets `#measurement` only after it has awaited these two promises. Await them in the same
    // order, so that `heal` resumes first and `#measurement` is set when it is read below.
    await this.#atHeal;
    await this.#split;
    return this.#measurement;
  }

  /** Recomputes `apart` from new readings. The demo calls it between two steps of the traffic. */
  async updateWrites(now: Readings): Promise<void> {
    const split = await this.#split;
    // Check `#split` again, because the split may have ended during the `await`.
    if (split === undefined || this.#split === undefined) return;
    const forMs = performance.now() - split.since;
    this.#apart = { forMs: Math.round(forMs), writes: writesPerRegion(split.before, now) };
  }

  async #readStart(): Promise<Split> {
    return { before: await this.#options.read(), since: performance.now() };
  }

  /** Polls the regions until they have caught up or `LIMIT_MS` has passed, and reports the cost of the heal. */
  async #measure(split: Split, atHeal: Readings): Promise<HealReport> {
    const started = performance.now();
    let after = atHeal;
    let isDone = false;
    while (!isDone && performance.now() - started < LIMIT_MS) {
      await pause(POLL_MS);
      after = await this.#options.read();
      isDone = this.#haveCaughtUp(atHeal, after);
    }
    const times = {
      at: Date.now(),
      apartMs: Math.round(started - split.since),
      tookMs: isDone ? Math.round(performance.now() - started) : undefined,
    };
    const report = healReport(split.before, atHeal, after, times);
    this.#endMeasurement(after);
    if (report.directions.some(({ lacked }) => lacked > 0)) this.#options.healed(report);
    return report;
  }

  /** Whether each region has everything that any region in its part of the network had at the heal. */
  #haveCaughtUp(atHeal: Readings, now: Readings): boolean {
    return this.#options.world.connectedGroups().every((group) => {
      const readingsAtHeal = group.flatMap((region) => atHeal.get(region) ?? []);
      return group.every((region) => {
        const reading = now.get(region);
        // Do not wait for a region that gives no answer.
        return reading === undefined || covers(reading, readingsAtHeal);
      });
    });
  }

  /** Ends the measurement. If another link is still cut, a new split begins with the last readings. */
  #endMeasurement(after: Readings): void {
    this.#measurement = undefined;
    this.#atHeal = undefined;
    this.#apart = undefined;
    this.#split = this.#options.world.isWhole
      ? undefined
      : Promise.resolve({ before: after, since: performance.now() });
  }
}
