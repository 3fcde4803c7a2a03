import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { ServerNode } from '../../src/cli/server-node.js';
import { readSettings } from '../../src/cli/settings/settings.js';
import type { MerganserNode } from '../../src/node/index.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { realTimers } from '../../src/node/runtime/timers.js';
import { Folder } from '../../src/node/storage/disk.js';
import { Journal } from '../../src/node/storage/journal.js';
import { SliceSyncs } from '../../src/objects/slices/slice-syncs.js';
import { aNode, urlOf } from '../node/nodes.js';
import { testFolder } from '../objects/an-object-store.js';

/** Lets these operations of all folders fail. Returns a function that repairs them. */
function breakDisk(...methods: ('create' | 'rename')[]): () => void {
  const spies = methods.map((method) => vi.spyOn(Folder.prototype, method).mockRejectedValue(new Error('EIO')));
  const repair = (): void => {
    for (const spy of spies) spy.mockRestore();
  };
  onTestFinished(repair);
  return repair;
}

async function aServer(data?: string, log = silentLog): Promise<[ServerNode, MerganserNode]> {
  const server = new ServerNode(readSettings({ node: 'a', listen: '127.0.0.1:0', stopTimeout: '1ms', data }, {}), log);
  onTestFinished(() => server.stop().catch(() => undefined));
  const node = await server.start();
  await node.ready();
  return [server, node];
}

describe('a server without a disk', () => {
  /** Returns a server whose only other member has received all writes, and has then stopped. */
  async function lastServer(): Promise<[ServerNode, MerganserNode]> {
    const [server, a] = await aServer();
    a.bootstrap();
    const b = await aNode({ node: 'b', region: 'eu', join: [urlOf(a)] });
    a.store.set('orders').add('first');
    await a.acquire((store) => store.bounded('stock', { min: 0 }).increment(100));
    await a.acquire((store) => store.bounded('stock', { min: 0 }).decrement(1));
    await a.durable(1);
    await b.close();
    await vi.waitUntil(() => a.parts.replicator.membership.members.get('b').stoppedAt !== undefined);
    return [server, a];
  }

  it.each<[string, (node: MerganserNode) => unknown]>([
    ['an increment', ({ store }) => store.increment('calls')],
    ['an element', ({ store }) => store.set('orders').add('second')],
    ['a removal', ({ store }) => store.set('orders').delete('first')],
  ])('fails its stop if no member has %s', async (_, write) => {
    const [server, node] = await lastServer();
    write(node);
    await expect(server.stop()).rejects.toMatchObject({ code: 'LOST_WRITES' });
  });

  it('stops without an error as the last node of its cluster, although it has changed a gauge', async () => {
    const [server, node] = await lastServer();
    node.store.gauge('load').set(1);
    await expect(server.stop()).resolves.toBeUndefined();
  });

  it('stops without an error if it never had members', async () => {
    const [server, node] = await aServer();
    node.store.increment('calls');
    await expect(server.stop()).resolves.toBeUndefined();
  });
});

describe('a server with a slow disk', () => {
  /** Returns a function that lets the timeout for closing the disk expire. */
  function watchTimeout(): () => void {
    const after = vi.spyOn(realTimers, 'after');
    onTestFinished(() => void vi.restoreAllMocks());
    return () => (after.mock.calls.findLast(([ms]) => ms === 30_000) as [number, () => void])[1]();
  }

  it('prolongs its stop while the journal is written', async () => {
    const [server, node] = await aServer(await testFolder());
    node.store.increment('calls');
    const expire = watchTimeout();
    vi.spyOn(Journal.prototype, 'close').mockImplementationOnce(async function (this: Journal) {
      await this.close();
      expire();
    });
    await expect(server.stop()).resolves.toBeUndefined();
  });

  it('prolongs its stop while objects are synced', async () => {
    const [server] = await aServer(await testFolder());
    const slice = join(await testFolder(), 'slice');
    await writeFile(slice, 'x');
    const expire = watchTimeout();
    // The journal waits, so that only the objects make progress.
    let onSynced: () => void;
    const synced = new Promise<void>((resolve) => (onSynced = resolve));
    vi.spyOn(Journal.prototype, 'close').mockImplementationOnce(function (this: Journal) {
      return synced.then(() => this.close());
    });
    vi.spyOn(SliceSyncs.prototype, 'close').mockImplementationOnce(async function (this: SliceSyncs) {
      this.add(slice);
      await this.close();
      expire();
      onSynced();
      return true;
    });
    await expect(server.stop()).resolves.toBeUndefined();
  });
});

