/**
 * Runs one seed of the simulator of partitions (docs/internals/chaos.md): starts a cluster, lets clients write during faults,
 * waits until it has settled, and checks its data.
 */
import type { Copy } from '../../src/node/partitions/copy.js';
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import type { Failure } from '../../src/testing/simulator/run.js';
import { countFault, type Statistics } from '../../src/testing/simulator/statistics.js';
import { FAULTS } from './faults.js';
import type { Ledger } from './ledger.js';
import type { Program } from '../../scripts/simulated-program.js';
import { hasCode, type Process, World } from './world.js';

const WRITE_MS = 120;
/** A silent node counts as down after eight seconds. */
const ATTACK_MS = 9_000;
/** Longer than all timeouts of a node, such as the minute for which it distrusts a new member. */
const SETTLE_MS = 150_000;

export interface PartitionWorlds {
  readonly program: Program;
  readonly partitions: number;
  /** The length of the transcript of a failure. */
  readonly lines: number;
  /** Settings that the seed does not draw. */
  readonly plan?: Partial<World['plan']>;
}

export async function runPartitionSeed(
  seed: number,
  statistics: Statistics,
  { program, partitions, lines, plan }: PartitionWorlds,
): Promise<Failure | undefined> {
  const world = new World(program, seed, partitions, plan);
  const { loop } = world;
  let isOver = false;
  world.runIn(loop.operator, async () => {
    await begin(world);
    await attack(world, statistics);
    await finish(world);
    isOver = true;
  });
  await loop.run(() => isOver || world.failure !== undefined).catch((error: unknown) => (world.failure = error));
  for (const kind of world.ambushes) countFault(statistics, `${kind} in a move`);
  statistics.steps += loop.steps;
  statistics.messages += world.network.messages;
  for (const { writes } of world.ledgers) statistics.transactions += writes.length;
  const error = world.failure as Error | undefined;
  if (error === undefined) return undefined;
  const check = error instanceof CheckFailed ? error.check : undefined;
  const message = check === undefined ? `crash: ${error.stack}` : error.message;
  return { seed, check, message, plan: [JSON.stringify(world.plan)], transcript: world.transcript.slice(-lines) };
}

/** Starts the nodes, often at the same moment, and gives all copies their first data. */
async function begin(world: World): Promise<void> {
  const { ledgers, loop, plan, random } = world;
  for (let i = 0; i < plan.nodes; i++) {
    world.start(world.newName());
    if (random.chance(50)) await loop.pass(random.below(1_500));
  }
  const first = world.running[0] as Process;
  while (first.isReady !== true) {
    if (loop.now > SETTLE_MS) throw new CheckFailed(`starts: ${first.name} is not ready`);
    await loop.pass(250);
  }
  world.runIn(first, () => first.node?.bootstrap());
  await settle(world);
  for (const ledger of ledgers) {
    const process = world.running.find(({ partitions }) => partitions?.local(ledger.partition)) as Process;
    const { store } = process.partitions!.local(ledger.partition)!.node;
    const count = plan.hasLargePartition && ledger.partition === 0 ? 2_000 : 10;
    world.runIn(process, () => {
      for (let i = 0; i < count; i++) ledger.write(store, loop.operator, random);
    });
  }
  await loop.pass(2_000);
  for (const ledger of ledgers) ledger.initial = ledger.writes.length;
}

async function attack(world: World, statistics: Statistics): Promise<void> {
  const { loop, random } = world;
  const isAimed = world.plan.attack !== undefined;
  // Each seed omits some faults, so that the others occur more often.
  const kinds = Object.keys(FAULTS).filter((kind) => kind === 'join' || kind === 'ambush' || random.chance(50));
  const isMoving = ({ partitions }: Process): boolean =>
    [...(partitions?.held.values() ?? [])].some(({ state }) => state !== 'serving');
  const isNextFaultEarly = (): boolean => !isAimed && world.running.some(isMoving) && random.chance(12);
  // The last writes of a copy are the ones most at risk.
  world.onMap.add((process) => {
    for (const { state, copy } of process.partitions?.held.values() ?? [])
      if (state === 'dropping' && copy !== undefined) world.runIn(process, () => writeTo(world, process, copy));
  });
  for (let left = isAimed ? 1 : random.between(4, 12); left > 0; left--) {
    const [kind, ms] = isAimed
      ? ['ambush', ATTACK_MS]
      : [random.pick(kinds), random.below(random.pick([500, 3_000, 9_000]))];
    const moving = world.running.filter(isMoving);
    const victims = moving.length > 0 && random.chance(50) ? moving : world.running;
    if (victims.length > 0) {
      const victim = random.pick(victims);
      world.say(`FAULT ${kind} at ${victim.name} for ${ms} ms`);
      countFault(statistics, kind);
      FAULTS[kind]?.(world, victim, ms);
    }
    // The next fault comes sooner while a partition moves.
    const until = loop.now + (isAimed ? 1.5 * ms : random.below(2 * ms + 1_000));
    do {
      for (const process of world.running)
        if (process.pausedUntil <= loop.now) world.runIn(process, () => actAsClient(world, process));
      await loop.pass(random.below(2 * WRITE_MS));
    } while (loop.now < until && !isNextFaultEarly());
  }
}

