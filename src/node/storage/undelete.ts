/**
 * Writes the deleted keys of a backup anew. A merge cannot do that, because their deletion has observed their writes.
 * So the backup is also read into a temporary store, from which the missing keys are imported.
 * Cost: the memory of the backup's data, until the restore ends.
 */
import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../../base/error.js';
import { LATER, type Steps } from '../../base/steps.js';
import { bounded, boundsOf, isDurableOnly } from '../../crdt/bounded/bounded.js';
import type { Bounds } from '../../crdt/bounded/escrow.js';
import { Engine } from '../../store/engine.js';
import { stringify } from '../../base/json/json-text.js';
import type { PlainKey } from '../../store/data-types/formats/key-format.js';
import { readPlainKey } from '../../store/api/export/plain-key.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import type { NodeLog } from '../runtime/log.js';
import { inParallel } from '../../system/in-parallel.js';
import type { UnloadedDocuments } from '../../objects/documents/unloaded-documents.js';
import { Turn } from '../../system/turn.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';

const KEYS_AT_ONCE = 1000;
/** Bounded counters wait for the rights of other nodes, until none has received any for RIGHTS_MS. */
const RIGHTS_MS = 5000;
const RETRY_MS = 50;
const MAX_LOGGED_KEYS = 10_000;

export class Undelete {
  /** Must receive all messages of the backup before `run`. */
  readonly reader: JournalReader;
  readonly skipped: { differing: number; differingKeys: string[]; refusedKeys: string[] } = {
    differing: 0,
    differingKeys: [],
    refusedKeys: [],
  };
  readonly #store: Engine;
  readonly #backup: Engine;
  readonly #log: NodeLog;
  readonly #documents: UnloadedDocuments | undefined;
  #written = 0;
  #lackingRights: string[] = [];

