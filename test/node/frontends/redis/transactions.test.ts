import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { DirectSocket } from '../../../../src/node/runtime/private-apis/node/direct-socket.js';
import { Scripts } from '../../../../src/node/frontends/redis/scripts/scripts.js';
import { SCRIPT_TIME, TimeLimit } from '../../../../src/node/frontends/redis/scripts/time-limit.js';
import { engineOf } from '../../../../src/store/engine.js';
import { itAtSize } from '../../../at-size.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

let node: MerganserNode;
let [client, other]: RawClient[] = [];

beforeEach(async () => {
  node = await aNode();
  const url = urlOf(node);
  [client, other] = [await RawClient.open(url), await RawClient.open(url)];
});

it('EXEC executes the requests since MULTI, and DISCARD drops them', async () => {
  expect(await client!.call('MULTI')).toBe('OK');
  expect(await client!.call('INCR', 'n')).toBe('QUEUED');
  expect(await client!.call('KEYS', '*')).toBe('QUEUED');
  expect(await other!.call('GET', 'n')).toBeNull();
  expect(await client!.call('EXEC')).toEqual([1, ['n']]);
  await client!.call('MULTI');
  await client!.call('INCR', 'n');
  expect(await client!.call('DISCARD')).toBe('OK');
  expect(await client!.call('GET', 'n')).toBe('1');
});

it('a request that fails in EXEC does not undo the others', async () => {
  await client!.call('MULTI');
  await client!.call('SET', 'k', 'text');
  await client!.call('INCR', 'k');
  await client!.call('APPEND', 'k', '!');
  expect(await client!.call('EXEC')).toEqual(['OK', new Error('ERR value is not an integer or out of range'), 5]);
});

it('a request that cannot be queued cancels the transaction', async () => {
  await client!.call('MULTI');
  expect(await client!.call('GET')).toEqual(new Error("ERR wrong number of arguments for 'get' command"));
  await client!.call('SET', 'k', 'v');
  const aborted = 'EXECABORT Transaction discarded because of previous errors.';
  expect(await client!.call('EXEC')).toEqual(new Error(aborted));
  expect(await client!.call('GET', 'k')).toBeNull();
});

it('EXEC does nothing if a watched key has changed', async () => {
  for (const isChanged of [true, false]) {
    await client!.call('WATCH', 'stock');
    await other!.call(isChanged ? 'INCR' : 'GET', 'stock');
    await client!.call('MULTI');
    await client!.call('SET', 'sold', 'yes');
    expect(await client!.call('EXEC')).toEqual(isChanged ? null : ['OK']);
  }
});

/** Sends commands that are separated by semicolons. */
async function callAll(to: RawClient, commands: string): Promise<void> {
  for (const command of commands.split('; ')) await to.call(...command.split(' '));
}

async function isAborted(watcher: RawClient): Promise<boolean> {
  await watcher.call('MULTI');
  return (await watcher.call('EXEC')) === null;
}

it('WATCH notices the writes that Redis notices, also if they cancel each other out', async () => {
  const tooLarge = 'v'.repeat(1_100_000);
  for (const [before, meanwhile, isChange] of [
    ['PING', 'SET k 1; DEL k', true],
    ['PING', 'RPUSH k a; LPOP k', true],
    ['SADD k a', 'SADD k b; SREM k b', true],
    ['HSET k a 1', 'EXPIRE k 1000', true],
    ['INCR k', 'INCR k; DECR k', true],
    ['SADD k a', 'SADD k a; SREM k a; SADD k a', true],
    ['SADD k a', 'SADD k a', false],
    ['SADD k a; SADD other a', 'SMOVE other k a', false],
    ['ZADD k 1 a', 'ZADD k 1 a; ZREM k b', false],
    ['SET k text', 'INCR k; SETNX k 1; SET k2 1', false],
    ['SET k 1', `MSET k 2 ${tooLarge} other`, false],
    ['SET k 1; DEL k', 'DEL k', false],
  ] as const) {
    await callAll(client!, `FLUSHALL; ${before}; WATCH k`);
    await callAll(other!, meanwhile);
    expect.soft(await isAborted(client!), `${before}, then ${meanwhile.slice(0, 40)}`).toBe(isChange);
  }
});

