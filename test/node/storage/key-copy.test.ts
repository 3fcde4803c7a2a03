import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run } from '../../cli/run.js';
import { aClosedNode } from '../access/credentials.js';
import { aClient, aCluster, aFolder, aNode, urlOf } from '../nodes.js';
import { aRegion } from '../partitions/region.js';
import { backupOf, countsAfter, countsOf, exportOf, post, record } from './tenants.js';

const MOVE = 'add&bounded&prefix=t/a/&to=t/b/';

async function aTenant(events = 5) {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  await record(db, 't/a/', events, 'old');
  return { node, db, backup: await backupOf(node) };
}

it.each(['at once', 'after its tombstones have gone'])('adds a deleted tenant to its new events %s', async (when) => {
  const { node, db, backup } = await aTenant();
  await db.deletePrefix('t/a/');
  if (when !== 'at once') await post(node, 'admin/compact', '{}');
  await record(db, 't/a/', 1, 'new');
  for (const _ of ['first', 'repeated']) {
    expect(await post(node, 'backup?add&bounded', backup)).not.toHaveProperty('differing');
    expect(await countsOf(db, 't/a/')).toEqual(countsAfter(6));
  }
  expect((await db.list<string>('t/a/list').values()).map((text) => text.slice(0, 3))).toEqual([
    ...Array(5).fill('old'),
    'new',
  ]);
});

it('adds nothing to keys that have only grown, and skips a window of which it cannot tell', async () => {
  const { node, db, backup } = await aTenant();
  await record(db, 't/a/', 8, 'new');
  expect(await post(node, 'backup?add&bounded', backup)).toMatchObject({ differingKeys: ['t/a/window'] });
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(13));
});

it('tells a counter that was deleted and has outgrown its backup, also of several regions', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  for (const { store } of [us, eu]) for (const key of ['deleted', 'grown']) store.increment(key, 391);
  await us.settled();
  const backup = await backupOf(us);
  us.store.delete('deleted');
  us.store.increment('deleted', 790);
  eu.store.increment('grown', 8);
  await post(eu, 'backup?add', backup);
  expect(['deleted', 'grown'].map((key) => eu.store.counter(key).value())).toEqual([1572, 790]);
});

it('does not add what an undelete has written, but does after a second deletion', async () => {
  const { node, db, backup } = await aTenant();
  await db.deletePrefix('t/a/');
  expect(await post(node, 'backup?undelete', backup)).toMatchObject({ boundedKeys: ['t/a/bounded'] });
  await record(db, 't/a/', 1, 'new');
  expect(await post(node, 'backup?add&bounded', backup)).not.toHaveProperty('differing');
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(6));
  await db.deletePrefix('t/a/');
  await record(db, 't/a/', 2, 'newer');
  await post(node, 'backup?add&bounded', backup);
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(7));
});

it('a restore with replace gives every key the content of the backup, and no default expiry', async () => {
  const node = await aNode({ ttl: { 'kept/': 3_600_000 } });
  const db = await aClient(urlOf(node));
  await record(db, 't/a/', 5, 'old');
  node.store.counter('kept/n').increment(1, { ttl: Infinity });
  const backup = await backupOf(node);
  await record(db, 't/a/', 1, 'new');
  node.store.increment('kept/n');
  expect(await post(node, 'backup?replace', backup)).toMatchObject({ refusedKeys: ['t/a/bounded'] });
  await post(node, 'backup?replace&bounded', backup);
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(5));
  expect([node.store.counter('kept/n').value(), node.store.ttl('kept/n')]).toEqual([1, Infinity]);
});

it.each([
  ['an import', false],
  ['a restore', false],
  ['an import', true],
  ['a restore', true],
])('%s moves a tenant beside its new events, once (partitions: %s)', async (way, hasPartitions) => {
  const [node] = hasPartitions ? await aRegion(['a', 'b']) : [await aNode()];
  const db = await aClient(urlOf(node));
  await record(db, 't/a/', 5, 'old');
  await record(db, 't/b/', 1, 'new');
  const [path, body] = way === 'an import' ? ['import', await exportOf(node, 't/')] : ['backup', await backupOf(node)];
  expect((await post(node, `${path}?${MOVE}&dry-run`, body)).addedKeys).toContain('t/b/counter');
  expect(await countsOf(db, 't/b/')).toEqual(countsAfter(1));
  for (const _ of ['first', 'repeated']) {
    expect(await post(node, `${path}?${MOVE}`, body)).not.toHaveProperty('differing');
    expect([await countsOf(db, 't/a/'), await countsOf(db, 't/b/')]).toEqual([countsAfter(5), countsAfter(6)]);
  }
});

