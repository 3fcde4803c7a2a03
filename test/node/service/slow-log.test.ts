import { expect, it } from 'vitest';
import { SlowLog } from '../../../src/node/service/slow-log.js';
import { Op } from '../../../src/protocol/methods.js';
import { itAtSize } from '../../at-size.js';
import { aClosedNode, administer, ask, aToken } from '../access/credentials.js';
import { aClient, aNode, urlOf } from '../nodes.js';

it('keeps the last commands that took at least as long as the threshold, and counts all', () => {
  const log = new SlowLog(10);
  log.note(Op.counter.increment, 'fast', 9.9, '10.0.0.1');
  for (let i = 1; i <= 200; i++) log.note(Op.set.values, `key ${i}`, 10, '10.0.0.1');
  const { thresholdMs, count, commands } = log.status;
  expect([thresholdMs, count, commands.length]).toEqual([10, 200, 128]);
  expect(commands[0]).toMatchObject({ type: 'set', method: 'values', key: 'key 200', durationMs: 10 });
  expect(commands.at(-1)).toMatchObject({ key: 'key 73' });
});

it('lists each command once, also one that takes several turns, without values, and for administrators only', async () => {
  const node = await aClosedNode({ slowMs: 0 });
  const token = await aToken(node, 'web', ['read,write,delete:*']);
  const db = await aClient(urlOf(node), { token });
  const members = Array.from({ length: 10_000 }, (_, i) => `hidden ${i}`);
  const began = Date.now();
  node.store.transaction((store) => members.forEach((member) => store.set('agents').add(member)));
  await db.register('short').set('hidden');
  await db.register('long').set('hidden'.repeat(10_000));
  await db.register('short').get();
  await db.set('agents').values();
  await db.set('agents').clear();
  await db.delete('short');
  const { body } = await administer(node, '/v1/admin/slowlog');
  const commands = body.commands as { type: string; method: string; key: string; from: string; at: number }[];
  expect(commands.map(({ type, method, key }) => `${type}.${method} ${key}`).toReversed()).toEqual([
    'register.set short',
    'register.set long',
    'register.get short',
    'set.values agents',
    'set.clear agents',
    'store.delete short',
  ]);
  expect(commands.every(({ from, at }) => from === '127.0.0.1' && at >= began - 1)).toBe(true);
  expect(JSON.stringify(body)).not.toContain('hidden');
  expect(node.status().clients.slowCommands).toBe(6);
  const authorization = `Bearer ${token}`;
  expect(await ask(`${urlOf(node)}/v1/admin/slowlog`, { headers: { authorization } })).toMatchObject({ status: 403 });
});

itAtSize('lists a short command that removes a large key', async () => {
  const node = await aNode({ slowMs: 2 });
  const db = await aClient(urlOf(node));
  for (const key of ['cleared', 'deleted']) for (let i = 0; i < 30_000; i++) node.store.map(key).set(`field ${i}`, i);
  await db.map('cleared').clear();
  await db.delete('deleted');
  const { body } = await administer(node, '/v1/admin/slowlog');
  expect((body.commands as { key: string }[]).map(({ key }) => key)).toEqual(
    expect.arrayContaining(['cleared', 'deleted']),
  );
});
