/** Data folders that were copied by hand, to a second node or back from an older copy, or opened by mistake. */
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createNode, type MerganserNode } from '../../../src/node/index.js';
import { Folder } from '../../../src/node/storage/disk.js';
import { MemberFile } from '../../../src/node/storage/member-file.js';
import { freePort } from '../../processes/free-port.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';

const PATIENCE = { timeoutMs: 60_000 };

async function aPlace(): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(path, { recursive: true }));
  return path;
}

/** Copies files only, as a backup does: the socket of a running node cannot be copied. */
async function copy(from: string, to: string): Promise<void> {
  await rm(to, { recursive: true, force: true });
  await cp(from, to, { recursive: true, filter: (path) => !path.endsWith('lock') });
}

async function exchange(...nodes: readonly MerganserNode[]): Promise<void> {
  for (const node of nodes) for (const other of nodes) if (other !== node) await node.waitFor(other.store.token());
}

const view = ({ store }: MerganserNode): unknown => [
  store.counter('calls').value(),
  store.set('open').values().toSorted(),
];

describe('a copy of a data folder', () => {
  it('can be the start of another node, and counts nothing twice', async () => {
    const place = await aPlace();
    const first = await aNode({ region: 'us', node: 'us', data: join(place, 'us') });
    first.store.increment('calls', 5);
    first.store.set('open').add('order 1');
    await first.close();
    await copy(join(place, 'us'), join(place, 'eu'));
    const us = await aNode({ region: 'us', node: 'us', data: join(place, 'us') });
    us.store.increment('calls', 1);
    const eu = await aNode({ region: 'eu', node: 'eu', data: join(place, 'eu'), join: [urlOf(us)] });
    eu.store.increment('calls', 2);
    await exchange(us, eu);
    expect([view(us), view(eu)]).toEqual([
      [8, ['order 1']],
      [8, ['order 1']],
    ]);
  });

  it('can replace the folder later, and brings nothing back that was removed since', async () => {
    const place = await aPlace();
    const data = join(place, 'eu');
    const us = await aNode({ region: 'us', node: 'us' });
    const eu = await aNode({ region: 'eu', node: 'eu', data, join: [urlOf(us)] });
    eu.store.increment('calls', 5);
    eu.store.set('open').add('order 1');
    await eu.durable('disk');
    await copy(data, join(place, 'yesterday'));
    eu.store.increment('calls', 2);
    eu.store.set('open').delete('order 1');
    eu.store.set('open').add('order 2');
    await exchange(us, eu);
    await eu.close();
    us.store.increment('calls', 1);

    await copy(join(place, 'yesterday'), data);
    const again = await aNode({ region: 'eu', node: 'eu', data, join: [urlOf(us)] });
    again.store.increment('calls', 1);
    await exchange(us, again);
    expect([view(us), view(again)]).toEqual([
      [9, ['order 2']],
      [9, ['order 2']],
    ]);
  });
});

describe('a node without a configured name', () => {
  it('keeps its name and its rights when its region and port change', async () => {
    const place = await aPlace();
    const ports = await Promise.all([freePort(new Set()), freePort(new Set())]);
    const [before, after] = ports.map((port) => `127.0.0.1:${port}`) as [string, string];
    const us = await aNode({ region: 'us', listen: before, data: join(place, 'data') });
    await us.acquire((store) => store.bounded('seats', { max: 10 }).increment(2), PATIENCE);
    await us.close();
    const eu = await aNode({ region: 'eu', listen: after, data: join(place, 'data') });
    expect([eu.name, eu.region]).toEqual([us.name, 'eu']);
    await eu.acquire((store) => store.bounded('seats').increment(8), PATIENCE);
    expect(eu.store.bounded('seats').value()).toBe(10);
  });
});

describe('a start by mistake leaves the members in the data folder', () => {
  /** The folder of `eu`, which has stopped, and its running peer `us`. */
  async function folderOfMember(): Promise<{ data: string; us: MerganserNode }> {
    const data = await aPlace();
    const us = await aNode({ region: 'us', node: 'us' });
    await (await aNode({ region: 'eu', node: 'eu', data, join: [urlOf(us)] })).close();
    return { data, us };
  }

  async function savedIn(data: string): Promise<unknown> {
    const folder = await Folder.open(data);
    const saved = await MemberFile.read(folder);
    await folder.close();
    return saved;
  }

  it('if it is refused because of its name', async () => {
    const { data, us } = await folderOfMember();
    const before = await savedIn(data);
    await expect(aNode({ node: 'us', data, join: [urlOf(us)] })).rejects.toMatchObject({ code: 'DUPLICATE_NODE' });
    expect(await savedIn(data)).toEqual(before);
  });

  it('if it has another name', async () => {
    const { data } = await folderOfMember();
    for (const node of ['ue', 'ee', 'eu']) await (await aNode({ region: 'eu', node, data })).close();
    expect(await savedIn(data)).toMatchObject({ node: 'eu', rows: [{ node: 'us' }] });
  });

  it('if it has no seeds, and asks them before it serves', async () => {
    const { data, us } = await folderOfMember();
    us.store.increment('calls');
    const eu = await aNode({ region: 'eu', data, joinMs: PATIENCE.timeoutMs });
    expect(eu.store.counter('calls').value()).toBe(1);
  });

  it('if it has no network', async () => {
    const { data } = await folderOfMember();
    const { complete } = (await savedIn(data)) as { complete: boolean };
    for (let i = 0; i < 2; i++) await (await createNode({ data })).close();
    expect(await savedIn(data)).toMatchObject({ node: 'eu', complete, rows: [{ node: 'us' }] });
  });
});
