/**
 * An export that does not end: after all keys, it sends the keys that have changed, in rounds. It reads the changes
 * feed, so it sees the writes of all protocols and nodes, and a slow reader gets fewer versions instead of a backlog.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { Batches } from '../../base/steps.js';
import { utf8 } from '../../base/text.js';
import { Turn } from '../../system/turn.js';
import type { Access } from '../../store/writes/access.js';
import { KeyCollector } from '../../store/replica/changes/key-collector.js';
import { POLICY_PREFIX, type StoredPolicy } from '../../store/features/collections/policy.js';
import type { Engine } from '../../store/engine.js';
import type { BoundedLine } from './bounded-copy.js';
import { DELETED, exportKeys, readExportedKey } from './export.js';

export type ChangedKey = BoundedLine;

export type ChangeLine =
  | ChangedKey
  | { readonly collection: string; readonly policy: StoredPolicy }
  /** Ends a round, and names its start, in milliseconds since the export began. */
  | { readonly completeUntil: number };

const ROUND_PAUSE_MS = 100;

/** Errors: those of `exportKeys`. */
export async function* exportChanges(store: Engine): AsyncGenerator<Uint8Array, void, undefined> {
  const began = performance.now();
  const changes = new KeyCollector(store.replica, (key) => !key.startsWith('\u0000') || isPolicy(key));
  try {
    yield* exportKeys(store, '', { read: readChange });
    let policies = store.reservedNames(POLICY_PREFIX.slice(1)).map((name) => `\u0000${name}`);
    for (let completeUntil = 0; ;) {
      for (const collection of policies.map((key) => key.slice(POLICY_PREFIX.length)))
        yield lineOf({ collection, policy: store.collection(collection).policy() });
      yield lineOf({ completeUntil });
      await pause(ROUND_PAUSE_MS, undefined, { ref: false });
      completeUntil = performance.now() - began;
      const keys = [...(await new Turn().run(changes.take()))];
      policies = keys.filter(isPolicy);
      if (keys.length > 0)
        yield* exportKeys(store, '', { read: readChange, only: keys.filter((key) => !isPolicy(key)) });
    }
  } finally {
    changes.close();
  }
}

function isPolicy(key: string): boolean {
  return key.startsWith(POLICY_PREFIX);
}

function lineOf(change: ChangeLine): Uint8Array {
  return utf8(`${JSON.stringify(change)}\n`);
}

/** Like `readExportedKey`, but also names a key that is gone. */
export function* readChange(access: Access, key: string): Batches<ChangedKey> {
  if (access.typeOf(key) === undefined) return yield [{ key, type: DELETED, value: null }];
  yield* readExportedKey(access, key);
}
