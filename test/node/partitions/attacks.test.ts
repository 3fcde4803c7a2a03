/** Partitions under faulty peers, damaged disks, and commands at the wrong moment. */
import { readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { INITIAL_ACTOR } from '../../../src/base/actor.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { freePort } from '../../processes/free-port.js';
import { nextTurn } from '../../next-turn.js';
import { aFolder, withoutFailureDetection } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled, storesOf } from './region.js';

function linkOf(node: MerganserNode, peer: string): number {
  return partitionsOf(node).host.replicator.membership.members.get(peer)?.linkId as number;
}

describe('a node with partitions', () => {
  it('works on one SAVE per peer and partition, and takes SAVED only from a node that it has asked', async () => {
    const [a] = await aRegion(['a', 'b', 'c']);
    const { peers } = partitionsOf(a);
    const copy = partitionsOf(a).copies()[0]!;
    const { partition } = copy;
    const save = vi.spyOn(copy, 'save');
    const requests = Array.from(
      { length: 100 },
      (_, request) => ({ kind: 'save', request, partition, token: '' }) as const,
    );
    peers.receive(linkOf(a, 'b'), requests);
    expect(save).toHaveBeenCalledTimes(1);
    // The peer waits only for the answer to its latest request.
    peers.receive(linkOf(a, 'b'), [{ kind: 'save', request: 100, partition, token: 'latest' }]);
    await expect.poll(() => save.mock.calls).toEqual([[''], ['latest']]);

    const end = new AbortController();
    const isSaved = peers.requestSave(['b'], partition, '', end.signal);
    peers.receive(
      linkOf(a, 'c'),
      requests.map(({ request }) => ({ kind: 'saved', request })),
    );
    end.abort();
    expect(await isSaved).toBe(false);
  });

  it('does not serve a partition that arrives after its leave has handed over all others, unless it stays', async () => {
    const [a] = await aRegion(['a']);
    const stalled = vi.spyOn(partitionsOf(a).peers, 'isWritable').mockReturnValue(false);
    const b = await aHolder('b', a, { eager: true });
    await expect.poll(() => partitionsOf(b).copies()).toHaveLength(PARTITIONS / 2);
    const { held, host } = partitionsOf(b);
    await host.partitions!.leave(60_000, /* force */ false);
    stalled.mockRestore();
    for (const { node } of partitionsOf(b).copies()) await node.ready();
    await nextTurn();
    expect([...held.values()].map(({ state }) => state)).toEqual(['copying', 'copying', 'copying']);
    host.partitions!.stay(/* isDrained */ false);
    await settled([a, b]);
  });

  it('creates no empty partitions while it cannot reach its seed', async () => {
    const seeds = { join: ['ws://127.0.0.1:1'], joinMs: 50 };
    const [a, b, first] = await Promise.all([
      aHolder('a'),
      aHolder('b', undefined, seeds),
      aHolder('c', undefined, seeds),
    ]);
    a.storeOf('key').counter('key').increment();
    expect(() => b.storeOf('key')).toThrow(/merganser bootstrap/);
    expect(b.status().problems.join()).toMatch(/NOT_READY: the node has not reached its cluster/);
    await b.join(a.url as string);
    await settled([a, b]);
    expect(storesOf([a, b], 'key').map((store) => store.counter('key').value())).toEqual([1]);
    first.bootstrap();
    await settled([first]);
  });

  it('creates no empty partitions with other nodes that have lost their memory, until an operator confirms it', async () => {
    const port = await freePort(new Set());
    const addresses = [`127.0.0.1:${port}`, `127.0.0.1:${await freePort(new Set([port]))}`];
    const options = { join: addresses, joinMs: 50 };
    const nodes = await Promise.all(addresses.map((listen, i) => aHolder(`n${i}`, undefined, { ...options, listen })));
    // The empty disk of a further node says nothing about the cluster.
    nodes.push(await aHolder('added', undefined, { ...options, data: await aFolder() }));
    for (const node of nodes) await expect.poll(() => partitionsOf(node).map.nodes.size).toBe(3);
    for (const node of nodes) expect(() => node.storeOf('key')).toThrow(/merganser bootstrap/);
    nodes[1]!.bootstrap();
    await settled(nodes);
  });

  it.each(['in turn', 'together'])('founds a cluster whose nodes are seeds with disks, and start %s', async (order) => {
    const port = await freePort(new Set());
    const addresses = [`127.0.0.1:${port}`, `127.0.0.1:${await freePort(new Set([port]))}`];
    const starts: Promise<MerganserNode>[] = [];
    for (const [i, listen] of addresses.entries()) {
      starts.push(aHolder(`n${i}`, undefined, { listen, join: addresses, joinMs: 50, data: await aFolder() }));
      if (order === 'in turn') await starts[i];
    }
    const nodes = await Promise.all(starts);
    await settled(nodes);
    expect(storesOf(nodes, 'key')).toHaveLength(1);
  });

  it.each(['complete', '.journal'])('does not serve a folder that lacks the file %s', async (ending) => {
    const data = await aFolder();
    let a = await aHolder('a', undefined, { data });
    a.storeOf('key').counter('key').increment();
    await a.close();
    const partition = partitionsOf(a).of('key');
    const folder = join(data, 'partitions', `${partition}`);
    for (const name of await readdir(folder)) if (name.endsWith(ending)) await rm(join(folder, name));
    // The second start finds the empty journal of the first.
    for (let start = 0; start < 2; start++) {
      a = await aHolder('a', undefined, { data });
      expect(partitionsOf(a).lost()).toEqual([partition]);
      await a.close();
    }
  });

  it('marks a copy as complete again after its folder was deleted', async () => {
    const data = await aFolder();
    const a = await aHolder('a', undefined, { data });
    const copy = partitionsOf(a).local(partitionsOf(a).of('key'))!;
    const folder = join(data, 'partitions', `${copy.partition}`);
    // A rename is atomic, whereas the node may add a file during a recursive removal.
    await rename(folder, join(data, 'deleted'));
    await rm(join(data, 'deleted'), { recursive: true, maxRetries: 5 });
    a.storeOf('key').counter('key').increment();
    await expect.poll(() => copy.parts.dataFolder!.journal.save()).toBe(true);
    await expect.poll(() => readdir(folder)).toContain('complete');
    await a.close();
    expect((await aHolder('a', undefined, { data })).storeOf('key').counter('key').value()).toBe(1);
  });

  it('refuses to start if its only copy of a partition is damaged', async () => {
    const data = await aFolder();
    const a = await aHolder('a', undefined, { data });
    a.storeOf('key').counter('key').increment();
    await a.close();
    const folder = join(data, 'partitions', `${partitionsOf(a).of('key')}`);
    for (const name of await readdir(folder))
      if (name.endsWith('.journal')) await writeFile(join(folder, name), 'x'.repeat(40), { flag: 'r+' });
    await expect(aHolder('a', undefined, { data })).rejects.toMatchObject({ code: 'BAD_DATA_FOLDER' });
  });

  it('does not leave before it has opened the copies on its disk', async () => {
    const [a, data] = [await aHolder('a'), await aFolder()];
    let b = await aHolder('b', a, { data });
    await settled([a, b]);
    await b.close();
    b = await aHolder('b', a, { data, eager: true });
    const step = vi.spyOn(partitionsOf(b), 'step').mockReturnValue();
    await partitionsOf(b).host.readiness.waitUntilReady();
    await expect(b.leave({ timeoutMs: 400 })).rejects.toThrow(/no other node has taken 3 partitions/);
    step.mockRestore();
  });

  it('stops during a drop without waiting for its confirmation, and keeps the folder', async () => {
    const data = await aFolder();
    const a = await aHolder('a', undefined, { data });
    // Without an answer, a request lasts until the node gives it up.
    const request = vi.spyOn(partitionsOf(a).peers, 'requestSave').mockImplementation(async (...args) => {
      await vi.waitFor(() => expect(args[3].aborted).toBe(true));
      return false;
    });
    await aHolder('b', a);
    await vi.waitFor(() => expect(request).toHaveBeenCalled());
    await a.close();
    expect(await readdir(join(data, 'partitions'))).toHaveLength(PARTITIONS);
  });

  it('writes as a new actor after a restart, while an absent node may have writes that it has lost', async () => {
    withoutFailureDetection();
    const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
    b.storeOf('key').counter('key').increment();
    await b.close();
    const restarted = await aHolder('b', a, { copies: 2 });
    const actorAt = (node: MerganserNode): number | undefined =>
      partitionsOf(node).local(partitionsOf(node).of('key'))?.parts.engine.replica.self;
    expect(actorAt(restarted)).not.toBe(INITIAL_ACTOR);
    await (await aHolder('c', a, { copies: 2, weight: 0.01 })).close();
    await restarted.close();
    const last = await aHolder('b', a, { copies: 2 });
    expect([actorAt(last), partitionsOf(last).host.engine.replica.self]).toEqual([INITIAL_ACTOR, INITIAL_ACTOR]);
  });

  it('opens a copy again, with its writes, if the other copies have evicted it by mistake', async () => {
    const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
    const key = aKeyAt(b);
    partitionsOf(a).local(partitionsOf(a).of(key))!.node.evict('b', { force: true });
    b.storeOf(key).counter(key).increment();
    await expect.poll(() => storesOf([a, b], key).map((store) => store.counter(key).value())).toEqual([1, 1]);
  });
});
