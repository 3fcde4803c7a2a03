/** Bounded counters go on selling when regions are lost, and nodes restart. */
import { expect, it } from 'vitest';
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { Client, RedisConnection } from './clients.js';
import { Program } from './environment/program.js';
import { strike } from './faults.js';
import { AMPLE_BYTES } from './plan.js';
import { runNodeSeed } from './simulation.js';
import { hasCode, type Process, type World } from './world.js';

const program = await Program.load();
const [EU, US, AP] = ['eu-1', 'us-2', 'ap-3'];

class Shop {
  readonly world: World;

  constructor(world: World) {
    this.world = world;
  }

  process(name: string): Process {
    return this.world.processes.get(name)!;
  }

  at<T>(name: string, work: (stock: Bounded, node: NonNullable<Process['node']>) => T): Promise<T> {
    const { node } = this.process(name);
    return this.world.loop.call(this.process(name), async () => work(node!.store.bounded('stock', { min: 0 }), node!));
  }

  async sellAll(name: string): Promise<number> {
    let sold = 0;
    for (let round = 0; round < 40; round++, await this.world.loop.pass(200))
      await this.at(name, (stock) => {
        try {
          for (; ; sold++) stock.decrement();
        } catch (error) {
          if (!hasCode(error)) throw error;
        }
      });
    return sold;
  }

  async lose(name: string): Promise<void> {
    this.world.kill(this.process(name), true);
    await this.world.loop.pass(15_000);
  }

  async start(name: string): Promise<void> {
    this.world.start(name);
    await this.world.eventually('starts', () => (this.process(name).isReady === true ? undefined : name));
    await this.world.loop.pass(8_000);
  }

  async restart(name: string): Promise<void> {
    this.world.end(this.process(name), 'close');
    await this.world.eventually('stops', () => (this.process(name).isAlive ? name : undefined));
    await this.start(name);
  }

  lost(name: string): Promise<number> {
    return this.at(name, (stock) => stock.lost().down);
  }
}

/** Runs a story in which `eu` has paid in 1,000. Returns its failure. */
async function failureOf(
  nodes: number,
  story: (shop: Shop) => Promise<void>,
  hasDisks = true,
): Promise<string | undefined> {
  const regions = ['eu', 'us', 'ap'].slice(0, nodes);
  const plan = {
    nodes,
    regions,
    partitions: 1,
    hasDisks,
    fsync: '1s',
    networkMs: 10,
    failoverAfterMs: 0,
    roomBytes: AMPLE_BYTES,
  } as const;
  const scenario = async (world: World): Promise<void> => {
    const shop = new Shop(world);
    await shop.at(EU, (stock) => stock.increment(1000));
    await world.loop.pass(3_000);
    await story(shop);
  };
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message;
}

async function killThrice(shop: Shop): Promise<void> {
  for (let i = 0; i < 3; i++) {
    await shop.at(EU, (stock) => {
      stock.decrement(7);
      shop.world.kill(shop.process(EU), false);
    });
    await shop.start(EU);
  }
  expect([await shop.lost(EU), await shop.sellAll(EU)]).toEqual([21, 979]);
}

