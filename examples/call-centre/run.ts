/**
 * Runs a replay: starts three regions, sends each event to its region in order, causes faults meanwhile, and finally
 * compares the content of each region with the other regions and with the call records.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { waitUntilEqual } from '../../test/processes/status.js';
import { BackgroundErrors } from '../../test/processes/background-errors.js';
import { boardOf } from './board.js';
import type { CallCluster } from './cluster.js';
import { startCluster } from './cluster.js';
import { differences } from './differences.js';
import { exactOf, misestimates } from './estimates.js';
import type { CallEvent } from './events.js';
import { eventsInOrder, eventsOf } from './events.js';
import type { FaultOptions, KillReport } from './faults.js';
import { Faults } from './faults.js';
import { Lane } from './lane.js';
import { NodeChanges, type NodesReport } from './node-changes.js';
import { PartitionedCluster } from './partitioned-cluster.js';
import { REGIONS } from './record.js';
import type { CallRecord, Region } from './record.js';
import { truthOf } from './truth.js';
import type { Reading } from './view.js';
import { readRegion } from './view.js';
import { wallboardOf, wrongFigures } from './wallboard.js';

export interface ReplayOptions extends FaultOptions {
  /** Whether a tenth of the calls is also delivered to another region. */
  readonly redeliver?: boolean;
  /** Maximum number of calls that start per second; undefined if unlimited. */
  readonly rate: number | undefined;
  /** The nodes of each region. Several nodes divide `partitions` among them. */
  readonly nodes: number;
  readonly partitions: number;
}

/** The progress of the replay, for the screen. */
export interface Progress {
  readonly events: number;
  readonly totalEvents: number;
  /** The time of the last event, in milliseconds since 1970; undefined before the first one. */
  readonly at: number | undefined;
  readonly operations: number;
  readonly inFlight: Readonly<Record<Region, number>>;
  readonly cluster: CallCluster;
}

export interface Watcher {
  readonly say: (what: string) => void;
  readonly started: (progress: () => Progress) => void;
}

export interface Outcome {
  readonly readings: Readonly<Record<Region, Reading>>;
  /** The content according to the call records. */
  readonly expected: Reading;
  readonly operations: number;
  readonly seconds: number;
  readonly converged_ms: number;
  readonly killed: KillReport | undefined;
  readonly nodes: NodesReport | undefined;
  /** One line per difference between regions, or between a region and the records. */
  readonly problems: readonly string[];
}

export async function replay(calls: readonly CallRecord[], options: ReplayOptions, watcher: Watcher): Promise<Outcome> {
  const backgroundErrors = new BackgroundErrors();
  const data = options.killAll || options.outage ? await mkdtemp(join(tmpdir(), 'merganser-calls-')) : undefined;
  const died = (reason: Error): void => backgroundErrors.raise(reason);
  const { nodes, partitions } = options;
  const cluster = await (nodes > 1 ? PartitionedCluster.start(nodes, partitions, died) : startCluster(data, died));
  try {
    return await backgroundErrors.interrupt(drive(cluster, calls, options, watcher, backgroundErrors));
  } finally {
    await cluster.stop();
    if (data !== undefined) await rm(data, { recursive: true });
  }
}

async function drive(
  cluster: CallCluster,
  calls: readonly CallRecord[],
  options: ReplayOptions,
  watcher: Watcher,
  backgroundErrors: BackgroundErrors,
): Promise<Outcome> {
  const lanes = await openLanes(cluster, options, backgroundErrors);
  const totalEvents = calls.reduce((sum, call) => sum + eventsOf(call).length, 0);
  const faults = new Faults(cluster, lanes[options.victim], totalEvents, options, watcher.say);
  const operations = (): number => REGIONS.reduce((sum, region) => sum + lanes[region].done, 0);
  const changes =
    cluster instanceof PartitionedCluster
      ? new NodeChanges(cluster, Object.values(lanes), watcher.say, (error) => backgroundErrors.raise(error))
      : undefined;
  const beforeEvent: BeforeEvent = (event, sent) =>
    faults.beforeEvent(event, sent) ?? changes?.beforeEvent(sent / totalEvents);
  const pump = new EventSender(lanes, beforeEvent, options.rate);
  watcher.started(() => ({
    events: pump.events,
    totalEvents,
    at: pump.at,
    operations: operations(),
    inFlight: { us: lanes.us.inFlight, eu: lanes.eu.inFlight, ap: lanes.ap.inFlight },
    cluster,
  }));
  const start = performance.now();
  await pump.run(eventsInOrder(calls), new Set(options.redeliver ? calls.filter((_, i) => i % 10 === 0) : []));
  await faults.finish();
  await changes?.finish();
  await Promise.all(REGIONS.map((region) => lanes[region].waitUntilDone()));
  const done = performance.now();
  await faults.endOutage();
  await waitUntilEqual(cluster);
  const same = performance.now();
  watcher.say(`CONVERGED ${Math.round(same - done)} ms after the last write`);
  const readings = await readAll(cluster);
  await Promise.all(REGIONS.map((region) => lanes[region].close()));
  const expected = {
    view: truthOf(calls),
    board: boardOf(calls),
    estimates: exactOf(calls),
    wallboard: wallboardOf(calls),
  };
  return {
    readings,
    expected,
    operations: operations(),
    seconds: Math.round(done - start) / 1000,
    converged_ms: Math.round(same - done),
    killed: faults.killed,
    nodes: await changes?.report(),
    problems: findDifferences(readings, expected),
  };
}

