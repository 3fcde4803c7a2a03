/** A bounded counter with `durableOnly` accepts a use of rights only if its answer waits for another node. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Driver } from '../../../src/node/cluster/driver.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { aClient, aCluster, aFolder, aNode, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';

const BALANCE = { min: 0, durableOnly: true };
const REFUSAL = { code: 'BAD_ARGUMENT', message: expect.stringMatching(/is durableOnly.*give durable: 1/) as string };
const PATIENT = { timeoutMs: 60_000 };

it('every front end refuses a plain debit, also in a region that has not declared the setting', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  await (await aClient(urlOf(us!))).bounded('balance', BALANCE).increment(100, { durable: 1 });
  const db = await aClient(urlOf(eu!));
  const balance = db.bounded('balance', { min: 0 });
  const post = (query: string): Promise<Response> =>
    fetch(`${urlOf(eu!)}/v1/bounded/balance?${query}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"decrement":1}',
    });
  expect(await db.settings('balance')).toEqual({ type: 'bounded', min: 0, initial: 0, durableOnly: true });

  await expect(balance.decrement()).rejects.toMatchObject(REFUSAL);
  await expect(db.transaction((tx) => tx.bounded('balance').decrement())).rejects.toMatchObject(REFUSAL);
  await expect(eu!.acquire((store) => store.bounded('balance').decrement())).rejects.toMatchObject(REFUSAL);
  expect(() => eu!.store.bounded('balance').decrement()).toThrow('is durableOnly');
  expect((await post('min=0')).status).toBe(400);
  const redis = await RawClient.open(urlOf(eu!));
  expect(String(await redis.call('MG.BOUNDED.DECR', 'balance'))).toContain('is durableOnly');
  expect(await balance.value()).toBe(100);

  await balance.decrement(1, { durable: 1, ...PATIENT });
  await db.transaction((tx) => tx.bounded('balance').decrement(), { durable: 1, ...PATIENT });
  await expect.poll(async () => (await post('min=0&durableOnly=true&durable=1')).ok).toBe(true);
  await eu!.acquire((store) => store.bounded('balance').decrement(), { durable: 1, ...PATIENT });
  expect(us!.store.bounded('balance').value()).toBe(96);
  await expect(balance.decrement()).rejects.toMatchObject(REFUSAL);
});

it('no front end answers a plain retry as the duplicate of a debit that no other node has', async () => {
  withoutFailureDetection();
  const started = vi.spyOn(Driver.prototype, 'start');
  onTestFinished(() => started.mockRestore());
  const [us] = await aCluster('us', 'eu');
  const [db, redis] = [await aClient(urlOf(us)), await RawClient.open(urlOf(us))];
  const balance = db.bounded('balance', BALANCE);
  await balance.increment(1000, { durable: 1 });
  await balance.decrement(1, { durable: 1, ...PATIENT });
  const debit = (tx) => tx.bounded('balance').decrement();
  const post = async (durable) => {
    const headers = { 'content-type': 'application/json', 'idempotency-key': 'http' };
    const url = `${urlOf(us)}/v1/bounded/balance?durable=${durable}`;
    return (await fetch(url, { method: 'POST', headers, body: '{"decrement":1}' })).status;
  };
  const writes = [
    (durable) => balance.decrement(1, { id: 'single', durable }),
    (durable) => db.transaction(debit, { id: 'scoped', scope: 'charge', durable }),
  ];
  async function retryInRedis() {
    for (const command of [['MULTI'], ['MG.ONCE', 'single'], ['MG.BOUNDED.DECR', 'balance']])
      await redis.call(...command);
    return redis.call('EXEC');
  }
  const release = holdMessages(started.mock.contexts[1]);
  const firsts = Promise.all([...writes.map((write) => write(1)), post(1)]);
  await expect.poll(() => balance.value()).toBe(996);

  for (const write of writes) await expect(write(0)).rejects.toMatchObject(REFUSAL);
  await expect(db.transaction(debit, { id: 'scoped' })).rejects.toMatchObject(REFUSAL);
  expect(() => us.store.transaction(debit, { id: 'scoped', scope: 'charge' })).toThrow('is durableOnly');
  expect(await post(0)).toBe(400);
  expect(String(await retryInRedis())).toContain('is durableOnly');
  const deposits = [await balance.increment(5, { id: 'pay' }), await balance.increment(5, { id: 'pay' })];
  expect(deposits).toEqual([{ duplicate: false }, { duplicate: true }]);

  const durableRetry = writes[0](1);
  release();
  await firsts;
  expect(await durableRetry).toEqual({ duplicate: true });
  for (const write of writes) expect(await write(0)).toEqual({ duplicate: true });
  expect([await post(0), await retryInRedis(), await balance.value()]).toEqual([204, [0, null], 1001]);
});

it('a duplicate deposit is undone', async () => {
  const nodes = await aCluster('us', 'eu');
  for (const { store } of nodes)
    store.transaction((tx) => tx.bounded('balance', BALANCE).increment(100), { id: 'pay' });
  await Promise.all(nodes.map((node) => node.durable(1)));
  await expect.poll(() => nodes.map(({ store }) => store.bounded('balance').value())).toEqual([100, 100]);
});

it('the own disk is no second copy, and a write that could never be copied changes nothing', async () => {
  const node = await aNode({ data: await aFolder() });
  node.store.bounded('balance', BALANCE).increment(100);
  const debit = (durable: 1 | 'disk'): Promise<void> =>
    node.acquire((store) => store.bounded('balance').decrement(), { durable });
  await expect(debit('disk')).rejects.toMatchObject(REFUSAL);
  await expect(debit(1)).rejects.toMatchObject({ code: 'TOO_FEW_REGIONS' });
  const db = await aClient(urlOf(node));
  await expect(db.bounded('balance').decrement(1, { durable: 'disk' })).rejects.toMatchObject(REFUSAL);
  expect(node.store.bounded('balance').value()).toBe(100);
});

it('the setting covers each side with a bound, and ends with a deletion', async () => {
  const { store } = await aNode();
  expect(() => store.bounded('trunk', { max: 9, durableOnly: true }).increment()).toThrow('each increment must wait');
  expect(store.type('trunk')).toBeUndefined();
  store.bounded('balance', BALANCE).increment(5);
  store.delete('balance');
  store.bounded('balance', { min: 0 }).increment(5);
  expect(store.settings('balance')).toEqual({ type: 'bounded', min: 0, initial: 0 });
  expect(() => store.bounded('balance', { durableOnly: 1 as never })).toThrow('durableOnly');
});
