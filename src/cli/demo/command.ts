/**
 * The command `merganser demo`: reads the flags, prints instructions, and runs the demo until it is stopped or its
 * script has ended.
 *
 * The demo (demo.ts) is a local cluster with several regions and simulated telephone traffic. The user controls it
 * with keys in the terminal, or from each region's web page. A *scene* is a scripted sequence of events. The scene
 * `playHeal` partitions the regions, writes on both sides, and heals the partition.
 */
import { DEFAULT_PORT } from '../../base/address.js';
import { styleText } from 'node:util';
import { MerganserError } from '../../base/error.js';
import { watchNpm } from '../npm-process.js';
import { Demo } from './demo.js';
import type { NodeChange } from './demo-region.js';
import type { HealReport, LinkState } from './demo-state.js';
import { openPages } from './pages.js';
import { playAll, playHeal } from './play.js';
import { freePorts } from './ports.js';
import { healLines, Terminal } from './terminal.js';
import { MAX_REGIONS, MIN_REGIONS, regionNames } from './world.js';
import { parseDuration } from '../../base/units.js';

export interface DemoFlags {
  /** The port of the first region. The other regions use the following ports. */
  readonly port?: string;
  readonly regions?: string;
  /** The number of nodes in each region. */
  readonly nodes?: string;
  /** Simulated seconds per real second. */
  readonly speed?: string;
  /** The random seed of the simulated traffic. */
  readonly seed?: string;
  /** Play all scenes, then exit. */
  readonly script?: boolean;
  /** How many seconds the scene keeps the regions apart. */
  readonly apart?: string;
  /** False to open no pages in a browser. */
  readonly open?: boolean;
  /** False to print no instructions. */
  readonly openMessage?: boolean;
}

const DEFAULT_REGIONS = 3;
const MAX_NODES = 5;
/** How many nodes the user can add to each region. */
const SPARE_NODES = 2;
const DEFAULT_SPEED = 60;
const DEFAULT_SEED = 1;
const DEFAULT_APART_S = 8;
/** Exit status that shells use for an interrupted program. */
const INTERRUPTED = 130;

export async function demo(flags: DemoFlags): Promise<void> {
  const count = wholeNumber('--regions', flags.regions, DEFAULT_REGIONS, MIN_REGIONS, MAX_REGIONS);
  const nodes = wholeNumber('--nodes', flags.nodes, 1, 1, MAX_NODES);
  const firstPort = wholeNumber('--port', flags.port, DEFAULT_PORT, 1, 65_536 - count);
  const speed = wholeNumber('--speed', flags.speed, DEFAULT_SPEED, 1, 3_600);
  const seed = wholeNumber('--seed', flags.seed, DEFAULT_SEED, 0, 2 ** 32 - 1);
  const withUnit = parseDuration(flags.apart ?? '');
  const apart = withUnit === undefined ? flags.apart : `${withUnit / 1_000}`;
  const apartMs = 1_000 * wholeNumber('--apart', apart, DEFAULT_APART_S, 1, 3_600);
  const terminal = new Terminal(process.stdout, process.stdin);
  const say = (text: string): void => terminal.say(text);
  const ports = await freePorts(firstPort, nodes === 1 ? count : count * (nodes + SPARE_NODES));
  const morePorts = ports.splice(count);
  for (const [index, region] of regionNames(count).entries()) {
    if (ports[index] !== firstPort + index)
      say(`port ${firstPort + index} is not available: ${region} is on ${ports[index]}`);
  }
  // Settles when the user ends the demo, or when it fails.
  const { promise: ended, resolve: quit, reject: failed } = deferred();
  const interruption = new AbortController();
  const healed = (report: HealReport): void => say(healLines(report));
  // These two callbacks use `playScene` and `cluster`, which are defined below. That is safe, because the demo calls
  // them only after `Demo.open` has returned.
  const playRequested = (): void => playScene();
  const burstRequested = (): void => {
    const { increments, keys } = cluster.burst();
    say(`in every region ${increments.toLocaleString('en-US')} increments over ${keys.toLocaleString('en-US')} keys`);
  };
  const cluster = await Demo.open(
    { ports, morePorts, nodes, seed, speed },
    { say, healed, failed, playRequested, burstRequested },
  );
  const playScene = oneAtATime(async () => {
    try {
      await playHeal({ stage: cluster, say, apartMs, signal: interruption.signal });
    } catch (error) {
      // Quitting the demo aborts the scene, which is not a failure to report.
      if (!interruption.signal.aborted) say(`the scene failed: ${(error as Error).message}`);
    }
  });
  // If this process exits abruptly, kill the processes of the regions.
  process.once('exit', () => cluster.abandon());
  onSignals(quit);
  // Also quit if the npm process that started the demo ends.
  watchNpm(quit);
  const actions = { q: quit, p: playScene, b: burstRequested, o: () => openPages(cluster.urls()) };
  terminal.keys(keyboard(cluster, terminal, { ...actions, ...(nodes > 1 && nodeKeys(cluster, say)) }));
  try {
    await Promise.race([ended, cluster.start()]);
    if (flags.openMessage !== false) say(instructions(cluster, nodes));
    if (flags.open !== false && flags.script !== true && process.stdout.isTTY) openPages(cluster.urls());
    terminal.showStatus(() => cluster.state());
    if (flags.script === true)
      await Promise.race([ended, playAll({ stage: cluster, say, apartMs, signal: interruption.signal })]);
    else await ended;
  } finally {
    interruption.abort();
    terminal.stop();
    await cluster.stop();
  }
  process.exit();
}

