/** Commands with which developers and tools see what clients and their commands do. */
import { once } from 'node:events';
import { expect, it, vi } from 'vitest';
import { CommandRate } from '../../../../src/node/frontends/redis/server/command-rate.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

it('MONITOR shows the commands of all clients, and those of scripts, without credentials', async () => {
  const url = urlOf(await aNode());
  const [monitor, client] = [await RawClient.open(url), await RawClient.open(url)];
  expect(await monitor.call('MONITOR')).toBe('OK');
  await client.call('AUTH', 'secret');
  await client.call('SET', 'a "key"', Buffer.from([0x66, 0x92, 0x0a]));
  await client.call('MULTI');
  await client.call('INCR', 'n');
  await client.call('EXEC');
  await client.call('EVAL', "return redis.call('GET', KEYS[1])", '1', 'n');
  const { localPort: port } = client.socket;
  for (const shown of [
    `[0 127.0.0.1:${port}] "SET" "a \\"key\\"" "f\\x92\\n"`,
    `[0 127.0.0.1:${port}] "MULTI"`,
    `[0 127.0.0.1:${port}] "INCR" "n"`,
    `[0 127.0.0.1:${port}] "EXEC"`,
    `[0 127.0.0.1:${port}] "EVAL" "return redis.call('GET', KEYS[1])" "1" "n"`,
    '[0 lua] "GET" "n"',
  ]) {
    const [time, ...words] = String(await monitor.reply()).split(' ');
    expect(time).toMatch(/^\d{10}\.\d{6}$/);
    expect(words.join(' ')).toBe(shown);
  }
  expect(await monitor.call('RESET')).toBe('RESET');
  await client.call('PING');
  expect(await monitor.call('ECHO', 'nothing else')).toBe('nothing else');
});

it('Redis Insight recognises a single server, and finds the figures of its overview', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await client.call('CLIENT', 'SETNAME', 'redisinsight-common-0');
  expect(String(await client.call('CLUSTER', 'INFO'))).toContain('ERR This instance has cluster support disabled');
  expect(String(await client.call('SENTINEL', 'MASTERS'))).toContain('unknown command');
  expect(await client.call('MODULE', 'LIST')).toEqual([]);
  expect(await client.call('COMMAND', 'INFO', 'ft.info', 'json.get')).toEqual([null, null]);
  expect(await client.call('CONFIG', 'GET', 'databases')).toEqual(['databases', '16']);
  await client.call('SET', 'page', 'text');
  const info = String(await client.call('INFO'));
  for (const field of [
    'used_memory',
    'connected_clients',
    'instantaneous_ops_per_sec',
    'used_cpu_sys',
    'used_cpu_user',
  ])
    expect(info).toMatch(new RegExp(`^${field}:[\\d.]+\r$`, 'm'));
  expect(info).toContain('db0:keys=1,');
  expect(await client.call('SCAN', '0', 'MATCH', '*', 'COUNT', '500', 'TYPE', 'string')).toEqual(['0', ['page']]);
  expect(await client.call('MEMORY', 'USAGE', 'page', 'SAMPLES', '0')).toBeGreaterThan(0);
});

it('the rate of commands is that of the latest period of at least a second', () => {
  const rate = new CommandRate(0);
  const rates = [
    rate.perSecond(10, 500),
    rate.perSecond(100, 2000),
    rate.perSecond(900, 2500),
    rate.perSecond(900, 3000),
  ];
  expect(rates).toEqual([0, 50, 50, 800]);
});

it('a client cannot fill the memory with its names', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  for (const words of [
    ['CLIENT', 'SETNAME'],
    ['CLIENT', 'SETINFO', 'LIB-NAME'],
    ['HELLO', '2', 'SETNAME'],
  ])
    expect(String(await client.call(...words, 'n'.repeat(1025)))).toMatch(/at most 1024 characters/);
  expect(await client.call('CLIENT', 'SETNAME', 'n'.repeat(1024))).toBe('OK');
});

it('MONITOR shortens long commands', async () => {
  const url = urlOf(await aNode());
  const [monitor, client] = [await RawClient.open(url), await RawClient.open(url)];
  await monitor.call('MONITOR');
  await client.call('SET', 'k', Buffer.alloc(100_000, 0xff), 'NX');
  const shown = `"SET" "k" "${'\\xff'.repeat(4090)}"... (100000 bytes) ... (1 more arguments)`;
  expect(String(await monitor.reply()).split('] ')[1]).toBe(shown);
});

it('only an administrator can use MONITOR, until the credentials change', async () => {
  const node = await aClosedNode();
  const client = await RawClient.open(urlOf(node));
  await client.call('AUTH', await aToken(node, 'reader', ['read:*']));
  expect(await client.call('ACL', 'WHOAMI')).toBe('reader');
  expect(await client.call('MONITOR')).toMatchObject({ message: expect.stringMatching(/^NOPERM/) });
  const admin = await aToken(node, 'operator', ['admin']);
  await client.call('AUTH', admin);
  expect(await client.call('MONITOR')).toBe('OK');
  await client.call('AUTH', await aToken(node, 'other', ['read:*']));
  const other = await RawClient.open(urlOf(node));
  await other.call('AUTH', admin);
  await other.call('GET', 'secret');
  expect(await client.call('ECHO', 'nothing else')).toBe('nothing else');
});

it('a client that connects after CONFIG RESETSTAT receives an ID of its own', async () => {
  const url = urlOf(await aNode());
  const first = await RawClient.open(url);
  await first.call('CONFIG', 'RESETSTAT');
  const second = await RawClient.open(url);
  expect([await first.call('CLIENT', 'ID'), await second.call('CLIENT', 'ID')]).toEqual([1, 2]);
  expect(await second.call('INFO', 'stats')).toContain('total_connections_received:1\r\n');
});