  constructor(store: Engine, log: NodeLog, documents: UnloadedDocuments | undefined) {
    this.#documents = documents;
    this.#store = store;
    this.#log = log;
    const clock = (): number => store.replica.clock.wall;
    this.#backup = new Engine({ node: randomUUID(), incarnation: 1, clock, recordMemory: ArrayBuffer });
    this.reader = new JournalReader(this.#backup.replica);
  }

  /** Returns the number of written keys. Errors: OUT_OF_MEMORY, and that of a store that refuses all writes. */
  async run(prefix: string): Promise<number> {
    const turn = new Turn();
    const { replica } = this.#backup;
    while (replica.hasDeferredWork) {
      this.#store.replica.checkMemoryForFrame();
      replica.runDeferredWork(KEYS_AT_ONCE);
      if (turn.isOver) await turn.next();
    }
    const view = this.#backup.snapshotView();
    let keys: readonly string[] = [];
    do {
      keys = await turn.run(view.keysInSteps(prefix, keys.at(-1) ?? '', KEYS_AT_ONCE));
      // A document that only its backing store has is not deleted.
      const documents = this.#documents;
      if (documents !== undefined) await inParallel(keys, async (key) => documents.load(key));
      await turn.run(this.#writeKeys(view, keys));
    } while (keys.length === KEYS_AT_ONCE);
    for (let idleMs = 0; this.#lackingRights.length > 0 && idleMs < RIGHTS_MS;) {
      const before = this.#written;
      await pause(RETRY_MS);
      await turn.run(this.#writeKeys(view, this.#lackingRights.splice(0)));
      idleMs = this.#written > before ? 0 : idleMs + RETRY_MS;
    }
    for (const key of this.#lackingRights) this.#logRefusal(key, 'INSUFFICIENT_RIGHTS');
    return this.#written;
  }

  *#writeKeys(view: SnapshotView, keys: readonly string[]): Steps<void> {
    for (const key of keys) {
      yield;
      try {
        if (this.#store.type(key) !== undefined) yield* this.#compare(view, key);
        else if (this.#backup.type(key) === 'bounded') this.#writeBounded(key);
        else yield* this.#import(view, key);
      } catch (error) {
        this.#store.checkWritable();
        if (!(error instanceof MerganserError) || error.code === 'OUT_OF_MEMORY') throw error;
        if (error.code === 'INSUFFICIENT_RIGHTS') this.#lackingRights.push(key);
        else this.#logRefusal(key, error.code);
      }
    }
  }

  *#compare(view: SnapshotView, key: string): Steps<void> {
    const type = this.#backup.type(key);
    if (type === undefined || dataTypeOf(type).share !== undefined) return;
    const present = this.#store.snapshotView();
    try {
      if ((yield* digestOf(view, key)) === (yield* digestOf(present, key))) return;
    } finally {
      present.close();
    }
    if (this.skipped.differing++ >= MAX_LOGGED_KEYS) return;
    this.skipped.differingKeys.push(key);
    this.#log.warn({ key }, 'skipped a key of the backup that exists with other content');
  }

  *#import(view: SnapshotView, key: string): Steps<void> {
    const store = this.#store;
    const importer = store.importKeys(/* replaces */ false, /* isDryRun */ false);
    try {
      for (const parts of view.listInSteps(key, readPlainKey)) {
        if (parts === LATER || parts === undefined) yield parts;
        else for (const part of parts) yield* importer.add(JSON.parse(stringify(part)) as PlainKey);
      }
    } catch (error) {
      yield* importer.abandon();
      throw error;
    }
    const { imported, existing, expired, omitted } = importer.summary;
    // An application's own type may have no format for exports.
    if (imported + existing + expired + omitted === 0 && store.type(key) === undefined)
      this.#logRefusal(key, 'UNKNOWN_TYPE');
    if (existing > 0) yield* this.#compare(view, key);
    if (imported === 0) return;
    this.#keepExpiry(key);
    this.#written++;
  }

  /** Reaches the old value by ordinary operations, so that no right is duplicated. */
  #writeBounded(key: string): void {
    const store = this.#store;
    if (store.type(key) !== undefined) return;
    const { cells, slots } = this.#backup.replica;
    const head = cells.head(cells.findKey(bounded.tag, key));
    const [bounds, durableOnly] = [boundsOf(slots, head) as Bounds, isDurableOnly(slots, head)];
    const { min, max, initial } = bounds.original ?? bounds;
    const counter = store.bounded(key, {
      initial,
      ...(min !== undefined && { min }),
      ...(max !== undefined && { max }),
    });
    if (bounds.min !== undefined) counter.lowerMin(bounds.min);
    if (bounds.max !== undefined) counter.raiseMax(bounds.max);
    const change = this.#backup.bounded(key).value() - initial;
    // Only an operation creates the key, so a counter with its initial value moves there and back.
    const detour = initial === max ? [-1, 1] : [1, -1];
    store.transaction(() => {
      for (const n of change === 0 ? detour : [change]) counter[n > 0 ? 'increment' : 'decrement'](Math.abs(n));
      // Comes last, because it would refuse these changes. A bound that is not wider only declares the setting.
      if (durableOnly) store.bounded(key, { durableOnly }).lowerMin(bounds.min ?? 0);
      this.#keepExpiry(key);
    });
    this.#written++;
  }

  /** Overrides the default expiry of new keys. */
  #keepExpiry(key: string): void {
    const time = this.#backup.expiryTime(key);
    if (time === this.#store.expiryTime(key)) return;
    if (time !== undefined) this.#store.expireAt(key, time);
    else if (this.#backup.type(key) !== undefined) this.#store.persist(key);
  }

  #logRefusal(key: string, code: string): void {
    if (this.skipped.refusedKeys.length >= MAX_LOGGED_KEYS) return;
    this.skipped.refusedKeys.push(key);
    this.#log.warn({ key, code }, 'a key of the backup stays deleted');
  }
}

/** Unlike a version, it is equal for equal content from different writes. */
function* digestOf(view: SnapshotView, key: string): Steps<string> {
  const hash = createHash('sha256');
  for (const parts of view.listInSteps(key, readPlainKey)) {
    if (parts === LATER || parts === undefined) yield parts;
    else for (const { type, value } of parts) hash.update(stringify([type, value]));
  }
  return hash.digest('hex');
}
