/**
 * Imports keys from the JSON *objects* of an export, such as `{ key: 'calls', type: 'counter', value: 3 }`. A key with
 * many elements consists of several objects, all but the last with `more`. `plainWrites` turns each object into
 * *writes*: functions that each fit into one transaction. When they run depends on the key:
 *
 *   a new key         each object is written when it arrives, so readers see the key grow. If the rest does not arrive,
 *                     `abandon` removes the key
 *   an existing key   the objects are checked and kept in memory. The last one replaces the key. Until then, other
 *                     nodes and the disk have the old content. If a write fails after all, the old content is written
 *                     again
 *
 * Invariant: each key is created completely, or not at all, or carries a replicated *incomplete mark*. A later import
 * treats a marked key as missing, and writes it anew. A new key is marked from its first write to its last, because the
 * process may crash in between. A failed import leaves a marked key behind in two cases. Either *others* (clients or
 * other regions) have written to the new content, so that deleting it would lose their writes. Or a replacement has
 * failed, and restoring the old content has failed too.
 *
 * Call `add` for each object, and `finish` at the end. After an error, call `abandon`. The main calls of `add` are:
 *
 *   #beginKey                for the first object: decides whether the key is skipped, new or replaced
 *   #writeOrBuffer
 *     #writeToNewKey         for each object of a new key
 *     #replace               after the last object of an existing key; one transaction if the key is small
 *       #replaceInSteps      otherwise: suspends replication and disk writes until the key is whole again
 *         #overwrite         deletes the old content, and writes the new content
 *         #restore           if that fails: writes the old content again, from a snapshot
 *
 * An `OtherWrites` object (`others`) watches one key. `wereDetected` tells whether others have written to the key. The
 * import makes its own writes inside `runUnwatched`, so that they do not count.
 */
import { asMerganserError, MerganserError } from '../../base/error.js';
import { describeValue } from '../../base/argument.js';
import { checkExpiryTime, NEVER } from '../../base/expiry-time.js';
import { MAX_TRANSACTION_CHANGES, MAX_TRANSACTION_WRITES } from '../../base/limits.js';
import { finish, LATER, listInSteps, type Steps } from '../../base/steps.js';
import type { TypeName } from '../../crdt/crdt.js';
import { NO_SLOT } from '../../crdt/slots.js';
import type { Access } from '../access.js';
import { checkCapacity } from '../capacity.js';
import { dataTypeOf } from '../data-type.js';
import { expiryTime, isIncomplete, markIncomplete, removeExpiry } from '../expiry/key-expiry.js';
import { ContainerHandle } from '../handles/container.js';
import { restoreDoc } from './formats.js';
import { OtherWrites, type WatchedStore } from './other-writes.js';
import {
  checkSetting,
  isImportable,
  newCheckOfParts,
  plainWrites,
  readPlainKey,
  withPresentSetting,
} from './plain-key.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { PlainKey } from './key-format.js';
import { scaleName } from '../scale-conflicts.js';

/**
 * The outcome for a key: created, or left as it is because it exists, has expired, or has a type that cannot be
 * imported.
 */
type Outcome = 'imported' | 'existing' | 'expired' | 'omitted';

/** Number of keys by outcome. */
export type ImportSummary = Readonly<Record<Outcome, number>>;

interface StoreWithSteps extends WatchedStore {
  deleteInSteps(key: string): Steps<void>;
  /** Removes large expired keys with these names in steps. Returns undefined if there are none. */
  removeBeforeCreation(keys: readonly string[]): Steps<void> | undefined;
}

/** Thrown to roll back a write that was only made to check the data. */
const END_OF_TRIAL = new Error('a trial changes nothing');