const STORIES: [string, number, (shop: Shop) => Promise<void>][] = [
  [
    'the last region spends a tenth, and is then refused at once',
    2,
    async (shop) => {
      const { world } = shop;
      await shop.lose(EU);
      expect(await shop.sellAll(US)).toBeGreaterThanOrEqual(100);
      const client = new Client(world, 'switch');
      const stock = (await client.connect({}, US)).bounded('stock');
      await client.run(async () => {
        const began = world.loop.now;
        const [reply] = await new RedisConnection(world, () => US).send('MG.BOUNDED.DECR stock 1');
        expect([String(reply), await stock.decrement().catch(String)]).toEqual(
          Array(2).fill(expect.stringMatching('is down')),
        );
        expect(world.loop.now - began).toBeLessThan(500);
        await stock.decrement(1, { timeoutMs: 3_000 }).catch(String);
        expect(world.loop.now - began).toBeGreaterThan(3_000);
      });
    },
  ],
  [
    'the rights of an evicted node pass on, and do not return with its name',
    3,
    async (shop) => {
      await shop.lose(EU);
      await shop.at(US, (_, node) => node.evict(EU));
      await shop.world.loop.pass(5_000);
      const doubt = await shop.lost(AP);
      expect([doubt > 0 && doubt <= 250, await shop.sellAll(US)]).toEqual([true, 1000 - doubt]);
      for (const name of [US, AP])
        expect(await shop.at(name, (_, node) => node.status().problems.join())).toMatch(`${doubt} rights of`);
      await shop.at(AP, (stock) => stock.recover(doubt - 10));
      await shop.start(EU);
      expect([await shop.sellAll(EU), await shop.lost(EU), await shop.lost(AP)]).toEqual([doubt - 10, 10, 0]);
    },
  ],
  [
    'a restart while one of three regions is down leaves only the share of that region unsold',
    3,
    async (shop) => {
      await shop.lose(AP);
      await shop.restart(EU);
      expect(await shop.sellAll(EU)).toBe(833);
      expect(await shop.at(EU, (stock) => stock.available())).toBe(0);
      await shop.at(EU, (stock) => expect(() => stock.decrement()).toThrow('is down'));
    },
  ],
  [
    'the last region keeps its reserved amount over restarts, and spends it once',
    2,
    async (shop) => {
      await shop.lose(US);
      const reserved = await shop.at(EU, (stock) => stock.available());
      await shop.restart(EU);
      await shop.at(EU, (stock) => stock.decrement(50));
      await shop.restart(EU);
      expect(await shop.sellAll(EU)).toBe(reserved - 50);
      await shop.restart(EU);
      expect(await shop.sellAll(EU)).toBe(0);
      await shop.start(US);
      expect([await shop.sellAll(EU), await shop.lost(EU)]).toEqual([1000 - reserved - (await shop.lost(US)), 0]);
    },
  ],
  [
    'the last region keeps its reserved amount in a second outage too',
    2,
    async (shop) => {
      for (let outage = 0; outage < 3; outage++) {
        await shop.at(EU, (stock) => stock.decrement());
        await shop.lose(US);
        const reserved = await shop.at(EU, (stock) => stock.available());
        await shop.restart(EU);
        expect([reserved > 0, await shop.at(EU, (stock) => stock.available())]).toEqual([true, reserved]);
        await shop.start(US);
        await shop.restart(EU);
      }
      expect(await shop.sellAll(EU)).toBe(997 - (await shop.lost(US)));
    },
  ],
  ['kills of a lone node freeze only the sales in flight', 1, killThrice],
  ['kills of a member freeze only the sales in flight', 2, killThrice],
  [
    'regions that widen a bound at once create its rights once',
    3,
    async (shop) => {
      await Promise.all([shop.at(EU, (stock) => stock.lowerMin(-100)), shop.at(US, (stock) => stock.lowerMin(-131))]);
      await shop.world.loop.pass(1_000);
      await shop.at(AP, (_, { store }) => {
        store.bounded('stock', { min: -131 }).decrement();
        expect(() => store.bounded('stock', { min: -132 }).decrement()).toThrow('lowerMin');
      });
      const sold = await Promise.all([EU, US, AP].map((name) => shop.sellAll(name)));
      expect(sold.reduce((sum, n) => sum + n)).toBe(1130);
    },
  ],
];

it.each(STORIES)('%s', async (_, nodes, story) => {
  expect(await failureOf(nodes, story)).toBeUndefined();
});

async function evictLivingNode(shop: Shop): Promise<void> {
  await shop.at(EU, (stock) => stock.decrement(7));
  strike(shop.world, 'eviction', shop.process(EU), 5_000);
  await shop.world.loop.pass(12_000);
  await shop.at(EU, (stock) => stock.decrement(3));
  await shop.world.loop.pass(60_000);
  expect([...shop.world.evicted]).toEqual([EU]);
  expect([await shop.lost(EU), await shop.lost(US), await shop.sellAll(US)]).toEqual([0, 0, 990]);
}

it.each([true, false])('an evicted node that returns frees its reserved amount; disks: %s', async (hasDisks) => {
  expect(await failureOf(2, evictLivingNode, hasDisks)).toBeUndefined();
});
