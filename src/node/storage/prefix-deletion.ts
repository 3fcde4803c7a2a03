/**
 * Deletes all keys of one store that have a prefix, one by one and with pauses. Each is an ordinary deletion, so a
 * concurrent write survives, and an interrupted call can be repeated.
 */
import { MerganserError } from '../../base/error.js';
import { ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';
import { utf8 } from '../../base/text.js';
import { bounded } from '../../crdt/bounded/bounded.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import type { BackedCollections } from '../../objects/index.js';
import type { PrefixDeletionAnswer, PrefixDeletionRequest } from '../../protocol/prefix-deletion.js';
import { accessOf } from '../../store/api/store.js';
import { hasGivenExpiry, keepExpiryOfDeleted } from '../../store/data-types/expiry/key-expiry.js';
import type { Engine } from '../../store/engine.js';
import { addedMarksOf } from '../../store/features/erasure/added-marks.js';
import { noteDeletedPrefix } from '../../store/features/erasure/deleted-prefixes.js';
import { hasLiveKey } from '../../store/replica/cells/same-name.js';
import { inParallel } from '../../system/in-parallel.js';
import { Turn } from '../../system/turn.js';

const PAGE_KEYS = 1000;

export interface DeletionParts {
  readonly store: Engine;
  /** Undefined without a backing store. */
  readonly collections: BackedCollections | undefined;
  /** Waits for the writes of the other members, and returns the regions or seeds that did not deliver them. */
  catchUp(signal: AbortSignal): Promise<readonly string[]>;
  /** Called once no key is left. */
  complete(): void;
}

/** Errors: BACKING_STORE_FAILED, the reason of the signal, and those of a store that refuses all writes. */
export async function deletePrefix(
  parts: DeletionParts,
  request: PrefixDeletionRequest,
  signal: AbortSignal,
): Promise<PrefixDeletionAnswer> {
  const { store } = parts;
  const unreachable = await parts.catchUp(signal);
  const seen = store.token();
  const deletion = new Deletion(store, request, signal);
  await deletion.deleteKeys(parts.collections);
  if (!deletion.isAtLimit && parts.collections !== undefined) await deletion.deleteStored(parts.collections);
  const more = deletion.isAtLimit;
  if (!more && !request.dryRun) {
    await new Turn().run(deletion.deleteRemains());
    noteDeletedPrefix(accessOf(store), request.prefix, seen);
    parts.complete();
  }
  return { ...deletion.counts, more, unreachable };
}

class Deletion {
  readonly counts = { deleted: 0, shared: 0, refused: 0 };
  readonly #store: Engine;
  readonly #request: PrefixDeletionRequest;
  readonly #signal: AbortSignal;
  readonly #turn = new Turn();

  constructor(store: Engine, request: PrefixDeletionRequest, signal: AbortSignal) {
    this.#store = store;
    this.#request = request;
    this.#signal = signal;
  }

  get isAtLimit(): boolean {
    return this.counts.deleted >= (this.#request.limit ?? Number.POSITIVE_INFINITY);
  }

  async deleteKeys(collections: BackedCollections | undefined): Promise<void> {
    const { prefix, dryRun } = this.#request;
    let keys: readonly string[] = [];
    do {
      this.#signal.throwIfAborted();
      keys = await this.#turn.run(this.#store.keysInSteps(prefix, keys.at(-1) ?? '', PAGE_KEYS));
      // The deletion of a partial document would leave its object.
      if (collections !== undefined && !dryRun) await inParallel(keys, async (key) => collections.unloaded.load(key));
      await this.#turn.run(this.#deleteAll(keys));
    } while (keys.length === PAGE_KEYS && !this.isAtLimit);
  }

  /** Deletes the documents that only a backing store has, and waits until the objects of all deleted ones are gone. */
  async deleteStored(collections: BackedCollections): Promise<void> {
    const { prefix, dryRun } = this.#request;
    const signal = this.#signal;
    for await (const keys of collections.storedKeys(prefix)) {
      const uncached = keys.filter((key) => this.#store.type(key) === undefined);
      if (dryRun) this.counts.deleted += uncached.length;
      else {
        await inParallel(uncached, async (key) => collections.unloaded.load(key), { signal });
        await this.#turn.run(this.#deleteAll(uncached));
        await collections.saveKeys(keys, signal);
      }
      if (this.isAtLimit) return;
    }
  }

  /** Without a key, a refused debit leaves the bounds of a counter behind, and a `take` the expiry. */
  *deleteRemains(): Steps<void> {
    const [store, access] = [this.#store, accessOf(this.#store)];
    const { cells, cluster } = store.replica;
    const prefix = utf8(this.#request.prefix);
    const mayDeleteBounds = cluster.absent().length === 0;
    for (let cell = 1; cell < cells.end; cell++) {
      if (cell % ITEMS_PER_STEP === 0) yield;
      while (store.replica.overlay !== undefined) yield LATER;
      cells.records.packIfDue();
      const tag = cells.exists(cell) && !cells.isChild(cell) ? cells.tag(cell) : undefined;
      if ((tag !== expiry.tag && !(mayDeleteBounds && tag === bounded.tag)) || !cells.keyStartsWith(cell, prefix))
        continue;
      const key = cells.name(cell);
      if (hasLiveKey(store.replica, key)) continue;
      if (tag === bounded.tag) store.delete(key);
      else if (hasGivenExpiry(access, key)) store.withoutMemoryCheck(() => keepExpiryOfDeleted(access, key));
    }
  }

  *#deleteAll(keys: readonly string[]): Steps<void> {
    for (const key of keys) {
      if (this.#store.type(key) === undefined) continue;
      const outcome = this.#request.dryRun ? 'deleted' : yield* this.#delete(key);
      this.counts[outcome]++;
      yield;
    }
  }

  *#delete(key: string): Steps<'deleted' | 'shared' | 'refused'> {
    const store = this.#store;
    // Regions may have created the key as several types. Each deletion uncovers the next one.
    const deleted = new Set<string>();
    for (let type = store.type(key); type !== undefined && !deleted.has(type); type = store.type(key)) {
      deleted.add(type);
      try {
        yield* store.deleteInSteps(key);
      } catch (error) {
        if (error instanceof MerganserError && error.code === 'MEMBER_DOWN') return 'refused';
        throw error;
      }
    }
    addedMarksOf(accessOf(store)).forgetSources(key);
    return store.type(key) === 'gauge' ? 'shared' : 'deleted';
  }
}
