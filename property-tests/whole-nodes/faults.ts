/** The faults of a world. Each strikes a running process, and ends by itself after `ms`. */
import { type DiskFault, folderOf, snapshotOf } from './environment/file-system.js';
import type { Severity } from './plan.js';
import { hasCode, type Process, regionOf, type World } from './world.js';

const MAX_NODES = 6;
/** A silent node counts as down by then. */
export const DOWN_MS = 9_000;
/** A node notices by then that it is full. */
const MEASURED_MS = 1_500;
/** The usual size of a data folder. */
const JOURNAL_BYTES = 20_000;

type Fault = (world: World, victim: Process, ms: number) => void;

const FAULTS: Readonly<Record<string, Fault>> = {
  join(world) {
    if (world.processes.size < MAX_NODES) world.start(world.newName());
  },
  leave: (world, victim) => world.end(victim, 'leave'),
  'leave and return': (world, victim, ms) =>
    world.end(victim, 'leave', () => {
      world.returnsUntil = Math.max(world.returnsUntil, world.loop.now + ms);
      world.loop.after(ms, () => world.start(victim.name), world.loop.operator);
    }),
  stop: (world, victim, ms) => world.end(victim, 'close', () => restart(world, victim, ms)),
  drain(world, victim, ms) {
    if (victim.isReady !== true || victim.isEnding === true) return;
    victim.isEnding = true;
    const handover = world.incidents.note('handover', [victim.name], Infinity);
    world.runIn(victim, async () => {
      await victim.node?.drain().catch((error: unknown) => noteRefusal(world, error));
      victim.isEnding = false;
      handover.until = world.loop.now;
      FAULTS.stop?.(world, victim, ms);
    });
  },
  failover(world, victim) {
    const to = regionOf(world.random.pick(world.running).name);
    world.incidents.note('handover', [], 0);
    world.runIn(victim, async () => {
      if (victim.isReady !== true || victim.isEnding === true) return;
      await victim.node?.parts.primaries.failOver(to, false).catch((error: unknown) => noteRefusal(world, error));
    });
  },
  disk({ files, loop, random, incidents }, { name, isReady }, ms) {
    if (isReady !== true) return;
    incidents.note('disk', [name], ms);
    files.faults.set(name, {
      kind: random.pick<DiskFault['kind']>(['full', 'lossy', 'broken', 'hung']),
      since: loop.now,
    });
    loop.after(ms, () => files.faults.delete(name));
  },
  'region cut'(world, victim, ms) {
    const names = [...world.processes.keys()];
    const inside = names.filter((name) => regionOf(name) === regionOf(victim.name));
    cut(
      world,
      inside,
      names.filter((name) => !inside.includes(name)),
      ms,
    );
  },
  /** An operator takes a region that is only cut off for dead. */
  eviction(world, victim, ms) {
    const region = regionOf(victim.name);
    FAULTS['region cut']?.(world, victim, DOWN_MS + 3_000 + ms);
    world.loop.after(DOWN_MS, () => {
      const wasEvicted = ({ name }: Process): boolean => [...world.evicted].map(regionOf).includes(regionOf(name));
      // Nodes that evict each other stay apart.
      const at = world.running.find((one) => regionOf(one.name) !== region && one.isReady === true && !wasEvicted(one));
      if (at === undefined || world.isHealed) return;
      world.runIn(at, () => {
        for (const { node, state } of at.isEnding === true ? [] : at.node!.members()) {
          if (regionOf(node) !== region || state !== 'down') continue;
          world.say(`EVICT ${node}`);
          world.hasLostRegion = true;
          world.evicted.add(node);
          world.hasEvictedHalf ||= world.plan.regions.filter((one) => world.namesIn(one).length > 0).length < 3;
          world.incidents.note('handover', [node], 3_000 + ms);
          at.node!.evict(node, { force: true });
          if (world.processes.get(node)?.isAlive === true) world.noteTrial('living node evicted');
        }
      });
    });
  },
  'clients cut': (world, victim, ms) =>
    cut(
      world,
      [victim.name],
      world.clients.map(({ name }) => name),
      ms,
    ),
  /** Its clients move to nodes that lack their last writes. */
  isolation(world, victim, ms) {
    cut(
      world,
      [victim.name],
      [...world.processes.keys()].filter((name) => name !== victim.name),
      ms,
    );
    world.loop.after(ms / 4, () => world.isHealed || FAULTS['clients cut']?.(world, victim, ms));
  },
  kill: (world, victim, ms) => kill(world, [victim], ms),
  'killed in a start'(world, victim, ms) {
    kill(world, [victim], 0);
    const { diskMs, syncMs = 0, diskRate = Infinity } = world.plan;
    world.loop.after(1 + world.random.below(20 * diskMs + 2 * syncMs + Math.ceil(JOURNAL_BYTES / diskRate)), () => {
      const next = world.processes.get(victim.name);
      if (next?.isAlive !== true || next.node !== undefined || world.isHealed) return;
      kill(world, [next], ms);
      world.noteTrial('killed in a start');
    });
  },
  /** Fills a node at no cost of simulation, unlike the workload `filler`. */
  ballast({ incidents, loop }, victim, ms) {
    if (victim.isReady !== true) return;
    victim.fullUntil = loop.now + ms + MEASURED_MS;
    incidents.note('memory', [victim.name], ms + MEASURED_MS);
  },
  'primary killed': (world, victim, ms) => kill(world, [world.primary ?? victim], ms),
  /** The node never returns. An operator evicts it at the end. */
  destroy(world, victim) {
    const hasSurvivor = world.running.some((one) => one !== victim && one.isEnding !== true);
    if (world.plan.hasDisks || !hasSurvivor) return;
    world.kill(victim, /* losesPower */ true);
    world.noteDeparture(victim.name);
    world.processes.delete(victim.name);
  },
  pause({ loop, incidents }, victim, ms) {
    incidents.note('pause', [victim.name], ms);
    victim.pausedUntil = loop.now + ms;
  },
  reset({ incidents, network, processes }, victim) {
    incidents.note(
      'cut',
      [victim.name],
      0,
      [...processes.keys()].filter((name) => name !== victim.name),
    );
    network.reset(victim);
  },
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
    const strikeMove = (mover: Process): void => {
      if (!mover.isAlive || world.isHealed) return;
      const target = random.chance(50) ? mover : random.pick(world.running);
      world.say(`FAULT ${kind} at ${target.name} for ${ms} ms, while ${mover.name} is ${awaited}`);
      world.faults.push(`${kind} in a move`);
      FAULTS[kind]?.(world, target, ms);
    };
    onMap.add(function watch(mover) {
      if (![...(mover.partitions?.held.values() ?? [])].some(({ state }) => state === awaited)) return;
      onMap.delete(watch);
      const moveMs = 8 * plan.networkMs + (plan.hasDisks ? 30 * plan.diskMs : 10);
      loop.after(random.below(moveMs), () => strikeMove(mover), loop.operator);
    });
    FAULTS[world.running.length < 4 ? 'join' : 'leave']?.(world, victim, ms);
  },
  'all stopped'(world, _victim, ms) {
    if (world.plan.hasDisks) for (const one of world.running) world.end(one, 'close', () => restart(world, one, ms));
  },
};

