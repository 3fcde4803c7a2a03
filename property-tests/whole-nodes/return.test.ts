/** A region that was cut off, and perhaps evicted, returns by itself and keeps its data. */
import { describe, expect, it } from 'vitest';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Client } from './clients.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES, type Plan } from './plan.js';
import { converge, settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import { holdingsOf, urlOf, type World } from './world.js';

const program = await Program.load();
const KEYS = ['a', 'b', 'c', 'd'];

describe.each([1, 4])('with %i partitions', (partitions) => {
  async function play(plan: Partial<Plan>, scenario: (world: World) => Promise<void>): Promise<void> {
    const usual = { partitions, nodes: 2, regions: ['eu', 'us'], copies: 1, hasDisks: true, roomBytes: AMPLE_BYTES };
    const whole = { ...usual, networkMs: 10, diskMs: 1, skewMs: 0, failoverAfterMs: 0, ...plan };
    const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan: whole, scenario });
    expect(failure?.message).toBeUndefined();
  }

  async function read(world: World, node: string, work) {
    const client = new Client(world, 'reader');
    const db = await client.connect({}, node);
    return client.run(() => work(db));
  }

  const total = async (db) => (await Promise.all(KEYS.map((key) => db.counter(key).value()))).reduce((a, b) => a + b);
  const book = (db, n, options = {}) => Promise.all(KEYS.map((key) => db.counter(key).increment(n, options)));
  const problems = (world: World) =>
    world.running.flatMap((one) => world.loop.inspect(one, () => one.node!.status().problems));
  const sessionsAt = (world: World, name: string) =>
    holdingsOf(world.processes.get(name)!).flatMap(({ parts }) => parts.engine.reservedNames('session/'));

  async function returns(world: World, ms: number): Promise<void> {
    await world.loop.pass(ms);
    expect([...world.evicted]).toEqual(['eu-1']);
    await settle(world);
    await world.loop.pass(5_000);
    await converge(world);
  }

  it('an evicted region keeps the counters and the lease that it has renewed', () =>
    play({}, async (world) => {
      const client = new Client(world, 'switch');
      const db = await client.connect({}, 'eu-1');
      await client.run(async () => {
        await db.lease('pbx', 8_000);
        await db.presence('calls').join('call', {}, { lease: 'pbx' });
        await book(db, 1000, { ttl: 6_000, durable: 1 });
      });
      await world.loop.pass(1_000);
      strike(world, 'eviction', world.processes.get('eu-1')!, 60_000);
      await client.run(() => Promise.all([db.lease('pbx', '1h'), book(db, 10, { ttl: '1h' })]));
      await returns(world, 72_000);
      const shown = await read(world, 'us-2', async (one) => [await total(one), await one.presence('calls').count()]);
      expect([...shown, problems(world)]).toEqual([4040, 1, []]);
    }));

  it('a client with exactlyOnce that has moved away from it counts once', () =>
    play({}, async (world) => {
      const client = new Client(world, 'service');
      const { connect } = await client.run(() => program.import('client/index.js'));
      const hidden = [['service-1'], ['us-2']] as const;
      world.network.cuts.add(hidden);
      const db = await client.run(() => connect([urlOf('eu-1'), urlOf('us-2')], { exactlyOnce: true }));
      await client.run(() => book(db, 1000, { durable: 1 }));
      strike(world, 'eviction', world.processes.get('eu-1')!, 60_000);
      await client.run(() => book(db, 10));
      world.network.cuts.delete(hidden);
      strike(world, 'clients cut', world.processes.get('eu-1')!, 60_000);
      await client.run(() => book(db, 1, { timeout: 60_000 }).then(() => db.close()));
      await returns(world, 72_000);
      expect(await read(world, 'us-2', total)).toBe(4044);
    }));

  it('jobs with exactlyOnce that come and go meanwhile leave nothing behind', () =>
    play({}, async (world) => {
      strike(world, 'eviction', world.processes.get('eu-1')!, 60_000);
      await world.loop.pass(15_000);
      for (let i = 0; i < 3; i++) {
        const job = new Client(world, 'job');
        const db = await job.connect({ exactlyOnce: true }, 'us-2');
        await job.run(() => book(db, 1).then(() => db.close()));
      }
      await world.loop.pass(3_000);
      expect(sessionsAt(world, 'us-2')).toEqual([]);
      await returns(world, 60_000);
      expect(await read(world, 'eu-1', total)).toBe(12);
    }));

  it.each(['cut', 'cut and restart', 'eviction'])('regions meet after a long %s, although their seed has left', (how) =>
    play({ nodes: 3, hasOneSeed: true, options: { dropAfterMs: 2_000 } }, async (world) => {
      world.end(world.processes.get('eu-1')!, 'leave');
      await world.eventually('leaves', () => (world.processes.has('eu-1') ? 'eu-1 is still there' : undefined));
      strike(world, how === 'eviction' ? how : 'region cut', world.processes.get('eu-3')!, 30_000);
      if (how === 'cut and restart') strike(world, 'all killed', world.processes.get('eu-3')!, 1_000);
      await world.loop.pass(15_000);
      for (const node of ['us-2', 'eu-3']) await read(world, node, (db) => book(db, 1));
      await world.loop.pass(45_000);
      expect([await read(world, 'us-2', total), await read(world, 'eu-3', total)]).toEqual([8, 8]);
    }),
  );

  it('a node that returns with its folder does not revive one that has left after it', () =>
    play({ nodes: 3, regions: ['eu', 'us', 'ap'] }, async (world) => {
      for (const name of ['us-2', 'eu-1']) {
        world.end(world.processes.get(name)!, 'leave');
        await world.eventually('leaves', () => (world.processes.has(name) ? `${name} is still there` : undefined));
      }
      strike(world, 'stop', world.processes.get('ap-3')!, 20_000);
      await world.loop.pass(3_000);
      world.start('us-2');
      await world.loop.pass(60_000);
      expect(problems(world)).toEqual([]);
    }));

  it('an id from both sides counts once, although new nodes have taken the partitions over', () =>
    play({}, async (world) => {
      const keys = Array.from({ length: 12 }, (_, i) => `calls/${i}`);
      const cut = [
        ['eu-1', 'eu-3'],
        ['us-2', 'us-4'],
      ] as const;
      world.network.cuts.add(cut);
      for (const name of ['eu-3', 'us-4']) world.start(name);
      await world.loop.pass(40_000);
      for (const node of ['eu-3', 'us-4'])
        await read(world, node, (db) => Promise.all(keys.map((key) => db.counter(key).increment(1, { id: key }))));
      await world.loop.pass(15_000);
      const lastLink = [['eu-3'], ['us-4']] as const;
      world.network.cuts.add(lastLink);
      for (const part of [cut, lastLink]) {
        world.network.cuts.delete(part);
        await world.loop.pass(30_000);
      }
      const counts = await read(world, 'eu-3', (db) => Promise.all(keys.map((key) => db.counter(key).value())));
      expect(counts).toEqual(keys.map(() => 1));
    }));
});

