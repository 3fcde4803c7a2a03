/** The property runner finds the faults of an application, and shrinks them. */
import * as fc from 'fast-check';
import { Redis } from 'ioredis';
import { assert, describe, expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { checkProperty, type PropertyOptions } from '../../src/testing/check-property.js';

const BILLING: PropertyOptions<{ billed: number }> = {
  regions: ['us', 'eu'],
  steps: 8,
  seed: 256,
  setup: () => ({ billed: 0 }),
  operations: {
    bill: {
      input: fc.integer({ min: 1, max: 9 }),
      async run({ db, state }, cents: number) {
        await db.counter('billed').increment(cents);
        state.billed += cents;
      },
    },
  },
  eventually: async ({ db, state }) => (await db.counter('billed').value()) === state.billed,
};

it('shrinks the steps and inputs that lose a write', async () => {
  await expect(checkProperty(BILLING)).rejects.toThrow(
    /^eventually is false in us after these steps:\n {2}1\. cut off \w+\n {2}2\. (\w+): bill\(1\)\n {2}3\. kill \1\n {2}4\. heal\n {2}5\. restart \1\nrepeat it with \{ seed: 256 \}$/,
  );
});

it('passes without the fault that loses it', async () => {
  await expect(checkProperty({ ...BILLING, faults: ['cut'], runs: 3 })).resolves.toBeUndefined();
});

it('reports the error of an operation as the cause', async () => {
  const cause = new Error('no stock');
  await expect(
    checkProperty({ ...BILLING, steps: 1, operations: { buy: () => Promise.reject(cause) } }),
  ).rejects.toMatchObject({
    name: 'LawBroken',
    message: expect.stringContaining('1. us: buy()'),
    cause,
  });
});

describe('an interrupt', () => {
  const INTERRUPTED = { regions: ['us', 'eu'], faults: ['interrupt'], seed: 1, runs: 4, steps: 4 } as const;

  function checkTransfer(transfer: (db: Database) => Promise<unknown>): Promise<void> {
    return checkProperty({
      ...INTERRUPTED,
      operations: { transfer: ({ db }) => transfer(db) },
      eventually: async ({ db }) => (await db.counter('from').value()) + (await db.counter('to').value()) === 0,
    });
  }

  /** Each answered call must count, and none twice. */
  function checkBilling(bill: (db: Database) => Promise<unknown>): Promise<void> {
    return checkProperty({
      ...INTERRUPTED,
      setup: () => ({ begun: 0, answered: 0 }),
      operations: {
        async bill({ db, state }) {
          state.begun++;
          await bill(db);
          state.answered++;
        },
      },
      async eventually({ db, state }) {
        const billed = await db.counter('billed').value();
        return billed >= state.answered && billed <= state.begun;
      },
    });
  }

  const billDurably = (db: Database): Promise<unknown> => db.counter('billed').increment(1, { durable: 1 });

  it('finds a transfer without a transaction, and passes one with it', async () => {
    await expect(
      checkTransfer((db) =>
        db
          .counter('from')
          .decrement(5)
          .then(() => db.counter('to').increment(5)),
      ),
    ).rejects.toThrow(/steps:\n {2}1\. us: transfer\(\), and .* write \d.*\nrepeat/);
    await checkTransfer((db) =>
      db.transaction((tx) => void [tx.counter('from').decrement(5), tx.counter('to').increment(5)]),
    );
  });

  it('finds a write without durable, and passes one with it', async () => {
    await expect(checkBilling((db) => db.counter('billed').increment())).rejects.toThrow(
      '1. us: bill(), and us crashes and restarts after write 1\nrepeat',
    );
    await checkBilling(billDurably);
  });

  it('finds a blind retry', async () => {
    await expect(checkBilling((db) => billDurably(db).catch(() => billDurably(db)))).rejects.toThrow(
      '1. us: bill(), and the answer to write 1 is lost\nrepeat',
    );
  });

  it('finds that a Redis client repeats an unanswered command', async () => {
    const checked = checkProperty({
      ...INTERRUPTED,
      setup: ({ cluster }) => ({ sent: 0, redis: new Redis(cluster.redisUrl('us')).on('error', () => undefined) }),
      teardown: ({ state }) => state.redis.disconnect(),
      operations: { bill: ({ state }) => state.redis.incr('billed').finally(() => state.sent++) },
      eventually: async ({ db, state }) => (await db.counter('billed').value()) <= state.sent,
      runs: 20,
    });
    await expect(checked).rejects.toThrow(/eventually is false[^]*before the answer to write/);
  });

  it('does not excuse a failed assertion', async () => {
    await expect(checkBilling((db) => billDurably(db).catch(({ code }) => assert.fail(code)))).rejects.toThrow(
      'bill throws',
    );
  });
});

it('lets a durable write in a cut time out without the wait, and the write still counts', async () => {
  const errors = new Set<string>();
  await checkProperty({
    ...BILLING,
    faults: ['cut'],
    runs: 3,
    operations: {
      async bill({ db, state }) {
        state.billed++;
        const written = db.counter('billed').increment(1, { durable: 1, timeout: 3_600_000 });
        await written.catch(({ code, mayBeDone }) => errors.add(`${code} ${mayBeDone}`));
      },
    },
  });
  expect([...errors]).toEqual(['TIMEOUT true']);
});

it('prints a random seed before the first run, and tears each run down without hiding its failure', async () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  const setup = vi.fn(() => write.mock.calls.join());
  const teardown = vi.fn(() => Promise.reject(new Error('cannot close')));
  const options = { regions: ['us'], faults: [], operations: { idle: () => 0 }, invariant: () => false };
  const error = await checkProperty({ ...options, setup, teardown })
    .catch(String)
    .finally(() => write.mockRestore());
  expect(setup.mock.results[0]!.value).toContain(/\{ seed: \d+ \}/.exec(error!)![0]);
  expect(teardown).toHaveBeenCalledTimes(setup.mock.calls.length);
});

it.each<[object, string]>([
  [{ operations: {} }, 'at least one'],
  [{ operations: { buy: 1 } }, 'the operation buy'],
  [{ eventually: undefined }, 'invariant must be'],
  [{ runs: 0 }, 'runs must be'],
  [{ faults: ['flood'] }, 'faults must be'],
  [{ regions: ['us'] }, 'two regions'],
])('refuses %j, with which it would test nothing', async (options, message) => {
  await expect(checkProperty({ ...BILLING, ...options })).rejects.toThrow(message);
});
