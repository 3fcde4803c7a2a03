/** Transactions with handles from outside, at a node that does not know their mark. */
import { afterEach, expect, it, vi } from 'vitest';
import { buildOf, commandOf, RELEASE_0_6 } from '../../scripts/previous.js';
import type { Transaction } from '../../src/client/index.js';
import { aClientAt, Wire } from '../client/wire.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';

const program = commandOf(buildOf(RELEASE_0_6));

afterEach(() => void vi.restoreAllMocks());

async function anOldNode(partitions: string): Promise<string> {
  const flags = ['--partitions', partitions];
  const options = { region: 'us', cluster: 'release', join: [], port: await freePort(new Set()), flags, program };
  const node = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  await node.bootstrap();
  return node.url;
}

it.each(['1', '2'])('outer writes run alone at a node of 0.6 with --partitions %s', async (partitions) => {
  const db = await aClient(await anOldNode(partitions));
  const warned = vi.spyOn(console, 'warn').mockReturnValue().mock.calls;
  for (const duplicate of [false, true]) {
    const writes: unknown[] = [];
    const work = (tx: Transaction) => {
      tx.counter('a').increment(35);
      writes.push(db.register(`{a}${duplicate}`).set(1), db.delete('{a}false'), db.register('{a}true').get());
    };
    expect(await db.transaction(work, { id: 7 })).toEqual({ duplicate });
    expect(await Promise.all(writes)).toEqual([undefined, !duplicate, duplicate ? 1 : undefined]);
  }
  expect([await db.counter('a').value(), warned.length]).toEqual([35, 1]);
});

it('they are not repeated there after a failover, because they may be done', async () => {
  const node = await aNode();
  const wire = await Wire.to(urlOf(node));
  const db = await aClientAt(wire.url, await anOldNode('1'));
  wire.deaf = wire.refusing = true;
  const work = (tx: Transaction) => [tx.counter('a').increment(), db.counter('b').increment()];
  const outcome = db.transaction(work, { id: 7 }).catch((error: unknown) => error);
  await expect.poll(() => node.store.counter('b').value()).toBe(1);
  wire.cut();
  expect([await outcome, await db.keys()]).toMatchObject([{ mayBeDone: true }, []]);
});

it('a node of 0.6 refuses an id with a scope, instead of ignoring that', async () => {
  const calls = (await aClient(await anOldNode('1'))).counter('calls');
  await expect(calls.increment(1, { id: 7, scope: 'a' })).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' });
  expect([await calls.increment(1, { id: 7 }), await calls.value()]).toEqual([{ duplicate: false }, 1]);
});
