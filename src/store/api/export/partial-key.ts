/**
 * Operations on a key that an import has written only in part: waiting for it, setting and removing its incomplete
 * mark, and deleting it.
 */
import { NEVER } from '../../../base/expiry-time.js';
import { LATER, type Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { isIncomplete, markIncomplete, makePermanent, removeExpiry } from '../../data-types/expiry/key-expiry.js';
import type { OtherWrites, WatchedStore } from './other-writes.js';
import type { PlainKey } from '../../data-types/formats/key-format.js';

export interface StoreWithSteps extends WatchedStore {
  deleteInSteps(key: string): Steps<void>;
  /** Removes large expired keys with these names in steps. Returns undefined if there are none. */
  removeBeforeCreation(keys: readonly string[]): Steps<void> | undefined;
}

/** Waits until no other import is writing the key. */
export function* waitForOtherImports(access: Access, key: string): Steps<void> {
  while (access.guard.keysInImport.has(key)) yield LATER;
}

/** Marks a key as incomplete, if it exists, has elements, and still has the type that the import gave it. */
export function markIfPartial(store: WatchedStore, access: Access, others: OtherWrites): void {
  if (others.haveTakenName()) return;
  const { key } = others;
  const type = store.type(key);
  const hasElements = type !== undefined && dataTypeOf(type).format?.elements !== undefined;
  if (hasElements && !isIncomplete(access, key)) markIncomplete(access, key);
}

/**
 * Removes the incomplete mark, and sets the imported expiry. The mark has taken the place of the key's default
 * expiry, so without an imported expiry, the default is applied again.
 */
export function markComplete(
  store: WatchedStore,
  access: Access,
  { key, expireAt }: Pick<PlainKey, 'key' | 'expireAt'>,
): void {
  const time = expireAt ?? (isIncomplete(access, key) ? access.defaultTime(key) : undefined);
  if (time === undefined) return;
  // "Never" wins over the expiry that a concurrent deletion of the former key has kept.
  if (access.frontier.hasOthers) makePermanent(access, key);
  else removeExpiry(access, key);
  if (time !== NEVER) store.expireAt(key, time);
}

/** Runs the steps of a deletion until others write the key. */
export function* deleteUnlessWritten(deletion: Steps<void>, others: OtherWrites): Steps<void> {
  try {
    while (!others.wereDetected()) {
      if (others.runUnwatched(() => deletion.next()).done === true) return;
      yield;
    }
  } finally {
    deletion.return();
  }
}
