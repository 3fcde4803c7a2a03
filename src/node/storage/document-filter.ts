/**
 * Keeps the documents of backed collections out of the merge of a backup (objects/documents/document-restore.ts). They
 * are deleted in a temporary copy, and the node applies these deletions in the same turn as the backup. So they are
 * ordinary observed removals, on which all replicas converge.
 */
import { randomUUID } from 'node:crypto';
import { Turn } from '../../system/turn.js';
import { Engine } from '../../store/engine.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import { JournalWriter } from '../../sync/journal/journal-writer.js';

const CELLS_AT_ONCE = 1000;

export class DocumentFilter {
  readonly #store: Engine;
  /** Its clock stands at the beginning of time, because an expired key would be out of reach. */
  readonly #copy = new Engine({ node: randomUUID(), incarnation: 1, clock: () => 1, recordMemory: ArrayBuffer });
  readonly #deletions: JournalReader;
  #lastMessage: Uint8Array | undefined;
  /** Must receive all messages of the backup before `prepare`. */
  readonly reader: JournalReader = new JournalReader(this.#copy.replica);

  constructor(store: Engine) {
    this.#store = store;
    this.#deletions = new JournalReader(store.replica);
  }

  /** Stages the deletions that `compare` makes in the copy. Errors: OUT_OF_MEMORY, and those of `compare`. */
  async prepare(compare: (copy: Engine) => Promise<void>): Promise<void> {
    const turn = new Turn();
    const { replica } = this.#copy;
    while (replica.hasDeferredWork) {
      this.#store.replica.host.transfers.checkMemoryForFrame();
      replica.runDeferredWork(CELLS_AT_ONCE);
      if (turn.isOver) await turn.next();
    }
    const writer = new JournalWriter(replica, { base: replica.vv });
    await compare(this.#copy);
    for (let message; (message = writer.next(performance.now())) !== undefined;) {
      if (turn.isOver) await turn.next();
      if (message.length === 0) continue;
      if (this.#lastMessage !== undefined) this.#deletions.read(this.#lastMessage);
      this.#lastMessage = message.slice();
    }
  }

  /** Call it directly after the last message of the backup. */
  apply(): void {
    if (this.#lastMessage !== undefined) this.#deletions.read(this.#lastMessage);
  }

  close(): void {
    this.#deletions.close();
  }
}
