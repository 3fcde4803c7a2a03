/** A `durableOnly` counter keeps its rights over a reboot, but only if other nodes can vouch for its uses. */
import { describe, expect, it } from 'vitest';
import { register, values } from '../../src/crdt/register/register.js';
import { RESERVED, reservedKey } from '../../src/store/replica/reserved-names.js';
import type { Bounded } from '../../src/store/data-types/handles/bounded.js';
import { newStatistics } from '../../src/testing/simulator/statistics.js';
import { extent, seeds } from '../runs.js';
import { folderOf, snapshotOf } from './environment/file-system.js';
import { Program } from './environment/program.js';
import { CREDIT, type Plan } from './plan.js';
import { settle } from './settling.js';
import { runNodeSeed } from './simulation.js';
import { hasCode, type Process, type World } from './world.js';

const program = await Program.load();
const [EU, US, AP] = ['eu-1', 'us-2', 'ap-3'];
const [KEY, PAID_IN] = ['balance', 6_000];

class Bank {
  readonly world: World;
  confirmed = 0;

  constructor(world: World) {
    this.world = world;
  }

  at<T>(name: string, work: (balance: Bounded) => T, durableOnly = false): Promise<T> {
    const process = this.world.processes.get(name)!;
    return this.world.loop.call(process, () => work(process.node!.storeOf(KEY).bounded(KEY, { min: 0, durableOnly })));
  }

  async debit(name: string, n: number): Promise<boolean> {
    const process = this.world.processes.get(name)!;
    const options = { key: KEY, durable: 1, timeoutMs: 1_000 };
    try {
      await this.world.loop.call(process, () => process.node!.acquire((tx) => tx.bounded(KEY).decrement(n), options));
    } catch (error) {
      if (hasCode(error)) return false;
      throw error;
    }
    this.confirmed += n;
    return true;
  }

  /** Returns all debits that were ever confirmed. */
  async sellOut(): Promise<number> {
    for (let n = 4_096; n >= 1;) if (!(await this.debit(EU, n))) n /= 4;
    return this.confirmed;
  }

  powerOff(...names: string[]): void {
    for (const name of names) this.world.kill(this.world.processes.get(name)!, /* losesPower */ true);
  }

  snapshot(...names: string[]): () => void {
    const rollBacks = names.map((name) => snapshotOf(this.world.files.get(folderOf(name))));
    return () => {
      this.powerOff(...names);
      for (const rollBack of rollBacks) rollBack();
    };
  }

  /** Starts all nodes, and returns the rights that `eu` has frozen. */
  async recover(): Promise<number> {
    this.world.network.cuts.clear();
    await settle(this.world);
    await this.world.loop.pass(3_000);
    return this.at(EU, (balance) => balance.lost().down);
  }
}

async function failureOf(
  settings: Partial<Plan>,
  story: (bank: Bank) => Promise<void>,
  durableOnly = true,
): Promise<string | undefined> {
  const cluster = { nodes: 3, copies: 1, fsync: '1s', networkMs: 10, diskMs: 1, repairAfterMs: 60_000 } as const;
  const plan = { ...CREDIT, ...cluster, ...settings };
  const scenario = async (world: World): Promise<void> => {
    const bank = new Bank(world);
    await bank.at(EU, (balance) => balance.increment(PAID_IN), durableOnly);
    await world.loop.pass(3_000);
    expect(await bank.debit(EU, 1)).toBe(true);
    await world.loop.pass(1_500);
    await story(bank);
  };
  return (await runNodeSeed(1, newStatistics(), { lines: 0, program, plan, scenario }))?.message;
}

function witnessesAt({ name, node }: Process): unknown {
  const { cells, slots } = node!.parts.engine.replica;
  return values(slots, cells.head(cells.findKey(register.tag, reservedKey(RESERVED.witnesses, name))));
}

async function expectNothingFrozen(bank: Bank): Promise<void> {
  expect([await bank.recover(), await bank.sellOut()]).toEqual([0, PAID_IN]);
}

async function expectFrozen(bank: Bank): Promise<void> {
  expect(await bank.recover()).toBeGreaterThan(0);
  expect(await bank.sellOut()).toBeLessThanOrEqual(PAID_IN);
}

