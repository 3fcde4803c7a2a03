/**
 * Reads *wide* documents for clients: those to which merges or the methods of maps have given more fields than `set`
 * accepts. Reading one at once would delay other clients, so it is read in steps. The steps read a copy in a snapshot,
 * so that the client receives the document of one moment, which is the one that a query has tested.
 *
 * Cost: some microseconds per field, and the memory of the copy.
 */
import { MAX_DOCUMENT_FIELDS } from '../../base/limits.js';
import { forEachInSteps, isSteps, listInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import { objectInSteps } from '../../base/wide-objects.js';
import type { Access } from '../access.js';
import { MapHandle } from '../handles/map.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { Fields } from './document-cache.js';

export function isWide({ replica }: Access, document: number): boolean {
  return replica.containers.live(document) > MAX_DOCUMENT_FIELDS;
}

/** The fields that a document has at the first step. Errors: OUT_OF_MEMORY, SNAPSHOT_CLOSED if memory is short. */
export function* readWide(access: Access, key: string): Steps<Fields> {
  const view = new SnapshotView(access);
  try {
    return yield* readCopy(yield* view.copyOnlyKey(key), key);
  } finally {
    view.close();
  }
}

/** All fields of a document in a snapshot's copy, in the order of their names. Large values stay encoded. */
export function* readCopy(copy: Access, key: string): Steps<Fields> {
  const entries = yield* listInSteps(new MapHandle(copy, key).entriesInSteps());
  const names: string[] = [];
  const values: unknown[] = [];
  const sets: number[] = [];
  yield* forEachInSteps(yield* sortInSteps(entries, ([a], [b]) => (a < b ? -1 : 1)), ([name, value]) => {
    if (isSteps(value)) sets.push(values.length);
    names.push(name);
    values.push(value);
  });
  for (const i of sets) {
    values[i] = yield* values[i] as Steps<unknown>;
    yield;
  }
  return (yield* objectInSteps(names, values)) as Fields;
}