export class KeyImport {
  readonly summary: Record<Outcome, number> = { imported: 0, existing: 0, expired: 0, omitted: 0 };
  readonly #store: StoreWithSteps;
  readonly #access: Access;
  readonly #mayReplace: boolean;
  readonly #isDryRun: boolean;
  /** The current key, if its last object had `more`; undefined between keys. */
  #continued: { readonly key: string; readonly type: string; readonly outcome: Outcome } | undefined;
  /** The buffered objects of the current key, if it replaces an existing one. */
  #bufferedObjects: PlainKey[] | undefined;
  /** Checks that an object of the current key is consistent with its earlier objects. */
  #checkConsistency: ReturnType<typeof newCheckOfParts> | undefined;
  /** Set while a new key is partly written. It detects writes of others to the key, which `abandon` must not delete. */
  #newKeyWatch: OtherWrites | undefined;
  /** The keys that any import at this node is writing. It acts as a lock: another import of such a key waits. */
  readonly #keysInImport: Set<string>;

  /**
   * @param replaces whether existing keys are replaced
   * @param isDryRun checks everything, but changes nothing
   */
  constructor(store: StoreWithSteps, access: Access, replaces: boolean, isDryRun: boolean) {
    this.#store = store;
    this.#access = access;
    this.#keysInImport = access.replica.keysInImport;
    this.#mayReplace = replaces;
    this.#isDryRun = isDryRun;
  }

