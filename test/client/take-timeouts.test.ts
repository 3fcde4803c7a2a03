/** What a take has removed reaches its caller, also after a timeout. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { httpTo } from '../node/frontends/rest/http.js';
import { aClient, aCluster, aNode, urlOf } from '../node/nodes.js';
import { Wire } from './wire.js';

async function aCutRegion() {
  const { us, link, synchronised } = await twoRegions();
  await synchronised();
  link.cut();
  return us;
}

it('each of many takes that wait in vain for another region has its amount in the error', async () => {
  const us = await aCutRegion();
  const db = await aClient(urlOf(us), { durable: 1 });
  const amounts = Array.from({ length: 150 }, (_, i) => i);
  for (const n of amounts) us.store.counter(`unbilled/${n}`).increment(n);
  const takes = amounts.map((n) =>
    db
      .counter(`unbilled/${n}`)
      .take({ timeout: 50, local: true })
      .catch(({ code, result }) => [code, result]),
  );
  expect(await Promise.all(takes)).toEqual(amounts.map((n) => ['TIMEOUT', n]));
  await db.close({ signal: AbortSignal.abort() });
});

it('a take outlasts its timeout while its node is silent', async () => {
  const node = await aNode();
  const wire = await Wire.to(urlOf(node));
  const db = await aClient(wire.url);
  const unbilled = node.store.counter('unbilled');
  unbilled.increment(1234);
  wire.deaf = true;
  const taken = db
    .counter('unbilled')
    .take({ timeout: 20 })
    .catch(({ result }) => result);
  await expect(db.counter('unbilled').value({ timeout: 40 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  await expect.poll(() => unbilled.value()).toBe(0);
  wire.cut();
  wire.deaf = false;
  expect(await taken).toBe(1234);
});

it('over HTTP, the amount is in the problem document', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  us.store.counter('unbilled').increment(1234);
  await eu.close();
  const answer = httpTo(urlOf(us))('POST /v1/counters/unbilled?durable=1&local', '{"take": true}');
  await expect.poll(() => us.store.counter('unbilled').value()).toBe(0);
  await us.close();
  expect((await answer).json).toMatchObject({ code: 'TIMEOUT', result: 1234 });
});

it('a take ends although its node never answers', async () => {
  const wire = await Wire.to(urlOf(await aNode()));
  const unbilled = (await aClient(wire.url)).counter('unbilled');
  wire.deaf = true;
  const failure = unbilled.take({ timeout: 20 }).catch((error) => error);
  await expect(unbilled.value({ timeout: 40 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  wire.cut();
  const now = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 30_000);
  onTestFinished(() => clock.mockRestore());
  expect(await failure).toMatchObject({ code: 'TIMEOUT', mayBeDone: true });
});

it('a take that the next node lacks gives its amount only there', async () => {
  const { us, eu, link, synchronised } = await twoRegions();
  us.store.counter('unbilled').increment(1234);
  await synchronised();
  link.cut();
  const wire = await Wire.to(urlOf(us));
  const spare = await Wire.to(urlOf(eu));
  spare.refusing = true;
  const unbilled = (await aClient([wire.url, spare.url])).counter('unbilled');
  const failure = unbilled.take({ durable: 1, local: true }).catch(({ code, result }) => [code, result]);
  await expect.poll(() => unbilled.value()).toBe(0);
  wire.refusing = true;
  spare.refusing = false;
  wire.cut();
  expect([await failure, await unbilled.take({ local: true })]).toEqual([['DISCONNECTED', undefined], 1234]);
});
