/**
 * Copies a key of any type to another key, for COPY, RENAME and similar commands. It exports the key as plain data and
 * imports that under the new name. The copy is a new write: concurrent writes to the original do not reach it.
 *
 * Other Redis clients wait with their writes until the copy is complete (held-keys.ts). SDK clients and other regions
 * cannot wait, so a move removes only the writes that it has copied; later ones stay under the old name.
 */
import { finish, type Steps } from '../../base/steps.js';
import type { Access } from '../../store/access.js';
import type { Engine } from '../../store/engine.js';
import { readPlainKey } from '../../store/export/plain-key.js';
import type { Context } from './command.js';
import { RedisError } from './redis-error.js';
import type { PlainKey } from '../../store/export/key-format.js';

/** Returns false if the target exists and must not be replaced; then nothing has changed. Errors: as `contentOf`. */
export function copyKey({ store, server }: Context, from: string, to: string, replaces: boolean): Steps<boolean> {
  function* copy(): Steps<boolean> {
    return yield* writeContent(store, to, yield* contentOf(store, from), replaces);
  }
  return server.heldKeys.hold([to], copy());
}

/** Like `copyKey`, and then deletes the source. */
export function moveKey(context: Context, from: string, to: string, replaces: boolean): Steps<boolean> {
  function* move(): Steps<boolean> {
    const copied = context.store.replica.vv.clone();
    const isWritten = yield* copyKey(context, from, to, replaces);
    if (isWritten) yield* context.strings.deleteInSteps(from, copied);
    return isWritten;
  }
  return context.server.heldKeys.hold([from, to], move());
}

/**
 * The content of a key as plain data, in several parts if it is large; no parts if the key does not exist. Reads a
 * snapshot, so writes during the pauses do not affect the result. Errors: ERR for a type that cannot be copied.
 */
export function* contentOf(store: Engine, key: string): Steps<readonly PlainKey[]> {
  const view = store.snapshotView();
  try {
    const content: PlainKey[] = [];
    for (const part of yield* readCopy(store, yield* view.accessInSteps(key), key)) {
      content.push(part);
      if (part.more === true) yield;
    }
    const type = store.type(key);
    if (content.length === 0 && type !== undefined)
      throw new RedisError(`ERR a ${type} cannot be copied: its content belongs to connected clients`);
    return content;
  } finally {
    view.close();
  }
}

/**
 * Reads a key from `copy`, the snapshot's private replica. Adds the memory of the listed elements to `listedBytes` of
 * the store, so that large-reads.ts counts it for the command.
 */
function* readCopy(store: Engine, copy: Access, key: string): Steps<Iterable<PlainKey>> {
  const steps = readPlainKey(copy, key);
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done === true) return step.value;
    store.replica.listedBytes += copy.replica.listedBytes;
    copy.replica.listedBytes = 0;
    yield step.value;
  }
}

/**
 * Writes this content to a key. Returns false if the key exists and must not be replaced; then nothing has changed.
 * @param replaces whether the content replaces an existing key. A caller that has found the key free must pass false,
 *   because another client can create the key during a pause
 */
export function* writeContent(
  store: Engine,
  key: string,
  content: readonly PlainKey[],
  replaces: boolean,
): Steps<boolean> {
  yield* store.removeExpiredInSteps(key) ?? [];

  const isTrial = false;
  const keyImport = store.importKeys(replaces, isTrial);
  let isUnfinished = true;
  try {
    for (const part of content) yield* keyImport.add({ ...part, key });
    keyImport.finish();
    isUnfinished = false;
    return keyImport.summary.existing === 0;
  } catch (error) {
    yield* keyImport.abandon();
    isUnfinished = false;
    throw error;
  } finally {
    // If the client leaves during a pause, the generator ends here, without further steps.
    if (isUnfinished) finish(keyImport.abandon());
  }
}
