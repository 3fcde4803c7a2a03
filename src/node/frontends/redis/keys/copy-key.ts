/**
 * Copies a key of any type, for COPY, RENAME and similar commands. The copy is a new write, which does not merge with
 * concurrent writes to the original.
 */
import { describeValue } from '../../../../base/argument.js';
import { MerganserError } from '../../../../base/error.js';
import { isImportable } from '../../../../store/api/export/plain-key.js';
import type { FrontendStore } from '../../../../store/api/frontend-store.js';
import type { PlainKey } from '../../../../store/api/requests.js';
import type { Context } from '../execution/command.js';
import { RedisError } from '../resp/redis-error.js';

/** Replaces `to` with a copy of `from`, or changes nothing. */
export function copyKey({ store }: Context, from: string, to: string): void {
  refuseKeyInImport(store, to);
  checkSource(store, from);
  store.copyWholeKey(from, to);
}

export function moveKey(context: Context, from: string, to: string): void {
  copyKey(context, from, to);
  context.store.ids.noteRemoval('take', from);
  context.strings.delete(from);
}

/** The content of a key. Errors: as `checkSource`. */
export function sourceOf(store: FrontendStore, key: string): PlainKey[] {
  checkSource(store, key);
  return store.readWholeKey(key);
}

/** Errors: KEY_IN_IMPORT; ERR for a type such as a gauge or a bounded counter. */
function checkSource(store: FrontendStore, key: string): void {
  refuseKeyInImport(store, key);
  const type = store.type(key);
  if (type !== undefined && !isImportable(type))
    throw new RedisError(`ERR a key of the type ${type} cannot be copied or moved`);
}

/** A command fails rather than waits for an import, because the upload can be arbitrarily slow. */
export function refuseKeyInImport(store: FrontendStore, key: string): void {
  if (store.commands.isInImport(key))
    throw new MerganserError('KEY_IN_IMPORT', `${describeValue(key)} is being imported; try again`);
}