/** These occur only if a plan names them. Most workloads could not tell what a snapshot may take. */
const AIMED_FAULTS: Readonly<Record<string, Fault>> = {
  reboot: (world, victim, ms) => reboot(world, withOthers(world, victim), ms),
  /** Some machines are restored from snapshots that are taken now. */
  snapshot(world, victim, ms) {
    const { files, loop, random } = world;
    const names = withOthers(world, victim).flatMap(({ name, isReady }) => (isReady === true ? name : []));
    const rollBacks = names.map((name) => snapshotOf(files.get(folderOf(name))));
    const takenAt = loop.now;
    const restore = (): void => {
      const victims = world.running.filter(({ name }) => names.includes(name));
      if (world.isHealed || victims.length < names.length) return;
      world.say(`RESTORE ${names.join(' ')}`);
      world.restores.push({ takenAt, restoredAt: loop.now });
      reboot(world, victims, random.below(ms / 2 + 1));
      for (const rollBack of rollBacks) rollBack();
    };
    loop.after(ms / 2, restore, loop.operator);
  },
};

export const FAULTS_BY_SEVERITY: Readonly<Record<Severity, readonly string[]>> = {
  handovers: ['join', 'leave and return', 'stop', 'drain', 'failover'],
  crashes: ['kill', 'primary killed'],
  cuts: ['region cut', 'region cut', 'eviction'],
  any: [...Object.keys(FAULTS), 'ballast', 'ballast'],
};

/** These need an operator, or are the act of one who has lost patience. */
export const ATTENDED: ReadonlySet<string> = new Set(['destroy', 'eviction', 'failover']);

/** For how long the cluster must not be healed after a fault, or it would not take place. */
export function leadOf(kind: string): number {
  return kind === 'eviction' ? DOWN_MS + 3_000 : 0;
}

/** Call it as the operator. */
export function strike(world: World, kind: string, victim: Process, ms: number): void {
  const fault = FAULTS[kind] ?? AIMED_FAULTS[kind];
  if (fault === undefined)
    throw new Error(`unknown fault ${kind}; there are: ${Object.keys({ ...FAULTS, ...AIMED_FAULTS }).join(', ')}`);
  world.say(`FAULT ${kind} at ${victim.name} for ${ms} ms`);
  world.faults.push(kind);
  world.unsettled.push({ from: world.loop.now, until: Infinity });
  for (const listener of world.onFault) listener(kind);
  fault(world, victim, ms);
}

function noteRefusal(world: World, error: unknown): void {
  if (!hasCode(error)) throw error;
  world.say(`refused: ${error.message}`);
}

function kill(world: World, victims: readonly Process[], ms: number): void {
  const losesPower = world.random.chance(50);
  for (const victim of victims) {
    world.kill(victim, losesPower);
    restart(world, victim, ms);
  }
}

/** One node, two, or all. */
function withOthers({ random, running }: World, victim: Process): Process[] {
  const others = running.filter((one) => one !== victim);
  return [victim, ...others.slice(0, random.pick([0, 0, 1, others.length]))];
}

/** The machines return at different times. */
function reboot(world: World, victims: readonly Process[], ms: number): void {
  for (const victim of victims) {
    world.kill(victim, /* losesPower */ true);
    restart(world, victim, world.random.below(ms + 1));
  }
}

function restart(world: World, { name }: Process, ms: number): void {
  world.loop.after(ms, () => world.processes.has(name) && world.start(name), world.loop.operator);
}

export function cut(world: World, one: readonly string[], other: readonly string[], ms: number): void {
  const groups = [one, other] as const;
  world.say(`CUT ${one.join(' ')} | ${other.join(' ')} for ${ms} ms`);
  if (other.some((name) => world.processes.has(name))) world.incidents.note('cut', one, ms, other);
  else world.incidents.note('clients cut', one, ms);
  world.network.cuts.add(groups);
  world.loop.after(ms, () => world.network.cuts.delete(groups));
}