interface Deferred {
  readonly promise: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A promise with the functions that settle it. */
function deferred(): Deferred {
  let resolve: () => void = () => undefined;
  let reject: (error: Error) => void = () => undefined;
  const promise = new Promise<void>((resolvePromise, rejectPromise) => {
    resolve = resolvePromise;
    reject = rejectPromise;
  });
  return { promise, resolve, reject };
}

/** Wraps `work` so that a call is ignored while the previous call is still running. @param work must not reject */
function oneAtATime(work: () => Promise<void>): () => void {
  let isRunning = false;
  const run = async (): Promise<void> => {
    await work();
    isRunning = false;
  };
  return () => {
    if (isRunning) return;
    isRunning = true;
    void run();
  };
}

/** Returns the handler for pressed keys: `k` kills the regions in turn, digits toggle links, `actions` has the rest. */
function keyboard(
  cluster: Demo,
  terminal: Terminal,
  actions: Readonly<Record<string, () => void>>,
): (key: string) => void {
  let kills = 0;
  return (key) => {
    if (Object.hasOwn(actions, key)) actions[key]?.();
    else if (key === 'k') {
      const region = cluster.regions[kills % cluster.regions.length] as string;
      kills += 1;
      terminal.say(`kill ${region}`);
      cluster.kill(region);
    } else if (/^\d$/.test(key)) {
      // Keys 1 to 9 select the first nine links, 0 the tenth.
      const toggled = cluster.toggle((Number(key) + 9) % 10);
      toggled.then(
        (link) => link !== undefined && terminal.say(describeLink(link)),
        (error: unknown) => terminal.say(String(error)),
      );
    }
  };
}

/** The keys that change nodes. Each applies to the regions in turn. */
function nodeKeys(cluster: Demo, say: (text: string) => void): Record<string, () => void> {
  const inTurn = (change: NodeChange): (() => void) => {
    let turn = 0;
    return () => {
      const region = cluster.regions[turn++ % cluster.regions.length] as string;
      cluster.changeNodes(region, change).catch((error: unknown) => say(String(error)));
    };
  };
  return { a: inTurn('add'), r: inTurn('remove'), x: inTurn('kill') };
}

function describeLink({ name, cut }: LinkState): string {
  return cut ? `${name} is cut: both sides keep working` : `${name} is healed`;
}

/** The first signal ends the demo gracefully, the second one immediately. */
function onSignals(stop: () => void): void {
  let isStopping = false;
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      if (isStopping) process.exit(INTERRUPTED);
      isStopping = true;
      stop();
    });
  }
}

function instructions(cluster: Demo, nodes: number): string {
  const bold = (text: string): string => styleText('bold', text);
  const key = (text: string): string => styleText('cyan', text);
  const urls = cluster.urls();
  const links = cluster.state().links.map(({ name }, index) => `${key(String((index + 1) % 10))} ${name}`);
  return [
    '',
    `${bold('merganser')}  ${cluster.regions.length} regions, one telephone exchange; a page for each:`,
    '',
    ...cluster.regions.map((region, index) => `  ${bold(region)}  ${urls[index]}`),
    '',
    'Put the pages side by side. Then, on a page or here:',
    '',
    `  ${key('p')}  cut the regions in two, write on both sides, heal, and see the bytes sent`,
    `  ${key('b')}  write 20,000 increments in every region`,
    `  ${key('k')}  kill a region: it comes back empty and gets everything from the others`,
    ...(nodes > 1
      ? [
          `  ${key('a')}  add a node, ${key('r')} remove one, ${key('x')} kill one; [8 8 8] shows the partitions of each node`,
        ]
      : []),
    `  ${key('q')}  quit`,
    `  a link, cut or healed: ${links.join('  ')}`,
    '',
    'Redis clients can write in every region, too. In another terminal:',
    '',
    ...cluster.regions
      .slice(0, 2)
      .map(
        (region, index) =>
          `  redis-cli ${nodes > 1 ? '-c ' : ''}-p ${new URL(urls[index] as string).port} incr visits # in ${region}`,
      ),
    '',
  ].join('\n');
}

/** Parses the value of a flag. Errors: BAD_CONFIG. */
function wholeNumber(flag: string, text: string | undefined, byDefault: number, min: number, max: number): number {
  if (text === undefined) return byDefault;
  const n = Number(text);
  if (text.trim() === '' || !Number.isInteger(n) || n < min || n > max) {
    throw new MerganserError('BAD_CONFIG', `${flag}: "${text}" is not a whole number from ${min} to ${max}`);
  }
  return n;
}
