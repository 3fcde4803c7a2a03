/**
 * Writes the keys of a backup anew. A merge cannot do that for deleted keys, because their deletion has observed their
 * writes. So the backup is also read into a temporary store, from which the keys are copied (key-copy.ts).
 * Cost: the memory of the backup's data, until the restore ends.
 */
import { randomUUID } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { LATER, type Steps } from '../../base/steps.js';
import { accessOf } from '../../store/api/store.js';
import { Engine } from '../../store/engine.js';
import { DeletedWrites } from '../../store/features/erasure/deleted-writes.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import type { NodeLog } from '../runtime/log.js';
import { inParallel } from '../../system/in-parallel.js';
import type { UnloadedDocuments } from '../../objects/index.js';
import { Turn } from '../../system/turn.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';
import type { BackupHeader } from './backup-summary.js';
import type { CopyOptions } from './copy-options.js';
import { readExportedKey } from './export.js';
import { asExported, canBeCopied, type CopySummary, digestOfKey, KeyCopy } from './key-copy.js';

const KEYS_AT_ONCE = 1000;
const MAX_LOGGED_KEYS = 10_000;

export class Undelete {
  readonly backup: Engine;
  /** Must receive all messages of the backup before `load`. */
  readonly reader: JournalReader;
  readonly #store: Engine;
  readonly #log: NodeLog;
  readonly #documents: UnloadedDocuments | undefined;
  #logged = 0;

  constructor(store: Engine, log: NodeLog, documents: UnloadedDocuments | undefined) {
    this.#documents = documents;
    this.#store = store;
    this.#log = log;
    const clock = (): number => store.replica.clock.wall;
    this.backup = new Engine({ node: randomUUID(), incarnation: 1, clock, recordMemory: ArrayBuffer });
    this.reader = new JournalReader(this.backup.replica);
  }

  /** Merges the rest of the backup into its temporary store. Errors: OUT_OF_MEMORY. */
  async load(): Promise<void> {
    const turn = new Turn();
    const { replica } = this.backup;
    while (replica.hasDeferredWork) {
      this.#store.replica.host.transfers.checkMemoryForFrame();
      replica.runDeferredWork(KEYS_AT_ONCE);
      if (turn.isOver) await turn.next();
    }
  }

  /** Writes the keys under their own names. Errors: OUT_OF_MEMORY, and that of a store that refuses all writes. */
  async run({ marksCopies }: BackupHeader, options: CopyOptions): Promise<CopySummary> {
    await this.load();
    const turn = new Turn();
    const history = new DeletedWrites(accessOf(this.backup), accessOf(this.#store), marksCopies === true);
    const copy = new KeyCopy(this.#store, {
      ...options,
      history,
      onSkipped: (key, code) => this.#logSkipped(key, code),
    });
    const view = this.backup.snapshotView();
    let keys: readonly string[] = [];
    do {
      keys = await turn.run(view.keysInSteps(options.prefix ?? '', keys.at(-1) ?? '', KEYS_AT_ONCE));
      // A document that only its backing store has is not deleted.
      const documents = this.#documents;
      if (documents !== undefined) await inParallel(keys, async (key) => documents.load(key));
      for (const key of keys) {
        await turn.run(this.#write(copy, view, key, options));
        if (turn.isOver) await turn.next();
      }
    } while (keys.length === KEYS_AT_ONCE);
    await copy.finish();
    return copy.summary;
  }

  *#write(copy: KeyCopy, view: SnapshotView, key: string, { add, replace }: CopyOptions): Steps<void> {
    const [store, type] = [this.#store, this.backup.type(key)];
    if (type === undefined || dataTypeOf(type).share !== undefined) return;
    const [exists, replaces] = [store.type(key) !== undefined, replace === true];
    if (!canBeCopied({ type }))
      return exists && !replaces && add !== true ? undefined : copy.refuse(key, 'UNKNOWN_TYPE');
    try {
      if (replaces && exists && (yield* digestOfKey(store, key)) === (yield* digestOfKey(this.backup, key))) return;
      for (const parts of view.listInSteps(key, readExportedKey)) {
        if (parts === LATER || parts === undefined) yield parts;
        else for (const part of parts) yield* copy.add(asExported(part));
      }
    } catch (error) {
      yield* copy.abandon();
      store.checkWritable();
      if (!(error instanceof MerganserError) || error.code === 'OUT_OF_MEMORY') throw error;
      copy.refuse(key, error.code);
    }
  }

  #logSkipped(key: string, code: string | undefined): void {
    if (this.#logged++ >= MAX_LOGGED_KEYS) return;
    if (code === undefined) this.#log.warn({ key }, 'skipped a key of the backup that exists with other content');
    else this.#log.warn({ key, code }, 'could not write a key of the backup');
  }
}