it('CLIENT KILL ends the clients that match all filters, and CLIENT LIST no longer shows them', async () => {
  const url = urlOf(await aNode());
  const [admin, subscriber, other] = [await RawClient.open(url), await RawClient.open(url), await RawClient.open(url)];
  const id = String(await other.call('CLIENT', 'ID'));
  await subscriber.call('SUBSCRIBE', 'news');
  expect(await admin.call('CLIENT', 'KILL', 'USER', 'nobody')).toBe(0);
  expect(await admin.call('CLIENT', 'KILL', 'LADDR', '127.0.0.1:1')).toBe(0);
  expect(await admin.call('CLIENT', 'KILL', 'TYPE', 'replica')).toBe(0);
  expect(await admin.call('CLIENT', 'LIST', 'ID', id, '12345')).toMatch(new RegExp(`^id=${id} .*\n$`));
  const closed = once(subscriber.socket, 'close');
  expect(await admin.call('CLIENT', 'KILL', 'TYPE', 'pubsub')).toBe(1);
  expect(
    String(await admin.call('CLIENT', 'LIST'))
      .trim()
      .split('\n'),
  ).toHaveLength(2);
  expect(await admin.call('CLIENT', 'LIST', 'TYPE', 'pubsub')).toBe('');
  expect(await other.call('PING')).toBe('PONG');
  subscriber.socket.end();
  await closed;
});

it('COMMAND GETKEYS finds the keys of a command', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const keysOf = (command: string): Promise<unknown> => client.call('COMMAND', 'GETKEYS', ...command.split(' '));
  expect(await keysOf('MSET a 1 b 2')).toEqual(['a', 'b']);
  expect(await keysOf('EVAL return 2 a b c')).toEqual(['a', 'b']);
  expect(await keysOf('XREADGROUP GROUP g c STREAMS s t > >')).toEqual(['s', 't']);
  expect(await keysOf('OBJECT ENCODING a')).toEqual(['a']);
  expect(await keysOf('EVAL return 0')).toEqual([]);
  expect(await keysOf('SORT a GET store STORE b')).toEqual(['a', 'b']);
  expect(await keysOf('GEORADIUS a 15 37 200 km STOREDIST b')).toEqual(['a', 'b']);
  expect(await keysOf('PING')).toEqual(new Error('ERR The command has no key arguments'));
  expect(await keysOf('GET')).toEqual(new Error('ERR Invalid number of arguments specified for command'));
  expect(await keysOf('NOTHING a')).toEqual(new Error('ERR Invalid command specified'));
});

it('the threshold of the slow log can change while the node runs', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  expect(await client.call('CONFIG', 'GET', 'slowlog-log-slower-than')).toEqual(['slowlog-log-slower-than', '10000']);
  expect(await client.call('CONFIG', 'SET', 'slowlog-log-slower-than', '-1')).toBeInstanceOf(Error);
  expect(await client.call('CONFIG', 'SET', 'slowlog-log-slower-than', '0')).toBe('OK');
  await client.call('SET', 'a', '1');
  const [[, , , command]] = (await client.call('SLOWLOG', 'GET', '1')) as [[unknown, unknown, unknown, unknown]];
  expect(command).toEqual(['set', 'a']);
});

it('XTRIM and XADD with ~ can remove all entries', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  for (const id of ['1-1', '2-1']) await client.call('XADD', 's', id, 'f', 'v');
  expect(await client.call('XTRIM', 's', 'MAXLEN', '~', '1')).toBe(0);
  expect(await client.call('XTRIM', 's', 'MAXLEN', '~', '0')).toBe(2);
});

it('INFO counts the errors that clients have received, by their code', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await client.call('SADD', 'tags', 'red');
  await client.call('GET', 'tags');
  await client.call('NOTHING');
  for (const script of [
    "return redis.call('GET', 'tags')",
    "redis.pcall('GET', 'tags')",
    "return redis.error_reply('LIMIT reached')",
    "return { err = 'a:b,c d' }",
  ])
    await client.call('EVAL', script, '0');
  expect(await client.call('INFO', 'errorstats')).toBe(
    '# Errorstats\r\nerrorstat_WRONGTYPE:count=2\r\nerrorstat_ERR:count=2\r\nerrorstat_LIMIT:count=1\r\n',
  );
  await client.call('EVAL', "local t = {}; for i = 1, 200 do t[i] = { err = 'E' .. i .. ' x' } end; return t", '0');
  const info = String(await client.call('INFO', 'all', 'stats'));
  expect(info.match(/errorstat_/g)).toHaveLength(128);
  expect(info).toContain('total_error_replies:205\r\n');
  await client.call('CONFIG', 'RESETSTAT');
  expect(await client.call('INFO', 'errorstats')).toBe('# Errorstats\r\n');
});

it('CLIENT LIST shows who waits, and has each number that redis-py reads', async () => {
  const url = urlOf(await aNode());
  const [waiting, client] = [await RawClient.open(url), await RawClient.open(url)];
  waiting.send(requestOf(['BLPOP', 'jobs', '0']));
  await vi.waitFor(async () => expect(await client.call('CLIENT', 'LIST')).toMatch(/flags=b .*cmd=blpop/));
  const line = await client.call('CLIENT', 'INFO');
  expect(line).toContain(' flags=N ');
  for (const name of 'id age idle db sub psub multi qbuf qbuf-free obl argv-mem oll omem tot-mem'.split(' '))
    expect(line).toMatch(new RegExp(`(^| )${name}=-?\\d+ `));
});
