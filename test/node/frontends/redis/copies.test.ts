/** Copies that are refused change nothing. */
import { beforeEach, expect, it } from 'vitest';
import { markOf } from '../../../../src/base/databases.js';
import { finish } from '../../../../src/base/steps.js';
import { engineOf } from '../../../../src/store/engine.js';
import type { Store } from '../../../../src/store/api/store.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

let store: Store;
let client: RawClient;
let url: string;

beforeEach(async () => {
  const node = await aNode();
  store = node.store;
  url = urlOf(node);
  client = await RawClient.open(url);
});

async function call(...commands: readonly string[]): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands) reply = await client.call(...command.split(' '));
  return reply;
}

it('copies refuse a bounded counter and a gauge before they change anything', async () => {
  await call('SET a 1', 'MG.GAUGE.INCR gauge', 'SELECT 2', 'SET gauge 1', 'SELECT 0');
  expect(String(await call('SWAPDB 0 2'))).toMatch('cannot be copied');
  await call('MG.BOUNDED.INCR bounded 5 MIN 0 INITIAL 10');
  const before = store.keys();
  for (const command of ['RENAME bounded a', 'RENAME gauge b', 'MOVE bounded 1', 'COPY bounded b', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('cannot be copied');
  expect(store.keys()).toEqual(before);
});

it('copies refuse a key that an import is writing, because other clients would wait for the upload', async () => {
  await call('SET a 1');
  const keyImport = engineOf(store).importKeys(false, false);
  finish(keyImport.add({ key: 'k', type: 'set', value: ['first'], more: true }));
  for (const command of ['RENAME a k', 'COPY a k REPLACE', 'RESTORE k 0 payload REPLACE', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  finish(keyImport.add({ key: 'k', type: 'set', value: ['last'] }));
  expect([await call('SCARD k'), await call('RENAME a k')]).toEqual([2, 'OK']);
});

it('copies refuse a source of which an import has written only a part', async () => {
  finish(
    engineOf(store)
      .importKeys(false, false)
      .add({ key: 'k', type: 'set', value: ['first'], more: true }),
  );
  for (const command of ['DUMP k', 'COPY k a', 'RENAME k b', 'MOVE k 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  expect(store.keys()).toEqual(['k']);
});

it('SWAPDB keeps two counters whose scales differ', async () => {
  store.counter('k', { scale: 2 }).increment(1.25);
  store.counter(`${markOf(1)}k`).increment(7);
  expect(String(await call('SWAPDB 0 1'))).toMatch('another scale');
  expect([store.counter('k', { scale: 2 }).value(), store.counter(`${markOf(1)}k`).value()]).toEqual([1.25, 7]);
});
