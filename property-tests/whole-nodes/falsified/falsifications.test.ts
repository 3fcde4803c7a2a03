/**
 * The check of each workload rejects wrong results, also in worlds whose faults excuse other writes. Each forgery is made
 * while the cluster is calm, so no exception of the manual covers it.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Failure } from '../../../src/testing/simulator/run.js';
import { newStatistics } from '../../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../../runs.js';
import { Client, RedisConnection } from '../clients.js';
import { Program } from '../environment/program.js';
import { leadOf, strike } from '../faults.js';
import { AMPLE_BYTES, type Plan } from '../plan.js';
import { settle } from '../settling.js';
import { runNodeSeed } from '../simulation.js';
import { WORKLOAD_NAMES } from '../workloads/index.js';
import type { World } from '../world.js';
import { ALL_FAULTS, type Falsification, FALSIFICATIONS, type Moment, PLANS } from './falsifications.js';
import { Forger } from './forger.js';

/** By then, all nodes and disks have a write. */
const CALM_MS = 3_000;
const FAULT_MS = 500;
/** Waiting in vain takes most of the time. Right results must pass with the same patience. */
const PATIENCE_MS = 15_000;
const PAIR: Partial<Plan> = {
  severity: 'any',
  partitions: 1,
  regions: ['eu', 'us'],
  nodes: 2,
  hasDisks: true,
  networkMs: 10,
  skewMs: 0,
  roomBytes: AMPLE_BYTES,
  hasLargePartition: false,
  faults: extent(['kill'], ALL_FAULTS),
};
/** Without a fault, the agents of `winners` do not begin, and `live` is too short for a deletion to last. */
const NEED_A_FAULT = ['winners', 'live'];
const worldsOf = (name: string): Partial<Plan>[] =>
  extent([{}], [{}, { faults: NEED_A_FAULT.includes(name) ? ['isolation'] : [] }]);
const program = await Program.load();
const { connect } = Object.getOwnPropertyDescriptors(Client.prototype);
const { send } = Object.getOwnPropertyDescriptors(RedisConnection.prototype);

afterEach(() => void vi.restoreAllMocks());

function interceptClients(forger: Forger): void {
  vi.spyOn(Client.prototype, 'connect').mockImplementation(async function (this: Client, ...args) {
    return forger.intercept('db', await connect.value!.apply(this, args));
  });
  vi.spyOn(RedisConnection.prototype, 'send').mockImplementation(function (this: RedisConnection, ...commands) {
    return forger.call(`redis ${commands[0]}`, this, send.value!, commands) as never;
  });
}

function run(seed: number, plan: Partial<Plan>, forger: Forger, at?: Moment): Promise<Failure | undefined> {
  const attack = async (world: World): Promise<void> => {
    await (at === 'start' || at === 'before faults' ? forger.forge(world, CALM_MS) : world.loop.pass(CALM_MS));
    for (const kind of plan.faults!) {
      world.quietUntil = Infinity;
      strike(world, kind, world.running.at(-1)!, FAULT_MS);
      await world.loop.pass(leadOf(kind) + FAULT_MS);
      await settle(world);
    }
    world.quietUntil = 0;
    if (at === 'after faults') await world.loop.pass(CALM_MS).then(() => forger.forge(world, CALM_MS));
    // A share outlasts a silent end of its client by longer than that.
    if (!plan.workloads!.includes('deadAgents')) world.patienceMs = PATIENCE_MS;
    forger.isArmed ||= at === 'end';
  };
  forger.isArmed = at === 'start';
  interceptClients(forger);
  const failure = runNodeSeed(seed, newStatistics(), { program, lines: 60, plan, attack });
  (program.environment as World).onLoad.add(({ node }) => {
    forger.intercept('node', node!);
    forger.intercept('store', node!.store);
  });
  return failure;
}

function momentsOf({ at }: Falsification, index: number): Moment[] {
  const both: Moment[] = ['before faults', 'after faults'];
  return at === undefined ? extent([both[index % 2]!], both) : [at];
}

// `freshInvoices` is itself a mistake, which invoices.test.ts expects to be found.
describe.each(WORKLOAD_NAMES.filter((name) => name !== 'freshInvoices'))('the check of %s', (name) => {
  const falsifications = FALSIFICATIONS[name] ?? [];

  it('has falsifications', () => expect(falsifications).not.toEqual([]));

  describe.each(worldsOf(name).flatMap((world) => seeds(1).map((seed) => ({ seed, ...world }))))('in %j', (world) => {
    const { seed, ...fixed } = world;
    const plan = { ...PAIR, ...PLANS[name], ...fixed, workloads: [name] };

    it('accepts right results', async () => expect(await run(seed, plan, new Forger(undefined))).toBeUndefined());

    const cases = falsifications.flatMap((one, i) => momentsOf(one, i).map((at) => [one.what, at, one] as const));
    it.each(cases)('finds that %s: %s', async (_, at, falsification) => {
      const forger = new Forger(falsification);
      const failure = await run(seed, plan, forger, at);
      expect(failure?.message ?? 'accepted').toMatch(new RegExp(`^(${falsification.check.source}):`));
      expect(forger.hasForged).toBe(true);
    });
  });
});
