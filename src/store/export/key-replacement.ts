/**
 * Replaces an existing key with validated objects of an import (key-import.ts). A small key takes one transaction. For
 * a large key, replication and disk writes are suspended until it is whole again, so that other nodes and the disk
 * have either the old content or the new one. If a write fails, the old content is restored from a snapshot.
 * Several keys can be replaced together, with the same guarantees for the whole group.
 *
 * A *write* is a function that fits into one transaction. `others` detects writes of clients or other regions to the
 * new content (other-writes.ts), which a restore must not delete.
 */
import { asMerganserError, MerganserError } from '../../base/error.js';
import { NEVER } from '../../base/expiry-time.js';
import { MAX_TRANSACTION_CHANGES, MAX_TRANSACTION_WRITES } from '../../base/limits.js';
import { finish, listInSteps, type Steps } from '../../base/steps.js';
import type { TypeName } from '../../crdt/crdt.js';
import type { Access } from '../access.js';
import { checkCapacity } from '../capacity.js';
import { expiryTime, isIncomplete } from '../expiry/key-expiry.js';
import { ContainerHandle } from '../handles/container.js';
import { restoreDoc } from './formats.js';
import { OtherWrites } from './other-writes.js';
import {
  deleteUnlessWritten,
  markComplete,
  markIfPartial,
  type StoreWithSteps,
  waitForOtherImports,
} from './partial-key.js';
import { isImportable, plainWrites, readPlainKey, withPresentSetting } from './plain-key.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { PlainKey } from './key-format.js';

/** The content for one key. `last` is its last object, which provides its name, type and expiry. */
interface Content {
  readonly last: PlainKey;
  readonly writes: readonly (() => void)[];
}

export class KeyReplacement {
  readonly #store: StoreWithSteps;
  readonly #access: Access;

  constructor(store: StoreWithSteps, access: Access) {
    this.#store = store;
    this.#access = access;
  }

