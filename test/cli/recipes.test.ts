/** The manual's recipe for the loss of all machines, with a node of this process in place of the service. */
import { expect, it, vi } from 'vitest';
import { createNode } from '../../src/node/index.js';
import { blocksOf } from '../example-code.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { run } from './run.js';

const RECIPE = blocksOf('docs/operate/backup.md', 'sh').find((code) => code.includes('service install'))!;
const COMMANDS = /^merganser ((?:restore|bootstrap|rights)[^#\n]*)/gm;
const PATIENT = { timeoutMs: 60_000 };

const balancesOf = (db) => [db.bounded('a', { min: 0 }), db.bounded('b', { min: 0, initial: 300 })];

it.each([
  [1, 'new'],
  [1, 'us'],
  [2, 'new'],
  [2, 'us'],
])('balances of %d partitions can be spent at the node %s, and after its split', async (partitions, name) => {
  const file = `${await aFolder()}/monday.backup`;
  const us = await aNode({ node: 'us', region: 'us', partitions });
  const eu = await aNode({ node: 'eu', region: 'eu', partitions, join: [urlOf(us)] });
  const [west, east] = [await aClient(urlOf(us), { durable: 1 }), await aClient(urlOf(eu), { durable: 1 })];
  await balancesOf(west)[0].increment(300);
  for (const one of [west, east].flatMap(balancesOf)) await one.decrement(10, PATIENT);
  expect(await run(['backup', file, '--at', urlOf(us)])).toMatchObject({ code: 0 });
  await Promise.all([west, east].map((db) => db.close()));
  await Promise.all([us, eu].map((node) => node.close()));

  const refused = await run(['restore', file, '--at', urlOf(await aNode({ partitions: 4 }))]);
  expect(refused.err).toContain(`--partitions ${partitions}, and then split that with --partitions 4 --repartition`);

  const options = { node: name, data: await aFolder(), listen: '127.0.0.1:0' };
  const node = await createNode({ ...options, partitions });
  atTheEnd(() => node.close());
  for (const [, line] of RECIPE.matchAll(COMMANDS)) {
    const words = line
      .trim()
      .replace(/\S+\.backup/, file)
      .split(' ');
    const consent = words[0] === 'restore' ? [] : ['--yes'];
    expect(await run([...words, ...consent, '--at', urlOf(node)])).toMatchObject({ code: 0 });
  }
  const db = await aClient(urlOf(node));
  for (const one of balancesOf(db)) await one.decrement(279, PATIENT);
  await db.close();
  await node.close();
  const split = await aNode({ ...options, partitions: 4, repartition: true });
  for (const one of balancesOf(await aClient(urlOf(split)))) {
    await one.decrement(1, PATIENT);
    expect(await one.value()).toBe(0);
  }
});

it.each([1, 2])('a recovery right after the bootstrap finds all balances of %d partitions', async (partitions) => {
  const old = await aNode({ node: 'old', partitions });
  for (let i = 0; i < 2000; i++) old.storeOf(`${i}`).bounded(`${i}`, { min: 0 }).increment(100);
  const node = await createNode({ node: 'new', listen: '127.0.0.1:0', partitions });
  atTheEnd(() => node.close());
  await node.restore(old.backup());
  node.bootstrap();
  await (await fetch(`${urlOf(node).replace('ws', 'http')}/v1/admin/recover`, { method: 'POST' })).text();
  const db = await aClient(urlOf(node));
  for (const key of ['0', '1999']) await db.bounded(key, { min: 0 }).decrement(100, PATIENT);
  await expect.poll(() => node.status().problems.join()).not.toContain('frozen');
});

it('a recovery fails, and a list says so, if the search for frozen rights has timed out', async () => {
  const node = await aNode();
  const { engine, waits } = node.parts;
  const waitUntil = waits.waitUntil.bind(waits);
  vi.spyOn(waits, 'waitUntil').mockImplementation((attempt) => waitUntil(attempt, 1));
  vi.spyOn(engine.rights, 'trackExamination').mockReturnValue(() => false);
  expect((await run(['rights', '--at', urlOf(node)])).out).toContain('repeat the command');
  const { code, err } = await run(['rights', '--recover', '--yes', '--at', urlOf(node)]);
  expect([code, err]).toEqual([1, expect.stringContaining('repeat the command')]);
});
