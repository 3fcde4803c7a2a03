/** Erases, restores and moves a tenant in three regions of real processes. TENANT_KEYS sets its size. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import type { Database } from '../../../src/client/index.js';
import { aServerWith, run } from '../../cli/run.js';
import { aClient, aFolder } from '../nodes.js';
import { ADDRESS, countsAfter, countsOf, filesWith, KINDS, placesOf, record } from './tenants.js';

const TYPES = Object.keys(KINDS).length;
const GROUPS = Math.ceil(Number(process.env.TENANT_KEYS ?? extent(1500, 100_000)) / TYPES);
const LONG = { timeout: 600_000 };

/** Calls `work` for each group of keys, some at a time. */
async function forGroups(work: (group: number) => Promise<unknown>): Promise<void> {
  for (let first = 0; first < GROUPS; first += 50)
    await Promise.all(Array.from({ length: Math.min(50, GROUPS - first) }, (_, i) => work(first + i)));
}

/** Counts one event after another at each client. Returns a function that stops that, and resolves with their number. */
function load(clients: readonly Database[], key: string): () => Promise<number> {
  const stopped = new AbortController();
  let count = 0;
  const loops = clients.map(async (db) => {
    for (; !stopped.signal.aborted; count++)
      await db.counter(key).increment(1, { id: crypto.randomUUID(), durable: 1 });
  });
  return async () => (stopped.abort(), await Promise.all(loops), count);
}

it(
  'erases, restores and moves a tenant of every type, under load and across kills',
  { timeout: 3_600_000 },
  async () => {
    const [files, ...folders] = [await aFolder(), await aFolder(), await aFolder(), await aFolder()];
    const urls: string[] = [];
    const start = async (i: number) => {
      const [region, listen] = [['us', 'eu', 'ap'][i], urls[i]?.slice('http://'.length) ?? '127.0.0.1:0'];
      const others = urls.filter((_, other) => other !== i).flatMap((url) => ['--join', url]);
      const names = ['--region', region, '--node', `${region}-1`, '--listen', listen, '--data', folders[i]];
      const server = await aServerWith({}, ...names, ...others);
      urls[i] = server.url;
      return server;
    };
    const servers = [await start(0), await start(1), await start(2)];
    const command = (at: number, ...words: string[]) => run([...words, '--at', urls[at]]);
    const succeed = async (at: number, ...words: string[]) => {
      const { code, out, err } = await command(at, ...words);
      expect(code, `${words[0]}: ${out}${err}`).toBe(0);
    };
    await succeed(0, 'bootstrap', '--yes');
    const clients = await Promise.all(urls.map((url) => aClient([url, urls[2]])));
    const db = clients[2];
    /** Kills the node of a command once that has begun to write, and repeats the command at another node. */
    const interrupt = async (at: number, hasBegun: () => Promise<boolean>, ...words: string[]) => {
      const first = command(at, ...words);
      await expect.poll(hasBegun, { interval: 5, ...LONG }).toBe(true);
      servers[at].child.kill('SIGKILL');
      await Promise.all([once(servers[at].child, 'exit'), first]);
      servers[at] = await start(at);
      for (const client of clients) await client.settled(LONG);
      await succeed(1 - at, ...words);
      await db.settled(LONG);
    };
    const expectTenant = (prefix: string, count: (group: number) => number) =>
      forGroups(async (group) => expect(await countsOf(db, `${prefix}${group}/`)).toEqual(countsAfter(count(group))));
    const expectErased = async (...texts: string[]) => {
      await succeed(1, 'backup', join(files, 'new'), '--force');
      expect(placesOf(await readFile(join(files, 'new')), ...texts)).toEqual([]);
      await succeed(0, 'compact');
      expect(await filesWith(folders, ...texts)).toEqual([]);
    };

    await forGroups((group) => record(clients[group % 3], `t/acme/${group}/`, 3, 'old'));
    await db.map('t/acme2/plan').assign({ seats: 5 });
    await db.counter('t/acme/live').increment(782);
    const stopOthers = load(clients, 't/other/calls');
    await clients[0].settled(LONG);
    await succeed(0, 'backup', join(files, 'night'));

    const isGone = async () => (await db.settings('t/acme/0/counter')) === undefined;
    await interrupt(0, isGone, 'delete', '--prefix', 't/acme/', '--yes');
    expect(await db.keys('t/acme/')).toEqual([]);
    await expectErased(ADDRESS, 't/acme/');

    const stopOld = load(clients, 't/acme/live');
    await forGroups(async (group) => group % 10 === 0 && record(db, `t/acme/${group}/`, 1, 'new'));
    const isRestored = async () => (await db.counter('t/acme/0/counter').value()) > 1;
    await interrupt(1, isRestored, 'restore', join(files, 'night'), '--add', '--bounded', '--prefix', 't/acme/');
    await expectTenant('t/acme/', (group) => (group % 10 === 0 ? 4 : 3));

    const before = await stopOld();
    const stopNew = load(clients, 't/newco/live');
    await record(db, 't/newco/0/', 1, 'newer');
    await clients[0].settled(LONG);
    await succeed(0, 'export', join(files, 'keys'), '--prefix', 't/acme/');
    const isMoved = async () => (await db.counter('t/newco/0/counter').value()) > 1;
    await interrupt(
      0,
      isMoved,
      'import',
      join(files, 'keys'),
      '--add',
      '--bounded',
      '--prefix',
      't/acme/',
      '--to',
      't/newco/',
    );
    await succeed(1, 'delete', '--prefix', 't/acme/', '--yes');
    await expectErased('t/acme/');

    const [after, others] = await Promise.all([stopNew(), stopOthers()]);
    await db.settled(LONG);
    await expectTenant('t/newco/', (group) => 3 + Number(group % 10 === 0) + Number(group === 0));
    expect(await db.counter('t/newco/live').value()).toBe(782 + before + after);
    expect(await db.counter('t/other/calls').value()).toBe(others);
    expect(await db.keys('t/acme')).toEqual(['t/acme2/plan']);
  },
);
