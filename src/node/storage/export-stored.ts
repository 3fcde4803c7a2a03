/** Makes an export whole: it ends with the documents that only backing stores have. They do not enter the cache. */
import { randomUUID } from 'node:crypto';
import type { BackedCollections } from '../../objects/backed-collections.js';
import { writeFrom } from '../../objects/document-objects.js';
import { Engine } from '../../store/engine.js';
import { exportKeys } from './export.js';

/** Errors: those of `exportKeys` and of `fresh`. */
export async function* exportWithStored(
  store: Engine,
  prefix: string,
  collections: BackedCollections | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  if (collections?.hasStores !== true) return yield* exportKeys(store, prefix);
  const exported = new Set<string>();
  const note = (key: string): void => void (collections.unloaded.isBacked(key) && exported.add(key));
  yield* exportKeys(store, prefix, { note });
  for await (const objects of collections.readStored(prefix, (key) => !exported.has(key))) {
    // A temporary store gives the documents the same types as a load.
    const loaded = new Engine({ node: randomUUID(), incarnation: 1, clock: Date.now, recordMemory: ArrayBuffer });
    for (const [key, object] of objects) writeFrom(loaded, key, object);
    yield* exportKeys(loaded, '');
  }
}