it('continues an interrupted addition to large keys, and keeps the order of a list', async () => {
  const node = await aNode();
  const { store } = node;
  const numbers = Array.from({ length: 4500 }, (_, i) => i);
  for (const i of numbers) store.list('t/a/list').append(i);
  for (const i of numbers) store.map('t/a/map').increment(`${i}`, 2);
  store.list('t/b/list').append('new');
  const lines = (await exportOf(node, 't/a/')).trim().split('\n');
  for (const end of [2, lines.length - 2])
    expect(await post(node, `import?${MOVE}`, lines.slice(0, end).join('\n'))).toMatchObject({ code: 'BAD_ARGUMENT' });
  await post(node, `import?${MOVE}`, lines.join('\n'));
  expect(store.list('t/b/list').values()).toEqual([...numbers, 'new']);
  expect(store.map('t/b/map').value()).toEqual(store.map('t/a/map').value());
});

it('skips a key whose source has changed since it was added, and amounts of an export under their own name', async () => {
  const node = await aNode();
  node.store.increment('t/a/calls', 782);
  const before = await exportOf(node, 't/a/');
  await post(node, `import?${MOVE}`, before);
  node.store.increment('t/a/calls', 8);
  expect(await post(node, `import?${MOVE}`, await exportOf(node, 't/a/'))).toMatchObject({ differing: 1 });
  expect(await post(node, 'import?add', before)).toMatchObject({ differingKeys: ['t/a/calls'] });
  expect(['t/a/calls', 't/b/calls'].map((key) => node.store.counter(key).value())).toEqual([790, 782]);
});

it('copies a bounded counter that needs the rights of another region', async () => {
  const [us] = await aCluster('us', 'eu');
  const quota = us.store.bounded('t/a/quota', { max: 10 });
  await us.acquire(() => quota.increment(), { timeoutMs: 60_000 });
  quota.raiseMax(100);
  await us.acquire(() => quota.increment(89), { timeoutMs: 60_000 });
  const lines = await exportOf(us, 't/a/');
  expect(await post(us, 'import?prefix=t/a/&to=t/b/', lines)).toMatchObject({ refusedKeys: ['t/b/quota'] });
  expect(await post(us, `import?${MOVE}`, lines)).toMatchObject({ boundedKeys: ['t/b/quota'] });
  expect([us.store.bounded('t/b/quota').value(), us.store.settings('t/b/quota')?.max]).toEqual([90, 100]);
});

it('the commands list a dry run, and fail with the names of the options if they skip a key', async () => {
  const { node, db, backup } = await aTenant();
  const [file, lines] = [join(await aFolder(), 'backup'), join(await aFolder(), 'lines')];
  await Promise.all([writeFile(file, backup), writeFile(lines, await exportOf(node, 't/a/'))]);
  await db.deletePrefix('t/a/');
  await db.counter('t/a/counter').increment();
  const command = (...words: string[]) => run([...words, '--at', urlOf(node)]);
  expect((await command('restore', file, '--undelete', '--dry-run')).out).toMatch(
    /would add:\n {2}t\/a\/bounded.*would skip 1 keys.*\n {2}t\/a\/counter\n/s,
  );
  expect((await command('restore', file, '--replace', '--dry-run')).out).toMatch(
    /replace 1 keys:\n {2}t\/a\/counter\n/,
  );
  expect(await db.keys()).toEqual(['t/a/counter']);
  const skipped = { code: 1, out: expect.stringMatching(/skipped 1 keys.*t\/a\/counter\n--add.*--replace/) };
  const undeleted = await command('restore', file, '--undelete');
  expect(undeleted).toMatchObject(skipped);
  expect(undeleted.out).toMatch(/wrote 1 bounded counters, whose rights are new.*t\/a\/bounded/);
  expect(await command('import', lines)).toMatchObject(skipped);
  expect(await command('restore', file, '--add')).toMatchObject({ code: 0 });
  expect(await db.counter('t/a/counter').value()).toBe(6);
});

