/** Users' files and settings, as they are saved and typed. */
import { gzipSync } from 'node:zlib';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { collectSettings, readSettings, warningsAbout } from '../../src/cli/settings/settings.js';
import { connect } from '../../src/client/index.js';
import { aClosedNode, aToken, SECRET } from '../node/access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { COMMAND, run } from './run.js';

async function aFile(content: string | Buffer): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'input-'));
  atTheEnd(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'file'), content);
  return join(folder, 'file');
}

const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, 'utf16le');

it('records go into a collection and out again', async () => {
  const node = await aClosedNode();
  const people = node.store.collection('people', { ttl: '1h' });
  const command = (...words: string[]): ReturnType<typeof run> =>
    run([...words, '--collection', 'people', '--at', urlOf(node)], { MERGANSER_SECRET: SECRET });
  const file = await aFile(utf16('id;note;age\r\n01;=1+1;7\r\n'));
  expect((await command('import', file, '--dry-run')).out).toContain('would create 1 records');
  expect(people.get('01')).toBeUndefined();
  expect(await command('import', file)).toEqual({
    code: 0,
    out: '1 records imported\ncolumns: id (text), note (text), age (number)\n',
    err: '',
  });
  expect(node.store.ttl('people:01')).toBeLessThanOrEqual(3_601_000);
  people.set('2', { tags: ['a'] });
  expect((await command('export')).out).toBe('{"id":"01","age":7,"note":"=1+1"}\n{"id":"2","tags":["a"]}\n');
  expect((await command('export', '--format', 'CSV')).out).toBe(
    `\uFEFFid,note,age,tags\r\n01,'=1+1,7,\r\n2,,,"[""a""]"\r\n`,
  );
  expect((await command('import', await aFile(`id\n\n${'x'.repeat(270_000)}`))).err).toContain('KEY_TOO_LONG line 3:');
});

it('a compressed table without ids is imported, and found by its dotted columns', async () => {
  const node = await aNode();
  const command = (...words: string[]) => run([...words, '--at', urlOf(node)]);
  const rows = Array.from({ length: 10_100 }, (_, i) => `${i},0${i % 2}\n`);
  const file = await aFile(gzipSync(`Trunk.Width,No.\n${rows.join('')}`));
  const { out, err } = await command('import', file, '--collection', 'trees', '--type', 'No.=number');
  expect(out).toBe('10100 records imported\ncolumns: Trunk.Width (number), No. (number)\n');
  expect(err).toContain('the ids are generated');
  const find = ['find', 'trees', 'Trunk.Width:lt=10', 'No.=1', '--count'];
  const { err: refusal } = await command(...find);
  expect(refusal).not.toMatch(/scan: true|buildIndexes/);
  expect(refusal).toMatch(/with "New index" on the page Collections of the console, or allow the query with --scan/);
  expect((await command(...find, '--scan')).out).toBe('5\n');
  const problem = await (await fetch(`${urlOf(node)}/v1/collections/trees?Trunk.Width=1`)).json();
  expect(problem).toMatchObject({
    detail: expect.stringMatching(/Width. with PUT \?policy, or allow the query with the parameter scan$/),
  });
});

it.each([
  [['prompt'], 'set a ë\r\n'],
  [['set', 'a', '-'], 'ë'],
  [['import', '-'], '{"key":"a","type":"register","value":"ë"}\r\n'],
])('%j reads UTF-16 from standard input', async (words, text) => {
  const node = await aNode();
  const child = execFile(process.execPath, [COMMAND, ...words, '--at', urlOf(node), '--timeout', '1 min']);
  child.stdin?.end(utf16(text));
  await once(child, 'close');
  expect(node.store.register('a').get()).toBe('ë');
});

it('settings take usual units, any letter case and UTF-16', async () => {
  const config = await aFile(utf16('max-memory = "2Gi"\r\ndrop-after = "1h30m"\r\n'));
  expect(readSettings({ config, logLevel: 'WARN' }, { MERGANSER_INSECURE: 'True' })).toMatchObject({
    logLevel: 'warn',
    node: { maxMemory: 2 ** 31, dropAfterMs: 5_400_000, insecure: true },
  });
});

it('a comment in another encoding is ignored', async () => {
  const config = await aFile(Buffer.from('region = "ch" # Zürich', 'latin1'));
  expect(readSettings({ config }, {}).node.region).toBe('ch');
});

it('unknown variables and bare seconds get a warning, and the variables of Kubernetes none', () => {
  const env = {
    MERGANSER_DATA_DIR: 'kept',
    MERGANSER_REDIS_PORT: 'tcp://10.0.0.1:6379',
    MERGANSER_PORT_7400_TCP_ADDR: '10.0.0.1',
    MERGANSER_SERVICE_PORT_HTTP: '7400',
  };
  expect(readSettings({}, env).node.redisPort).toBeUndefined();
  expect(warningsAbout(collectSettings({ stopTimeout: '60', flush: '5', grace: '60ms' }, env), env)).toEqual([
    'MERGANSER_DATA_DIR is no setting, and is ignored; did you mean MERGANSER_DATA?',
    '--stop-timeout: 60 means 60 milliseconds; write 60s for seconds, or 60ms',
  ]);
});

it('ttl takes units in every API', async () => {
  const ttl = '1h30m';
  const node = await aNode({ ttl: { default: ttl } });
  const db = await connect(urlOf(node));
  atTheEnd(() => db.close());
  const send = (method: string, path: string, body: unknown): Promise<Response> =>
    fetch(`${urlOf(node)}/v1/${path}`, { method, body: JSON.stringify(body) });
  for (const key of ['default', 'a', 'b']) node.store.register(key).set(1);
  await db.expire('a', ttl);
  await send('POST', 'keys/b', { expire: ttl });
  await db.register('c').set(1, { ttl });
  await send('PUT', `registers/d?ttl=${ttl}`, 1);
  await db.collection('e', { ttl }).set('1', { n: 1 });
  await send('PUT', 'collections/f?policy', { ttl });
  node.store.collection('f').set('1', { n: 1 });
  node.store.counter('g').increment(1, { ttl });
  for (const key of ['default', 'a', 'b', 'c', 'd', 'e:1', 'f:1', 'g'])
    expect(node.store.ttl(key)).toBeCloseTo(5_400_000, -6);
});

it('--at keeps the path of a proxy', async () => {
  const node = await aClosedNode();
  const proxy = createServer(({ url = '', headers }, response) => {
    if (!url.startsWith('/db/')) response.writeHead(404).end();
    else request(urlOf(node) + url.slice(3), { headers }, (answer) => answer.pipe(response)).end();
  }).listen(0, '127.0.0.1');
  atTheEnd(() => void proxy.close());
  await once(proxy, 'listening');
  const at = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/db`;
  const { out } = await run(['status', '--at', at], { MERGANSER_TOKEN: await aToken(node, 'ops', ['monitor']) });
  expect(out).toContain(node.name);
});