it('WATCH of an expired key notices its creation, but not its removal', async () => {
  const engine = engineOf(node.store);
  // The key stays hidden, as while the node waits for other members.
  const background = vi.spyOn(engine, 'runBackgroundWork').mockReturnValue();
  onTestFinished(() => background.mockRestore());
  const expire = (): Promise<void> => vi.waitFor(() => expect(engine.type('k')).toBeUndefined());
  await callAll(client!, 'HSET k a 1; PEXPIRE k 1');
  await expire();
  await client!.call('WATCH', 'k');
  engine.removeIfExpired('k');
  expect(await isAborted(client!)).toBe(false);
  await callAll(client!, 'SET k 1 PX 1');
  await expire();
  await callAll(client!, 'WATCH k; SET k 2; DEL k');
  expect(await isAborted(client!)).toBe(true);
});

it('WATCH notices a key that another region has created and deleted', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const watcher = await RawClient.open(urlOf(us));
  await watcher.call('WATCH', 'lock');
  eu.store.register('lock').set('taken');
  eu.store.delete('lock');
  await us.waitFor(eu.store.token());
  expect(await isAborted(watcher)).toBe(true);
});

it('SAVE and SHUTDOWN name their replacements, and cancel a transaction', async () => {
  for (const [command, remedy] of [
    ['SAVE', 'merganser backup'],
    ['SHUTDOWN', 'SIGTERM'],
  ] as const) {
    expect(String(await client!.call(command))).toMatch(remedy);
    await client!.call('MULTI');
    expect(await client!.call(command)).toEqual(new Error('ERR Command not allowed inside a transaction'));
    expect(String(await client!.call('EXEC'))).toMatch('EXECABORT');
  }
});

it('above maxmemory, commands that add data are refused, also while they are queued', async () => {
  await callAll(client!, 'SET k 1; MULTI; SET k 2');
  await other!.call('CONFIG', 'SET', 'maxmemory', '1');
  expect(String(await client!.call('EXEC'))).toMatch(/EXECABORT .* OOM/);
  expect(String(await client!.call('SET', 'k', '3'))).toMatch(/^Error: OOM/);
  await client!.call('MULTI');
  expect(String(await client!.call('INCR', 'k'))).toMatch(/^Error: OOM/);
  await callAll(client!, 'DISCARD; MULTI; GETDEL k');
  expect(await client!.call('EXEC')).toEqual(['1']);
  const write = "return redis.call('INCR', 'n')";
  for (const script of [write, '#!lua\nreturn 1'])
    expect(String(await client!.call('EVAL', script, '0'))).toMatch(/^Error: OOM/);
  expect(await client!.call('EVAL', `#!lua flags=allow-oom\n${write}`, '0')).toBe(1);
  await other!.call('CONFIG', 'SET', 'maxmemory', '1gb');
  expect(await other!.call('CONFIG', 'GET', 'maxmemory')).toEqual(['maxmemory', `${2 ** 30}`]);
  expect(await client!.call('SET', 'k', '4')).toBe('OK');
});

it('above maxmemory, clients can consume a stream and let it expire, but cannot load functions', async () => {
  await callAll(client!, 'XADD s * a 1; XGROUP CREATE s g 0; CONFIG SET maxmemory 1');
  for (const command of ['XREADGROUP GROUP g c STREAMS s >', 'XGROUP DESTROY s g', 'GETEX k', 'EXPIRE s 0'])
    expect.soft(await client!.call(...command.split(' ')), command).not.toBeInstanceOf(Error);
  for (const command of ['XGROUP CREATE s g 0 MKSTREAM', 'FUNCTION LOAD code'])
    expect.soft(String(await client!.call(...command.split(' '))), command).toMatch(/^Error: OOM/);
});

