import { randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { DelayedLink, type MerganserNode, type NodeOptions } from '../../../src/node/index.js';
import { BackedCollections } from '../../../src/objects/documents/backed-collections.js';
import type { Objects } from '../../../src/objects/objects.js';
import { Records } from '../../../src/objects/records/records.js';
import { Collection } from '../../../src/store/features/collections/collection.js';
import { engineOf } from '../../../src/store/engine.js';
import { run } from '../../cli/run.js';
import { never, plain, testFolder } from '../../objects/an-object-store.js';
import { type S3Server, startS3InNewFolder } from '../../objects/minio.js';
import { holdNext, type Proxy, startProxy } from '../../objects/proxy.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aClient, aNode, urlOf } from '../nodes.js';

let server: S3Server;
let proxy: Proxy;
let backing: string;
let objects: string[];

beforeAll(async () => {
  server = await startS3InNewFolder();
  return () => server.stop();
});
beforeEach(async () => {
  backing = `test-${randomUUID()}`;
  await server.client.send(new CreateBucketCommand({ Bucket: backing }));
  proxy = await startProxy(server.endpoint);
  onTestFinished(() => proxy.stop());
  objects = [`s3://${backing}?endpoint=${proxy.endpoint}`];
});

async function aBackedNode(options: NodeOptions = {}): Promise<MerganserNode> {
  const node = await aNode({ objects, ...options });
  node.store.collection('calls', { backing });
  return node;
}

/** @param hasDisks whether each node accepts objects without the other */
async function twoRegions(hasDisks = false): Promise<{ us: MerganserNode; eu: MerganserNode; link: DelayedLink }> {
  const link = new DelayedLink({ oneWayMs: 0 });
  onTestFinished(() => link.close());
  const disk = async (): Promise<NodeOptions> => (hasDisks ? { data: await testFolder(), copies: 1 } : {});
  const us = await aBackedNode({ region: 'us', ...(await disk()) });
  const eu = await aBackedNode({ region: 'eu', advertise: [], join: [await link.urlTo(us.url)], ...(await disk()) });
  await eu.waitFor(us.store.token());
  return { us, eu, link };
}

/** Resolves once each node has the writes of the other. */
async function meet(a: MerganserNode, b: MerganserNode): Promise<void> {
  await Promise.all([a.waitFor(b.store.token()), b.waitFor(a.store.token())]);
}

/** The texts of all objects in S3, by key. */
async function stored(): Promise<Record<string, string>> {
  const { Contents = [] } = await server.client.send(new ListObjectsV2Command({ Bucket: backing }));
  const texts: Record<string, string> = {};
  for (const { Key = '' } of Contents) {
    const { Body } = await server.client.send(new GetObjectCommand({ Bucket: backing, Key }));
    texts[Key] = await Body!.transformToString();
  }
  return texts;
}

function storeElsewhere(Key: string, Body: string): Promise<unknown> {
  return server.client.send(new PutObjectCommand({ Bucket: backing, Key, Body }));
}

/** Runs the background work of nodes, without its pauses, until S3 has these objects and nothing waits. */
function reaches(nodes: readonly MerganserNode[], expected: Record<string, string>): Promise<void> {
  return vi.waitFor(
    async () => {
      for (const node of nodes) await (node.objects as Objects).hastenUploads();
      expect(nodes.map((node) => node.status().objects.uploads[backing]?.waiting)).toEqual(nodes.map(() => 0));
      expect(await stored()).toEqual(expected);
    },
    { timeout: 60_000, interval: 10 },
  );
}

describe('a collection with a backing store', () => {
  it('saves changes and deletions in the background, also those from before its policy', async () => {
    const node = await aNode({ objects });
    const calls = node.store.collection('calls');
    calls.set('web/1', { state: 'up' });
    node.store.collection('other').set('a', { n: 1 });
    calls.configure({ backing });
    await reaches([node], { 'calls/web%2F1.json': '{"state":"up"}' });
    calls.delete('web/1');
    node.store.map('calls:c2').increment('tries');
    node.store.register('calls:last').set('c2');
    await reaches([node], { 'calls/c2.json': '{"tries":1}', 'calls/last.json': '"c2"' });
    expect(node.status().problems.join()).not.toContain('BACKING_STORE_FAILED');
  });

  it('is dumped, and loaded into a new cluster', async () => {
    const [first, second] = [await aBackedNode(), await aBackedNode()];
    first.store.collection('calls').set('..', { audio: new Uint8Array([1]), legs: [{ seconds: 3 }] });
    first.store.register('calls:value').set({ a: 1 });
    await first.backing('calls').save();
    await storeElsewhere('calls/notes.txt', 'no document');
    expect(await second.backing('calls').load()).toBe(2);
    const { store } = second;
    expect(store.collection('calls').get('..')).toEqual({ audio: new Uint8Array([1]), legs: [{ seconds: 3 }] });
    expect(store.register('calls:value').get()).toEqual({ a: 1 });
  });

  it('loads duplicates of a unique index, as a merge does', async () => {
    const node = await aBackedNode();
    const calls = node.store.collection('calls', { unique: ['n'] });
    for (const id of ['a', 'b']) await storeElsewhere(`calls/${id}.json`, '{"n":1}');
    expect([await node.backing('calls').load(), calls.count({ n: 1 })]).toEqual([2, 2]);
  });

  it('loads what another program has written or deleted, and refuses what is no JSON', async () => {
    const node = await aBackedNode();
    const calls = node.backing('calls');
    await storeElsewhere('calls/a.json', '{ "state": "up", "at": 1 }');
    expect(await calls.fresh('a')).toEqual({ state: 'up', at: 1 });
    await storeElsewhere('calls/a.json', '{ "state": "held" }');
    expect(await calls.fresh('a')).toEqual({ state: 'held' });
    await reaches([node], { 'calls/a.json': '{ "state": "held" }' });
    await storeElsewhere('calls/a.json', '{ "state": ');
    await expect(calls.fresh('a')).rejects.toMatchObject({ code: 'BAD_VALUE' });
    await server.client.send(new DeleteObjectCommand({ Bucket: backing, Key: 'calls/a.json' }));
    expect([await calls.fresh('a'), node.store.collection('calls').get('a')]).toEqual([undefined, undefined]);
  });

  it('loads nothing over a change that S3 lacks, or lacked when it answered', async () => {
    const node = await aBackedNode();
    const calls = node.store.collection('calls');
    await storeElsewhere('calls/a.json', '{"n":1}');
    const holding = holdNext(proxy, 'GET');
    const early = node.backing('calls').fresh('a');
    const resume = await holding;
    calls.set('a', { n: 2 });
    await node.backing('calls').save('a');
    resume();
    expect(await early).toEqual({ n: 2 });
    proxy.refusesWrites = true;
    calls.delete('a');
    expect(await node.backing('calls').fresh('a')).toBeUndefined();
    await expect(node.backing('calls').save('a')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    expect(await node.backing('calls').fresh('a')).toBeUndefined();
    proxy.refusesWrites = false;
    await reaches([node], {});
  });

  it('never reads a large document in one step to save it, or to answer a client', async () => {
    const node = await aBackedNode();
    const fields = Object.fromEntries(Array.from({ length: 10_001 }, (_, i) => [`n${10_000 + i}`, i]));
    const get = vi.spyOn(Collection.prototype, 'get');
    onTestFinished(() => get.mockRestore());
    for (const [name, value] of Object.entries(fields)) node.store.map('calls:a').set(name, value);
    await reaches([node], { 'calls/a.json': JSON.stringify(fields) });
    node.store.expire('calls:a', 3_600_000);
    await reaches([node], { 'calls/a.json': JSON.stringify(fields) });
    expect(await (await aClient(urlOf(node))).collection('calls').fresh('a')).toEqual(fields);
    expect(await (await fetch(`${urlOf(node)}/v1/backing/calls/a`)).json()).toEqual(fields);
    expect(get.mock.calls).toEqual([]);
  });

  it('loads nothing over a large document that changes while it is compared', async () => {
    const node = await aBackedNode();
    const text = 'x'.repeat(100_000);
    node.store.collection('calls').set('a', { text });
    await reaches([node], { 'calls/a.json': JSON.stringify({ text }) });
    await storeElsewhere('calls/a.json', '{"n":1}');
    const holding = holdNext(proxy, 'GET');
    const loading = node.backing('calls').fresh('a');
    const resume = await holding;
    const read = vi.spyOn(Collection.prototype, 'getInSteps').mockImplementationOnce(() => {
      node.store.map('calls:a').set('n', 2);
      return { text };
    });
    onTestFinished(() => read.mockRestore());
    resume();
    expect(await loading).toEqual({ n: 2, text });
    await reaches([node], { 'calls/a.json': JSON.stringify({ n: 2, text }) });
    await storeElsewhere('calls/a.json', '{"n":3}');
    expect(await node.backing('calls').fresh('a')).toEqual({ n: 3 });
  });

  it.each(['on request', 'in the background'])('saves a large document %s that expires meanwhile', async (when) => {
    const node = await aBackedNode();
    const text = 'x'.repeat(100_000);
    onTestFinished(() => void vi.restoreAllMocks());
    node.store.collection('calls').set('a', { text }, { ttl: 3_600_000 });
    vi.spyOn(Collection.prototype, 'getInSteps').mockImplementationOnce(() => {
      vi.spyOn(engineOf(node.store).replica.expiryIndex.clock, 'now').mockReturnValue(Date.now() + 7_200_000);
      return { text };
    });
    if (when === 'on request') await node.backing('calls').save('a');
    else await reaches([node], { 'calls/a.json': JSON.stringify({ text }) });
    expect([node.store.type('calls:a'), Object.keys(await stored())]).toEqual([undefined, ['calls/a.json']]);
  });

  it('leaves an expired document in S3, from where it can be loaded', async () => {
    const node = await aBackedNode();
    const calls = node.store.collection('calls');
    calls.set('a', { n: 1 });
    await reaches([node], { 'calls/a.json': '{"n":1}' });
    node.store.expire('calls:a', 3_600_000);
    await reaches([node], { 'calls/a.json': '{"n":1}' });
    // A document can expire before it is saved.
    for (let ttl = 50; !('calls/b.json' in (await stored())); ttl *= 2) {
      calls.set('b', { n: 2 }, { ttl });
      await node.backing('calls').save('b');
    }
    await vi.waitFor(() => expect(calls.get('b')).toBeUndefined());
    calls.delete('a');
    await node.backing('calls').save();
    await reaches([node], { 'calls/b.json': '{"n":2}' });
    expect(await node.backing('calls').fresh('b')).toEqual({ n: 2 });
  });

  it('deletes a document of a cache in S3, but no register, which may have been evicted', async () => {
    const node = await aBackedNode({ cache: ['calls:'] });
    node.store.collection('calls').set('a', { n: 1 });
    node.store.register('calls:b').set(2);
    await reaches([node], { 'calls/a.json': '{"n":1}', 'calls/b.json': '2' });
    for (const key of ['calls:a', 'calls:b']) node.store.delete(key);
    await node.backing('calls').save();
    expect(await stored()).toEqual({ 'calls/b.json': '2' });
  });

  it('saves after a restart what it had not saved before', async () => {
    const options = { node: 'a', data: await testFolder() };
    const first = await aBackedNode(options);
    first.store.collection('calls').set('deleted', { n: 1 });
    await first.backing('calls').save();
    proxy.refusesWrites = true;
    first.store.collection('calls').delete('deleted');
    first.store.collection('calls').set('new', { n: 2 });
    await first.close();
    expect(await stored()).toEqual({ 'calls/deleted.json': '{"n":1}' });
    proxy.refusesWrites = false;
    await reaches([await aBackedNode(options)], { 'calls/new.json': '{"n":2}' });
  });

  it('saves its last changes when its only node stops without a disk', async () => {
    const node = await aBackedNode({ stopMs: 600_000 });
    node.store.collection('calls').set('a', { n: 1 });
    await node.close();
    expect(await stored()).toEqual({ 'calls/a.json': '{"n":1}' });
  });

  it('saves the merged changes of two regions, which win over what the other has loaded meanwhile', async () => {
    const { us, eu, link } = await twoRegions();
    await storeElsewhere('calls/b.json', '{"n":1}');
    link.cut('silence');
    us.store.collection('calls').set('a', { us: 1 });
    eu.store.collection('calls').set('a', { eu: 1 });
    us.store.collection('calls').set('b', { n: 2 });
    await eu.backing('calls').fresh('b');
    link.heal();
    await reaches([us, eu], { 'calls/a.json': '{"eu":1,"us":1}', 'calls/b.json': '{"n":2}' });
    expect(us.store.collection('calls').get('b')).toEqual({ n: 2 });
  });

  it('saves a document again that survives its deletion in another region, and then forgets deletions', async () => {
    const { us, eu, link } = await twoRegions(true);
    const saved = vi.spyOn(Records.prototype, 'saved');
    onTestFinished(() => saved.mockRestore());
    const follow = (): Promise<unknown> => Promise.all([us, eu].map((node) => (node.objects as Objects).tick()));
    link.cut('silence');
    for (const node of [us, eu]) {
      node.store.collection('calls').set('a', { by: node === us ? 'us' : 'eu' });
      await node.backing('calls').save('a');
    }
    eu.store.collection('calls').delete('a');
    // The second call finds nothing to save, and must not forget the deletion either.
    for (let call = 0; call < 2; call++) await eu.backing('calls').save('a');
    for (let round = 0; round < 3; round++) await follow();
    expect(await stored()).toEqual({});
    link.heal();
    await meet(us, eu);
    expect(await us.backing('calls').fresh('a')).toEqual({ by: 'us' });
    await reaches([us, eu], { 'calls/a.json': '{"by":"us"}' });
    await meet(us, eu);
    us.store.collection('calls').delete('a');
    await vi.waitFor(async () => {
      await follow();
      const ofNodes = [...new Set(saved.mock.contexts as Records[])];
      expect(await Promise.all(ofNodes.map((records) => Readable.from(records.savedKeys('')).toArray()))).toEqual([
        [],
        [],
      ]);
    });
    await reaches([us, eu], {});
  });

  it('saves a document that it loads while another region lacks its deletion', async () => {
    const { eu, link, us } = await twoRegions(true);
    link.cut('silence');
    eu.store.collection('calls').set('a', { n: 1 });
    await eu.backing('calls').save('a');
    eu.store.collection('calls').delete('a');
    await eu.backing('calls').save('a');
    await storeElsewhere('calls/a.json', '{ "n": 2 }');
    expect(await eu.backing('calls').fresh('a')).toEqual({ n: 2 });
    link.heal();
    await reaches([us, eu], { 'calls/a.json': '{"n":2}' });
  });

  it('counts nothing twice when it loads a counter that another region has changed or loaded', async () => {
    const { us, eu, link } = await twoRegions();
    for (const id of ['a', 'b']) us.store.map(`calls:${id}`).increment('n', 5);
    await meet(us, eu);
    await reaches([us, eu], { 'calls/a.json': '{"n":5}', 'calls/b.json': '{"n":5}' });
    await meet(us, eu);
    link.cut('silence');
    us.store.map('calls:a').increment('n');
    await storeElsewhere('calls/a.json', '{"n":6}');
    await storeElsewhere('calls/b.json', '{"n":10}');
    for (const node of [us, eu]) await node.backing('calls').load();
    link.heal();
    await meet(us, eu);
    const calls = us.store.collection('calls');
    expect([calls.get('a'), calls.get('b')]).toEqual([{ n: 6 }, { n: 10 }]);
    us.store.map('calls:a').increment('n');
    expect(calls.get('a')).toEqual({ n: 7 });
    calls.set('a', { n: 8 });
    expect(calls.get('a')).toEqual({ n: 8 });
  });

  it('keeps its backing store if another region declares only an index at the same time', async () => {
    const { us, eu } = await twoRegions();
    // Whichever region has the later timestamp, one of the versions with a bucket loses.
    us.store.collection('jobs', { backing }).set('a', { n: 1 });
    us.store.collection('tasks', { indexes: ['n'] });
    eu.store.collection('tasks', { backing }).set('a', { n: 1 });
    eu.store.collection('jobs', { indexes: ['n'] });
    await meet(us, eu);
    for (const name of ['jobs', 'tasks'])
      expect(eu.store.collection(name).policy()).toEqual({ indexes: [['n']], backing });
    await reaches([us, eu], { 'jobs/a.json': '{"n":1}', 'tasks/a.json': '{"n":1}' });
  });

  it('reports a bucket without a backing store, and a second bucket', async () => {
    const node = await aBackedNode();
    expect(() => node.store.collection('calls', { backing: 'other' })).toThrow(/saved in the bucket/);
    expect(() => node.store.collection('jobs', { backing: 'A' })).toThrow(/the name of a bucket/);
    await expect(node.backing('jobs').save()).rejects.toMatchObject({ code: 'BAD_CONFIG' });
    node.store.collection('jobs', { backing: 'other' }).set('a', { n: 1 });
    await vi.waitFor(async () => {
      await (node.objects as Objects).tick();
      expect(node.status().problems.join()).toContain('start all nodes with --objects s3://other');
    });
    node.store.collection('jobs').configure({});
  });
});

describe('data that is older than its backing store', () => {
  it('in a backup replaces later objects only with new changes', async () => {
    const follow = vi.spyOn(BackedCollections.prototype, 'queueUnsaved').mockResolvedValue();
    onTestFinished(() => follow.mockRestore());
    let node = await aBackedNode({ node: 'a' });
    let calls = node.store.collection('calls');
    const ids = ['changed', 'deleted', 'changedAgain', 'deletedLater', 'ghost', 'requested'];
    for (const id of ['deleted', 'deletedLater', 'ghost', 'last']) calls.set(id, { n: 0 });
    await node.backing('calls').save();
    for (const id of [...ids, 'last']) calls.set(id, { n: 1 });
    calls.delete('deleted');
    const backup = await buffer(node.backup());
    for (const id of ids) node.store.collection('calls').set(id, { n: 2 });
    await Promise.all(ids.map((id) => node.backing('calls').save(id)));
    await node.close();

    node = await aBackedNode({ node: 'a' });
    await node.restore(Readable.from(backup));
    await node.objects.open(backing, 'calls/changed.json', 'describe');
    calls = node.store.collection('calls');
    node.store.map('calls:changedAgain').increment('tries');
    calls.delete('deletedLater');
    const { ghosts, vv } = engineOf(node.store).replica;
    ghosts.collect(vv, vv);
    calls.delete('ghost');
    await node.backing('calls').save('requested');
    follow.mockRestore();
    await reaches([node], {
      'calls/changed.json': '{"n":2}',
      'calls/deleted.json': '{"n":2}',
      'calls/changedAgain.json': '{"n":2,"tries":1}',
      'calls/requested.json': '{"n":2}',
      'calls/last.json': '{"n":1}',
    });
    await node.backing('calls').load();
    expect([calls.get('changed'), calls.get('deleted')]).toEqual([{ n: 2 }, { n: 2 }]);
  });

  it('does not include a deletion that the node has made before a restore', async () => {
    const follow = vi.spyOn(BackedCollections.prototype, 'queueUnsaved').mockResolvedValue();
    onTestFinished(() => follow.mockRestore());
    const backup = await buffer((await aBackedNode()).backup());
    const node = await aBackedNode();
    node.store.collection('calls').set('a', { n: 1 });
    await node.backing('calls').save('a');
    await node.objects.put(backing, 'calls/a.json', Readable.from(Buffer.from('{"n":2}')), plain);
    node.store.collection('calls').delete('a');
    const { ghosts, vv } = engineOf(node.store).replica;
    ghosts.collect(vv, vv);
    await node.restore(Readable.from(backup));
    follow.mockRestore();
    await reaches([node], {});
    expect(await stored()).toEqual({});
  });

  it('in a data folder replaces no later object, and is saved where there is none', async () => {
    const follow = vi.spyOn(BackedCollections.prototype, 'queueUnsaved').mockResolvedValue();
    onTestFinished(() => follow.mockRestore());
    const data = await testFolder();
    const first = await aBackedNode({ node: 'a', data });
    for (const id of ['a', 'b']) first.store.collection('calls').set(id, { n: 2 });
    await first.close();
    const other = await aBackedNode();
    await other.objects.put(backing, 'calls/a.json', Readable.from(Buffer.from('{"n":1}')), plain);
    follow.mockRestore();
    const second = await aBackedNode({ node: 'a', data });
    await reaches([second], { 'calls/a.json': '{"n":1}', 'calls/b.json': '{"n":2}' });
    await vi.waitFor(() => expect(second.store.collection('calls').get('a')).toEqual({ n: 1 }));
  });

  it('in a backup brings its waiting uploads, which replace no later object of another program', async () => {
    const first = await aBackedNode({ data: await testFolder() });
    proxy.refusesWrites = true;
    for (const key of ['sent', 'lost']) await first.objects.put(backing, key, Readable.from(Buffer.from('x')), plain);
    first.store.collection('calls').set('a', { n: 1 });
    await expect(first.backing('calls').save('a')).rejects.toMatchObject({ code: 'BACKING_STORE_FAILED' });
    const backup = await buffer(first.backup());
    proxy.refusesWrites = false;
    const all = { sent: 'x', lost: 'x', 'calls/a.json': '{"n":1}' };
    await reaches([first], all);
    await storeElsewhere('lost', 'later');
    await server.client.send(new DeleteObjectCommand({ Bucket: backing, Key: 'calls/a.json' }));
    const second = await aBackedNode();
    await second.restore(Readable.from(backup));
    await reaches([second], { ...all, lost: 'later' });
    expect(String(await buffer((await second.objects.open(backing, 'sent'))!.read(0, 1, never)))).toBe('x');
  });
});

describe('the backing store of a collection', () => {
  it('is used by the SDK and over HTTP with the permissions for the documents', async () => {
    const node = await aClosedNode({ objects });
    const all = (names: string): string => `read,write,delete:${names}`;
    const tokens = {
      owner: await aToken(node, 'owner', [all('calls:*'), all(`objects/${backing}/calls/*`)]),
      writer: await aToken(node, 'writer', [all('calls:*')]),
      reader: await aToken(node, 'reader', ['read:calls:a']),
    };
    const [owner, writer, reader] = await Promise.all(
      Object.values(tokens).map((token) => aClient(urlOf(node), { token })),
    );
    const refused = { code: 'NOT_ALLOWED' };
    await expect(writer!.collection('calls').configure({ backing })).rejects.toMatchObject(refused);
    expect(await owner!.collection('calls', { backing }).policy()).toEqual({ indexes: [], backing });
    const [writes, reads] = [writer!.collection('calls'), reader!.collection('calls')];
    await Promise.all([writes.set('a', { n: 1 }), writes.save('a')]);
    expect(await stored()).toEqual({ 'calls/a.json': '{"n":1}' });
    await storeElsewhere('calls/a.json', '{"n":2}');
    expect([await reads.fresh('a'), await writes.fresh('b'), await writes.load()]).toEqual([{ n: 2 }, undefined, 1]);
    for (const call of [() => reads.fresh('b'), () => reads.save('a'), () => reads.save(), () => reads.load()])
      await expect(call()).rejects.toMatchObject(refused);
    const statuses: number[][] = [];
    for (const token of [tokens.writer, tokens.reader]) {
      const send = async ([method = '', path = '']: string[]): Promise<number> =>
        (
          await fetch(`${urlOf(node)}/v1/backing/calls${path}`, {
            method,
            headers: { authorization: `Bearer ${token}` },
          })
        ).status;
      const requests = [
        'GET /a',
        'GET /b',
        'POST /a?save',
        'POST ?save',
        'POST ?load',
        'GET ?save',
        'POST ?load=false',
      ];
      statuses.push(await Promise.all(requests.map((text) => send(text.split(' ')))));
    }
    expect(statuses).toEqual([
      [200, 404, 204, 204, 200, 400, 400],
      [200, 403, 403, 403, 403, 400, 400],
    ]);
  });

  it('is chosen, written and read by commands', async () => {
    const [first, second] = [await aNode({ objects }), await aNode({ objects })];
    first.store.collection('calls', { indexes: ['n'] }).set('a', { n: 1 });
    expect(await run(['save', 'calls', '--to', backing, '--at', urlOf(first)])).toMatchObject({ out: 'ok\n' });
    expect(first.store.collection('calls').policy()).toEqual({ indexes: [['n']], backing });
    expect(await run(['load', 'calls', '--from', backing, '--at', urlOf(second)])).toMatchObject({ out: '1\n' });
    expect(second.store.collection('calls').get('a')).toEqual({ n: 1 });
  });
});
