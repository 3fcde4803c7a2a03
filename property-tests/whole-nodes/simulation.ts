/**
 * Runs one seed of the simulator of whole nodes (docs/internals/chaos.md): starts a cluster, lets workloads run during
 * faults, waits until the cluster has recovered, and lets each workload check its promise.
 */
import { CheckFailed } from '../../src/testing/simulator/check-failed.js';
import type { Failure } from '../../src/testing/simulator/run.js';
import { countFault, type Statistics } from '../../src/testing/simulator/statistics.js';
import type { Program } from './environment/program.js';
import { addCounts, countsOf, type ExcuseCounts } from './excuses.js';
import { ATTENDED, FAULTS_BY_SEVERITY, leadOf, strike } from './faults.js';
import { runFinale } from './finales/index.js';
import { watchWork } from './work-watch.js';
import type { Plan } from './plan.js';
import { addTrials, type Trials } from './promises.js';
import { checkHealth, checkRecovery } from './recovery.js';
import { converge, settle } from './settling.js';
import { chooseWorkloads } from './workloads/index.js';
import { PATIENCE_MS, type Process, World } from './world.js';
import { split } from './split.js';

/** A silent node counts as down after eight seconds. */
const ATTACK_MS = 9_000;
/** Longer than the minute for which a node keeps a broken transfer, or waits for news of a distant member. */
const LONG_OUTAGE_MS = 70_000;
const LONG_OUTAGES = {
  handovers: ['stop'],
  crashes: ['kill'],
  cuts: ['region cut'],
  any: ['kill', 'pause', 'region cut', 'halves'],
};

export interface NodeWorlds {
  readonly program: Program;
  /** The length of the transcript of a failure. */
  readonly lines: number;
  /** Settings that the seed does not draw. */
  readonly plan?: Partial<Plan>;
  /** Receives the trials of the world. */
  readonly trials?: Trials;
  /** Receives how often the checks have tolerated a result. */
  readonly excuses?: ExcuseCounts;
  /** Runs as the operator of the started cluster, instead of random workloads and faults. */
  readonly scenario?: (world: World) => Promise<void>;
  /** Runs as the operator beside the workloads, instead of random faults. */
  readonly attack?: (world: World) => Promise<void>;
}

export async function runNodeSeed(
  seed: number,
  statistics: Statistics,
  { program, lines, plan, trials = new Map(), excuses = new Map(), scenario, attack = attackAtRandom }: NodeWorlds,
): Promise<Failure | undefined> {
  const world = new World(program, seed, scenario === undefined ? plan : { workloads: [], ...plan });
  const { loop } = world;
  const fail = (error: unknown): void => void (world.failure ??= error);
  let isOver = false;
  world.runIn(loop.operator, async () => {
    await begin(world);
    await (scenario === undefined ? runWorkloads(world, attack) : scenario(world));
    isOver = true;
  });
  process.on('unhandledRejection', fail);
  await loop.run(() => isOver || world.failure !== undefined).catch(fail);
  // Node.js reports unhandled rejections only between its own turns.
  await new Promise(setImmediate);
  process.off('unhandledRejection', fail);
  for (const kind of world.faults) countFault(statistics, kind);
  addTrials(trials, world.trials);
  addCounts(excuses, countsOf(world.excused));
  statistics.steps += loop.steps;
  statistics.messages += world.network.messages;
  statistics.transactions += world.loops.rounds;
  const error = world.failure as Error | undefined;
  if (error === undefined) return undefined;
  const check = error instanceof CheckFailed ? error.check : undefined;
  const message = check === undefined ? `crash: ${error.stack}` : error.message;
  return { seed, check, message, plan: [JSON.stringify(world.plan)], transcript: world.transcript.slice(-lines) };
}

/** Starts the nodes, often at the same moment. */
async function begin(world: World): Promise<void> {
  const { loop, plan, random } = world;
  for (let i = 0; i < plan.nodes; i++) {
    world.start(world.newName());
    if (random.chance(50)) await loop.pass(random.below(1_500));
  }
  const first = world.running[0] as Process;
  await world.eventually('starts', () => (first.isReady === true ? undefined : `${first.name} is not ready`));
  world.runIn(first, () => first.node?.bootstrap());
  await settle(world);
}

