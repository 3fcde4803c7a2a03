/** `merganser import` from real servers, Redis 8.8 and Valkey 9, and from their dumps. */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFile, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { describe, expect, it, vi } from 'vitest';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { COMMAND, following, run } from './run.js';

const EQUAL = { code: 0, out: expect.stringContaining('are equal') as string, err: '' };
const LATER = 4_000_000_000_000;

async function freePort(): Promise<number> {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address() as AddressInfo;
  await once(probe.close(), 'close');
  return port;
}

function clientOf(port: number): Redis {
  const client = new Redis(port, '127.0.0.1').on('error', () => undefined);
  atTheEnd(() => client.disconnect());
  return client;
}

async function aSource(
  program: string,
  ...args: string[]
): Promise<{ source: Redis; port: number; url: string; dump: string }> {
  const [port, folder] = [await freePort(), await mkdtemp(join(tmpdir(), 'redis-'))];
  atTheEnd(() => rm(folder, { recursive: true, maxRetries: 5 }));
  const child = spawn(program, ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', folder, ...args], {
    stdio: 'ignore',
  });
  atTheEnd(() => void child.kill('SIGKILL'));
  return { source: clientOf(port), port, url: `redis://127.0.0.1:${port}`, dump: join(folder, 'dump.rdb') };
}

async function aTarget(): Promise<{ target: Redis; at: string[] }> {
  const url = urlOf(await aNode());
  return { target: clientOf(Number(new URL(url).port)), at: ['--at', url] };
}

function send(server: Redis, lines: readonly string[]): Promise<unknown[]> {
  return Promise.all(lines.map((line) => server.call(...(line.split(' ') as [string]))));
}

const MANY = Array.from({ length: 2400 }, (_, i) => i).join(' ');
const WRITES = [
  'SET text a EX 1000',
  `RPUSH list ${MANY}`,
  `SADD set ${MANY}`,
  `ZADD sorted inf top 0.1 low ${MANY}`,
  'PFADD seen a b',
  'PFADD unseen',
  'HSET small a 1 b 2',
  `HSET large ${MANY}`,
  'GEOADD places 13.4 52.5 berlin',
  ...Array.from({ length: 1100 }, (_, i) => `XADD events 1-${i} z 1 7 2`),
  'XGROUP CREATE events g 0',
  'XREADGROUP GROUP g ann COUNT 4 STREAMS events >',
  'XDEL events 1-3',
  'XGROUP CREATE events late $',
  'XGROUP CREATE empty g $ MKSTREAM',
  ...['a', 'b', 'c'].map((key) => `SET ${key} ${randomBytes(300_000).toString('hex')}`),
];
const ONLY_REDIS = ['XADD events IDMP p 1 * n 1', 'XNACK events g FATAL IDS 1 1-1'];
const READS = [
  'GET text',
  'LRANGE list 0 -1',
  'SCARD set',
  'ZRANGE sorted 0 -1',
  'PFCOUNT seen',
  'PFCOUNT unseen',
  'HLEN large',
  'STRLEN c',
  'XRANGE events - +',
  'XAUTOCLAIM events g bob 0 0 JUSTID',
  'XREADGROUP GROUP g ann COUNT 1 STREAMS events >',
];

describe.each(['redis-server', 'valkey-server'])('from %s', (program) => {
  describe.each(['DUMP', 'ordinary commands', 'dump.rdb'])('by %s', (way) => {
    async function answersAfter(writes: readonly string[], reads: readonly string[]): Promise<unknown[][]> {
      const { source, url, dump } = await aSource(program, ...(way === 'DUMP' ? [] : ['--rename-command', 'DUMP', '']));
      const { target, at } = await aTarget();
      await send(source, [...writes, 'SELECT 3', 'SET third 3', 'SELECT 0', 'SAVE']);
      expect(await run(['import', ...(way === 'dump.rdb' ? [dump] : [url, '--once']), ...at])).toEqual(EQUAL);
      return Promise.all([target, source].map((server) => send(server, [...reads, 'SELECT 3', 'KEYS *'])));
    }

    it('all types arrive', async () => {
      const [copy, original] = await answersAfter(
        [...WRITES, ...(program === 'redis-server' ? ONLY_REDIS : [])],
        READS,
      );
      expect(copy).toEqual(original);
    });

    it('fields keep their expiries', async () => {
      const keys = ['small', 'large'];
      const expiries = keys.flatMap((key) => [0, 2].map((n) => `HPEXPIREAT ${key} ${LATER + n} FIELDS 1 ${n}`));
      const reads = keys.map((key) => `HPEXPIRETIME ${key} FIELDS 3 0 2 4`);
      const [copy, original] = await answersAfter(['HSET small 0 a 2 b 4 c', `HSET large ${MANY}`, ...expiries], reads);
      expect(copy).toEqual(original);
    });
  });

  it('RESTORE keeps the expiries of fields', async () => {
    const [{ source }, { target }] = [await aSource(program), await aTarget()];
    await send(source, ['HSET h a 1 b 2', `HPEXPIREAT h ${LATER} FIELDS 1 a`]);
    await target.restore('h', 0, await source.dumpBuffer('h'));
    expect(await send(target, ['HPEXPIRETIME h FIELDS 2 a b'])).toEqual([[LATER, -1]]);
  });

  it('no part of an append-only log is taken for the whole', async () => {
    const [{ source, dump }, { target, at }] = [await aSource(program, '--appendonly', 'yes'), await aTarget()];
    await source.set('a', 1);
    const folder = join(dirname(dump), 'appendonlydir');
    const parts = (await readdir(folder)).sort().map((name) => join(folder, name));
    await copyFile(parts[0] as string, dump);
    expect(parts).toHaveLength(3);
    for (const file of [...parts, dump])
      expect(await run(['import', file, ...at])).toMatchObject({
        code: 1,
        err: expect.stringMatching(/append-only log.* run SAVE/) as string,
      });
    expect(await target.dbsize()).toBe(0);
  });

  it('the output of redis-cli --rdb is read from a pipe', async () => {
    const { source, port } = await aSource(program, '--repl-diskless-sync-delay', '0');
    const { target, at } = await aTarget();
    const long = randomBytes(300_000).toString('hex');
    await source.set('a', long);
    const line = `redis-cli -p ${port} --rdb - | "$@"`;
    const args = ['-c', line, 'sh', process.execPath, COMMAND, 'import', '-', ...at];
    expect((await promisify(execFile)('sh', args)).stdout).toMatch(/wrote after 20.*\n.*are equal/);
    expect((await target.get('a')) === long).toBe(true);
  });

  it('changes are followed without CONFIG, and those without a notification are found at the end', async () => {
    const { source, url } = await aSource(program, '--notify-keyspace-events', 'KA', '--rename-command', 'CONFIG', '');
    const { target, at } = await aTarget();
    await source.mset('session', 1, 'flushed', 1);
    const stop = await following([url, ...at]);
    await source.expire('session', 0);
    await vi.waitFor(async () => expect(await target.keys('*')).toEqual(['flushed']));
    await send(source, ['FLUSHALL', 'SET late 1']);
    expect([(await stop()).code, await target.keys('*')]).toEqual([0, ['late']]);
  });
});

