/**
 * `merganser demo`: several regions on one machine with continuous traffic. The links between them can be cut and
 * healed.
 *
 * This module combines these parts, and compares the data of the regions between two steps of the traffic:
 *
 *   `World`     runs the processes of the regions, and the links between them
 *   `Traffic`   simulates a call centre that writes to all regions
 *   `Splits`    cuts and heals links, and measures the *cost* of a heal: the work until all regions have caught up
 *   `Control`   receives commands from the *pages*, the web consoles of the regions
 */
import { Traffic } from '#call-centre/traffic.js';
import type { DetailedStatus } from '../../node/cluster/status.js';
import { type Burst, burst } from './burst.js';
import { compare, type Verdict } from './comparison.js';
import { Control } from './control.js';
import { CONTROL_KEY, type DemoState, type HealReport, type LinkState, type RegionState } from './demo-state.js';
import type { NodeChange } from './demo-region.js';
import { Splits } from './splits.js';
import { World } from './world.js';

export interface DemoOptions {
  /** One port per region. */
  readonly ports: readonly number[];
  /** The number of nodes with which each region starts. */
  readonly nodes: number;
  /** The ports for all further nodes, including those that can be added. */
  readonly morePorts: readonly number[];
  /** Seeds the random numbers of the simulated traffic. */
  readonly seed: number;
  /** Simulated seconds per second. */
  readonly speed: number;
}

/** The callbacks through which the demo reports to the command that runs it. */
export interface DemoReports {
  /** Prints a message for the user. */
  readonly say: (text: string) => void;
  readonly healed: (report: HealReport) => void;
  readonly failed: (error: Error) => void;
  /** Called when a page requests the heal scene (play.ts): cut the regions in half, write on both sides, and heal. */
  readonly playRequested: () => void;
  /** Called when a page requests a burst of writes. */
  readonly burstRequested: () => void;
}

/** Multiplies the number of calls of the real call centre, for a livelier page. */
const CALL_MULTIPLIER = 4;
/**
 * The traffic writes in steps, at this interval. The slowest link takes 165 ms one way, so connected regions have
 * converged before the next step.
 */
const STEP_MS = 500;
/** Timeout of the status requests before each step of the traffic. */
const COMPARISON_TIMEOUT_MS = 400;
/** Timeout of the status requests that measure a heal. */
const MEASUREMENT_TIMEOUT_MS = 5_000;

export class Demo {
  readonly #options: DemoOptions;
  readonly #reports: DemoReports;
  readonly #world: World;
  readonly #splits: Splits;
  /** The simulated call centre, with one client per region. Set by `start`. */
  #traffic: Traffic | undefined;
  /** The HTTP server through which the pages read the state and send commands. Set by `start`. */
  #control: Control | undefined;
  /** The result of the last `#compareRegions`: whether the regions have the same writes and the same data. */
  #verdict: Verdict = { state: 'apart', digest: undefined, views: [] };
  /** The last status of each region, including a digest of its data. */
  #readings: ReadonlyMap<string, DetailedStatus> = new Map();
  /** The count of phone calls in each region at the last comparison, so that it fits the verdict beside it. */
  #calls: ReadonlyMap<string, number | undefined> = new Map();
  #lastHeal: HealReport | undefined;
  /** How many increments were refused, summed over all bursts. */
  #burstRefused = 0;
  #stopping: Promise<void> | undefined;