it('reports the refusal of a large upload as that refusal', async () => {
  const file = join(await aFolder(), 'lines');
  await writeFile(file, `no JSON\n${randomBytes(20_000_000).toString('base64').replaceAll('+/', '\n')}`);
  const [open, closed] = [await aNode(), await aClosedNode()];
  for (let i = 0; i < 3; i++) {
    expect((await run(['import', file, '--at', urlOf(open)])).err).toContain('line 1');
    expect((await run(['import', file, '--to', 'b/', '--at', urlOf(open)])).err).toContain('needs the prefix');
    expect((await run(['import', file, '--at', urlOf(closed)])).err).toContain('NOT_AUTHENTICATED');
  }
});

it('a repeated move adds nothing to a key that was emptied meanwhile, unless its prefix was deleted', async () => {
  const node = await aNode();
  const [db, calls] = [await aClient(urlOf(node)), node.store.counter('t/b/calls')];
  node.store.increment('t/a/calls', 1426);
  const lines = await exportOf(node, 't/a/');
  await post(node, `import?${MOVE}`, lines);
  calls.reset();
  expect(await post(node, `import?${MOVE}`, lines)).toMatchObject({ differingKeys: ['t/b/calls'] });
  calls.increment();
  await post(node, `import?${MOVE}`, lines);
  expect(calls.value()).toBe(1);
  calls.reset();
  await db.deletePrefix('t/b/');
  await post(node, `import?${MOVE}`, lines);
  expect(calls.value()).toBe(1426);
});

it('skips what it could take for added: a late event that equals the moved one, and a score that a copy has set', async () => {
  const node = await aNode();
  const move = async (from: string) => post(node, `import?add&prefix=${from}&to=t/b/`, await exportOf(node, from));
  node.store.increment('t/a/calls');
  for (const key of ['t/a/ranks', 't/c/ranks']) node.store.sorted(key).increment('ann', 2);
  await move('t/a/');
  await (await aClient(urlOf(node))).deletePrefix('t/a/');
  node.store.increment('t/a/calls');
  expect(await move('t/a/')).toMatchObject({ differingKeys: ['t/b/calls'] });
  expect(await move('t/c/')).toMatchObject({ differingKeys: ['t/b/ranks'] });
});

it('does not add what a plain import has brought back to a deleted prefix', async () => {
  const { node, db, backup } = await aTenant();
  const lines = await exportOf(node, 't/a/');
  await db.deletePrefix('t/a/');
  await post(node, 'import?bounded', lines);
  await post(node, 'backup?add&bounded', backup);
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(5));
});

it.each(['replace&prefix=t/a', 'add&prefix=t/a', 'prefix=t/a/&to=t/a/eu/'])('refuses %s', async (query) => {
  const node = await aNode();
  expect(await post(node, `backup?${query}`, await backupOf(node))).toMatchObject({ code: 'BAD_ARGUMENT' });
});

it.each(['import?bounded', 'import?bounded&replace'])('does not add what %s has brought back', async (path) => {
  const { node, db, backup } = await aTenant();
  const lines = await exportOf(node, 't/a/');
  await Promise.all((await db.keys()).map((key) => db.delete(key)));
  await post(node, path, lines);
  await record(db, 't/a/', 1, 'new');
  expect((await post(node, 'backup?add&bounded', backup)).differingKeys).toContain('t/a/counter');
  expect(await countsOf(db, 't/a/')).toEqual(countsAfter(6));
});

it('a repeated restore does not add the further lines of a map that an import has brought back', async () => {
  const node = await aNode();
  const map = node.store.map('t/a/counts');
  const fields = Array.from({ length: 2000 }, (_, i) => `f${10_000 + i}`);
  for (const field of fields) map.increment(field, 5);
  const [backup, lines] = [await backupOf(node), await exportOf(node, 't/a/')];
  node.store.delete('t/a/counts');
  await post(node, 'import', lines);
  for (const field of fields.slice(0, 1000)) map.delete(field);
  for (let round = 0; round < 2; round++) await post(node, 'backup?add', backup);
  expect(map.get(fields.at(-1))).toBe(5);
});

it('adds to a key that was deleted singly, if the backup is younger than the last import', async () => {
  const node = await aNode();
  await post(node, 'import', '{"key":"calls","type":"counter","value":782}');
  const backup = await backupOf(node);
  node.store.delete('calls');
  node.store.increment('calls');
  await post(node, 'backup?add', backup);
  expect(node.store.counter('calls').value()).toBe(783);
});