describe('a server whose disk has failed', () => {
  it.each(['folder', 'objects'])('ends its stop if the disk never closes the %s', async (part) => {
    const [server, node] = await aServer(await testFolder());
    const url = urlOf(node).replace('ws', 'http');
    const close = vi.spyOn(part === 'folder' ? Folder.prototype : SliceSyncs.prototype, 'close');
    close.mockReturnValue(new Promise<never>(() => undefined));
    const after = vi.spyOn(realTimers, 'after');
    onTestFinished(async () => {
      const [owner] = close.mock.contexts as (Folder | SliceSyncs)[];
      for (const spy of [close, after]) spy.mockRestore();
      await owner?.close();
    });
    const stopping = server.stop();
    await vi.waitFor(() => expect(close).toHaveBeenCalled());
    for (const [ms, task] of after.mock.calls) if (ms === 30_000) task();
    await expect(stopping).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await expect(fetch(`${url}/livez`)).rejects.toThrow('fetch failed');
  });

  it.each([false, true])('fails its stop unless a member has its writes (member: %s)', async (hasMember) => {
    const data = await testFolder();
    breakDisk('create');
    const [server, node] = await aServer(data);
    if (hasMember) await aNode({ node: 'b', join: [urlOf(node)] });
    node.store.increment('calls');
    expect(await server.stop().catch(({ code }: { code: string }) => code)).toBe(hasMember ? undefined : 'DISK_FAILED');
    await node.close();
    await (await Folder.open(data)).close();
  });

  it('keeps the writes that its disk lacks when it is evicted', async () => {
    const [server, a] = await aServer(await testFolder(), silentLog);
    const b = await aNode({ node: 'b', join: [urlOf(a)] });
    const { journal } = a.parts.dataFolder!;
    await journal.close();
    vi.spyOn(journal, 'close').mockRejectedValue(new Error('no space left'));
    vi.spyOn(journal, 'save').mockResolvedValue(false);
    vi.spyOn(journal, 'step').mockReturnValue();
    b.evict('a', { force: true });
    a.store.increment('late');
    await vi.waitFor(() => expect(b.store.counter('late').value()).toBe(1));
    expect(server.node).not.toBe(a);
  });
});

it('a reset keeps the old files aside and fetches the data anew, but is refused at the only node', async () => {
  const data = await testFolder();
  const [server, a] = await aServer(data);
  const reset = async () => (await fetch(`${a.url}/v1/admin/reset`, { method: 'POST' })).status;
  a.store.register('order').set(1);
  expect(await reset()).toBe(400);
  await aNode({ node: 'b', join: [urlOf(a)] });
  await vi.waitFor(async () => expect(await reset()).toBe(200));
  await vi.waitFor(() => expect(server.node !== a && server.node!.isReady).toBe(true));
  expect(server.node!.store.register('order').get()).toBe(1);
  expect(await readdir(data)).toContainEqual(expect.stringMatching(/\.journal\.\d+\.reset$/));
});

it.each([
  ['CLOCK_SKEW: the clocks are 90 s apart', true],
  ['DIVERGED_WRITES: a has lost writes', false],
])('a reset does not discard the only copy after %s (folder: %s)', async (problem, hasFolder) => {
  const [, a] = await aServer(hasFolder ? await testFolder() : undefined);
  const status = { ...a.status(), problems: [problem] };
  vi.spyOn(a, 'status').mockReturnValue(status);
  expect((await fetch(`${a.url}/v1/admin/reset`, { method: 'POST' })).status).toBe(400);
});
