/** The rows of guarantees in docs/build/queues.md that take seconds of real time. Real sockets: test/node/primary/. */
import { describe, expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import type { Reply } from '../../test/node/frontends/redis/resp.js';
import { RedisConnection } from './clients.js';
import { GLOBAL_PORT, PORT } from './environment/network.js';
import { Program } from './environment/program.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { converge, settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import type { World } from './world.js';

const program = await Program.load();

async function play(plan: Partial<Plan>, scenario: (world: World) => Promise<void>): Promise<void> {
  const usual = {
    partitions: 1,
    hasDisks: false,
    networkMs: 10,
    skewMs: 0,
    roomBytes: AMPLE_BYTES,
    failoverAfterMs: 0,
  };
  const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan: { ...usual, ...plan }, scenario });
  expect(failure?.message).toBeUndefined();
}

async function incr(world: World, node: string, port = GLOBAL_PORT): Promise<Reply | undefined> {
  const redis = new RedisConnection(world, () => node, port);
  const [reply] = await redis.send('INCR id');
  redis.close();
  return reply instanceof Error ? reply.message : reply;
}

function primariesOf(world: World, node: string) {
  return world.processes.get(node)!.node!.parts.primaries;
}

function failOver(world: World, node: string, to: string, force: boolean): Promise<unknown> {
  return world.loop.call(world.processes.get(node)!, () => primariesOf(world, node).failOver(to, force));
}

describe('in a region', () => {
  const REGION = { regions: ['us'], nodes: 2 };

  it.each([
    ['crashes', false, 2_500],
    ['falls silent', true, 7_500],
  ])('another node serves soon after the primary %s', (_, losesPower, ms) =>
    play(REGION, async (world) => {
      expect(await incr(world, 'us-2', PORT)).toBe(1);
      await converge(world);
      world.kill(
        world.running.find(({ name }) => primariesOf(world, name).regional === 'here')!,
        losesPower,
      );
      await world.loop.pass(ms);
      const { name } = world.running[0]!;
      expect(primariesOf(world, name).regional).toBe('here');
      expect(await incr(world, name, PORT)).toBe(2);
    }),
  );

  it('a server that restarts empty serves the global port while another is down', () =>
    play({ ...REGION, nodes: 3 }, async (world) => {
      for (const name of ['us-2', 'us-3']) world.kill(world.processes.get(name)!, /* losesPower */ false);
      world.start('us-2');
      await world.loop.pass(15_000);
      expect(await incr(world, 'us-2')).toBe(1);
    }));

  it('both sides of a cut grant, and their writes merge', () =>
    play(REGION, async (world) => {
      world.network.cuts.add([['us-1'], ['us-2']]);
      await world.loop.pass(10_000);
      expect([await incr(world, 'us-1', PORT), await incr(world, 'us-2', PORT)]).toEqual([1, 1]);
      world.network.cuts.clear();
      await settle(world);
      await converge(world);
      expect([await incr(world, 'us-1', PORT), await incr(world, 'us-2', PORT)]).toEqual([3, 4]);
    }));
});

it('during a cut between regions, only the primary one grants, until a failover is confirmed', () =>
  play({ regions: ['us', 'eu'], nodes: 2 }, async (world) => {
    world.network.cuts.add([['us-1'], ['eu-2']]);
    await world.loop.pass(10_000);
    expect([await incr(world, 'us-1'), await incr(world, 'eu-2')]).toEqual([1, expect.stringMatching(/^MASTERDOWN/)]);
    expect(await incr(world, 'eu-2', PORT)).toBe(1);
    await failOver(world, 'eu-2', 'eu', /* force */ true);
    expect([await incr(world, 'us-1'), await incr(world, 'eu-2')]).toEqual([2, 2]);
  }));

it('of two regions, the primary one serves after a restart without the other', () =>
  play({ regions: ['us', 'eu'], nodes: 2, hasDisks: true }, async (world) => {
    expect(await incr(world, 'us-1')).toBe(1);
    for (const process of world.running) world.kill(process, /* losesPower */ false);
    world.start('us-1');
    await world.loop.pass(15_000);
    expect(await incr(world, 'us-1')).toBe(2);
  }));