  /** Replaces existing keys, in one transaction if they are small. @param objectsByKey all new objects of each key */
  *replace(...objectsByKey: readonly (readonly PlainKey[])[]): Steps<void> {
    const keys = objectsByKey.map((objects) => (objects[0] as PlainKey).key);
    // An old key may have expired while the objects arrived. If it is large, remove it in steps first.
    yield* this.#store.removeBeforeCreation(keys) ?? [];
    yield* waitForOtherImports(this.#access, ...keys);
    const contents = objectsByKey.map((objects) => ({
      last: objects.at(-1) as PlainKey,
      // Objects that omit a setting, such as a log's `cap`, inherit it from the old key.
      writes: this.#writesOf(objects.map((plain) => withPresentSetting(this.#access, plain))),
    }));
    if (contents.some(({ last, writes }) => writes.length > 1 || this.#isLarge(last.key)))
      yield* this.#replaceInSteps(contents);
    else this.#store.transaction(() => contents.forEach((content) => this.#runWrite(content, 0)));
  }

  #writesOf(objects: readonly PlainKey[]): (() => void)[] {
    return objects.flatMap((plain) => [...plainWrites(this.#store, this.#access, plain)]);
  }

  /** Replaces keys in several transactions, because some old or new content is large. Expects validated content. */
  *#replaceInSteps(contents: readonly Content[]): Steps<void> {
    const { guard, replica } = this.#access;
    // Check the resources before anything is deleted. The writes themselves then skip the memory check.
    checkCapacity(replica.cells, contents.flatMap(({ writes }) => writes).length * MAX_TRANSACTION_CHANGES);
    guard.checkWritable();
    guard.checkMemory();
    for (const { last } of contents) replica.keysInImport.add(last.key);
    // Registering the steps in `replica.replacements` suspends replication and disk writes. Other code may then run the
    // steps to their end (`Replica.finishReplacements`), and must not receive this import's error. So the steps store
    // their error in `errors`, and it is thrown below.
    const errors: unknown[] = [];
    const steps = this.#overwriteOrRestore(contents, errors);
    replica.replacements.add(steps);
    try {
      for (;;) {
        yield;
        if (steps.next().done === true) break;
      }
    } finally {
      // If the caller has given up, the rest is replaced at once, because the node neither replicates nor writes to
      // disk during a replacement.
      finish(steps);
      replica.replacements.delete(steps);
      for (const { last } of contents) replica.keysInImport.delete(last.key);
    }
    if (errors.length > 0) throw errors[0];
  }

  /**
   * Writes the new content, and restores the old content from a snapshot if that fails. Validation cannot foresee every
   * error, because other writers continue. Adds the error to `errors` instead of throwing it.
   */
  *#overwriteOrRestore(contents: readonly Content[], errors: unknown[]): Steps<void> {
    const before = new SnapshotView(this.#access);
    // Keep the snapshot open even if memory runs short, because it will have the only local copy of the old content.
    before.pin();
    const watches = contents.map(({ last }) => new OtherWrites(this.#store, last.key));
    let [changedCount, replacedCount] = [0, 0];
    try {
      for (const [i, content] of contents.entries()) {
        if (i > 0) this.#access.guard.checkMemory();
        // An error before a key's first pause leaves it unchanged, because its first transaction is rolled back.
        for (const step of this.#overwrite(content, watches[i] as OtherWrites)) {
          changedCount = i + 1;
          yield step;
        }
        changedCount = replacedCount = i + 1;
      }
    } catch (error) {
      let reported = error;
      for (const [i, others] of watches.slice(0, changedCount).entries())
        reported = yield* this.#recoverFrom(reported, this.#restore(before, others, i < replacedCount));
      errors.push(reported);
    } finally {
      for (const others of watches) others.end();
      before.close();
    }
  }

  /**
   * Tries to restore the old content. Returns the error to report: `error`, with a warning if the restore has failed.
   */
  *#recoverFrom(error: unknown, restore: Steps<boolean>): Steps<unknown> {
    let cause = 'others have already written to the new content';
    try {
      const isRestored = yield* restore;
      if (isRestored) return error;
    } catch (restoreError) {
      cause = `the old content could not be written again either (${asMerganserError(restoreError).code})`;
    }
    const { code, message } = asMerganserError(error);
    return new MerganserError(code, `${message}; ${cause}, so the key is now incomplete or missing`);
  }

  /**
   * Restores the content and expiry of a key from the snapshot `before`. Gives up and returns false if others have
   * written to the new content. If the key ends up with partial content, old or new, it is marked as incomplete.
   * @param isForced restores despite such writes, because the old content was meant for a later key, which has failed
   */
  *#restore(before: SnapshotView, others: OtherWrites, isForced: boolean): Steps<boolean> {
    const { guard } = this.#access;
    const { key } = others;
    let isComplete = false;
    try {
      const snapshot = yield* before.accessInSteps(key);
      const old = yield* this.#contentIn(snapshot, key);
      const deletion = this.#deleteAllTypes(key);
      if (isForced) yield* deletion;
      else if (!(yield* deleteUnlessWritten(deletion, others))) return false;
      if (old !== undefined) {
        yield* this.#overwrite(old, others);
        // The old key had no expiry, so remove the default expiry that recreating it may have applied.
        if (old.last.expireAt === undefined) guard.withoutMemoryCheck(() => this.#store.persist(key));
      }
      // If an earlier import had left the old content incomplete, the restored key must be marked again.
      isComplete = !isIncomplete(snapshot, key);
      return true;
    } finally {
      if (!isComplete) markIfPartial(this.#store, this.#access, others);
    }
  }

  /** Returns the writes that recreate a key from a snapshot; undefined if the key is missing or not importable. */
  *#contentIn(snapshot: Access, key: string): Steps<Content | undefined> {
    const type = snapshot.typeOf(key);
    if (type === undefined || !isImportable(type)) return undefined;
    if (type === 'doc') {
      const time = expiryTime(snapshot, type, key);
      const last = time === NEVER ? { key, type, value: [] } : { key, type, value: [], expireAt: time };
      // Restore all updates in one transaction, so that no reader sees an earlier state of the doc.
      return { last, writes: [() => restoreDoc(snapshot, this.#access, key)] };
    }
    const objects = yield* listInSteps(readPlainKey(snapshot, key));
    return { last: objects.at(-1) as PlainKey, writes: this.#writesOf(objects) };
  }

  /** Deletes a key and runs the writes of its content, one per step. */
  *#overwrite(content: Content, others: OtherWrites): Steps<void> {
    const { last, writes } = content;
    if (this.#isLarge(last.key)) yield* this.#deleteAllTypes(last.key);
    for (let i = 0; i < writes.length; i++) {
      if (i > 0) yield;
      const commit = (): void => this.#store.transaction(() => this.#runWrite(content, i));
      others.runUnwatched(() => this.#access.guard.withoutMemoryCheck(commit));
    }
  }

  /**
   * Runs `writes[i]` within the caller's transaction. The first transaction also deletes the old key. If a large key
   * was already deleted in steps, it deletes anything that others have written meanwhile. Later transactions delete
   * only a key of another type that has appeared under the same name.
   */
  #runWrite({ last, writes }: Content, i: number): void {
    const sparedType = i === 0 ? undefined : last.type;
    finish(this.#deleteAllTypes(last.key, sparedType));
    writes[i]?.();
    if (i === writes.length - 1) markComplete(this.#store, this.#access, last);
  }

  /**
   * Deletes a key. If regions have created it as several types at the same time, deletes all of them.
   * @param spared a type to keep: the deletion stops as soon as this is the visible type of the key
   */
  *#deleteAllTypes(key: string, spared?: string): Steps<void> {
    const store = this.#store;
    let previous: TypeName | undefined;
    // Each deletion uncovers the next type. Stop if a type survives, as a gauge with shares of other nodes does.
    for (let type = store.type(key); type !== undefined && type !== previous; type = store.type(key)) {
      if (type === spared) return;
      previous = type;
      yield* store.deleteInSteps(key);
    }
  }

  /**
   * Whether deleting the key takes too long for one step. A presence never counts as large, because it cannot be
   * imported, and so cannot be restored: only the rollback of a transaction can undo its deletion.
   */
  #isLarge(key: string): boolean {
    const type: TypeName | undefined = this.#store.type(key);
    const handle: unknown = type === undefined || !isImportable(type) ? undefined : this.#store.open(type, key);
    return handle instanceof ContainerHandle && handle.size() > MAX_TRANSACTION_WRITES;
  }
}
