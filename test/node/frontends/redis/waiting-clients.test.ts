import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { TurnQueue } from '../../../../src/node/runtime/turn-queue.js';
import { InternalErrors } from '../../../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { ConnectionMemory } from '../../../../src/node/memory/connection-memory.js';
import { WaitingClients } from '../../../../src/node/frontends/redis/connections/waiting-clients.js';
import { Engine, engineOf } from '../../../../src/store/engine.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

/** Clients that have begun to wait in this order. */
async function waiting(node: MerganserNode, commands: readonly string[]): Promise<RawClient[]> {
  const clients: RawClient[] = [];
  for (const command of commands) {
    const client = await RawClient.open(urlOf(node));
    await client.call('PING');
    client.send(`PING\r\n${command}\r\n`);
    await client.reply();
    clients.push(client);
  }
  return clients;
}

const PUSHES: Readonly<Record<string, (node: MerganserNode, key: string, job: string) => unknown>> = {
  'a Redis client': async (node, key, job) => (await RawClient.open(urlOf(node))).call('RPUSH', key, job),
  'another writer': (node, key, job) => node.store.list(key).append(job),
};

it.each(Object.entries(PUSHES))('an element of %s costs the same, however many clients wait', async (_, push) => {
  const node = await aNode();
  const workers = await waiting(node, Array<string>(30).fill('BLPOP urgent jobs 0'));
  const lookups = vi.spyOn(engineOf(node.store), 'type');
  for (const [i, worker] of workers.slice(0, 3).entries()) {
    await push(node, 'jobs', `${i}`);
    expect(await worker.reply()).toEqual(['jobs', `${i}`]);
  }
  expect(lookups.mock.calls.length).toBeLessThan(workers.length);
});

it.each(Object.entries(PUSHES))('an element of %s passes clients of other types, and moves on', async (_, push) => {
  const node = await aNode();
  const commands = ['BZPOPMIN new 0', 'BLPOP taken 0', 'BLMOVE new taken LEFT LEFT 0'];
  const [ofSortedSet, ofTarget, mover] = await waiting(node, commands);
  await push(node, 'new', 'job');
  expect([await mover!.reply(), await ofTarget!.reply()]).toEqual(['job', ['taken', 'job']]);
  node.store.sorted('new').set('member', 1);
  expect(await ofSortedSet!.reply()).toEqual(['new', 'member', '1']);
});

it('a client whose second key cannot be watched does not keep waiting for the first one', async () => {
  const node = await aNode();
  const engine = engineOf(node.store);
  const watch = engine.watch.bind(engine);
  vi.spyOn(engine, 'watch')
    .mockImplementationOnce(watch)
    .mockImplementationOnce(() => {
      throw new MerganserError('TOO_MANY_KEYS', 'no room');
    });
  const [refused, worker] = await waiting(node, ['BLPOP jobs more 0', 'BLPOP jobs 0']);
  expect(String(await refused!.reply())).toMatch('no room');
  node.store.list('jobs').append('job');
  expect(await worker!.reply()).toEqual(['jobs', 'job']);
});

const manyKeys = (prefix: string): string[] => Array.from({ length: 100 }, (_, i) => prefix + i);

it.each([
  ['BLPOP', `${manyKeys('k').join(' ')} 0`, ['RPUSH', 'k0', 'job']],
  ['XREAD', `BLOCK 0 STREAMS ${manyKeys('k').join(' ')}${' $'.repeat(100)}`, ['XADD', 'k0', '*', 'a', 'b']],
])('the keys of %s count towards the budget from the start of the wait to its end', async (name, rest, push) => {
  const node = await aNode();
  const growth = vi.spyOn(ConnectionMemory.prototype, 'noteGrowth');
  atTheEnd(() => growth.mockRestore());
  const [worker] = await waiting(node, [`${name} ${rest}`]);
  const pusher = await RawClient.open(urlOf(node));
  await vi.waitFor(async () => expect(await pusher.call('INFO', 'clients')).toMatch('blocked_clients:1'));
  const consumer = growth.mock.lastCall?.[0];
  expect(consumer?.usedBytes()).toBeGreaterThan(100_000);
  await pusher.call(...push);
  await worker!.reply();
  expect(consumer?.usedBytes()).toBeLessThan(100_000);
});

it('a wait for many keys ends at once, and frees them in later turns or for the next wait', async () => {
  const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
  const clients = new WaitingClients(store, new TurnQueue(), new InternalErrors(silentLog));
  const [ended, next] = [vi.fn(), vi.fn()];
  for (const prefix of 'abc') clients.add({ type: 'list', keys: manyKeys(prefix), endsWithKey: true }, ended)();
  expect(clients.count).toBe(0);
  expect(clients.keyCount).toBeGreaterThan(0);
  expect(clients.keyCount).toBeLessThan(100);
  clients.add({ type: 'list', keys: ['c99'] }, next);
  store.list('c99').append('job');
  clients.noteChange('c99');
  clients.serve();
  expect([ended.mock.calls.length, next.mock.calls.length]).toEqual([0, 1]);
  await vi.waitFor(() => expect([clients.keyCount, clients.neededKeyCount]).toEqual([1, 0]));
});
