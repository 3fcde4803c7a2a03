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
  cut: (world, victim, ms) => {
    const others = world.running.filter((one) => one !== victim);
    if (others.length > 0) cut(world, [victim.name], [world.random.pick(others).name], ms);
  },
  halves(world, victim, ms) {
    const names = [...world.processes.keys()];
    const spared = names.findLast((name) => name !== victim.name);
    const half = names.filter((name) => name === victim.name || (name !== spared && world.random.chance(50)));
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
  /** Causes moves, and strikes either side just after a copy has begun to be fetched or dropped. */
  ambush(world, victim, ms) {
    const { loop, onMap, plan, random } = world;
    const awaited = random.pick(['copying', 'dropping']);
    const kind =
      plan.attack ?? random.pick(['kill', 'stop', 'pause', 'reset', 'cut', 'halves', 'one left', 'all killed']);
    const strike = (mover: Process): void => {
      if (!mover.isAlive || onMap.size === 0) return;
      const target = random.chance(50) ? mover : random.pick(world.running);
      world.say(`FAULT ${kind} at ${target.name} for ${ms} ms, while ${mover.name} is ${awaited}`);
      world.ambushes.push(kind);
      FAULTS[kind]?.(world, target, ms);
    };
    onMap.add(function watch(mover) {
      if (![...(mover.partitions?.held.values() ?? [])].some(({ state }) => state === awaited)) return;
      onMap.delete(watch);
      const moveMs = 8 * plan.networkMs + (plan.hasDisks ? 30 * plan.diskMs : 10);
      loop.after(random.below(moveMs), () => strike(mover), loop.operator);
    });
    FAULTS[world.running.length < 4 ? 'join' : 'leave']?.(world, victim, ms);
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
