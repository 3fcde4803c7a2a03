/** A cluster with documents that leaves a backup and a data folder, and another one that changes their objects. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../src/node/index.js';
import { inFrontOf, Store, uploaded } from './a-backing-store.js';
import { plain, testFolder } from './an-object-store.js';

export const OLD = { city: 'Oslo', gone: 1, score: 10, tags: ['a', 'b'], visits: 5 };
export const NEWER = { added: 1, city: 'Rome', score: 20, tags: ['b', 'c'], visits: 8 };
export const IDS = ['a', 'b', 'c', 'd'];
export const HOUR = 3_600_000;
/** Documents are saved only on request, and at a stop. */
export const DELAYED = { objects: ['test://box?write=unsafe&delay=1h'] };

export async function writeOld(node: MerganserNode): Promise<void> {
  const users = node.store.collection('users', { backing: 'box' });
  for (const id of IDS) {
    const { tags, visits, ...registers } = OLD;
    users.set(id, registers);
    node.store.map(`users:${id}`).increment('visits', visits);
    for (const tag of tags) node.store.map(`users:${id}`).add('tags', tag);
  }
  node.store.register('users:sum').set(5);
  await node.backing('users').save();
}

/** Waits until a write is later than everything before. */
export async function aLaterTime(): Promise<void> {
  const began = Date.now();
  await vi.waitUntil(() => Date.now() > began + 2, { interval: 1 });
}

export async function backUp(node: MerganserNode): Promise<() => Readable> {
  const backup = await buffer(node.backup());
  await aLaterTime();
  return () => Readable.from(backup);
}

export async function moveOn(store: Store, ids = IDS): Promise<void> {
  const node = await inFrontOf(store);
  await aLaterTime();
  for (const id of ids) {
    const bytes = Buffer.from(JSON.stringify(id === 'sum' ? 8 : NEWER));
    await node.objects.put('box', `users/${id}.json`, Readable.from(bytes), plain);
  }
  await uploaded(node);
  await node.close();
}

/** Returns a function that ends the outage. */
export function outage(store: Store, isSilent = false): () => void {
  let end!: () => void;
  const ended = new Promise<void>((resolve) => (end = resolve));
  const spies = (['info', 'read', 'write', 'delete', 'list'] as const).map((name) =>
    vi.spyOn(store, name).mockImplementation(async () => {
      if (isSilent) await ended;
      throw new Error('down');
    }),
  );
  return () => {
    for (const spy of spies) spy.mockRestore();
    end();
  };
}

/** @param last makes changes that do not reach the store */
export async function anOldState(last?: (node: MerganserNode) => unknown) {
  const [store, data] = [new Store(), await testFolder()];
  const start = (options: NodeOptions = {}) => inFrontOf(store, { node: 'a', data, stopMs: 100, ...options });
  const first = await start(DELAYED);
  await writeOld(first);
  const recover = outage(store);
  await last?.(first);
  const backup = await backUp(first);
  await first.close();
  recover();
  return { store, backup, start };
}