/** Reads all copies that serve. Writes to one of them, or to one that has served earlier, as a stale client would. */
function actAsClient(world: World, process: Process): void {
  checkServing(world, process);
  if (process.usedCopies.size > 0) writeTo(world, process, world.random.pick([...process.usedCopies]));
}

function writeTo(world: World, process: Process, copy: Copy): void {
  const { name, partitions, usedCopies } = process;
  const isDropped = partitions?.held.get(copy.partition)?.copy !== copy;
  if (isDropped) usedCopies.delete(copy);
  try {
    const write = (world.ledgers[copy.partition] as Ledger).write(copy.node.store, process, world.random);
    const { dot } = copy.parts.engine;
    write.isOnDisk = () => copy.parts.driver.isOnDisk?.(dot) === true;
    world.say(`write ${write.id} to partition ${copy.partition}`);
  } catch (error) {
    if (hasCode(error)) return;
    throw error;
  }
  if (isDropped) throw new CheckFailed(`dropped: ${name} wrote to a dropped copy of partition ${copy.partition}`);
}

function checkServing({ ledgers }: World, { name, partitions, usedCopies }: Process): void {
  for (const ledger of ledgers) {
    const copy = partitions?.local(ledger.partition);
    if (copy === undefined) continue;
    usedCopies.add(copy);
    ledger.checkServing(copy.node.store, name);
  }
}

async function finish(world: World): Promise<void> {
  world.say('HEAL');
  world.network.cuts.clear();
  world.onMap.clear();
  await settle(world);
  for (const { name, partitions } of world.running)
    for (const { partition, node } of partitions?.copies() ?? [])
      world.ledgers[partition]?.checkFinal(node.store, name);
}

async function settle(world: World): Promise<void> {
  const { loop } = world;
  const deadline = loop.now + SETTLE_MS;
  for (;;) {
    for (const name of world.processes.keys()) world.start(name);
    await loop.pass(250);
    for (const process of world.running) checkServing(world, process);
    evictAbsent(world);
    resetLost(world);
    const unsettled = [...world.processes.values()].flatMap((one) => {
      const reason = describeUnsettled(world, one);
      return reason === undefined ? [] : [`${one.name} ${reason}`];
    });
    if (unsettled.length === 0) return;
    if (loop.now > deadline) throw new CheckFailed(`settles: ${unsettled.join('; ')}`);
  }
}

/** Evicts the nodes that will not return, as an operator would. */
function evictAbsent(world: World): void {
  for (const process of world.running)
    world.runIn(process, () => {
      if (process.node === undefined || process.isEnding === true) return;
      for (const { node, state } of process.node.members())
        if (state === 'down' && !world.processes.has(node)) process.node.evict(node, { force: true });
    });
}

/** Resets the partitions whose last copy a crash has taken, as an operator would. */
function resetLost(world: World): void {
  const process = world.running.find(({ isReady, isEnding }) => isReady === true && isEnding !== true);
  if (process === undefined) return;
  world.runIn(process, () => {
    const lost = process.partitions!.lost().map((partition) => world.ledgers[partition] as Ledger);
    if (lost.length === 0 || !lost.every(({ mayBeLost }) => mayBeLost)) return;
    for (const ledger of lost) ledger.initial = 0;
    world.say(`RESET ${process.partitions!.resetLost().join(' ')}`);
  });
}

/** Undefined if the node is ready, serves exactly its share, and its copies are linked and equal to all others. */
function describeUnsettled(world: World, process: Process): string | undefined {
  const { name, node, partitions, isAlive, isEnding, isReady } = process;
  if (!isAlive || isEnding === true) return `has not ended: ${node?.stoppingReason}`;
  if (isReady !== true || partitions === undefined) return `is not ready: ${node?.joiningReason}`;
  const { map, held } = partitions;
  const unseen = world.running.find((other) => map.nodes.get(other.name)?.isUp !== true);
  if (unseen !== undefined) return `does not see ${unseen.name}`;
  for (const [partition, placed] of map.placement.entries()) {
    const { state, copy } = held.get(partition) ?? {};
    if (placed.some((one) => !world.processes.has(one))) return `places partition ${partition} on a node that has left`;
    if (state !== (placed.includes(name) ? 'serving' : undefined))
      return `has partition ${partition} of ${placed.join(', ')} as ${state}: ${copy?.node.joiningReason}`;
    if (copy === undefined) continue;
    if (copy.parts.engine.isFenced || !copy.service.isServing) return `refuses writes to partition ${partition}`;
    const peers = copy.parts.peers();
    // A copy that stays a member after its end would keep all tombstones alive.
    const ended = peers.find((peer) => peer.state !== 'live');
    if (ended !== undefined) return `sees partition ${partition} at ${ended.node} as ${ended.state}`;
    for (const other of world.running) {
      const store = other.partitions?.local(partition)?.parts.engine;
      if (other === process || store === undefined) continue;
      if (!peers.some((peer) => peer.node === other.name) || store.digest() !== copy.parts.engine.digest())
        return `differs from ${other.name} in partition ${partition}`;
    }
  }
  return undefined;
}
