/**
 * In the demo, a *cut* partitions the regions, and a *heal* reconnects them. This file computes the cost
 * of catching up, from three readings of every region's `/status`: `before` the first cut, `atHeal`, and `after` all
 * regions have received all writes. For each pair of regions and each direction, it reports:
 *
 *   - writes: operations that clients wrote in a region between the first two readings. How many of them another
 *     region lacked is estimated from the version vectors. These count dots: the numbers that a node gives to its
 *     changes, where one dot can stand for several operations. Example: clients wrote 100 operations in `us`, which
 *     took 50 dots, and `eu` lacks 20 of these dots. So `eu` lacks 40 writes;
 *   - bytes, frames, cells: data that each region received from each other one between the last two readings, including
 *     handshakes, acknowledgements and heartbeats. Data sent into a dead link does not count;
 *   - for comparison, the cost of sending each write individually: the bytes in which clients sent these writes, once
 *     per region that lacked them. A real operation log needs more, because keys and operation ids are left out.
 *
 * If a node restarted in the meantime, its counters started at zero and are used as they are.
 */
import type { DetailedStatus } from '../../node/cluster/status.js';
import type { HealReport, Direction } from './demo-state.js';

/** The status of one region at one moment. `vv` is its version vector. */
export type Reading = Pick<DetailedStatus, 'node' | 'region' | 'incarnation' | 'vv' | 'clients' | 'peers'>;
/** Readings by region; regions that did not answer are missing. */
export type Readings = ReadonlyMap<string, Reading>;

export interface HealTimes {
  /** When the measurement ended, in milliseconds since 1970. */
  readonly at: number;
  /** The time from the cut to the heal. */
  readonly apartMs: number;
  /** The time from the heal until all regions had caught up; undefined after a timeout. */
  readonly tookMs: number | undefined;
}

export function healReport(before: Readings, atHeal: Readings, after: Readings, times: HealTimes): HealReport {
  const directions: Direction[] = [];
  const writes: Record<string, number> = {};
  for (const [from, source] of atHeal) {
    const written = writtenBy(before.get(from), source);
    writes[from] = written.writes;
    for (const [to, target] of atHeal) {
      if (to === from) continue;
      const lackedFraction = written.dots === 0 ? 0 : Math.min(1, lackedDots(source, target) / written.dots);
      const received = receivedBetween(target, after.get(to), from);
      directions.push({
        from,
        to,
        ...received,
        lacked: Math.round(written.writes * lackedFraction),
        bytesIfSentSingly: Math.round(written.bytes * lackedFraction),
      });
    }
  }
  const sum = (of: (direction: Direction) => number): number =>
    directions.reduce((total, direction) => total + of(direction), 0);
  return {
    ...times,
    writes,
    directions,
    bytes: sum(({ bytes }) => bytes),
    bytesIfSentSingly: sum((direction) => direction.bytesIfSentSingly),
  };
}

/** Operations written by clients between two readings, per region. */
export function writesPerRegion(before: Readings, now: Readings): Record<string, number> {
  return Object.fromEntries(
    [...now].map(([region, reading]) => [region, writtenBy(before.get(region), reading).writes]),
  );
}

/**
 * The reading of a region with partitions, as if it were one node with the name of the region.
 * @param first has the version vector of the whole region, with actors such as `7/eu-2@1`
 */
export function asOneNode(first: Reading, all: readonly Reading[]): Reading {
  const sum = <K extends string>(items: readonly Record<K, number>[], ...keys: K[]): object =>
    Object.fromEntries(keys.map((key) => [key, items.reduce((total, item) => total + item[key], 0)]));
  const links = all.flatMap(({ peers }) => peers);
  const actors = Object.entries(first.vv ?? {});
  return {
    ...first,
    node: first.region,
    vv: Object.fromEntries(actors.map(([actor, n]) => [actor.replace(/^(\d+)\/(\w+)-(\d+)@/, '$2@$1/$3/'), n])),
    clients: {
      ...first.clients,
      ...sum(
        all.map(({ clients }) => clients),
        'writes',
        'writeBytes',
      ),
    },
    peers: first.peers.map((peer) => {
      const fromRegion = links.filter(({ region }) => region === peer.region);
      return { ...peer, ...sum(fromRegion, 'receivedBytes', 'receivedFrames', 'receivedCells') };
    }),
  };
}

/** Whether a region has all writes that the others had. */
export function covers(region: Reading, others: readonly Reading[]): boolean {
  return others.every(({ vv = {} }) => Object.entries(vv).every(([actor, n]) => (region.vv?.[actor] ?? 0) >= n));
}

/** The writes of clients in one region between two readings, their size, and the dots that they took. */
function writtenBy(
  before: Reading | undefined,
  now: Reading,
): { readonly writes: number; readonly bytes: number; readonly dots: number } {
  const start = ofSameProcess(before, now);
  return {
    writes: now.clients.writes - (start?.clients.writes ?? 0),
    bytes: now.clients.writeBytes - (start?.clients.writeBytes ?? 0),
    dots: Math.max(0, dotsOf(now.node, now) - (before === undefined ? 0 : dotsOf(now.node, before))),
  };
}

/** Returns `before` as the baseline for the counters in `now`; undefined if a restart has reset the counters since. */
function ofSameProcess(before: Reading | undefined, now: Reading | undefined): Reading | undefined {
  return before?.incarnation === now?.incarnation ? before : undefined;
}

/** The number of the source's dots that the target lacks. */
function lackedDots(source: Reading, target: Reading): number {
  return Math.max(0, dotsOf(source.node, source) - dotsOf(source.node, target));
}

/** Number of dots in `reading` that any incarnation of the node has written. */
function dotsOf(node: string, reading: Reading): number {
  // The keys of a version vector have the form `node@incarnation`.
  const own = Object.entries(reading.vv ?? {}).filter(([actor]) => actor.slice(0, actor.lastIndexOf('@')) === node);
  return own.reduce((sum, [, n]) => sum + n, 0);
}

/** The data that a region has received from another one between two readings. */
function receivedBetween(
  before: Reading,
  after: Reading | undefined,
  from: string,
): { readonly bytes: number; readonly frames: number; readonly cells: number } {
  const end = after?.peers.find(({ region }) => region === from);
  const start = ofSameProcess(before, after)?.peers.find(({ region }) => region === from);
  return {
    bytes: (end?.receivedBytes ?? 0) - (start?.receivedBytes ?? 0),
    frames: (end?.receivedFrames ?? 0) - (start?.receivedFrames ?? 0),
    cells: (end?.receivedCells ?? 0) - (start?.receivedCells ?? 0),
  };
}
