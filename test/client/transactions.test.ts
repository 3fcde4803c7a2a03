import { describe, expect, it } from 'vitest';
import type { ClientHandle, Database, Transaction } from '../../src/client/index.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';

type Counter = ClientHandle<'counter'>;

async function connected(): Promise<{ db: Database; node: Awaited<ReturnType<typeof aNode>> }> {
  const node = await aNode();
  return { node, db: await aClient(urlOf(node)) };
}

describe('a transaction through the SDK', () => {
  it('accepts a function that returns its last write', async () => {
    const { db } = await connected();
    const calls = db.collection('calls');
    await calls.set('1', { state: 'queued' });
    await db.transaction((tx) => tx.collection('calls').update('1', { state: 'up' }));
    expect(await calls.get('1')).toEqual({ state: 'up' });
    await db.transaction((tx) => tx.collection('calls').delete('1'));
    expect(await calls.get('1')).toBeUndefined();
  });

  it('accepts a function that returns data with a field then', async () => {
    const { db } = await connected();
    await db.transaction((tx) => [tx.counter('calls').increment(), JSON.parse('{"then":"b"}')][1]);
    expect(await db.counter('calls').value()).toBe(1);
  });

  it('executes all of its writes', async () => {
    const { db } = await connected();
    await db.register('old').set(1);
    await db.transaction((tx) => {
      tx.counter('calls').increment(2);
      tx.counter('money', { scale: 2 }).increment(1.25);
      tx.map('case/7').assign({ state: 'new' });
      tx.map('case/7').add('tags', 'urgent');
      tx.log('events', { cap: 5 }).append('opened', { at: 1_700_000_000_000 });
      tx.set('agents').add('ann');
      tx.delete('old');
    });
    expect(
      await Promise.all([
        db.counter('calls').value(),
        db.counter('money', { scale: 2 }).value(),
        db.map('case/7').value(),
        db.log('events', { cap: 5 }).size(),
        db.set('agents').values(),
        db.register('old').get(),
      ]),
    ).toEqual([2, 1.25, { state: 'new', tags: ['urgent'] }, 1, ['ann'], undefined]);
  });

  it('executes none of its writes if one is refused', async () => {
    const { db } = await connected();
    await db.set('agents').add('ann');
    const refused = db.transaction((tx) => {
      tx.counter('calls').increment();
      tx.counter('agents').increment();
    });
    await expect(refused).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
    expect(await db.keys()).toEqual(['agents']);
  });

  it('executes none of its writes if a condition does not hold', async () => {
    const { db } = await connected();
    await db.register('owner').set('ann');
    const owner = await db.version('owner');
    const take = (name: string): Promise<void> =>
      db.transaction((tx) => tx.register('owner').set(name), { if: { owner } });
    const results = await Promise.allSettled([take('bob'), take('cid')]);
    expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'VERSION_CHANGED' } }]);
    expect(await db.register('owner').get()).toBe('bob');
  });

  it('sends nothing if its function throws, passes a wrong argument, reads, or returns a promise', async () => {
    const { db } = await connected();
    const outcome = (work: (tx: Transaction) => unknown): Promise<unknown> =>
      db.transaction(work).then(
        () => 'done',
        ({ code, message }: { code?: string; message: string }) => code ?? message,
      );
    const started = (tx: Transaction): void => tx.counter('calls').increment();
    const mind = (): never => {
      throw new Error('changed my mind');
    };
    expect([
      await outcome((tx) => [started(tx), mind()]),
      await outcome((tx) => [started(tx), tx.counter('calls').increment(0.5)]),
      await outcome((tx) => [started(tx), (tx.counter('calls') as unknown as Counter).value()]),
      await outcome((tx) => [started(tx), (tx.counter('calls') as unknown as Counter).subscribe(() => undefined)]),
      await outcome((tx) => [started(tx), tx.gauge('busy').add(1)]),
      await outcome((tx) => [started(tx), tx.counter('calls').increment(1, { durable: 1 })]),
      await outcome((tx) => [started(tx), Promise.resolve()][1]),
    ]).toEqual([
      'changed my mind',
      'BAD_ARGUMENT',
      'BAD_ARGUMENT',
      'BAD_ARGUMENT',
      'BAD_ARGUMENT',
      'BAD_ARGUMENT',
      'TRANSACTION_ASYNC',
    ]);
    expect(await db.keys()).toEqual([]);
  });

  it.each(['fields', 'entries', 'value'])('sends nothing if its function reads a map with %s', async (method) => {
    const { db } = await connected();
    const done = db.transaction((tx) => {
      tx.counter('calls').increment();
      (tx.map('case') as unknown as Record<string, () => void>)[method]!();
    });
    await expect(done).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    expect(await db.keys()).toEqual([]);
  });

  it('causes no unhandled rejection if its function writes after an await', async () => {
    const { db } = await connected();
    const late = db.transaction((tx) => Promise.resolve().then(() => tx.counter('calls').increment()) as never);
    await expect(late).rejects.toMatchObject({ code: 'TRANSACTION_ASYNC' });
    expect(await db.keys()).toEqual([]);
  });

  it('refuses writes after its end', async () => {
    const { db } = await connected();
    let kept: Transaction | undefined;
    await db.transaction((tx) => {
      kept = tx;
    });
    expect(() => kept?.counter('calls').increment()).toThrow('the transaction has already ended');
  });

  it('changes a bounded counter together with other keys, or neither', async () => {
    const { db, node } = await connected();
    node.bootstrap();
    const sell = (name: string): Promise<void> =>
      db.transaction(
        (tx) => {
          tx.bounded('seats', { min: 0, max: 2, initial: 2 }).decrement(1);
          tx.set('passengers').add(name);
        },
        { timeoutMs: 0 },
      );
    await sell('ann');
    await sell('bob');
    await expect(sell('cid')).rejects.toMatchObject({ code: 'INSUFFICIENT_RIGHTS' });
    expect(await db.set('passengers').values()).toEqual(['ann', 'bob']);
  });

  it('is refused as a whole if it has too many writes, changes too much or has too large conditions', async () => {
    const { db, node } = await connected();
    const many = (writes: number, i = 0): Promise<void> =>
      db.transaction((tx) => {
        for (; i < writes; i++) tx.counter(`calls/${i}`).increment();
      });
    await many(1000);
    const refused = expect.objectContaining({ code: 'BAD_ARGUMENT' }) as unknown;
    await expect(many(1001)).rejects.toEqual(refused);
    // Sets of a few elements are not cleared in steps.
    for (let i = 0; i < 3000; i++) node.store.set(`small/${i % 60}`).add(`${i}`);
    const clears = db.transaction((tx) => {
      tx.counter('calls/0').increment();
      for (let i = 0; i < 60; i++) tx.set(`small/${i}`).clear();
    });
    await expect(clears).rejects.toEqual(refused);
    for (let i = 0; i < 3000; i++) node.store.set('large').add(`${i}`);
    await expect(db.transaction((tx) => tx.delete('large'))).rejects.toEqual(refused);
    const versions = Array.from({ length: 60 }, (_, i) => [`small/${i}`, node.store.version(`small/${i}`)]);
    const conditional = db.transaction((tx) => tx.counter('calls/0').increment(), { if: Object.fromEntries(versions) });
    await expect(conditional).rejects.toEqual(refused);
    expect(
      await Promise.all([db.set('large').size(), db.set('small/0').size(), db.counter('calls/0').value()]),
    ).toEqual([3000, 50, 1]);
  });
});
