/** Partitions move between real nodes without losing or repeating a write. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { aFolder, aNode, atTheEnd } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled, storesOf } from './region.js';

const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);

function fill(nodes: readonly MerganserNode[]): void {
  for (const key of KEYS) storesOf(nodes, key)[0]!.counter(key).increment();
}

/** For each key, its values at the nodes that serve it. */
function valuesAt(nodes: readonly MerganserNode[]): number[][] {
  return KEYS.map((key) => storesOf(nodes, key).map((store) => store.counter(key).value()));
}

const ONCE = KEYS.map(() => [1]);
const shareOf = (node: MerganserNode): number => partitionsOf(node).held.size;

describe('partitions', () => {
  it('keep every write once while nodes join and leave', async () => {
    const nodes = [await aHolder('a')];
    const counts = KEYS.map(() => 0);
    let writer = setImmediate(function write() {
      writer = setImmediate(write);
      KEYS.forEach((key, i) => {
        for (const store of storesOf(nodes, key)) {
          store.counter(key).increment();
          counts[i]!++;
        }
      });
    });
    atTheEnd(() => clearImmediate(writer));
    for (const name of ['b', 'c']) nodes.push(await aHolder(name, nodes[0], { eager: true }));
    await settled(nodes);
    expect(nodes.map(shareOf)).toEqual([2, 2, 2]);
    await nodes[0]!.leave();
    await settled(nodes.slice(1));
    expect(valuesAt(nodes)).toEqual(counts.map((count) => [count]));
  });

  it('are all in each region, by the weights of its nodes', async () => {
    const a = await aHolder('a');
    fill([a]);
    const eu = [await aHolder('b', a, { region: 'eu', weight: 2 }), await aHolder('c', a, { region: 'eu' })];
    await settled([a, ...eu]);
    expect([a, ...eu].map(shareOf)).toEqual([6, 4, 2]);
    expect(valuesAt(eu)).toEqual(ONCE);
  });

  it('are copied again after a node has stayed down', async () => {
    const [a, b, c] = await aRegion(['a', 'b', 'c'], { copies: 2, repairAfterMs: 0 });
    fill([c, a, b]);
    await c.close();
    await expect.poll(() => valuesAt([a, b])).toEqual(KEYS.map(() => [1, 1]));
  });

  it('survive a rolling restart with one copy and no disk', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    fill([a, b]);
    await a.close();
    expect(valuesAt([b])).toEqual(ONCE);
    const restarted = await aHolder('a', b);
    await b.close();
    expect(valuesAt([restarted])).toEqual(ONCE);
  });

  it('return from the disks, which keep no dropped copies', async () => {
    const [ofA, ofB] = [{ data: await aFolder() }, { data: await aFolder() }];
    let a = await aHolder('a', undefined, ofA);
    fill([a]);
    let b = await aHolder('b', a, ofB);
    await settled([a, b]);
    const keyAtB = aKeyAt(b);
    expect(await readdir(join(ofA.data, 'partitions'))).toHaveLength(PARTITIONS / 2);
    await Promise.all([a.close(), b.close()]);
    a = await aHolder('a', undefined, { ...ofA, repairAfterMs: 0 });
    expect(() => a.storeOf(keyAtB)).toThrow(/is only at b/);
    b = await aHolder('b', a, ofB);
    await settled([a, b]);
    expect(valuesAt([a, b])).toEqual(ONCE);
  });

  it('are not served empty after their last copy is gone, until an operator resets them', async () => {
    const a = await aHolder('a');
    const b = await aHolder('b', a, { data: await aFolder() });
    await settled([a, b]);
    const key = aKeyAt(b);
    await b.close();
    const withoutDisk = await aHolder('b', a);
    await vi.waitFor(() => expect(() => a.storeOf(key)).toThrow(/is lost/));
    expect(shareOf(withoutDisk)).toBe(0);
    expect(partitionsOf(a).resetLost()).toHaveLength(PARTITIONS / 2);
    await settled([a, withoutDisk]);
    expect(withoutDisk.storeOf(key).keys()).toEqual([]);
  });

  it('name the node for which a leave waits (basho/riak#1135)', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    await b.close();
    await expect(a.leave({ timeoutMs: 100 })).rejects.toThrow(/start b, or wait for --repair-after; only if .* gone/);
  });

  it('stay where they are while moves are paused', async () => {
    const a = await aHolder('a');
    partitionsOf(a).pause(true);
    const b = await aHolder('b', a);
    expect([a, b].map(shareOf)).toEqual([PARTITIONS, 0]);
    await expect(a.leave()).rejects.toThrow(/moves are paused/);
    await expect(a.leave()).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    partitionsOf(b).pause(false);
    await settled([a, b]);
  });

  it('serve again if no other copy confirms the writes of a dropped one', async () => {
    const a = await aHolder('a');
    fill([a]);
    const request = vi.spyOn(partitionsOf(a).peers, 'requestSave').mockImplementation(async () => {
      partitionsOf(a).pause(true);
      return false;
    });
    await aHolder('b', a);
    await vi.waitFor(() => expect(request).toHaveBeenCalled());
    await expect.poll(() => valuesAt([a])).toEqual(ONCE);
  });

  it('suspect a silent copy only if its node is down', async () => {
    const [a] = await aRegion(['a', 'b'], { copies: 2 });
    const { host, copy } = { host: partitionsOf(a).host, copy: partitionsOf(a).local(0)!.parts };
    const { membership } = copy.replicator;
    const isSuspected = (): boolean => {
      membership.tick(copy.driver.now());
      return membership.table.get('b')?.state === 'suspect';
    };
    const [silent, itsNode] = [membership.members.get('b')!, host.replicator.membership.members.get('b')!];
    const { linkId } = silent;
    Object.assign(silent, { linkId: undefined, silentSince: Number.NEGATIVE_INFINITY });
    expect(isSuspected()).toBe(false);
    itsNode.down = true;
    expect(isSuspected()).toBe(true);
    [itsNode.down, silent.linkId] = [false, linkId];
  });

  it('leave a closed node its status, but no readable store', async () => {
    const [a] = await aRegion(['a', 'b'], { copies: 2 });
    const counter = a.storeOf('calls').counter('calls');
    await a.close();
    expect(a.status()).toMatchObject({ ready: false });
    expect(() => counter.value()).toThrow(/was closed/);
  });

  it('refuse writes into a dropped copy', async () => {
    const a = await aHolder('a');
    const stale = new Map(KEYS.map((key) => [key, a.storeOf(key).counter(key)]));
    const b = await aHolder('b', a);
    await settled([a, b]);
    expect(() => stale.get(aKeyAt(b))!.increment()).toThrow(/leaving|closed/);
    expect(() => a.storeOf(aKeyAt(b))).toThrow(/which b serves/);
  });

  it.each([1, 7])('refuse a node with %i partitions', async (partitions) => {
    const seed = await aHolder('a');
    const data = await aFolder();
    await expect(aNode({ node: 'b', partitions, data, join: [seed.url as string] })).rejects.toThrow(
      /restart .*b with --partitions 6/,
    );
    await expect(aHolder('b', seed, { data })).rejects.toThrow(
      `--partitions ${partitions}, not 6: give --data an empty folder`,
    );
  });

  it.each([{ weight: 2 }, { machine: 'rack-1' }])('are needed for %o', async (options) => {
    await expect(aNode(options)).rejects.toThrow(/only with --partitions/);
  });
});
