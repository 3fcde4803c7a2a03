/** A settled read has the earlier writes of all regions and none of their duplicates, or fails. */
import { expect, it, vi } from 'vitest';
import { engineOf } from '../../src/store/engine.js';
import { Corrections } from '../../src/store/features/ids/undoing/corrections.js';
import { createTestCluster } from '../../src/testing/index.js';
import { run } from '../cli/run.js';
import { freePort } from '../processes/free-port.js';
import { aClient, aNode, atTheEnd, urlOf } from './nodes.js';

const CALLS = 300;
const httpOf = (url: string) => url.replace('ws:', 'http:');

/** Both regions have recorded the same calls. The later one, `us`, must undo its own, a few at a time. */
async function doubled(node = {}) {
  const cluster = await createTestCluster({ regions: ['eu', 'us'], node });
  atTheEnd(() => cluster.close());
  cluster.cut('eu');
  for (const region of ['eu', 'us'] as const) {
    engineOf(cluster.node(region).storeOf('calls')).ids.limits.maxUnpacked = 20;
    const calls = cluster.client(region).counter('calls', { scale: 2 });
    await Promise.all(Array.from({ length: CALLS }, (_, id) => calls.increment(1, { id })));
    cluster.clock.advance(1000);
  }
  return cluster;
}

/** Returns a function that lets the nodes undo duplicates again. */
function holdCorrections(): () => void {
  const held = vi.spyOn(Corrections.prototype, 'run').mockReturnValue(false);
  atTheEnd(() => held.mockRestore());
  return () => held.mockRestore();
}

it('rejects in a network partition, and names the region', async () => {
  const cluster = await doubled();
  const db = cluster.client('eu');
  const refusal = { code: 'TIMEOUT', message: expect.stringContaining('writes of us may be missing') };
  await expect(cluster.node('eu').settled({ timeoutMs: 50 })).rejects.toMatchObject(refusal);
  await expect(db.settled({ timeout: 1500 })).rejects.toMatchObject(refusal);
  await expect(db.counter('calls', { scale: 2 }).settledValue({ timeout: 50 })).rejects.toMatchObject({
    code: 'TIMEOUT',
  });
});

it('waits in every interface until another node has undone all duplicates', async () => {
  const cluster = await doubled();
  const [db, node, url] = [cluster.client('eu'), cluster.node('eu'), httpOf(cluster.url('eu'))];
  const release = holdCorrections();
  cluster.heal();
  const calls = db.counter('calls', { scale: 2 });
  await expect.poll(() => calls.value()).toBe(2 * CALLS);
  expect(await db.fresh()).toEqual({ unreachable: [] });
  const json = async (path: string) => (await fetch(`${url}/v1/${path}`)).json();
  const reads = Promise.all([
    calls.settledValue(),
    db.settled().then(() => calls.value()),
    node.settled().then(() => node.store.counter('calls', { scale: 2 }).value()),
    json('counters/calls?settled&scale=2'),
    json('totals?prefix=c&settled').then(({ sum }) => sum),
    run(['get', 'calls', '--settled', '--at', url]).then(({ out }) => Number(out)),
    run(['totals', 'c*', '--settled', '--json', '--at', url]).then(({ out }) => JSON.parse(out).sum),
  ]);
  await expect(node.settled({ timeoutMs: 1500 })).rejects.toThrow('duplicates are still being undone');
  release();
  expect(await reads).toEqual(Array(7).fill(CALLS));
});

it('a counter does not wait for the duplicates of other keys', async () => {
  const cluster = await createTestCluster({ regions: ['eu', 'us'] });
  atTheEnd(() => cluster.close());
  holdCorrections();
  cluster.cut('eu');
  for (const region of cluster.regions) await cluster.client(region).counter('ann').increment(5, { id: 'call' });
  await cluster.client('us').counter('bob').increment(7);
  cluster.heal();
  const db = cluster.client('eu');
  expect(await db.counter('bob').settledValue()).toBe(7);
  await expect(db.counter('ann').settledValue({ timeout: 300 })).rejects.toMatchObject({ code: 'TIMEOUT' });
});

it('does not wait for a duplicate deposit that was spent', async () => {
  const cluster = await createTestCluster({ regions: ['eu', 'us'] });
  atTheEnd(() => cluster.close());
  const balanceOf = (db) => db.bounded('balance', { min: 0 });
  const deposit = (tx) => [balanceOf(tx).increment(100), tx.counter('paid').increment(100)].length;
  cluster.cut('eu');
  for (const region of cluster.regions) {
    await cluster.client(region).transaction(deposit, { id: 'payment' });
    await balanceOf(cluster.client(region)).decrement(70);
  }
  cluster.heal();
  expect(await cluster.client('eu').counter('paid').settledValue({ timeout: 60_000 })).toBe(100);
  await cluster.client('us').settled();
  expect(JSON.stringify(cluster.node('us').status().problems)).toMatch('still count in bounded counters');
});

it('works with partitions', async () => {
  const first = await aNode({ region: 'eu', node: 'eu', partitions: 4 });
  const second = await aNode({ region: 'us', node: 'us', partitions: 4, join: [urlOf(first)] });
  const [eu, us] = [await aClient(urlOf(first)), await aClient(urlOf(second))];
  const keys = ['a', 'b', 'c', 'd'];
  await Promise.all([eu, us].flatMap((db) => keys.map((key) => db.counter(key).increment(5, { id: key }))));
  const json = async (path: string) => (await fetch(`${urlOf(first)}/v1/${path}`)).json();
  const reads = await Promise.all([
    eu.counter('a').settledValue(),
    eu.settled().then(() => eu.counter('b').value()),
    first.settled().then(() => first.storeOf('c').counter('c').value()),
    json('counters/d?settled'),
    json('totals?settled&prefix=').then(({ sum }) => sum),
    json('keys?settled'),
    json('changes?settled').then(({ changes }) => changes.length),
  ]);
  expect(reads).toEqual([5, 5, 5, 5, 20, keys, 4]);
});

it('is refused where it has no meaning, and leaves a field of its name alone', async () => {
  const url = urlOf(await aNode());
  const db = await aClient(url);
  await db.collection('invoices').set('1', { settled: true });
  await db.counter('revenue', { scale: 2 }).increment(1);
  await expect(db.counter('revenue').settledValue()).rejects.toThrow('has the scale 2');
  await expect((await db.snapshot()).counter('calls').settledValue()).rejects.toMatchObject({ code: 'READ_ONLY' });
  expect((await fetch(`${url}/v1/counters/calls?settled&watch`)).status).toBe(400);
  expect((await fetch(`${url}/v1/counters/calls?settled`, { method: 'POST', body: '{"increment":1}' })).status).toBe(
    400,
  );
  expect(await (await fetch(`${url}/v1/collections/invoices?settled=false&count`)).json()).toBe(0);
});

it('rejects at an empty node that has never reached its cluster', async () => {
  const node = await aNode({ join: [`ws://127.0.0.1:${await freePort(new Set())}`] });
  const refusal = { code: 'TIMEOUT', message: expect.stringContaining('has not reached its seed') };
  await expect(node.settled({ timeoutMs: 50 })).rejects.toMatchObject(refusal);
});
