/** The faults of a world with partitions. Each strikes a running process, and ends by itself after `ms`. */
import type { Process, World } from './world.js';

const MAX_NODES = 6;

type Fault = (world: World, victim: Process, ms: number) => void;

export const FAULTS: Readonly<Record<string, Fault>> = {
  join(world) {
    if (world.processes.size < MAX_NODES) world.start(world.newName());
  },
  leave: (world, victim) => world.end(victim, 'leave'),
  'leave and return': (world, victim, ms) =>
    world.end(victim, 'leave', () => world.loop.after(ms, () => world.start(victim.name), world.loop.operator)),
  stop: (world, victim, ms) => world.end(victim, 'close', () => restart(world, victim, ms)),
  kill: (world, victim, ms) => kill(world, [victim], ms),
  /** The node never returns. An operator evicts it at the end. */
  destroy(world, victim) {
    const hasSurvivor = world.running.some((one) => one !== victim && one.isEnding !== true);
    if (world.plan.hasDisks || !hasSurvivor) return;
    world.kill(victim, /* losesPower */ true);
    world.processes.delete(victim.name);
  },
  pause({ loop }, victim, ms) {
    victim.pausedUntil = loop.now + ms;
  },
  reset: ({ network }, victim) => network.reset(victim),
  cut: (world, { name }, ms) => cut(world, [name], [world.random.pick(world.running).name], ms),
  halves(world, victim, ms) {
    const names = [...world.processes.keys()];
    const half = names.filter((name) => name === victim.name || world.random.chance(35));
    const rest = names.filter((name) => !half.includes(name));
    cut(world, half, rest, 2 * ms);
  },
  'one left'(world, survivor, ms) {
    const others = world.running.filter((one) => one !== survivor);
    kill(world, others, 2 * ms);
  },
  'all killed'(world, _victim, ms) {
    if (world.plan.hasDisks) kill(world, world.running, ms);
  },
  'all stopped'(world, _victim, ms) {
    if (world.plan.hasDisks) for (const one of world.running) world.end(one, 'close', () => restart(world, one, ms));
  },
};

function kill(world: World, victims: readonly Process[], ms: number): void {
  const losesPower = world.random.chance(50);
  for (const victim of victims) {
    world.kill(victim, losesPower);
    restart(world, victim, ms);
  }
}

function restart(world: World, { name }: Process, ms: number): void {
  world.loop.after(ms, () => world.processes.has(name) && world.start(name), world.loop.operator);
}

function cut(world: World, one: readonly string[], other: readonly string[], ms: number): void {
  const groups = [one, other] as const;
  world.say(`CUT ${one.join(' ')} | ${other.join(' ')} for ${ms} ms`);
  world.network.cuts.add(groups);
  world.loop.after(ms, () => world.network.cuts.delete(groups));
}
