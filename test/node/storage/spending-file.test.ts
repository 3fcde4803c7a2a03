import fs from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { SpendingFile } from '../../../src/node/storage/spending-file.js';
import { JournalReader } from '../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../src/sync/journal/journal-writer.js';
import { Random } from '../../../src/testing/random.js';
import { code } from '../../error-code.js';
import { Lab, type LabNode } from '../../sync/lab.js';
import { most } from '../../sync/trunk.js';
import { ManualTimers } from '../manual-timers.js';
import { aFolder, atTheEnd } from '../nodes.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';

/** `us` records its spending in a real folder. Its writes survive a crash at `eu`, and in `journal` if that is set. */
class Bank {
  readonly lab = new Lab();
  readonly timers = new ManualTimers();
  readonly eu = this.lab.start('eu', { region: 'region of us' });
  us!: LabNode;
  folder: string;
  bootId = 'first boot';
  /** What the log takes for saved. */
  readonly synced = new VersionVector();
  journal: Uint8Array | undefined;
  #incarnation = 0;

  constructor(folder: string) {
    this.folder = folder;
  }

  static async open(): Promise<Bank> {
    const bank = new Bank(await aFolder());
    await bank.#start(false);
    for (const key of ['a', 'b']) bank.account(key).increment(1000);
    bank.lab.run(1000);
    return bank;
  }

  account(key: string, node: LabNode = this.us) {
    return node.store.bounded(key, { min: 0 });
  }

  get lost(): number[] {
    return ['a', 'b'].map((key) => this.account(key).lost().down);
  }

  isolate(): void {
    this.lab.hold(this.us, this.eu, true);
  }

  async seal(): Promise<void> {
    this.journal = new JournalWriter(this.us.store.replica).next(0);
    await vi.waitUntil(() => {
      this.timers.pass(10_000);
      return fs.readFileSync(join(this.folder, '1.spending'), 'latin1').includes('"isSealed":true');
    });
  }

  async crash(reusesActor = true): Promise<void> {
    this.lab.kill(this.us);
    this.lab.run(100);
    await this.#start(reusesActor);
  }