  private constructor(options: DemoOptions, reports: DemoReports, world: World) {
    this.#options = options;
    this.#reports = reports;
    this.#world = world;
    this.#splits = new Splits({
      world,
      read: () => this.#updateReadings(MEASUREMENT_TIMEOUT_MS),
      healed: (report) => this.#reportHeal(report),
    });
  }

  /** Creates the links; no region runs yet. */
  static async open(options: DemoOptions, reports: DemoReports): Promise<Demo> {
    const { say, failed } = reports;
    const world = await World.open(
      options.ports,
      `demo-${process.pid}`,
      {
        down: (region) => say(`${region} was killed; it restarts in a moment, without any data`),
        up: (region) => say(`${region} is back`),
        recovered: (region) =>
          say(`${region} has recovered its circuits of the trunk, as merganser rights --recover does`),
        failed,
      },
      options.morePorts,
    );
    return new Demo(options, reports, world);
  }

  /** Starts the regions, the control server and the traffic. */
  async start(): Promise<void> {
    await this.#world.start(this.#options.nodes);
    this.#control = await Control.open({
      state: () => this.state(),
      cut: (link) => this.cut([link]),
      heal: (link) => this.#splits.heal([link]),
      kill: (region) => this.kill(region),
      play: () => this.#reports.playRequested(),
      burst: () => this.#reports.burstRequested(),
    });
    this.#traffic = await Traffic.start({
      urls: new Map(this.regions.map((region) => [region, this.#world.region(region).url])),
      seed: this.#options.seed,
      speed: this.#options.speed,
      scale: CALL_MULTIPLIER,
      stepMs: STEP_MS,
      beforeStep: () => this.#compareRegions(),
    });
    // Publish the port of the control server in a replicated register, where the page of every region finds it.
    await this.#traffic
      .client(this.regions[0] as string)
      .register(CONTROL_KEY)
      .set({ port: this.#control.port });
  }

  get regions(): readonly string[] {
    return this.#world.regions;
  }

  urls(): readonly string[] {
    return this.regions.map((region) => this.#world.region(region).url);
  }

  state(): DemoState {
    return {
      clock: this.#traffic?.now ?? 0,
      speed: this.#options.speed,
      refused: (this.#traffic?.refused ?? 0) + this.#burstRefused,
      verdict: this.#verdict.state,
      regions: this.regions.map((region) => this.#stateOf(region)),
      links: this.#world.links.map(({ name, ends, roundTripMs }) => ({
        name,
        ends,
        roundTripMs,
        cut: this.#world.isCut(name),
      })),
      apart: this.#splits.apart,
      healed: this.#lastHeal,
    };
  }

  /** Cuts or heals the link with this index. Returns its new state; undefined if there is no such link. */
  async toggle(index: number): Promise<LinkState | undefined> {
    const name = this.#world.links[index]?.name;
    if (name === undefined) return undefined;
    if (this.#world.isCut(name)) await this.#splits.heal([name]);
    else await this.cut([name]);
    return this.state().links[index];
  }

  /** The links between the two halves of the regions. */
  linksBetweenHalves(): readonly string[] {
    return this.#world.linksBetweenHalves();
  }

  /** Cuts the named links. Returns false if a name is unknown. */
  cut(links: readonly string[]): Promise<boolean> {
    return this.#splits.cut(links);
  }

  /** Heals the named links. Resolves with the cost once the regions have caught up; undefined if nothing was cut. */
  async heal(links: readonly string[]): Promise<HealReport | undefined> {
    await this.#splits.heal(links);
    return this.#splits.waitForMeasurement();
  }

  /**
   * Writes a burst of increments in every region. All bursts have the same size, so the result has the counts of the
   * first region. Its promise `answered` waits for all regions.
   */
  burst(): Burst {
    const bursts = this.regions.map((region) => {
      const db = (this.#traffic as Traffic).client(region);
      return burst(db, () => (this.#burstRefused += 1));
    });
    return { ...(bursts[0] as Burst), answered: Promise.all(bursts.map(({ answered }) => answered)) };
  }

  /** Kills the process of a region, which then restarts without data. Returns false for an unknown region. */
  kill(region: string): boolean {
    if (!this.regions.includes(region)) return false;
    this.#world.region(region).kill();
    return true;
  }

  /** Adds, removes or kills a node of a region, and reports the result. Errors: NOT_READY, and those of a leave. */
  async changeNodes(region: string, change: NodeChange): Promise<void> {
    this.#reports.say(`${change} a node in ${region}`);
    this.#reports.say(await this.#world.region(region).change(change));
  }

  /** Stops everything gracefully. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Ends everything immediately, when the process itself ends. */
  abandon(): void {
    this.#world.abandon();
  }

  async #stop(): Promise<void> {
    await this.#traffic?.stop();
    await this.#control?.close();
    await this.#world.stop();
  }

  #stateOf(region: string): RegionState {
    const { url, isReady } = this.#world.region(region);
    const view = this.#verdict.views.find((candidate) => candidate.region === region);
    const nodes = this.#readings.get(region)?.partitions?.nodes.filter((node) => node.region === region && node.isUp);
    const incarnation = this.#readings.get(region)?.incarnation;
    return {
      region,
      url,
      running: isReady,
      incarnation,
      lacks: view?.lacks,
      digest: view?.digest,
      ...(nodes && { partitions: nodes.map(({ partitions }) => partitions.serving.length) }),
      calls: this.#calls.get(region),
    };
  }

  #reportHeal(report: HealReport): void {
    this.#lastHeal = report;
    this.#reports.healed(report);
  }

  /** Reads the status of all regions into `#readings`, and returns it. Omits regions that do not answer in time. */
  async #updateReadings(withinMs: number): Promise<ReadonlyMap<string, DetailedStatus>> {
    const answers = await Promise.all(this.regions.map((region) => this.#world.region(region).read(withinMs)));
    // If all regions were killed at once, no node has data, and the cluster begins again.
    if (answers.every((one) => one?.partitions !== undefined && one.ready && !one.complete))
      await this.#world.bootstrap().catch(() => undefined);
    this.#readings = new Map(answers.flatMap((answer) => (answer === undefined ? [] : [[answer.region, answer]])));
    return this.#readings;
  }

  /** Compares the regions before each step of the traffic. */
  async #compareRegions(): Promise<void> {
    // Hold back the traffic while a heal is measured, so that new writes do not add to its cost.
    await this.#splits.waitForMeasurement();
    const readings = await this.#updateReadings(COMPARISON_TIMEOUT_MS * this.#options.nodes);
    this.#calls = new Map(this.regions.map((region) => [region, this.#traffic?.calls(region)]));
    const running = this.regions.filter((region) => this.#world.region(region).isReady);
    this.#verdict = compare(
      [...readings.values()],
      running.map((region) => this.#calls.get(region)),
    );
    // While a link is cut, update `apart`: the duration of the split, and the writes of each region since it began.
    await this.#splits.updateWrites(readings);
  }
}