async function runWorkloads(world: World, attack: (world: World) => Promise<void>): Promise<void> {
  const { loop, loops } = world;
  loop.after(6 * PATIENCE_MS, () => (world.failure ??= new CheckFailed('answers: a workload waits without end')));
  world.runIn(loop.operator, () => watchWork(world));
  const checks = await Promise.all(chooseWorkloads(world).map((workload) => workload(world)));
  let faults: Promise<void> | undefined;
  const beginFaults = (): void => void (faults = attack(world));
  const { splits = 0 } = world.plan;
  if (splits === 0 || world.random.chance(30)) beginFaults();
  for (let left = splits; left > 0; left--) await split(world, faults === undefined ? beginFaults : undefined);
  await faults;
  if (world.plan.hasLongOutage === true) await stayAway(world);
  world.say('HEAL');
  world.isHealed = true;
  world.network.cuts.clear();
  world.files.faults.clear();
  for (const one of world.running) one.fullUntil = 0;
  do await settle(world);
  while (loop.now <= world.returnsUntil);
  await world.eventually(
    'answers',
    () => (loops.running === 0 ? undefined : `${loops.running} clients still wait`),
    PATIENCE_MS,
  );
  if (world.plan.faults === undefined && world.random.chance(20)) {
    strike(world, 'join', world.running[0]!, 0);
    await settle(world);
  }
  await restartAll(world);
  await checkRecovery(world);
  await converge(world);
  await Promise.all(checks.map((check) => check()));
  await checkHealth(world);
  for (const check of world.lastChecks) await check();
  await runFinale(world);
}

/** A start that damages its folder still has the data in memory, so only the next one shows the loss. */
async function restartAll(world: World): Promise<void> {
  for (let round = 1; round <= world.plan.restarts; round++) {
    strike(world, 'all stopped', world.running[0]!, 0);
    await settle(world);
    if (round === 2) world.noteTrial(world.running.length === 1 ? 'lone node restarted twice' : 'all restarted twice');
  }
}

async function stayAway(world: World): Promise<void> {
  const { loop, plan, random, running } = world;
  if (running.length === 0) return;
  strike(world, random.pick(LONG_OUTAGES[plan.severity]), random.pick(running), LONG_OUTAGE_MS);
  world.quietUntil = loop.now + LONG_OUTAGE_MS - 10_000;
  await loop.pass(LONG_OUTAGE_MS);
  world.noteTrial('long outage');
}

function faultsOf({ isUnattended, severity }: Plan): readonly string[] {
  return FAULTS_BY_SEVERITY[severity].filter((kind) => isUnattended !== true || !ATTENDED.has(kind));
}

function attackAtRandom(world: World): Promise<void> {
  return world.plan.severity === 'any' ? attackWithOverlaps(world) : attackInTurns(world);
}

async function attackInTurns(world: World): Promise<void> {
  const { loop, plan, random } = world;
  const kinds = plan.faults ?? faultsOf(plan);
  for (let left = kinds.length === 0 ? 0 : random.between(2, 3); left > 0; left--) {
    await loop.pass(random.between(500, 1_500));
    const ms = random.below(plan.severity === 'handovers' ? 2_000 : 12_000);
    const kind = random.pick(kinds);
    const victim = random.pick(world.running);
    strike(world, kind, victim, ms);
    await loop.pass(leadOf(kind) + ms);
    // After a slow leave, the others would settle before the node returns.
    const isAway = (): boolean => (victim.isAlive && victim.isEnding === true) || !world.processes.has(victim.name);
    if (kind === 'leave and return')
      await world.eventually('settles', () => (isAway() ? `${victim.name} has not left and returned` : undefined));
    await settle(world);
  }
  await loop.pass(1_000);
}

async function attackWithOverlaps(world: World): Promise<void> {
  const { loop, plan, random } = world;
  const isAimed = plan.attack !== undefined;
  const causesMoves = (kind: string): boolean => plan.partitions > 1 && (kind === 'join' || kind === 'ambush');
  // Each seed omits some faults, so that the others occur more often.
  const kinds = plan.faults ?? faultsOf(plan).filter((kind) => causesMoves(kind) || random.chance(50));
  const isMoving = ({ partitions }: Process): boolean =>
    [...(partitions?.held.values() ?? [])].some(({ state }) => state !== 'serving');
  const isNextFaultEarly = (): boolean => !isAimed && world.running.some(isMoving) && random.chance(12);
  for (let left = isAimed ? 1 : random.between(4, 10); left > 0 && kinds.length > 0; left--) {
    const [kind, ms] = isAimed
      ? ['ambush', ATTACK_MS]
      : [random.pick(kinds), random.below(random.pick([500, 3_000, 9_000]))];
    const moving = world.running.filter(isMoving);
    const victims = moving.length > 0 && random.chance(50) ? moving : world.running;
    if (victims.length > 0) strike(world, kind, random.pick(victims), ms);
    if (left === 1) await loop.pass(leadOf(kind));
    // The next fault comes sooner while a partition moves.
    const until = loop.now + (isAimed ? 1.5 * ms : random.below(2 * ms + 1_000));
    do await loop.pass(random.below(240));
    while (loop.now < until && !isNextFaultEarly());
  }
}
