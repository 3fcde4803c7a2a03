import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { run } from '../../cli/run.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aClient, aCluster, aFolder, aNode, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aRegion } from '../partitions/region.js';
import { ADDRESS, countsAfter, countsOf, filesWith, KINDS, post, record } from './tenants.js';

const TYPES = Object.keys(KINDS).length;

it('deletes the keys of every type under a prefix, and no others', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  for (const prefix of ['t/acme/', 't/acme2/']) await record(db, prefix, 2, 'a');
  await Promise.all([db.presence('t/acme/agents').join('ann'), db.gauge('t/acme/open').set(1)]);
  expect(await db.deletePrefix('t/acme/', { dryRun: true })).toEqual({ deleted: TYPES + 2, shared: 0 });
  expect(await db.deletePrefix('t/acme/')).toEqual({ deleted: TYPES + 1, shared: 1 });
  expect(await db.keys('t/acme/')).toEqual(['t/acme/open']);
  expect(await countsOf(db, 't/acme2/')).toEqual(countsAfter(2));
});

it.each(['t/acme', '', 't/acme/*', 't/*/'])('refuses the prefix "%s"', async (prefix) => {
  const node = await aNode();
  node.store.increment('t/acme2/calls');
  await expect((await aClient(urlOf(node))).deletePrefix(prefix)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  expect((await fetch(`${urlOf(node)}/v1/keys?prefix=${prefix}`, { method: 'DELETE' })).status).toBe(400);
  expect(node.store.size).toBe(1);
});

it('catches up with the other regions first', async () => {
  withoutFailureDetection();
  const [us, eu] = await aCluster('us', 'eu');
  await Promise.all([us.ready(), eu.ready()]);
  const db = await aClient(urlOf(us));
  const release = holdMessages(us.parts.driver);
  eu.store.increment('t/acme/calls');
  const deleting = db.deletePrefix('t/acme/');
  await expect.poll(() => us.parts.waits.hasPending).toBe(true);
  release();
  expect(await deleting).toMatchObject({ deleted: 1 });
  await expect.poll(() => eu.store.keys()).toEqual([]);
});

it('deletes what it can while a region is down, names that region, and fails', async () => {
  const us = await aNode({ region: 'us', node: 'us-1' });
  const eu = await aNode({ region: 'eu', node: 'eu-1', join: [urlOf(us)], data: await aFolder() });
  await eu.ready();
  const db = await aClient(urlOf(us));
  await record(db, 't/acme/', 1, 'a');
  await eu.close();
  await expect.poll(() => us.parts.engine.replica.cluster.absent()).toEqual(['eu-1']);
  const { code, err } = await run(['delete', '--prefix', 't/acme/', '--yes', '--at', urlOf(us)]);
  expect([code, err]).toEqual([
    1,
    expect.stringMatching(`after ${TYPES - 1} keys: eu could not be reached.*1 bounded`),
  ]);
  expect(await db.keys('t/')).toEqual(['t/acme/bounded']);
  await expect(db.deletePrefix('t/acme/')).rejects.toMatchObject({ code: 'MEMBER_DOWN' });
});

it('reaches every partition, through the SDK and the command, which asks first', async () => {
  const [node] = await aRegion(['a', 'b']);
  const db = await aClient(urlOf(node));
  const write = (prefix: string, length: number) =>
    Promise.all(Array.from({ length }, (_, i) => db.counter(prefix + i).increment()));
  await Promise.all([write('t/a/', 8000), write('t/b/', 50), write('t/c/', 1)]);
  expect(await db.deletePrefix('t/b/')).toMatchObject({ deleted: 50 });
  const command = ['delete', '--prefix', 't/a/', '--at', urlOf(node)];
  expect(await run(command)).toMatchObject({ err: expect.stringMatching(/8000 keys begin with.*--yes/) });
  expect(await run([...command, '--yes'])).toMatchObject({ code: 0, out: 'deleted 8000 keys\n' });
  expect(await db.keys()).toEqual(['t/c/0']);
});

it.each([1, 6])('deletes the backed documents that are not cached, in %i partitions', async (partitions) => {
  const [bucket, data] = [await aFolder(), await aFolder()];
  await mkdir(join(bucket, 'docs'));
  const node = await aNode({ objects: [`${pathToFileURL(bucket).href}/docs`], data, partitions });
  const db = await aClient(urlOf(node));
  for (const id of ['acme', 'acme2'])
    for (let i = 0; i < 20; i++) {
      const users = db.collection('users', { backing: 'docs' });
      await users.set(`${id}:${i}`, { mail: id === 'acme' ? ADDRESS : 'other' }, i < 15 ? { ttl: 1500 } : {});
      await users.save(`${id}:${i}`);
    }
  await expect.poll(() => db.keys('users:')).toHaveLength(10);
  expect(await db.deletePrefix('users:acme:', { dryRun: true })).toMatchObject({ deleted: 20 });
  expect(await db.deletePrefix('users:acme:')).toMatchObject({ deleted: 20 });
  expect(await filesWith([bucket], ADDRESS)).toEqual([]);
  expect(await db.collection('users').get('acme:0')).toBeUndefined();
  expect(await db.collection('users').get('acme2:0')).toEqual({ mail: 'other' });
  expect(await post(node, 'admin/compact', '{}')).toEqual({ waiting: [] });
  expect(await filesWith([data], ADDRESS, 'acme:1', 'acme%3A1')).toEqual([]);
});

it('the command says that a key does not exist, and points to --prefix', async () => {
  const node = await aNode();
  node.store.increment('t/acme/calls');
  const remove = (name: string) => run(['delete', name, '--at', urlOf(node)]);
  for (const name of ['t/acme/', 't/acme/*'])
    expect(await remove(name)).toMatchObject({ code: 1, err: expect.stringContaining('delete --prefix t/acme/') });
  expect(await remove('t/acme/calls')).toMatchObject({ code: 0, out: 'ok\n' });
  expect(await remove('t/acme/calls')).toMatchObject({ code: 0, out: 'there is no key "t/acme/calls"\n' });
});

it('needs the permission to delete all keys of the prefix, and the refusal of a ttl names the alternatives', async () => {
  const node = await aClosedNode();
  const token = await aToken(node, 'ingest', ['write:t/*', 'delete:t/own/*']);
  const db = await aClient(urlOf(node), { token });
  await db.counter('t/own/calls').increment();
  const headers = { authorization: `Bearer ${token}` };
  expect((await fetch(`${urlOf(node)}/v1/keys?prefix=t/`, { method: 'DELETE', headers })).status).toBe(403);
  await expect(db.deletePrefix('t/')).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  expect(await db.deletePrefix('t/own/')).toMatchObject({ deleted: 1 });
  await expect(db.counter('t/a/calls').increment(1, { ttl: 1000 })).rejects.toThrow(/--ttl PREFIX.*collection's ttl/);
});