it('a call stays ended, although its client has moved to an empty node that forgets ids quickly', async () => {
  const plan = { partitions: 1, nodes: 2, regions: ['eu', 'us'], hasDisks: false, hasOneSeed: true };
  const whole = { ...plan, roomBytes: AMPLE_BYTES, networkMs: 10, skewMs: 0, idRetentionMs: 800 };
  async function scenario(world: World): Promise<void> {
    const client = new Client(world, 'switch');
    const { connect } = await client.run(() => program.import('client/index.js'));
    const hidden = [['switch-1'], ['eu-1']] as const;
    world.network.cuts.add(hidden);
    const db = await client.run(() => connect([urlOf('us-2'), urlOf('eu-1')]));
    strike(world, 'region cut', world.processes.get('eu-1')!, 40_000);
    strike(world, 'kill', world.processes.get('eu-1')!, 1_000);
    await client.run(() => db.collection('calls').set('c1', { state: 'ringing' }));
    await world.loop.pass(5_000);
    world.network.cuts.delete(hidden);
    strike(world, 'clients cut', world.processes.get('us-2')!, 35_000);
    await client.run(() => db.collection('calls').delete('c1', { timeout: 30_000 }));
    await world.loop.pass(60_000);
    expect(await client.run(() => db.collection('calls').count({}))).toBe(0);
  }
  const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan: whole, scenario });
  expect(failure?.message).toBeUndefined();
});

it('a call stays ended, although it rang while its node had no peer', async () => {
  const plan = { partitions: 1, nodes: 1, regions: ['eu', 'us'], hasDisks: true, fsync: 'always' } as const;
  const whole = { ...plan, roomBytes: AMPLE_BYTES, networkMs: 10, diskMs: 1, skewMs: 0 };
  async function scenario(world: World): Promise<void> {
    const client = new Client(world, 'switch');
    const { connect } = await client.run(() => program.import('client/index.js'));
    const db = await client.run(() => connect([urlOf('eu-1'), urlOf('us-2')]));
    await client.run(() => db.collection('calls').set('c1', { state: 'ringing' }, { durable: 'disk' }));
    strike(world, 'kill', world.processes.get('eu-1')!, 40_000);
    world.start('us-2');
    await client.run(() => db.collection('calls').delete('c1', { timeout: 30_000 }));
    await world.loop.pass(60_000);
    expect(await client.run(() => db.collection('calls').count({}))).toBe(0);
  }
  const failure = await runNodeSeed(1, newStatistics(), { program, lines: 0, plan: whole, scenario });
  expect(failure?.message).toBeUndefined();
});
