/**
 * The scripted demo: a sequence of scenes, each announced and each waiting for its result. `--script` plays all scenes
 * and exits; the key `p`, or the button on a page, plays the first.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Demo } from './demo.js';
import type { HealReport } from './demo-state.js';

const POLL_MS = 100;
/** How long a scene waits for its result. */
const RESULT_LIMIT_MS = 30_000;

/** The parts of the demo that a scene uses. */
export type Stage = Pick<
  Demo,
  'regions' | 'linksBetweenHalves' | 'cut' | 'heal' | 'burst' | 'kill' | 'changeNodes' | 'state'
>;

export interface PlayOptions {
  readonly stage: Stage;
  readonly say: (text: string) => void;
  /** How long the network partition lasts. */
  readonly apartMs: number;
  readonly signal: AbortSignal;
}

/**
 * Partitions the regions into two groups, writes on both sides, and heals the partition. Returns how much time and
 * traffic the regions needed to catch up.
 */
export async function playHeal({ stage, say, apartMs, signal }: PlayOptions): Promise<HealReport | undefined> {
  const links = stage.linksBetweenHalves();
  const half = Math.floor(stage.regions.length / 2);
  const [firstHalf, secondHalf] = [stage.regions.slice(0, half).join(', '), stage.regions.slice(half).join(', ')];
  say(`cut ${links.join(' and ')}: ${firstHalf} and ${secondHalf} are disconnected, and both keep working`);
  await stage.cut(links);
  await pause(apartMs / 2, undefined, { signal });
  const burst = stage.burst();
  say(
    `in every region ${burst.increments.toLocaleString('en-US')} more increments, over ${burst.keys.toLocaleString('en-US')} keys`,
  );
  await Promise.all([pause(apartMs / 2, undefined, { signal }), burst.answered]);
  say('heal');
  return stage.heal(links);
}

/**
 * Plays both scenes: a partition that heals, and a region that is killed and restarts. Throws if the regions do not
 * converge after each. With `--nodes`, a third scene adds, removes and kills a node.
 */
export async function playAll(options: PlayOptions): Promise<void> {
  const { stage, say, signal } = options;
  await waitUntilEqual(stage, signal);
  say(`all ${stage.regions.length} regions are equal`);
  const report = await playHeal(options);
  if (report?.tookMs === undefined) throw new Error('the regions did not receive their missing writes after the heal');
  await waitUntilEqual(stage, signal);
  say(`all regions are equal again: digest ${digestOf(stage)}`);
  const victim = stage.regions[1] as string;
  const { incarnation } = regionOf(stage, victim);
  say(`kill ${victim}: it restarts empty, as a new incarnation`);
  stage.kill(victim);
  await waitUntil(
    () => (regionOf(stage, victim).incarnation ?? 0) > (incarnation ?? 0),
    signal,
    `${victim} did not restart`,
  );
  await waitUntilEqual(stage, signal);
  say(`all regions are equal, including ${victim}: digest ${digestOf(stage)}`);
  if (stage.state().regions[0]?.partitions === undefined) return;
  for (const change of ['add', 'remove', 'kill'] as const) await stage.changeNodes(stage.regions[0] as string, change);
  const earlier = digestOf(stage);
  await waitUntil(() => digestOf(stage) !== earlier, signal, 'the calls did not continue');
  await waitUntilEqual(stage, signal);
  say(`all regions are equal after the changes of nodes: digest ${digestOf(stage)}`);
}

function regionOf(stage: Stage, name: string): { readonly incarnation: number | undefined } {
  return stage.state().regions.find(({ region }) => region === name) ?? { incarnation: undefined };
}

/** The hash of the first region's data. Call it when all regions are equal, so that it stands for all of them. */
function digestOf(stage: Stage): string {
  return stage.state().regions[0]?.digest ?? '?';
}

function waitUntilEqual(stage: Stage, signal: AbortSignal): Promise<void> {
  const areEqual = (): boolean => {
    const { verdict, regions } = stage.state();
    return verdict === 'same' && regions.every(({ running, digest }) => running && digest !== undefined);
  };
  return waitUntil(areEqual, signal, 'the regions did not become equal');
}

/** Polls until `condition` holds. Throws an Error with `message` after `RESULT_LIMIT_MS`. */
async function waitUntil(condition: () => boolean, signal: AbortSignal, message: string): Promise<void> {
  const deadline = performance.now() + RESULT_LIMIT_MS;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(message);
    await pause(POLL_MS, undefined, { signal });
  }
}
