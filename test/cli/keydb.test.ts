/** Imports from KeyDB. The formats are those that its rdb.cpp, cluster.cpp and expire.cpp write. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { withTrailer } from '../../src/node/frontends/redis/dump/payload.js';
import { RequestReader } from '../../src/node/frontends/redis/resp/request-reader.js';
import { RawClient } from '../node/frontends/redis/raw-client.js';
import { aFolder, aNode, urlOf } from '../node/nodes.js';
import { run } from './run.js';

const [SET, HASH] = [2, 4];
const HOUR_MS = 3_600_000;
const text = (value: string | number) => [Buffer.byteLength(`${value}`), ...Buffer.from(`${value}`)];
const property = (name: string, value: string | number) => [250, ...text(name), ...text(value)];
const TIMESTAMP = property('mvcc-tstamp', '1871234567890123456');

/** By key: the form, the encoded value, and the lifetimes of members. */
type Keys = Record<string, readonly [number, number[], Record<string, number>]>;
const LOGINS: Keys = {
  logins: [HASH, [3, ...['jörg', 'desk', 'bob', 'desk', 'cora', 'home'].flatMap(text)], { jörg: HOUR_MS }],
  plain: [SET, [1, ...text('jörg')], {}],
};
const WITH_SET: Keys = { online: [SET, [2, ...text('ann'), ...text('bob')], { ann: HOUR_MS }], ...LOGINS };

async function aDump(keys: Keys): Promise<string[]> {
  const records = Object.entries(keys).flatMap(([key, [form, value, lifetimes]]) => [
    ...TIMESTAMP,
    form,
    ...text(key),
    ...value,
    ...Object.entries(lifetimes).flatMap(([name, ms]) => [
      ...property('keydb-subexpire-key', name),
      ...property('keydb-subexpire-when', Date.now() + ms),
    ]),
  ]);
  const file = join(await aFolder(), 'dump.rdb');
  await writeFile(file, Buffer.from([...Buffer.from('REDIS0009'), 254, 0, ...records, 255, ...Buffer.alloc(8)]));
  return [file];
}

function dumpOf([form, value]: Keys[string]): Buffer {
  return withTrailer([Buffer.from([form, ...value, ...TIMESTAMP])], 9);
}

async function aServer(keys: Keys): Promise<string[]> {
  const began = Date.now();
  const bulk = (bytes: string | Buffer) => `$${bytes.length}\r\n${bytes.toString('latin1')}\r\n`;
  const names = Object.keys(keys);
  const reply = (command = '', key = '', member = ''): string => {
    const ms = keys[key]?.[2][member];
    if (command === 'info') return bulk(`db0:keys=${names.length}\r\n\r\n# KeyDB\r\nmvcc_depth:0\r\n`);
    if (command === 'scan') return `*2\r\n${bulk('0')}*${names.length}\r\n${names.map(bulk).join('')}`;
    if (command === 'dump') return bulk(dumpOf(keys[key]!));
    if (command === 'pttl') return `:${ms === undefined ? -1 : began + ms - Date.now()}\r\n`;
    if (command === 'hello') return '-NOPROTO unsupported protocol version\r\n';
    if (command === 'exists') return ':1\r\n';
    return ['ping', 'select', 'client'].includes(command) ? '+OK\r\n' : `-ERR unknown command '${command}'\r\n`;
  };
  const server = createServer((socket) => {
    const reader = new RequestReader();
    socket.on('error', () => socket.destroy());
    socket.on('data', (bytes: Buffer) => {
      for (reader.add(bytes); reader.next();) {
        const [command = '', key, member] = reader.request.all().map(String);
        socket.write(reply(command.toLowerCase(), key, member), 'latin1');
      }
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return [`redis://127.0.0.1:${(server.address() as AddressInfo).port}`, '--once'];
}

const SOURCES = [
  ['a dump', aDump],
  ['a server', aServer],
] as const;

it.each(SOURCES)('imports the expiries of fields from %s', async (_, source) => {
  const url = urlOf(await aNode());
  const result = await run(['import', ...(await source(LOGINS)), '--at', url]);
  expect(result).toMatchObject({ code: 0, err: '', out: expect.stringContaining('are equal') });
  const lives = await (await RawClient.open(url)).call('HTTL', 'logins', 'FIELDS', '2', 'jörg', 'bob');
  expect(lives).toEqual([expect.toSatisfy((seconds) => seconds > 3000 && seconds < 3700), -1]);
});

it.each(SOURCES)('names a set from %s whose members expire', async (_, source) => {
  const url = urlOf(await aNode());
  const { code, out, err } = await run(['import', ...(await source(WITH_SET)), '--at', url]);
  expect([code, out.includes('equal')]).toEqual([1, false]);
  expect(err).toMatch(/^1 keys .*\n {2}online: .*without their expiries/);
  expect(await (await RawClient.open(url)).call('SCARD', 'online')).toBe(2);
});

it('leaves out a field that has expired since the dump, also in its last key', async () => {
  const url = urlOf(await aNode());
  const [form, value] = LOGINS.logins!;
  expect((await run(['import', ...(await aDump({ logins: [form, value, { cora: -1 }] })), '--at', url])).code).toBe(0);
  expect(await (await RawClient.open(url)).call('HLEN', 'logins')).toBe(2);
});

it('restores the result of DUMP, but no other bytes after a value', async () => {
  const redis = await RawClient.open(urlOf(await aNode()));
  await redis.call('RESTORE', 'a', '0', dumpOf(LOGINS.logins!));
  await redis.call('RESTORE', 'b', '0', withTrailer([Buffer.from([0, ...text('b'), ...property('other', 1)])], 9));
  expect([await redis.call('HLEN', 'a'), await redis.call('EXISTS', 'b')]).toEqual([3, 0]);
});