  async #start(joining: boolean): Promise<void> {
    const { lab, folder, timers, bootId } = this;
    const { store, replicator } = (this.us = lab.start('us', { incarnation: ++this.#incarnation, joining }));
    if (this.journal) new JournalReader(store.replica).read(this.journal);
    const file = new SpendingFile(store.replica, {
      folder,
      timers,
      bootId,
      syncs: true,
      journal: { synced: this.synced, requestSync: () => undefined },
      fs,
    });
    atTheEnd(() => file.close(false));
    await file.load();
    store.rights.evidence.spendingRecord = file;
    store.rights.assignInitialRights();
    lab.link(this.us, this.eu);
    lab.run(500);
    replicator.membership.announceServing(lab.now);
    lab.run(1000);
  }
}

describe.each([true, false])('after a crash (same actor: %s)', (reusesActor) => {
  it('reserved rights return if all spending has survived', async () => {
    const bank = await Bank.open();
    for (let i = 0; i < 10; i++) {
      bank.account('a').decrement(10);
      bank.lab.run(100);
      await bank.crash(reusesActor);
    }
    expect(bank.lost).toEqual([0, 0]);
    code(() => bank.account('a').decrement(900));
    bank.lab.run(500);
    bank.account('a').decrement(900);
    expect(fs.readdirSync(bank.folder)).toHaveLength(9);
  });

  it('only the lost spending is frozen, until it is recovered or deleted', async () => {
    const bank = await Bank.open();
    bank.isolate();
    bank.account('a').decrement(17);
    await bank.crash(reusesActor);
    await bank.crash(reusesActor);
    expect(bank.lost).toEqual([17, 0]);
    for (const node of [bank.us, bank.eu])
      expect(() => bank.account('a', node).decrement(1000)).toThrow(/17 .*merganser rights/);
    expect(bank.us.store.rights.frozen.cells).toHaveLength(1);
    if (reusesActor) bank.account('a').recover(17);
    else bank.us.store.delete('a');
    bank.lab.run(100);
    expect(bank.us.store.rights.frozen.cells).toEqual([]);
  });

  it.each([false, true])('a new counter loses rights only if spending was lost (%s)', async (isLost) => {
    const bank = await Bank.open();
    const seats = () => bank.us.store.bounded('seats', { max: 600 });
    bank.isolate();
    if (isLost) seats().increment();
    await bank.crash(reusesActor);
    code(() => seats().increment());
    bank.lab.run(500);
    expect(seats().lost().up > 0).toBe(isLost);
  });
});

it.each(Array.from({ length: extent(1, 100, 3) }, (_, i) => i + 1))(
  'random crashes never let an account pay more than its balance (seed %i)',
  async (seed) => {
    const random = Random.seeded(seed);
    const bank = await Bank.open();
    let paid = 0;
    for (let step = 0; step < 40; step++) {
      if (random.chance(20)) bank.isolate();
      if (random.chance(40) && !code(() => bank.account('a', random.pick([bank.us, bank.eu])).decrement(7))) paid += 7;
      if (random.chance(25)) await bank.crash(random.chance(50));
      else bank.lab.run(50);
    }
    await bank.crash();
    for (let round = 0; round < 30; round++, bank.lab.run(100))
      for (const node of [bank.us, bank.eu]) paid += most(() => bank.account('a', node).decrement());
    expect(paid).toBeLessThanOrEqual(1000);
    expect(paid + bank.account('a').lost().down).toBeGreaterThanOrEqual(1000);
  },
);

it.each<[string, number, (bank: Bank) => void]>([
  ['nothing', 0, () => undefined],
  ['spending', 250, (bank) => (bank.isolate(), bank.account('a').decrement())],
  ['writes that the disk lacks, as in a snapshot', 250, (bank) => bank.us.store.increment('later')],
])('after a reboot, a seal that was followed by %s freezes %i rights', async (_, lost, act) => {
  const bank = await Bank.open();
  await bank.seal();
  act(bank);
  bank.lab.run(100);
  bank.bootId = 'second boot';
  await bank.crash();
  expect(bank.lost).toEqual([lost, lost]);
});

it('no seal follows a failed sync, which may have dropped entries', async () => {
  const { folder, timers, us } = await Bank.open();
  const spy = vi.spyOn(fs, 'fdatasync').mockImplementation((_, done) => done(null));
  atTheEnd(() => spy.mockRestore());
  const file = new SpendingFile(us.store.replica, {
    folder,
    timers,
    bootId: 'first boot',
    syncs: true,
    journal: { synced: new VersionVector(), requestSync: () => undefined },
    fs: {
      ...fs,
      fdatasyncSync: () => {
        throw new Error('EIO');
      },
    },
  });
  atTheEnd(() => file.close(false));
  timers.pass(30_000);
  const overdraft = {
    key: 1,
    generation: 0,
    side: 'down',
    amount: 1,
    dot: 9,
    limitDot: 8,
    isFromReserve: false,
  } as const;
  expect(code(() => file.note(overdraft))).toBe('DISK_FAILED');
  for (let i = 0; i < 3; i++) timers.pass(10_000);
  expect(fs.readFileSync(join(folder, '1.spending'), 'latin1')).not.toContain('isSealed');
});

it('a copy of the folder proves nothing', async () => {
  const bank = await Bank.open();
  fs.cpSync(bank.folder, (bank.folder = await aFolder()), { recursive: true });
  await bank.crash();
  expect(bank.lost).toEqual([250, 250]);
});

it('spending that cannot be recorded revokes the proof, or is refused', async () => {
  const bank = await Bank.open();
  const [write, truncate] = (['writeSync', 'ftruncateSync'] as const).map((name) =>
    vi.spyOn(fs, name).mockImplementation(() => {
      throw new Error('EIO');
    }),
  );
  const refused = code(() => bank.account('a').decrement());
  truncate?.mockRestore();
  const accepted = code(() => bank.account('a').decrement());
  write?.mockRestore();
  expect([refused, accepted, bank.account('a').value()]).toEqual(['DISK_FAILED', undefined, 999]);
  await bank.crash();
  expect(bank.lost).toEqual([250, 250]);
});

it.each([
  ['are frozen if the last use is lost', true],
  ['return if all uses have reached a peer', false],
])('after a burst, rights %s', async (_, isLost) => {
  const bank = await Bank.open();
  for (let i = 0; i < 10; i++) bank.account('a').decrement(1);
  bank.lab.run(1000);
  bank.isolate();
  if (isLost) bank.account('a').decrement(1);
  else await new Promise((resolve) => setImmediate(resolve));
  await bank.crash();
  expect(bank.lost.map((rights) => rights > 0)).toEqual([isLost, false]);
});

it.each([
  ['has', 3],
  ['lacks', 230],
])('the log reuses the places of saved uses; if the node then %s them, %i rights are frozen', async (how, lost) => {
  const bank = await Bank.open();
  const sell = async (n: number): Promise<void> => {
    bank.synced.join(bank.us.store.replica.vv);
    bank.account('a').decrement(n);
    await new Promise((resolve) => setImmediate(resolve));
  };
  for (let i = 0; i < 20; i++) await sell(1);
  bank.lab.run(100);
  bank.isolate();
  if (how === 'lacks') await sell(5);
  await sell(3);
  expect(fs.statSync(join(bank.folder, '1.spending')).size).toBe(512 + 64);
  await bank.crash();
  expect(bank.lost[0]).toBe(lost);
});
