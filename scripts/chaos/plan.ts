/**
 * Plans the faults of a chaos run and their times, from a random seed. Two sequences run in parallel: faults of the
 * network links between regions, and faults of processes. `random.chance` takes a percentage.
 *
 * Each seed omits some kinds of faults (swarm testing: fewer kinds occur more often each, which reaches states that a
 * mixture of all kinds prevents).
 */
import type { CutMode, Heading } from '../../src/node/runtime/delayed-link.js';
import type { Random } from '../../src/testing/random.js';

/**
 *   reset      cuts the link, and resets its connections
 *   silence    cuts the link without any notice to either end
 *   one-way    like silence, in one direction
 *   throttle   limits the bandwidth
 *   slow       changes the latency
 *   break      delivers some more bytes, and then resets the connections
 */
export const LINK_FAULTS = ['reset', 'silence', 'one-way', 'throttle', 'slow', 'break'] as const;
export type LinkFaultKind = (typeof LINK_FAULTS)[number];
export const PROCESS_FAULTS = ['kill', 'kill while cut off', 'pause'] as const;
export type ProcessFaultKind = (typeof PROCESS_FAULTS)[number];

/** One fault of a link. All parameters are drawn for every fault, but only those of its `kind` are used. */
export interface LinkStep {
  /** Milliseconds after the start. */
  readonly at: number;
  readonly kind: LinkFaultKind;
  readonly link: string;
  /** Duration in milliseconds. */
  readonly ms: number;
  /** For `one-way`: the direction that is cut. */
  readonly heading: Heading;
  /** For `throttle`. */
  readonly bytesPerSecond: number;
  /** For `slow`: the latency. */
  readonly oneWayMs: number;
  /** For `break`: the number of bytes after which the link breaks. */
  readonly afterBytes: number;
}

export interface ProcessStep {
  readonly at: number;
  readonly kind: ProcessFaultKind;
  /** The regions that are paused or killed. */
  readonly victims: readonly string[];
  /** How long the victims stay paused, or stay down before their restart. */
  readonly ms: number;
  /** For `kill while cut off`: how the links are cut, and how long before the kill. */
  readonly cut: CutMode;
  readonly cutMs: number;
}

export interface Plan {
  /** Number of other regions that must have each write before it is acknowledged. */
  readonly durable: 1 | 2;
  readonly links: readonly LinkStep[];
  readonly processes: readonly ProcessStep[];
  /** Kinds that this seed omits. */
  readonly without: readonly string[];
}

/** Ranges for the duration of a fault. Only a long fault exceeds the five seconds after which a silent link closes. */
const LONG_MS: readonly [number, number] = [5_500, 7_000];
const SHORT_MS: readonly [number, number] = [100, 2_500];
/** The first faults occur after the writers have started. */
const WARM_UP_MS = 300;
/** Every plan keeps at least this many kinds of faults. */
const MIN_LINK_KINDS = 2;
const MIN_PROCESS_KINDS = 1;

/**
 * @param periodMs the length of the period in which faults begin
 * @param links the names of all links
 */
export function makePlan(random: Random, periodMs: number, regions: readonly string[], links: readonly string[]): Plan {
  const durable = regions.length > 3 && random.chance(35) ? 2 : 1;
  const linkKinds = randomSubset(random, LINK_FAULTS, MIN_LINK_KINDS);
  const processKinds = randomSubset(random, PROCESS_FAULTS, MIN_PROCESS_KINDS);
  return {
    durable,
    links: linkSteps(random, periodMs, links, linkKinds),
    processes: processSteps(random, periodMs, regions, processKinds, durable),
    without: [...LINK_FAULTS, ...PROCESS_FAULTS].filter(
      (kind) => !(linkKinds as readonly string[]).includes(kind) && !(processKinds as readonly string[]).includes(kind),
    ),
  };
}

/** A random selection with at least `least` elements. */
function randomSubset<T>(random: Random, all: readonly T[], least: number): T[] {
  const chosen = all.filter(() => random.chance(75));
  while (chosen.length < least) {
    const one = random.pick(all);
    if (!chosen.includes(one)) chosen.push(one);
  }
  return chosen;
}

function linkSteps(
  random: Random,
  periodMs: number,
  links: readonly string[],
  kinds: readonly LinkFaultKind[],
): LinkStep[] {
  const steps: LinkStep[] = [];
  // More links need more frequent faults: about one per second with three links.
  const gapMs = Math.round(2_400 / links.length) + 150;
  for (let at = WARM_UP_MS; at < periodMs; at += random.between(gapMs / 4, gapMs * 2)) {
    const [low, high] = random.chance(6) ? LONG_MS : SHORT_MS;
    steps.push({
      at: Math.round(at),
      kind: random.pick(kinds),
      link: random.pick(links),
      ms: random.between(low, high),
      heading: random.pick(['there', 'back']),
      bytesPerSecond: random.pick([1_000, 5_000, 20_000, 100_000]),
      oneWayMs: random.pick([1, 100, 400, 1_000]),
      afterBytes: random.between(1, random.pick([200, 3_000, 40_000])),
    });
  }
  return steps;
}

function processSteps(
  random: Random,
  periodMs: number,
  regions: readonly string[],
  kinds: readonly ProcessFaultKind[],
  durable: 1 | 2,
): ProcessStep[] {
  const steps: ProcessStep[] = [];
  for (let at = 3 * WARM_UP_MS; at < periodMs; at += random.between(800, 3_000)) {
    const kind = random.pick(kinds);
    const first = random.pick(regions);
    const second = random.pick(regions);
    // Writes held by two other regions survive two simultaneous kills.
    const killsTwo = kind !== 'pause' && durable === 2 && first !== second && random.chance(50);
    const [low, high] = kind === 'pause' && random.chance(25) ? LONG_MS : [200, 1_500];
    steps.push({
      at,
      kind,
      victims: killsTwo ? [first, second] : [first],
      ms: random.between(low, high),
      cut: random.pick(['reset', 'silence']),
      cutMs: random.between(50, 900),
    });
  }
  return steps;
}