describe('with automatic failover', () => {
  const THREE = { regions: ['us', 'eu', 'ap'], nodes: 3 };

  it.each([1, 2])('a majority takes the role from a region that has stopped by then: %i partitions', (partitions) =>
    play({ ...THREE, partitions }, async (world) => {
      expect(await incr(world, 'ap-3')).toBe(1);
      await world.loop.pass(2_000);
      world.network.cuts.add([['us-1'], ['eu-2', 'ap-3']]);
      await world.loop.pass(8_000);
      expect(primariesOf(world, 'us-1').status.lacksMajority).toBe(true);
      expect(primariesOf(world, 'eu-2').status.primaryRegion).toBe('us');
      await world.loop.pass(4_000);
      expect(primariesOf(world, 'eu-2').status.primaryRegion).toBe('ap');
      expect(await incr(world, 'eu-2')).toBe(2);
      expect(await incr(world, 'us-1')).toContain('the primary region us lacks a majority');
      world.network.cuts.clear();
      await settle(world);
      await world.loop.pass(2_000);
      expect([await incr(world, 'us-1'), primariesOf(world, 'us-1').status.primaryRegion]).toEqual([3, 'ap']);
    }),
  );

  it("the role goes to the decider's region", () =>
    play(THREE, async (world) => {
      const process = world.processes.get('eu-2')!;
      await world.loop.call(process, () => process.node!.transaction(() => undefined, { if: { case: '0' } }));
      expect(process.node!.status().decisions.decider).toBe('eu-2');
      world.kill(world.processes.get('us-1')!, /* losesPower */ true);
      await world.loop.pass(12_000);
      expect([await incr(world, 'ap-3'), primariesOf(world, 'ap-3').status.primaryRegion]).toEqual([1, 'eu']);
    }));

  it('the role and the decider move together when their region is lost', () =>
    play(THREE, async (world) => {
      const process = world.processes.get('us-1')!;
      await world.loop.call(process, () => process.node!.transaction(() => undefined, { if: { case: '0' } }));
      world.kill(process, /* losesPower */ true);
      await world.loop.pass(12_000);
      const { decisions, redis } = world.processes.get('eu-2')!.node!.status();
      expect([await incr(world, 'eu-2'), decisions.decider, redis?.primaryRegion]).toEqual([1, 'ap-3', 'ap']);
    }));

  it('the role moves although no decider can be elected', () =>
    play(THREE, async (world) => {
      await world.loop.pass(2_000);
      for (const name of ['us-1', 'eu-2']) world.kill(world.processes.get(name)!, /* losesPower */ false);
      world.start('eu-2');
      await world.loop.pass(20_000);
      expect(await incr(world, 'ap-3')).toBe(1);
    }));

  it('two regions that restart empty during a cut still wait for a majority', () =>
    play(THREE, async (world) => {
      world.network.cuts.add([['us-1', 'eu-2'], ['ap-3']]);
      for (const name of ['us-1', 'eu-2']) {
        world.kill(world.processes.get(name)!, /* losesPower */ false);
        world.start(name);
      }
      await world.loop.pass(15_000);
      world.network.cuts.add([['us-1'], ['eu-2']]);
      expect(await incr(world, 'us-1')).not.toBeTypeOf('number');
    }));

  it.each([0, 100, 200])('the quorum begins as soon as the third region is known: after %i ms', (ms) =>
    play({ ...THREE, nodes: 2 }, async (world) => {
      const { table } = world.processes.get('us-1')!.node!.parts.replicator.membership;
      await world.loop.pass(ms);
      expect(primariesOf(world, 'us-1').failover.isExclusive).toBe(false);
      world.start('ap-3');
      while (table.get('ap-3') === undefined) await world.loop.pass(1);
      await world.loop.pass(60);
      expect(primariesOf(world, 'us-1').failover.isExclusive).toBe(true);
    }),
  );

  it('an operator lets a minority serve', () =>
    play(THREE, async (world) => {
      await failOver(world, 'eu-2', 'eu', /* force */ false);
      world.network.cuts.add([['us-1'], ['eu-2', 'ap-3']]);
      await world.loop.pass(10_000);
      expect(primariesOf(world, 'us-1').status.reachesPrimaryRegion).toBe(false);
      await failOver(world, 'us-1', 'us', /* force */ true);
      expect(await incr(world, 'us-1')).toBe(1);
    }));
});
