import { afterEach, describe, expect, it, vi } from 'vitest';
import { aClient, aCluster, aNode, holdMessages, urlOf, withoutFailureDetection } from '../node/nodes.js';
import { aRegion } from '../node/partitions/region.js';
import { Session } from '../../src/client/session.js';
import { Driver } from '../../src/node/cluster/driver.js';

const ACCOUNT = { min: 0 };
/** A call that waits this long fails its test. */
const PATIENT = { timeoutMs: 3_600_000 };
const FAST = { ...PATIENT, failFast: true };
const EXHAUSTED = { code: 'INSUFFICIENT_RIGHTS', exhausted: true };

afterEach(() => void vi.restoreAllMocks());

describe('failFast', () => {
  it.each(['regions', 'partitions'])('refuses an empty balance without the wait, with %s', async (kind) => {
    const [node] = await (kind === 'regions' ? aCluster('us', 'eu') : aRegion(['a']));
    const [db, fast] = [await aClient(urlOf(node!)), await aClient(urlOf(node!), { failFast: true })];
    const debits = await Promise.allSettled([
      db.bounded('a', ACCOUNT).decrement(1, FAST),
      db.bounded('full', { max: -5 }).increment(1, FAST),
      db.transaction((tx) => tx.bounded('a', ACCOUNT).decrement(), FAST),
      db.transaction((tx) => tx.bounded('a', ACCOUNT).decrement(1, { failFast: true }), PATIENT),
      node!.acquire((store) => store.bounded('a', ACCOUNT).decrement(), { ...FAST, key: 'a' }),
      // More than a node lets one client wait for.
      ...Array.from({ length: 150 }, (_, i) => fast.bounded(`a${i}`, ACCOUNT).decrement(1, PATIENT)),
    ]);
    for (const debit of debits) expect(debit).toMatchObject({ reason: EXHAUSTED });
    const post = async (path: string, body: unknown) => {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      return (await fetch(urlOf(node!).replace('ws', 'http') + path, request)).json();
    };
    const [path, body] = ['/v1/bounded/a?min=0', { decrement: 1 }];
    expect(await post(`${path}&failFast`, body)).toMatchObject(EXHAUSTED);
    expect(await post('/v1/transaction?failFast=true', [{ method: 'POST', path, body }])).toMatchObject(EXHAUSTED);
    expect(await post(`${path}&failFast=maybe`, body)).toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('sees a deposit that another region has just answered, and fetches its rights', async () => {
    withoutFailureDetection();
    const started = vi.spyOn(Driver.prototype, 'start');
    const [us, eu] = await aCluster('us', 'eu');
    const driver = started.mock.contexts[0] as Driver;
    const db = await aClient(urlOf(us!));
    us!.store.counter('linked').increment();
    await vi.waitFor(() => us!.durable(1));
    const release = holdMessages(driver);
    for (const key of ['a', 'b']) eu!.store.bounded(key, ACCOUNT).increment(100);
    const debits = [
      db.bounded('a', ACCOUNT).decrement(100, FAST),
      us!.acquire((store) => store.bounded('b', ACCOUNT).decrement(100), FAST),
    ];
    expect(await db.keys()).toEqual(['linked']);
    release();
    await expect(Promise.all(debits)).resolves.toHaveLength(2);
  });

  it('repeats a catch-up that has failed', async () => {
    const db = await aClient(urlOf(await aNode()));
    vi.spyOn(Session.prototype, 'read').mockRejectedValueOnce(new Error('timed out'));
    await expect(db.bounded('a', ACCOUNT).decrement(1, FAST)).rejects.toMatchObject(EXHAUSTED);
  });

  it('is not exhausted if only the rights are elsewhere', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const key = 'value is 0, its bounds min 0, ';
    eu!.store.bounded(key, ACCOUNT).increment(100);
    const credit = (await aClient(urlOf(us!))).bounded(key, ACCOUNT);
    await vi.waitFor(async () => expect(await credit.value()).toBe(100));
    await expect(credit.decrement(100, { timeoutMs: 0 })).rejects.toMatchObject({ ...EXHAUSTED, exhausted: false });
  });
});

it('many debits that wait for a deposit share a poll of the balance, and succeed after it', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node), { failFast: true });
  const read = vi.spyOn(Session.prototype, 'read');
  const debits = Array.from({ length: 50 }, () =>
    db.bounded('a', ACCOUNT).decrement(1, { ...PATIENT, failFast: false }),
  );
  await vi.waitFor(() => expect(read).toHaveBeenCalled());
  node.store.bounded('a', ACCOUNT).increment(53);
  await Promise.all(debits);
  expect(node.store.bounded('a').value()).toBe(3);
});
