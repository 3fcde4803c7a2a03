/**
 * Imports keys from the JSON *objects* of an export, such as `{ key: 'calls', type: 'counter', value: 3 }`. A key with
 * many elements consists of several objects, all but the last with `more`. `plainWrites` turns each object into
 * *writes*: functions that each fit into one transaction. When they run depends on the key:
 *
 *   a new key         each object is written when it arrives, so readers see the key grow. If the rest does not arrive,
 *                     `abandon` removes the key
 *   an existing key   the objects are checked and kept in memory. The last one replaces the key, in one
 *                     transaction (whole-key.ts)
 *
 * Invariant: each key is created completely, or not at all, or carries a replicated *incomplete mark*. A later import
 * treats a marked key as missing, and writes it anew. A new key is marked from its first write to its last, because the
 * process may crash in between. A failed import leaves a marked key behind if *others* (clients or other
 * regions) have written to the new content, so that deleting it would lose their writes.
 *
 * Call `add` for each object, and `finish` at the end. After an error, call `abandon`.
 *
 * An `OtherWrites` object (`others`) watches one key. `wereDetected` tells whether others have written to the key. The
 * import makes its own writes inside `runUnwatched`, so that they do not count.
 */
import { MerganserError } from '../../../base/error.js';
import { describeValue } from '../../../base/argument.js';
import { checkExpiryTime } from '../../../base/expiry-time.js';
import type { Steps } from '../../../base/steps.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Access } from '../../writes/access.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { isIncomplete, markIncomplete } from '../../data-types/expiry/key-expiry.js';
import { OtherWrites } from './other-writes.js';
import {
  deleteUnlessWritten,
  markComplete,
  markIfPartial,
  type StoreWithSteps,
  waitForOtherImports,
} from './partial-key.js';
import { checkSetting, isImportable, newCheckOfParts, plainWrites } from './plain-key.js';
import type { PlainKey } from '../../data-types/formats/key-format.js';
import { scaleName } from '../../replica/indexes/scale-conflicts.js';
import { MAX_TRANSACTION_CHANGES } from '../../../base/limits.js';
import { writeWholeKey } from './whole-key.js';
import { withoutStack } from '../../../base/shared-error.js';

/**
 * The outcome for a key: created, or left as it is because it exists, has expired, or has a type that cannot be
 * imported.
 */
type Outcome = 'imported' | 'existing' | 'expired' | 'omitted';

/** Number of keys by outcome. */
export type ImportSummary = Readonly<Record<Outcome, number>>;

/** Thrown to roll back a write that was only made to check the data. */
const END_OF_TRIAL = withoutStack(new Error('a trial changes nothing'));

/** The old and new elements of a replaced key. Its undo log is a `Map`, which V8 limits to 2^24 entries. */
const MAX_REPLACED_ELEMENTS = 10_000_000;
/** The heap that an entry of the undo log can take, while its table grows. */
const UNDO_BYTES = 80;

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
    this.#keysInImport = access.guard.keysInImport;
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
    if (!isFirstObject && (continued.key !== key || continued.type !== type)) throw restIsMissing(continued.key);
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
    if (this.#continued !== undefined) throw restIsMissing(this.#continued.key);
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
        if (others.wereDetected()) markIfPartial(this.#store, this.#access, others);
      } finally {
        others.end();
      }
    }
  }

  /**
   * Decides the outcome for a key, and checks its first object. If the key is new, its name is still free on return.
   */
  *#beginKey(plain: PlainKey): Steps<Outcome> {
    const { key } = plain;
    for (;;) {
      yield* waitForOtherImports(this.#access, key);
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
    if (replacement === undefined && !this.#isDryRun) yield* this.#writeToNewKey(plain);
    if (replacement !== undefined && plain.more !== true) yield* this.#replace(plain.key, replacement);
  }

  /** Errors: VALUE_TOO_LARGE, OUT_OF_MEMORY if the transaction would be too large; those of `writeWholeKey`. */
  *#replace(key: string, objects: readonly PlainKey[]): Steps<void> {
    // The old key may have expired while the objects arrived.
    if (!this.#isDryRun) yield* this.#store.removeBeforeCreation([key]) ?? [];
    yield* waitForOtherImports(this.#access, key);
    const { cells, containers, host } = this.#access.replica;
    let changes = 0;
    for (const cell of cells.cellsOfKey(key)) changes += containers.live(cell);
    for (const { type, value } of objects) changes += dataTypeOf(type).format?.elements?.parse(value).length ?? 1;
    if (changes > MAX_REPLACED_ELEMENTS) {
      const cause = `${describeValue(key)} and its replacement have more than ${MAX_REPLACED_ELEMENTS} elements`;
      throw new MerganserError('VALUE_TOO_LARGE', `${cause}; delete the key first`);
    }
    if (changes > MAX_TRANSACTION_CHANGES) host.memory.checkRoomFor(changes * UNDO_BYTES);
    if (!this.#isDryRun) writeWholeKey(this.#store, this.#access, key, objects);
  }

  /** Validates an object by writing it under an unused name, in transactions that are rolled back. */
  *#validateByTrial(plain: PlainKey): Steps<void> {
    // The store of a partition accepts only its own keys, so the name has a suitable hash tag there.
    let key = this.#access.replica.scope?.chooseId('', (n) => `{${n}}trial`) ?? 'trial';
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
          if (isLast) markComplete(this.#store, this.#access, plain);
          else markIncomplete(this.#access, key);
        });
      // There is no watch yet during the first write.
      if (this.#newKeyWatch === undefined) {
        // Tells a collection with a backing store that the new document is whole.
        this.#keysInImport.add(key);
        try {
          commit();
        } finally {
          this.#keysInImport.delete(key);
        }
      } else this.#newKeyWatch.runUnwatched(commit);
      if (isLast) this.#unlockNewKey(key);
      else this.#lockNewKey(key);
      const hasElements = dataTypeOf(type).format?.elements !== undefined;
      if (hasElements) yield;
      current = next;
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
}

function restIsMissing(key: string): MerganserError {
  return new MerganserError('BAD_ARGUMENT', `the rest of ${describeValue(key)} is missing, which "more" announces`);
}
