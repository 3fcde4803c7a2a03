/**
 * Copies a key of any type to another key, for COPY, RENAME and similar commands. It exports the key as plain data and
 * imports that under the new name. The copy is a new write, which does not merge with writes to the original.
 *
 * Other Redis clients wait with their writes until the copy is complete (held-keys.ts). SDK clients and other regions
 * cannot wait. A move passes their later writes on to the copy, or leaves them under the old name (store/moved-key.ts).
 *
 * Large keys take long, so the functions are generators (`Steps`). Each `yield` is a *pause*, in which other clients
 * are served. A copy has three stages:
 *
 *   `snapshotOf`       extracts the key from a snapshot into a *private replica*, which later writes do not affect
 *   `exportSnapshot`   reads the private replica as plain data, the *content*
 *   `writeContent`     imports the content under the new name
 */
import { describeValue } from '../../../../base/argument.js';
import { MerganserError } from '../../../../base/error.js';
import { type Batches, finish, LATER, listInSteps, type Steps } from '../../../../base/steps.js';
import type { Access } from '../../../../store/access.js';
import type { Engine } from '../../../../store/engine.js';
import { isImportable, readPlainKey } from '../../../../store/export/plain-key.js';
import type { Move } from '../../../../store/moved-key.js';
import type { SnapshotView } from '../../../../store/snapshots/snapshot-view.js';
import type { Context } from '../execution/command.js';
import { checkFreeMemory, isRefusalHarmless } from '../execution/large-reads.js';
import { RedisError } from '../resp/redis-error.js';
import type { PlainKey } from '../../../../store/export/key-format.js';

/**
 * Copies `from` to `to`, and holds (locks) the target meanwhile. Returns false, and changes nothing, if the target
 * exists and `replaces` is false. Errors: as `contentOf`.
 */
export function copyKey(context: Context, from: string, to: string, replaces: boolean): Steps<boolean> {
  const { store, server, client } = context;
  function* copy(): Steps<boolean> {
    const content = yield* sourceOf(context, from);
    return yield* writeContent(store, to, content, replaces);
  }
  return server.heldKeys.hold(client, (key) => key === to, copy());
}

/** Like `copyKey`, and then deletes the source. */
export function moveKey(context: Context, from: string, to: string, replaces: boolean): Steps<boolean> {
  const { store, strings, server, client } = context;
  const viewsToClose: SnapshotView[] = [];
  /**
   * Copies the source; returns undefined if the target exists and must not be replaced. The result has two version
   * vectors, which the deletion needs: a write to the source beyond `copied` is missing from the copy, and a write to
   * the target beyond `written` came after the copy.
   */
  function* copy(replacesTarget: boolean): Steps<Move | undefined> {
    yield* waitUntilWhole(store, from);
    const copied = store.replica.vv.clone();
    const snapshot = yield* snapshotOf(context, from, viewsToClose);
    const content = yield* listInSteps(exportSnapshot(store, snapshot, from));
    if (!(yield* writeContent(store, to, content, replacesTarget))) return undefined;
    return { from, to, snapshot, copied, written: store.replica.vv.clone() };
  }
  function* copyAndDelete(): Steps<boolean> {
    let move = yield* copy(replaces);
    if (move === undefined) return false;
    // If the source is a single value, such as a counter, and has changed since the snapshot, copy it again. `finish`
    // runs this copy without a pause, so it cannot wait for an import of the source. Overwriting the target is safe,
    // because no other client has run since the first copy wrote it.
    const replacesCopy = true;
    const isBeingImported = store.replica.keysInImport.has(from);
    if (!isBeingImported && store.mustBeCopiedAgain(move)) move = finish(copy(replacesCopy));
    // This deletes a key of any type. Given `move`, it preserves the writes that the copy lacks.
    yield* strings.deleteInSteps(from, move);
    return true;
  }
  return server.heldKeys.hold(client, (key) => key === from || key === to, closeAfter(copyAndDelete(), viewsToClose));
}

/**
 * Completes any half-done deletions of the source and target of a copy. A command must call this before it checks
 * whether the keys exist, and must not pause between that check and `copyKey` or `moveKey`. Errors: KEY_IN_IMPORT, and
 * those of a deletion.
 */
export function* prepareCopy(store: Engine, keys: readonly string[]): Steps<void> {
  yield* store.completeDeletions(keys);
  for (const key of keys) refuseKeyInImport(store, key);
}

/**
 * Throws KEY_IN_IMPORT if a key is being imported. A copy fails rather than waits, because the upload can be
 * arbitrarily slow, and other clients would meanwhile wait for the keys that the copy holds.
 */
export function refuseKeyInImport(store: Engine, key: string): void {
  if (store.replica.keysInImport.has(key))
    throw new MerganserError('KEY_IN_IMPORT', `${describeValue(key)} is being imported; try again`);
}

