/** Applies `maxmemory-policy` to the caches of the store (store/caches.ts), which choose the values to evict. */
import { Caches, type EvictionScope } from '../../../../store/caches.js';
import type { Engine } from '../../../../store/engine.js';
import { type Keyspace, sumOver } from '../keys/keyspace.js';

export function applyEvictionScope({ replica }: Engine, scope: EvictionScope): void {
  if (scope !== 'none') replica.caches ??= new Caches(replica, []);
  if (replica.caches !== undefined) replica.caches.scope = scope;
}

/** Evicts values until the stores use at most `maxBytes`, or none is left to evict. */
export function evictDownTo(keyspaces: readonly Keyspace[], maxBytes: number): void {
  const sizeOf = ({ store }: Keyspace): number => store.replica.caches?.size ?? 0;
  const excess = (): number => sumOver(keyspaces, ({ store }) => store.usedBytes) - maxBytes;
  for (const { store, keyEvents } of keyspaces.toSorted((a, b) => sizeOf(b) - sizeOf(a))) {
    const keys: string[] | undefined = keyEvents.isEnabled ? [] : undefined;
    for (let hasMore = true; hasMore && excess() > 0;) hasMore = store.replica.caches?.evict(excess(), keys) === true;
    for (const key of keys ?? []) keyEvents.noteEvicted(key);
  }
}
