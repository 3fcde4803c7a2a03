/** What a take has removed reaches its caller, also after a timeout. */
import { expect, it } from 'vitest';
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
      .take({ timeout: 50 })
      .catch(({ code, result }) => [code, result]),
  );
  expect(await Promise.all(takes)).toEqual(amounts.map((n) => ['TIMEOUT', n]));
  await db.close(0);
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
  const answer = httpTo(urlOf(us))('POST /v1/counters/unbilled?durable=1', '{"take": true}');
  await expect.poll(() => us.store.counter('unbilled').value()).toBe(0);
  await us.close();
  expect((await answer).json).toMatchObject({ code: 'TIMEOUT', result: 1234 });
});
