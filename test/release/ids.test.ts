/** Beside a node of the previous release, a write counts once, whichever release and interface gets it again. */
import { expect, it } from 'vitest';
import { DelayedLink } from '../../src/node/index.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { PREVIOUS_PROGRAM } from './previous-build.js';

async function consumersAt(url) {
  const [db, redis] = [await aClient(url.replace(/^http/, 'ws')), await RawClient.open(url)];
  const send = {
    sdk: (key, n) => db.counter(key).increment(n, { id: 'call' }),
    async http(key, n, scope = {}) {
      const request = { method: 'POST', headers: { 'idempotency-key': 'call', ...scope }, body: `{"increment":${n}}` };
      const response = await fetch(`${url.replace(/^ws/, 'http')}/v1/counters/${key}`, request);
      await response.text();
      return response.status;
    },
    async redis(key, n) {
      for (const line of ['MULTI', 'MG.ONCE call', `INCRBY ${key} ${n}`, 'EXEC']) await redis.call(...line.split(' '));
    },
  };
  return { db, send };
}

it('in each pair of releases and interfaces, also while the regions are cut apart', async () => {
  const port = await freePort(new Set());
  const settings = { node: 'us', region: 'us', cluster: 'ids', join: [], flags: ['--advertise', 'none'] };
  const previous = new RegionProcess({ ...settings, port, program: PREVIOUS_PROGRAM }, (reason) => {
    throw reason;
  });
  const link = new DelayedLink({ oneWayMs: 1 });
  atTheEnd(() => Promise.all([previous.kill(), link.close()]));
  await previous.start();
  const join = [`ws://127.0.0.1:${await link.portTo(port)}`];
  const node = await aNode({ region: 'eu', cluster: 'ids', advertise: [], join });
  const [old, present] = [await consumersAt(previous.url), await consumersAt(urlOf(node))];
  const keys: string[] = [];
  const retries: unknown[] = [];
  const deliverTwice = async (name, between) => {
    for (const [order, from, to] of [
      ['up', old, present],
      ['down', present, old],
    ] as const)
      for (const first of Object.keys(old.send))
        for (const second of Object.keys(old.send)) {
          const key = `${name}-${order}-${first}-${second}`;
          keys.push(key);
          await from.send[first](key, 5);
          await between(to.db, key);
          const status = await to.send[second](key, 5);
          if (first === 'http' && second === 'http') retries.push(status);
        }
  };
  await deliverTwice('linked', async (db, key) => {
    await expect.poll(() => db.counter(key).value()).toBe(5);
  });
  expect(await present.send.http('linked-up-http-http', 6)).toBe(422);
  expect(await present.send.http('linked-up-sdk-sdk', 6)).toBe(422);
  link.cut();
  await deliverTwice('cut', () => undefined);
  expect(retries).toEqual([204, 204, 204, 204]);
  await old.send.http('refunded', -3);
  await present.send.http('refunded', 8);
  const scope = { 'idempotency-key': 'scoped call', 'idempotency-scope': 'top-up' };
  for (const { send } of [old, present]) await send.http('scoped', 5, scope);
  keys.push('refunded', 'scoped');
  link.heal();
  await expect.poll(() => old.db.counter('refunded').value()).toBe(5);
  const wrong = async ({ db }) => {
    const values = await Promise.all(keys.map((key) => db.counter(key).value()));
    return keys.filter((_, i) => values[i] !== 5);
  };
  await expect.poll(() => Promise.all([old, present].map(wrong))).toEqual([[], []]);
  // Writes with one scope are the same, whatever their amounts.
  for (const n of [5, 6]) expect(await present.send.http('scoped', n, scope)).toBe(204);
  expect(await wrong(present)).toEqual([]);
});
