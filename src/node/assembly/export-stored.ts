/** Makes an export whole: it ends with the documents that only backing stores have. They do not enter the cache. */
import { randomUUID } from 'node:crypto';
import { finish } from '../../base/steps.js';
import { type BackedCollections, type SavedRecord, writeFrom } from '../../objects/index.js';
import { inParallel } from '../../system/in-parallel.js';
import { Engine } from '../../store/engine.js';
import { Register } from '../../store/data-types/handles/register.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';
import { exportKeys } from '../storage/export.js';

/** Errors: those of `exportKeys` and of `fresh`. */
export async function* exportWithStored(
  store: Engine,
  prefix: string,
  collections: BackedCollections | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  if (collections?.hasStores !== true) return yield* exportKeys(store, prefix);
  const exported = new Set<string>();
  const partial: string[] = [];
  const { unloaded } = collections;
  const accepts = (key: string, view: SnapshotView): boolean => {
    const recordKey = unloaded.recordKeyOf(key);
    if (recordKey === undefined) return true;
    exported.add(key);
    // The record of the snapshot, because the document may have been completed since.
    const versions = new Register<SavedRecord>(finish(view.accessInSteps(recordKey)), recordKey).values();
    if (versions.length === 0 || !versions.every(({ isPartial }) => isPartial)) return true;
    partial.push(key);
    return false;
  };
  unloaded.markCreated();
  yield* exportKeys(store, prefix, { accepts });
  // A partial document lacks the fields of its object, so it follows once it has them.
  await inParallel(partial, async (key) => unloaded.load(key));
  if (partial.length > 0) yield* exportKeys(store, prefix, { only: partial });
  for await (const objects of collections.readStored(prefix, (key) => !exported.has(key))) {
    // A temporary store gives the documents the same types as a load.
    const loaded = new Engine({ node: randomUUID(), incarnation: 1, clock: Date.now, recordMemory: ArrayBuffer });
    for (const [key, object] of objects) writeFrom(loaded, key, object);
    yield* exportKeys(loaded, '');
  }
}