/** Causes the faults that are due. The event waits for the result. */
type BeforeEvent = (event: CallEvent, sent: number) => Promise<unknown> | undefined;

/** Sends the events to their regions, and waits if a region has too many unanswered writes. */
class EventSender {
  events = 0;
  at: number | undefined;
  readonly #lanes: Readonly<Record<Region, Lane>>;
  readonly #beforeEvent: BeforeEvent;
  readonly #rate: number | undefined;

  constructor(lanes: Readonly<Record<Region, Lane>>, beforeEvent: BeforeEvent, rate: number | undefined) {
    this.#lanes = lanes;
    this.#beforeEvent = beforeEvent;
    this.#rate = rate;
  }

  async run(events: Iterable<CallEvent>, deliveredTwice: ReadonlySet<CallRecord>): Promise<void> {
    const start = performance.now();
    let begun = 0;
    for (const event of events) {
      const fault = this.#beforeEvent(event, this.events);
      if (fault !== undefined) await fault;
      if (event.kind === 'entered' && this.#rate !== undefined) {
        const early = start + (begun * 1000) / this.#rate - performance.now();
        begun += 1;
        if (early > 1) await pause(early);
      }
      const lane = this.#lanes[event.call.region];
      // Waiting lets the event loop read the answers.
      if (lane.full) await lane.waitForRoom();
      const id = deliveredTwice.has(event.call) ? this.events : undefined;
      lane.write(event, id);
      if (id !== undefined) this.#lanes[lane.region === 'us' ? 'eu' : 'us'].deliverAgain(event, id);
      this.events += 1;
      this.at = event.at;
      if (this.events % TURN_EVENTS === 0) await new Promise(setImmediate);
    }
  }
}

/** Number of events per turn of the event loop, which also serves the links and reads the answers. */
const TURN_EVENTS = 64;

async function openLanes(
  cluster: CallCluster,
  { killAll, outage, victim }: FaultOptions,
  backgroundErrors: BackgroundErrors,
): Promise<Record<Region, Lane>> {
  const urlsOf = (region: Region): string[] =>
    cluster instanceof PartitionedCluster ? cluster.clientUrls(region) : [cluster.region(region).clientUrl];
  const fallbacksOf = (region: Region): string[] =>
    outage && region === victim ? REGIONS.filter((other) => other !== victim).flatMap(urlsOf) : [];
  const open = (region: Region): Promise<Lane> =>
    Lane.open(region, [...urlsOf(region), ...fallbacksOf(region)], killAll ? 'disk' : 1, (error) =>
      backgroundErrors.raise(error),
    );
  const [us, eu, ap] = await Promise.all([open('us'), open('eu'), open('ap')]);
  return { us, eu, ap };
}

async function readAll(cluster: CallCluster): Promise<Record<Region, Reading>> {
  const read = (region: Region): Promise<Reading> => readRegion(cluster.region(region).clientUrl);
  const [us, eu, ap] = await Promise.all([read('us'), read('eu'), read('ap')]);
  return { us, eu, ap };
}

/** Compares the regions with each other, and each of them with the records. */
function findDifferences(readings: Readonly<Record<Region, Reading>>, expected: Reading): string[] {
  const between = (['eu', 'ap'] as const).flatMap((region) =>
    [...compare(readings.us, readings[region]), ...differences(readings.us.estimates, readings[region].estimates)].map(
      (difference) => `us and ${region} differ: ${difference}`,
    ),
  );
  const against = REGIONS.flatMap((region) =>
    [
      ...compare(readings[region], expected),
      ...misestimates(readings[region].estimates, expected.estimates),
      ...wrongFigures(readings[region].wallboard, expected.wallboard),
    ].map((difference) => `${region} differs from the records: ${difference}`),
  );
  return [...between, ...against];
}

function compare(one: Reading, other: Reading): string[] {
  return [...differences(one.view, other.view), ...differences(one.board, other.board)];
}
