/** A store of the old layout, read from its folder, from which the folders of the new stores are written. */
import { randomUUID } from 'node:crypto';
import { qualifiedCluster } from '../../../base/cluster-name.js';
import { Engine } from '../../../store/engine.js';
import { JournalWriter } from '../../../sync/journal/journal-writer.js';
import type { ResolvedOptions } from '../../assembly/node-options.js';
import { MemoryControl } from '../../memory/memory-control.js';
import { AliveMark } from '../../storage/alive-mark.js';
import type { Folder } from '../../storage/disk.js';
import { encodeHeader, FORMAT, type JournalHeader, journalName } from '../../storage/journal-file.js';
import { MemberFile } from '../../storage/member-file.js';
import { RecordEncoder } from '../../storage/records.js';
import { Recovery } from '../../storage/recovery.js';
import { copySpendingFiles } from '../../storage/spending-file.js';
import { Turn } from '../../../system/turn.js';

const MERGED_TOGETHER = 1000;

export class OldStore {
  readonly engine: Engine;
  readonly #folder: Folder;
  readonly #header: JournalHeader;
  readonly #options: ResolvedOptions;
  readonly #memory: MemoryControl;

  /** @param header of the folder's newest journal */
  constructor(folder: Folder, header: JournalHeader, lastIncarnation: number, options: ResolvedOptions) {
    const { maxMemory: maxBytes, spill, log } = options;
    this.#folder = folder;
    this.#header = header;
    this.#options = options;
    // The new journals name this actor, which never writes. It must not be later than the next run.
    const incarnation = Math.max(header.incarnation, lastIncarnation) + 1;
    this.engine = new Engine({ node: header.node, incarnation, clock: Date.now });
    this.#memory = new MemoryControl(this.engine, {
      maxBytes,
      folder: folder.path,
      spill,
      log,
      fullMember: () => undefined,
    });
  }

  /** Errors: BAD_DATA_FOLDER, also for any damage; OUT_OF_MEMORY. */
  async read(): Promise<void> {
    const { replica } = this.engine;
    const checkMemory = (): void => this.#memory.checkWhileLoading();
    const { cluster } = this.#header;
    await new Recovery(replica, {
      disk: this.#folder,
      cluster,
      log: this.#options.log,
      now: () => performance.now(),
      checkMemory,
      acceptDamage: false,
    }).run();
    // Liveness probes must be answered meanwhile.
    for (const turn = new Turn(); replica.runDeferredWork(MERGED_TOGETHER); checkMemory())
      if (turn.isOver) await turn.next();
  }

  /** Writes a checkpoint with the whole version vector. @param cells all by default */
  async writeJournal(target: Folder, cells?: readonly number[]): Promise<void> {
    const { replica } = this.engine;
    const header = {
      ...this.#header,
      merganser: FORMAT,
      cluster: qualifiedCluster(this.#options),
      incarnation: replica.incarnation,
      checkpoint: true,
      replacesFrom: 1,
      id: randomUUID(),
    };
    const file = await target.create(journalName(1));
    const writer = new JournalWriter(replica, { only: cells && Int32Array.from(cells) });
    const records = new RecordEncoder();
    try {
      await file.append(records.encode(encodeHeader(header)));
      while (!writer.isComplete) {
        const message = writer.next(0) as Uint8Array;
        if (message.length > 0) await file.append(records.encode(message));
      }
      await file.sync();
    } finally {
      writer.close();
      await file.close();
    }
    await target.sync();
  }

  /** A new copy must know who else has rights and writes in its range, and what this node may have spent. */
  async copyRecords(target: Folder): Promise<void> {
    await MemberFile.copy(this.#folder, target);
    await copySpendingFiles(this.#folder, target);
    const mark = new AliveMark(target);
    mark.renew(await new AliveMark(this.#folder).load());
    await mark.close();
    await target.sync();
  }

  close(): void {
    this.#memory.close();
  }
}