describe('while a script exceeds busy-reply-threshold', () => {
  /** Sends the commands of the other client when the script has begun, and returns the words of their replies. */
  async function during(script: string, commands: readonly string[], hasBegun = () => true): Promise<string[]> {
    await client!.call('CONFIG', 'SET', 'busy-reply-threshold', '1');
    await other!.call('EVAL', 'return 1', '0');
    const reads = vi.spyOn(DirectSocket.prototype, 'readNow');
    onTestFinished(() => void vi.restoreAllMocks());
    reads.mockImplementation(() => {
      if (!hasBegun()) return undefined;
      reads.mockRestore();
      other!.send(Buffer.concat(commands.map((command) => requestOf(command.split(' ')))));
      return undefined;
    });
    client!.send(requestOf(['EVAL', script, '0']));
    const words: string[] = [];
    for (const _ of commands) words.push(String(await other!.reply()).replace(/^Error: (\w+).*/, '$1'));
    return words;
  }

  it('other clients receive BUSY, begin no half of a transaction, and can kill it', async () => {
    const commands = ['INCR n', 'MULTI', 'INCR n', 'EXEC', 'SCRIPT KILL'];
    expect(await during('while true do end', commands)).toEqual(['BUSY', 'OK', 'BUSY', 'EXECABORT', 'OK']);
    expect(String(await client!.reply())).toMatch('killed by user');
    expect(await other!.call('GET', 'n')).toBeNull();
  });

  it('the answers to other clients do not use up its time', () => {
    let ms = 0;
    vi.spyOn(performance, 'now').mockImplementation(() => ms);
    vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: 1000 * ms, system: 0 }));
    const limit = new TimeLimit({ busyAfterMs: 100, answerOthers: () => (ms += 2 * SCRIPT_TIME.maxMs) });
    const isOverAfter = (more: number): boolean => ((ms += more), limit.isOver());
    const results = [50, 50, 50, SCRIPT_TIME.maxMs].map(isOverAfter);
    vi.restoreAllMocks();
    expect(results).toEqual([false, false, false, true]);
  });

  it('SCRIPT KILL is refused after the script has written', async () => {
    const script = "redis.call('SET', 'k', 1) while redis.call('EXISTS', 'k') == 1 do end";
    const kill = vi.spyOn(Scripts.prototype, 'kill');
    kill.mockImplementation(function (this: Scripts, killer) {
      kill.mockRestore();
      // The script ends after the attempt.
      node.store.delete('k');
      this.kill(killer);
    });
    expect(await during(script, ['SCRIPT KILL'], () => node.store.type('k') !== undefined)).toEqual(['UNKILLABLE']);
    expect(await client!.reply()).toBeNull();
  });
});

it('a command that would wait for other clients does not wait in EXEC', async () => {
  await client!.call('MULTI');
  await client!.call('BZPOPMIN', 'jobs', '0');
  expect(await client!.call('EXEC')).toEqual([null]);
});

itAtSize('a transaction that would fill the memory is refused, and so is EXEC', async () => {
  const pings = Buffer.concat(Array.from({ length: 120_000 }, () => requestOf(['PING'])));
  expect(await client!.call('MULTI')).toBe('OK');
  client!.send(pings);
  let reply = await client!.reply();
  let queued = 0;
  for (; reply === 'QUEUED'; queued++) reply = await client!.reply();
  expect(reply).toEqual(new Error('ERR the transaction is too large; divide its commands among several'));
  for (queued++; queued < 120_000; queued++) expect(await client!.reply()).toBe('QUEUED');
  expect(await client!.call('EXEC')).toMatchObject({ message: expect.stringMatching(/^EXECABORT/) });
});