const STORIES: Readonly<Record<string, (bank: Bank) => Promise<void>>> = {
  async 'reboots in turn freeze nothing'(bank) {
    for (const name of [EU, US, EU, AP, EU]) {
      await bank.debit(EU, 7);
      bank.powerOff(name);
      expect(await bank.recover()).toBe(0);
    }
    await expectNothingFrozen(bank);
  },
  async 'a restored snapshot freezes nothing, and sells nothing twice'(bank) {
    const restore = bank.snapshot(EU);
    for (let i = 0; i < 5; i++) await bank.debit(EU, 500);
    restore();
    await expectNothingFrozen(bank);
  },
  async 'a debit that nobody has confirmed frees its rights'(bank) {
    const restore = bank.snapshot(EU);
    bank.world.network.cuts.add([[EU], [US, AP]]);
    expect(await bank.debit(EU, 7)).toBe(false);
    // The links must break, or the network would still deliver the debit.
    await bank.world.loop.pass(10_000);
    restore();
    await expectNothingFrozen(bank);
  },
  async 'a node that reboots twice in a network partition waits for the member that has its debit'(bank) {
    const { world } = bank;
    const restore = bank.snapshot(EU);
    world.network.cuts.add([[AP], [EU, US]]);
    expect(await bank.debit(EU, 7)).toBe(true);
    world.network.cuts.add([[US], [EU, AP]]);
    restore();
    for (let start = 0; start < 2; start++) {
      if (start > 0) bank.powerOff(EU);
      world.start(EU);
      await world.loop.pass(15_000);
      expect(await bank.at(EU, (balance) => balance.available())).toBe(0);
    }
    await expectNothingFrozen(bank);
  },
  async 'the rights stay frozen if the only member with a debit is restored too'(bank) {
    const restore = bank.snapshot(EU, US);
    bank.world.network.cuts.add([[AP], [EU, US]]);
    expect(await bank.debit(EU, 7)).toBe(true);
    restore();
    await expectFrozen(bank);
  },
  async 'the rights stay frozen if all nodes are restored'(bank) {
    const restore = bank.snapshot(EU, US, AP);
    expect(await bank.debit(EU, 7)).toBe(true);
    restore();
    await expectFrozen(bank);
  },
  async 'the rights stay frozen if the member with a debit loses it while the node is down'(bank) {
    const [restoreEu, restoreUs] = [bank.snapshot(EU), bank.snapshot(US)];
    bank.world.network.cuts.add([[AP], [EU, US]]);
    expect(await bank.debit(EU, 7)).toBe(true);
    restoreEu();
    await bank.world.loop.pass(5_000);
    restoreUs();
    bank.world.start(US);
    await bank.world.loop.pass(5_000);
    await expectFrozen(bank);
  },
};

describe.each([1, 2])('with %d partitions', (partitions) => {
  it.each(Object.keys(STORIES))('%s', async (name) => {
    expect(await failureOf({ partitions }, STORIES[name]!)).toBeUndefined();
  });
});

it('a node without a disk freezes nothing either', async () => {
  const story = STORIES['reboots in turn freeze nothing']!;
  expect(await failureOf({ partitions: 1, hasDisks: false }, story)).toBeUndefined();
});

it.each([false, true])(
  'the rights stay frozen if only a folder knows the confirming member; recorded: %s',
  async (isRecorded) => {
    const story = async (bank: Bank): Promise<void> => {
      const { world } = bank;
      const next = world.newName('us');
      world.network.cuts.add([
        [EU, next],
        [US, AP],
      ]);
      const folder = world.files.get(folderOf(EU));
      const saveJournals = () =>
        [...folder.entries].flatMap(([name, file]) => (name.endsWith('.journal') ? snapshotOf(file) : []));
      let journals = saveJournals();
      world.start(next);
      const eu = world.processes.get(EU)!;
      const recordOf = () => world.loop.inspect(eu, () => JSON.stringify(witnessesAt(eu)));
      const before = recordOf();
      if (isRecorded) {
        // The disk then has the record that names the new member, but no write of that member yet.
        while (recordOf() === before) await world.loop.pass(1);
        await world.loop.pass(8);
        journals = saveJournals();
      }
      await world.loop.pass(4_000);
      expect(await bank.debit(EU, 7)).toBe(true);
      bank.powerOff(EU, next);
      world.processes.delete(next);
      for (const rollBack of journals) rollBack();
      await world.loop.pass(10_000);
      await expectFrozen(bank);
    };
    expect(await failureOf({ partitions: 1, isUnattended: true }, story)).toBeUndefined();
  },
);

describe('a counter that began without the setting', () => {
  const failureWithout = (story: (bank: Bank) => Promise<void>): Promise<string | undefined> =>
    failureOf({ partitions: 1 }, story, /* durableOnly */ false);

  it('freezes rights as before', async () => {
    const story = async (bank: Bank): Promise<void> => {
      bank.powerOff(EU);
      await expectFrozen(bank);
    };
    expect(await failureWithout(story)).toBeUndefined();
  });

  it('is protected once another node has declared it', async () => {
    const story = async (bank: Bank): Promise<void> => {
      await bank.at(US, (balance) => balance.lowerMin(0), /* durableOnly */ true);
      await bank.world.loop.pass(1_000);
      bank.powerOff(EU);
      await expectNothingFrozen(bank);
    };
    expect(await failureWithout(story)).toBeUndefined();
  });

  it('keeps a plain debit frozen that a node has made before it heard of the setting', async () => {
    const story = async (bank: Bank): Promise<void> => {
      const { world } = bank;
      const eu = world.processes.get(EU)!;
      await world.loop.call(eu, () => eu.node!.store.bounded('other', { min: 0, durableOnly: true }).increment());
      await world.loop.pass(1_500);
      const restore = bank.snapshot(EU);
      world.network.cuts.add([[EU], [US, AP]]);
      await bank.at(US, (balance) => balance.lowerMin(0), /* durableOnly */ true);
      await bank.at(EU, (balance) => balance.decrement(7));
      bank.confirmed += 7;
      restore();
      await expectFrozen(bank);
    };
    expect(await failureWithout(story)).toBeUndefined();
  });
});

it('is never oversold in worlds with random reboots and snapshots', async () => {
  for (const seed of seeds(extent(3, 50)))
    expect(await runNodeSeed(seed, newStatistics(), { lines: 60, program, plan: CREDIT })).toBeUndefined();
});