it('Redis restores the expiries of fields from the DUMP of a node', async () => {
  const [{ source: redis }, { target: node }] = [await aSource('redis-server'), await aTarget()];
  await send(node, ['HSET h a 1 b 2 c 3', `HPEXPIREAT h ${LATER} FIELDS 1 a`, 'HPEXPIREAT h 3000000000000 FIELDS 1 c']);
  for (const server of [redis, node]) {
    await server.restore('copy', 0, await node.dumpBuffer('h'));
    expect(await send(server, ['HPEXPIRETIME copy FIELDS 3 a b c', 'HGET copy c'])).toEqual([[LATER, -1, 3e12], '3']);
  }
});

it('a cluster that announces no hosts keeps its databases', async () => {
  const settings = `--cluster-enabled yes --cluster-port ${await freePort()} --cluster-databases 4`.split(' ');
  const { source, url } = await aSource(
    'valkey-server',
    ...settings,
    '--cluster-preferred-endpoint-type',
    'unknown-endpoint',
  );
  const { target, at } = await aTarget();
  await send(source, ['CLUSTER ADDSLOTSRANGE 0 16383']);
  await vi.waitFor(() => send(source, ['SELECT 0', 'SET zero 0', 'SELECT 1', 'SET one 1']));
  expect(await run(['import', url, '--once', ...at])).toEqual(EQUAL);
  expect(await send(target, ['KEYS *', 'SELECT 1', 'KEYS *'])).toEqual([['zero'], 'OK', ['one']]);
});

it('a damaged dump changes nothing, and an intact one names the keys that it leaves out', async () => {
  const { source, dump } = await aSource('redis-server');
  const { target, at } = await aTarget();
  await send(source, [
    'MSET a apple b 2',
    'ARSET array 0 x 1 1.5 a-longer-text',
    'VADD vectors VALUES 2 1 2 v',
    'SAVE',
  ]);
  const bytes = await readFile(dump, 'latin1');
  for (const damaged of [bytes.slice(0, -12), bytes.replace('apple', 'ample')]) {
    await writeFile(`${dump}2`, damaged, 'latin1');
    expect((await run(['import', `${dump}2`, ...at])).err).toMatch(/incomplete|checksum/);
  }
  expect(await send(target, ['DBSIZE', 'SET b mine'])).toEqual([0, 'OK']);
  const { code, err } = await run(['import', dump, ...at]);
  expect(err).toContain('3 keys were not copied');
  expect([code, await target.mget('a', 'b')]).toEqual([1, ['apple', 'mine']]);
});

it('TLS names the server', async () => {
  const { source, port, dump } = await aSource('redis-server');
  await source.set('a', 1);
  const [key, cert] = [`${dump}.key`, `${dump}.pem`];
  const request = 'req -x509 -newkey ed25519 -nodes -subj /CN=localhost'.split(' ');
  execFileSync('openssl', [...request, '-keyout', key, '-out', cert], { stdio: 'ignore' });
  const proxy = createTlsServer({ key: await readFile(key), cert: await readFile(cert) }, (socket) => {
    if (Reflect.get(socket, 'servername') === 'localhost')
      pipeline(socket, connect(port, '127.0.0.1'), socket, () => undefined);
    else socket.destroy();
  }).listen(0, '127.0.0.1');
  atTheEnd(() => void proxy.close());
  await once(proxy, 'listening');
  const { port: tlsPort } = proxy.address() as AddressInfo;
  for (const url of [`rediss://localhost:${tlsPort}`, `rediss://127.0.0.1:${tlsPort}?servername=localhost`])
    expect(await run(['import', url, '--once', ...(await aTarget()).at], { NODE_EXTRA_CA_CERTS: cert })).toEqual(EQUAL);
});