/** The error for a key whose type cannot be imported, such as a gauge or a bounded counter. */
export function notCopyable(type: string): RedisError {
  return new RedisError(`ERR a key of the type ${type} cannot be copied or moved`);
}

/** Like `contentOf`, but first waits until the key is neither half imported nor half deleted. */
export function* sourceOf(context: Context, key: string): Steps<readonly PlainKey[]> {
  yield* waitUntilWhole(context.store, key);
  return yield* contentOf(context, key);
}

/** Completes a half-done deletion of the key, and polls until no import is writing the key. */
function* waitUntilWhole(store: Engine, key: string): Steps<void> {
  for (;;) {
    yield* store.completeDeletions([key]);
    if (!store.replica.keysInImport.has(key)) return;
    yield LATER;
  }
}

/**
 * The content of a key as plain data, in several parts if it is large; no parts if the key does not exist. Reads a
 * snapshot, so writes during the pauses do not affect the result. Errors: ERR for a type that cannot be copied;
 * OUT_OF_MEMORY or SNAPSHOT_CLOSED if memory is short.
 */
export function contentOf(context: Context, key: string): Steps<readonly PlainKey[]> {
  const viewsToClose: SnapshotView[] = [];
  function* list(): Steps<readonly PlainKey[]> {
    const snapshot = yield* snapshotOf(context, key, viewsToClose);
    return yield* listInSteps(exportSnapshot(context.store, snapshot, key));
  }
  return closeAfter(list(), viewsToClose);
}

/**
 * Takes a snapshot, extracts the key into a private replica, and returns the access to that replica. Errors: as
 * `contentOf`.
 * @param viewsToClose receives the snapshot's view. Closing it releases the private replica
 */
function* snapshotOf(context: Context, key: string, viewsToClose: SnapshotView[]): Steps<Access> {
  const { store } = context;
  // The node closes snapshots when memory is short. Pinning prevents that where a failure would leave work half done,
  // as in a transaction.
  const isPinned = !isRefusalHarmless(context);
  const type = store.type(key);
  if (type !== undefined && !isImportable(type)) throw notCopyable(type);
  const view = store.snapshotView();
  viewsToClose.push(view);
  if (isPinned) view.pin();
  let snapshot: Access | undefined;
  // This wrapper captures the generator's result, which the `for` loop below would discard.
  function* extractKey(): Steps<void> {
    snapshot = yield* view.copyOnlyKey(key);
  }
  for (const step of extractKey()) {
    // The node cannot close a pinned snapshot, so check the free memory here. The size of the key is unknown. Passing
    // infinity treats every key that takes several steps as large.
    if (isPinned) checkFreeMemory(context, Number.POSITIVE_INFINITY);
    yield step;
  }
  return snapshot as Access;
}

/** Runs the steps, and then closes the views that they have added. */
function* closeAfter<T>(steps: Steps<T>, viewsToClose: readonly SnapshotView[]): Steps<T> {
  try {
    return yield* steps;
  } finally {
    for (const view of viewsToClose) view.close();
  }
}

/**
 * Reads a key from the private replica as plain data. Each replica counts the memory of the elements read from it in
 * `listedBytes`. That count is moved to the real store, because the command's memory limit (large-reads.ts) only looks
 * there.
 */
function* exportSnapshot(store: Engine, snapshot: Access, key: string): Batches<PlainKey> {
  for (const step of readPlainKey(snapshot, key)) {
    store.replica.listedBytes += snapshot.replica.listedBytes;
    snapshot.replica.listedBytes = 0;
    yield step;
  }
}

/**
 * Writes this content to a key. Returns false if the key exists and must not be replaced; then nothing has changed. No
 * pause follows the write of a single value, which `moveKey` relies on.
 * @param replaces whether the content replaces an existing key. A caller that has found the key free must pass false,
 *   because another client can create the key during a pause
 */
export function* writeContent(
  store: Engine,
  key: string,
  content: readonly PlainKey[],
  replaces: boolean,
): Steps<boolean> {
  const isDryRun = false;
  const keyImport = store.importKeys(replaces, isDryRun);
  let needsCleanUp = true;
  try {
    for (const part of content) yield* keyImport.add({ ...part, key });
    keyImport.finish();
    needsCleanUp = false;
    const wasSkipped = keyImport.summary.existing !== 0;
    return !wasSkipped;
  } catch (error) {
    yield* keyImport.abandon();
    needsCleanUp = false;
    throw error;
  } finally {
    // If the client leaves during a pause, the generator is aborted and cannot pause again. So clean up in one step.
    if (needsCleanUp) finish(keyImport.abandon());
  }
}
