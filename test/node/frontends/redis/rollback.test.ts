/** A reply that destroys its data is delivered, or nothing happens. */
import { beforeEach, expect, it, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { engineOf } from '../../../../src/store/engine.js';
import { itAtSize } from '../../../at-size.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

let node: MerganserNode;
let client: RawClient;

async function call(...commands: readonly string[]): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands) reply = await client.call(...command.split(' '));
  return reply;
}

beforeEach(async () => {
  node = await aNode();
  client = await RawClient.open(urlOf(node));
  await call('ZADD scores 1 a 2 b', 'ZADD top 1 old', 'EXPIRE top 600', 'RPUSH list 1 2');
});

function fillMemoryAfterDeletionOf(key: string): void {
  engineOf(node.store).host.memory.checkLastRoomForCommand = () => {
    if (node.store.type(key) === undefined) throw new MerganserError('OUT_OF_MEMORY', 'memory is full');
  };
}

it('a transaction that lacks memory after a write is undone', async () => {
  fillMemoryAfterDeletionOf('top');
  expect(String(await call('MULTI', 'DEL top', 'ZUNIONSTORE top 1 scores', 'EXEC'))).toMatch(/EXECABORT .* OOM/);
  expect([await call('ZRANGE top 0 -1'), await call('TTL top')]).toEqual([['old'], expect.closeTo(600, -2)]);
});

it.each([
  ['a command', 'redis.call("ZUNIONSTORE","top",1,"scores")'],
  ['Lua', 'return(("x"):rep(2^31))'],
])('a script is undone if %s lacks memory', async (_, end) => {
  fillMemoryAfterDeletionOf('top');
  expect(await call(`EVAL redis.call("LPOP","list");redis.call("DEL","top");${end} 0`)).toBeInstanceOf(Error);
  expect([await call('ZRANGE top 0 -1'), await call('LRANGE list 0 -1')]).toEqual([['old'], ['1', '2']]);
});

it('other errors undo nothing, and commands with a transaction of their own work within one', async () => {
  const commands = ['HINCRBY hash n 1', 'HSET hash n a', 'SET list a', 'MSET top a', 'LPOP top', 'SWAPDB 0 1'];
  const replies = [1, 0, 'OK', 'OK', expect.any(Error), 'OK'];
  expect(await call('MULTI', ...commands, 'EXEC')).toEqual(replies);
  expect(await call('EVAL redis.call("SET","a",1);error("no") 0')).toBeInstanceOf(Error);
  expect(await call('GET a')).toBe('1');
});

const MEGABYTE = 'x'.repeat(1 << 20);

/** Fills the budget for connections, except for a few megabytes, and enforces it. */
function enforceBudget(): void {
  const { connectionMemory } = node.parts;
  for (let i = 0; i < 1000; i++) {
    const usedBytes = (): number => (connectionMemory.budgetBytes - 2e6) / 1000;
    connectionMemory.add({ purpose: 'clients', name: 'filler', usedBytes, release: () => undefined });
  }
  for (let i = 1; i <= 2; i++) connectionMemory.check(performance.now() + 1000 * i);
}

itAtSize.each([
  ['a transaction', ['MULTI', 'LRANGE events 0 -1', 'DEL events'], 'EXEC'],
  ['a pop', [], 'LPOP events 24'],
  ['a blocked pop', [], 'BLMPOP 0 1 later LEFT COUNT 24'],
])('the long reply of %s exceeds the budget for connections, and arrives', async (_, before, last) => {
  const other = await RawClient.open(urlOf(node));
  for (let i = 0; i < 24; i++) node.store.list('events').append(MEGABYTE);
  await call(...before);
  client.socket.pause();
  client.send(requestOf(last.split(' ')));
  if (last.startsWith('B')) {
    await vi.waitUntil(async () => String(await other.call('INFO', 'clients')).includes('blocked_clients:1'), 60_000);
    await other.call('RENAME', 'events', 'later');
  }
  await vi.waitFor(() => expect(node.store.keys()).toEqual(['list', 'scores', 'top']));
  enforceBudget();
  client.socket.resume();
  // `reply` would parse the beginning again for each part that arrives.
  await vi.waitUntil(() => client.socket.bytesRead > 24 * MEGABYTE.length || client.socket.destroyed, 100_000);
  expect(([await client.reply()] as unknown[]).flat(3).filter((item) => item === MEGABYTE)).toHaveLength(24);
});

it('while long replies wait for their clients, a further long pop is refused, and a short one is not', async () => {
  const { deliveries } = node.parts.connectionMemory;
  node.parts.connectionMemory.check(performance.now() + 1000);
  for (const stalled of [{}, {}]) deliveries.add(stalled, () => 1e12);
  node.store.list('events').append(MEGABYTE);
  for (const commands of [['LPOP events'], ['EVAL return(redis.call("LPOP","events")) 0']])
    expect(String(await call(...commands))).toMatch('request less at once');
  expect([await call('LLEN events'), await call('LPOP list')]).toEqual([1, '1']);
});