  /**
   * Imports one object. For a type without elements, such as a counter, it returns in the same step as it writes.
   * Errors: BAD_ARGUMENT for malformed data; those of writes. After an error, the caller must call `abandon`.
   */
  *add(plain: PlainKey): Steps<void> {
    const { key, type, more } = plain;
    const continued = this.#continued;
    const isFirstObject = continued === undefined;
    // `finish` throws here, because the rest of the previous key is missing.
    if (!isFirstObject && (continued.key !== key || continued.type !== type)) this.finish();
    const outcome = continued?.outcome ?? (yield* this.#beginKey(plain));
    if (outcome === 'imported') {
      // `#beginKey` has already checked the first object.
      if (!isFirstObject) yield* this.#checkObject(plain);
      yield* this.#writeOrBuffer(plain);
    }
    this.#continued = more === true ? { key, type, outcome } : undefined;
    if (more !== true) this.summary[outcome]++;
  }

  /** Whether the objects of a replacement are being buffered in memory until its last one arrives. */
  get isBuffering(): boolean {
    return this.#bufferedObjects !== undefined;
  }

  /** Must be called at the end. Errors: BAD_ARGUMENT if the last key is incomplete. */
  finish(): void {
    if (this.#continued === undefined) return;
    const message = `the rest of ${describeValue(this.#continued.key)} is missing, which "more" announces`;
    throw new MerganserError('BAD_ARGUMENT', message);
  }

  /** Deletes a partly written new key. If others have written to the key, it stays, marked as incomplete. */
  *abandon(): Steps<void> {
    const others = this.#newKeyWatch;
    if (others === undefined) return;
    try {
      yield* deleteUnlessWritten(this.#store.deleteInSteps(others.key), others);
    } finally {
      this.#keysInImport.delete(others.key);
      try {
        // Mark the key again: the mark is stored as a special expiry, so others may have overwritten it with a real
        // one. `wereDetected` caches a positive result, so a repeated `abandon` keeps the key too.
        if (others.wereDetected()) this.#markAsIncomplete(others);
      } finally {
        others.end();
      }
    }
  }

  /** Marks a key as incomplete, if it exists, has elements, and still has the type that the import gave it. */
  #markAsIncomplete(others: OtherWrites): void {
    if (others.haveTakenName()) return;
    const { key } = others;
    const type = this.#store.type(key);
    const hasElements = type !== undefined && dataTypeOf(type).format?.elements !== undefined;
    if (hasElements && !isIncomplete(this.#access, key)) markIncomplete(this.#access, key);
  }

  /**
   * Decides the outcome for a key, and checks its first object. If the key is new, its name is still free on return.
   */
  *#beginKey(plain: PlainKey): Steps<Outcome> {
    const { key } = plain;
    for (;;) {
      yield* this.#waitForOtherImports(key);
      const outcome = this.#outcomeOf(plain);
      if (outcome !== 'imported') return outcome;
      const isTaken = (): boolean => this.#store.type(key) !== undefined || this.#keysInImport.has(key);
      const isReplacement = isTaken();
      // An existing key is replaced only after all of the new one has arrived and was checked.
      this.#bufferedObjects = isReplacement ? [] : undefined;
      this.#checkConsistency = newCheckOfParts(this.#access, plain, isReplacement);
      yield* this.#checkObject(plain);
      if (!isReplacement && !this.#isDryRun) yield* this.#store.removeBeforeCreation([key]) ?? [];
      // If a client or another import has created the key during a pause, decide again.
      if (isReplacement || !isTaken()) return outcome;
    }
  }

  /** Waits until no other import is writing the key. */
  *#waitForOtherImports(key: string): Steps<void> {
    while (this.#keysInImport.has(key)) yield LATER;
  }

  #outcomeOf({ key, type, expireAt }: PlainKey): Outcome {
    if (!isImportable(type)) return 'omitted';
    if (expireAt !== undefined && checkExpiryTime(expireAt) <= this.#access.replica.expiryIndex.nowForWrite())
      return 'expired';
    const isMissing = this.#store.type(key) === undefined || isIncomplete(this.#access, key);
    return isMissing || this.#mayReplace ? 'imported' : 'existing';
  }

  /** Checks the object's setting, such as a log's `cap`, and its consistency with the key's earlier objects. */
  *#checkObject(plain: PlainKey): Steps<void> {
    checkSetting(this.#access, plain);
    yield* this.#checkConsistency?.(plain) ?? [];
  }

  /** Writes an object of a new key at once. Validates and buffers those of a replacement until the last one arrives. */
  *#writeOrBuffer(plain: PlainKey): Steps<void> {
    const replacement = this.#bufferedObjects;
    if (this.#isDryRun || replacement !== undefined) yield* this.#validateByTrial(plain);
    replacement?.push(plain);
    if (plain.more !== true) this.#bufferedObjects = this.#checkConsistency = undefined;
    if (this.#isDryRun) return;
    if (replacement === undefined) yield* this.#writeToNewKey(plain);
    else if (plain.more !== true) yield* this.#replace(replacement);
  }

  /** Validates an object by writing it under an unused name, in transactions that are rolled back. */
  *#validateByTrial(plain: PlainKey): Steps<void> {
    let key = 'trial';
    while (this.#isUsed(key)) key += '.';
    for (const write of plainWrites(this.#store, this.#access, { ...plain, key })) {
      try {
        this.#store.transaction(() => {
          write();
          throw END_OF_TRIAL;
        });
      } catch (error) {
        if (error !== END_OF_TRIAL) throw error;
      }
      yield;
    }
  }

  /** Whether a key exists, or a deleted or expired one has left state under its name, such as a `cap`. */
  #isUsed(key: string): boolean {
    const { cells } = this.#access.replica;
    // Test for state and not just for cells, because earlier trials leave empty cells behind.
    const hasState = (name: string): boolean => cells.cellsOfKey(name).some((cell) => cells.head(cell) !== NO_SLOT);
    // A counter keeps its scale (decimal places) under a second name, `scaleName`.
    return this.#store.type(key) !== undefined || hasState(key) || hasState(scaleName(key));
  }

  /** Writes one object of a new key. The key stays marked as incomplete until the last write of its last object. */
  *#writeToNewKey(plain: PlainKey): Steps<void> {
    const { key, type, more } = plain;
    const writes = plainWrites(this.#store, this.#access, plain);
    for (let current = writes.next(); current.done !== true;) {
      const write = current.value;
      // Look ahead, because the last write must complete the key in the same transaction.
      const next = writes.next();
      const isLast = next.done === true && more !== true;
      const commit = (): void =>
        this.#store.transaction(() => {
          write();
          if (isLast) this.#markAsComplete(plain);
          else markIncomplete(this.#access, key);
        });
      // There is no watch yet during the first write.
      if (this.#newKeyWatch === undefined) commit();
      else this.#newKeyWatch.runUnwatched(commit);
      if (isLast) this.#unlockNewKey(key);
      else this.#lockNewKey(key);
      const hasElements = dataTypeOf(type).format?.elements !== undefined;
      if (hasElements) yield;
      current = next;
    }
  }

  /** Replaces an existing key, in one transaction if it is small. @param objects all objects of the new content */
  *#replace(objects: readonly PlainKey[]): Steps<void> {
    const last = objects.at(-1) as PlainKey;
    // The old key may have expired while the objects arrived. If it is large, remove it in steps first.
    yield* this.#store.removeBeforeCreation([last.key]) ?? [];
    yield* this.#waitForOtherImports(last.key);
    // Objects that omit a setting, such as a log's `cap`, inherit it from the old key.
    const writes = this.#writesOf(objects.map((plain) => withPresentSetting(this.#access, plain)));
    if (writes.length > 1 || this.#isLarge(last.key)) yield* this.#replaceInSteps(last, writes);
    else this.#commitReplacementWrite(last, writes, 0);
  }

  #writesOf(objects: readonly PlainKey[]): (() => void)[] {
    return objects.flatMap((plain) => [...plainWrites(this.#store, this.#access, plain)]);
  }

  /** Replaces a key in several transactions, because its old or new content is large. Expects validated `writes`. */
  *#replaceInSteps(last: PlainKey, writes: readonly (() => void)[]): Steps<void> {
    const { guard, replica } = this.#access;
    // Check the resources before anything is deleted. The writes themselves then skip the memory check.
    checkCapacity(replica.cells, writes.length * MAX_TRANSACTION_CHANGES);
    guard.checkWritable();
    guard.checkMemory();
    this.#keysInImport.add(last.key);
    // Registering the steps in `replica.replacements` suspends replication and disk writes. Other code may then run the
    // steps to their end (`Replica.finishReplacements`), and must not receive this import's error. So the steps store
    // their error in `errors`, and it is thrown below.
    const errors: unknown[] = [];
    const steps = this.#overwriteOrRestore(last, writes, errors);
    replica.replacements.add(steps);
    try {
      do yield;
      while (steps.next().done !== true);
    } finally {
      // If the caller has given up, the rest is replaced at once, because the node neither replicates nor writes to
      // disk during a replacement.
      finish(steps);
      replica.replacements.delete(steps);
      this.#keysInImport.delete(last.key);
    }
    if (errors.length > 0) throw errors[0];
  }

  /**
   * Writes the new content, and restores the old content from a snapshot if that fails. Validation cannot foresee every
   * error, because other writers continue. Adds the error to `errors` instead of throwing it.
   */
  *#overwriteOrRestore(last: PlainKey, writes: readonly (() => void)[], errors: unknown[]): Steps<void> {
    const before = new SnapshotView(this.#access);
    // Keep the snapshot open even if memory runs short, because it will have the only local copy of the old content.
    before.pin();
    const others = new OtherWrites(this.#store, last.key);
    let hasChanged = false;
    try {
      for (const step of this.#overwrite(last, writes, others)) {
        hasChanged = true;
        yield step;
      }
    } catch (error) {
      // An error before the first pause needs no restore: only the first transaction has run, and it was rolled back.
      errors.push(hasChanged ? yield* this.#recoverFrom(error, before, others) : error);
    } finally {
      others.end();
      before.close();
    }
  }

  /**
   * Tries to restore the old content. Returns the error to report: `error`, with a warning if the restore has failed.
   */
  *#recoverFrom(error: unknown, before: SnapshotView, others: OtherWrites): Steps<unknown> {
    let cause = 'others have already written to the new content';
    try {
      const isRestored = yield* this.#restore(before, others);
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
   */
  *#restore(before: SnapshotView, others: OtherWrites): Steps<boolean> {
    const { guard } = this.#access;
    const { key } = others;
    let isComplete = false;
    try {
      const snapshot = yield* before.accessInSteps(key);
      const old = yield* this.#contentIn(snapshot, key);
      const isDeleted = yield* deleteUnlessWritten(this.#deleteAllTypes(key), others);
      if (!isDeleted) return false;
      if (old !== undefined) {
        const { last, writes } = old;
        yield* this.#overwrite(last, writes, others);
        // The old key had no expiry, so remove the default expiry that recreating it may have applied.
        if (last.expireAt === undefined) guard.withoutMemoryCheck(() => this.#store.persist(key));
      }
      // If an earlier import had left the old content incomplete, the restored key must be marked again.
      isComplete = !isIncomplete(snapshot, key);
      return true;
    } finally {
      if (!isComplete) this.#markAsIncomplete(others);
    }
  }

  /** Returns the writes that recreate a key from a snapshot; undefined if the key is missing or not importable. */
  *#contentIn(snapshot: Access, key: string): Steps<{ last: PlainKey; writes: (() => void)[] } | undefined> {
    const type = snapshot.typeOf(key);
    if (type === undefined || !isImportable(type)) return undefined;
    if (type === 'doc') {
      const time = expiryTime(snapshot, type, key);
      const last = { key, type, value: [], ...(time !== NEVER && { expireAt: time }) };
      // Restore all updates in one transaction, so that no reader sees an earlier state of the doc.
      return { last, writes: [() => restoreDoc(snapshot, this.#access, key)] };
    }
    const objects = yield* listInSteps(readPlainKey(snapshot, key));
    return { last: objects.at(-1) as PlainKey, writes: this.#writesOf(objects) };
  }

  /** Deletes a key and runs the `writes`, one per step. `last` is the key's last object, which provides its expiry. */
  *#overwrite(last: PlainKey, writes: readonly (() => void)[], others: OtherWrites): Steps<void> {
    if (this.#isLarge(last.key)) yield* this.#deleteAllTypes(last.key);
    for (let i = 0; i < writes.length; i++) {
      if (i > 0) yield;
      others.runUnwatched(() =>
        this.#access.guard.withoutMemoryCheck(() => this.#commitReplacementWrite(last, writes, i)),
      );
    }
  }

  /**
   * Runs `writes[i]` of a replacement in a transaction. The first transaction also deletes the old key. If a large key
   * was already deleted in steps, it deletes anything that others have written meanwhile. Later transactions delete
   * only a key of another type that has appeared under the same name.
   */
  #commitReplacementWrite(last: PlainKey, writes: readonly (() => void)[], i: number): void {
    this.#store.transaction(() => {
      const sparedType = i === 0 ? undefined : last.type;
      finish(this.#deleteAllTypes(last.key, sparedType));
      writes[i]?.();
      if (i === writes.length - 1) this.#markAsComplete(last);
    });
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

  /** After the first write of a new key: locks it against other imports, and starts to watch for writes of others. */
  #lockNewKey(key: string): void {
    if (this.#newKeyWatch !== undefined) return;
    this.#newKeyWatch = new OtherWrites(this.#store, key);
    this.#newKeyWatch.watch();
    this.#keysInImport.add(key);
  }

  #unlockNewKey(key: string): void {
    this.#newKeyWatch?.end();
    this.#newKeyWatch = undefined;
    this.#keysInImport.delete(key);
  }

  /**
   * Removes the incomplete mark, and sets the imported expiry. The mark has taken the place of the key's default
   * expiry, so without an imported expiry, the default is applied again.
   */
  #markAsComplete({ key, expireAt }: PlainKey): void {
    const access = this.#access;
    const time = expireAt ?? (isIncomplete(access, key) ? access.defaultTime(key) : undefined);
    if (time === undefined) return;
    removeExpiry(access, key);
    if (time !== NEVER) this.#store.expireAt(key, time);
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

/** Runs the steps of a deletion until others write the key. Returns whether the deletion was completed. */
function* deleteUnlessWritten(deletion: Steps<void>, others: OtherWrites): Steps<boolean> {
  try {
    while (!others.wereDetected()) {
      if (others.runUnwatched(() => deletion.next()).done === true) return true;
      yield;
    }
    return false;
  } finally {
    deletion.return();
  }
}
