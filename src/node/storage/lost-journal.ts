/**
 * Reports a data folder whose journal is gone, until the data is back or an operator accepts the loss.
 *
 * A folder gets its first journal before its other files (stored-data.ts), so these prove that it had one. The next
 * journal would hide the loss, so the empty file `journal-lost-INCARNATION` records it first. Its number is that of the
 * newest process that the folder knew.
 */
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import { type Folder, PARTITIONS_FOLDER } from './disk.js';
import { numberOf } from './journal-file.js';
import type { Journal } from './journal.js';
import type { SavedMembers } from './member-file.js';
import { ignoreErrors } from './open-journal.js';

export const LOST_JOURNAL_PREFIX: string = 'journal-lost-';

export class LostJournal {
  readonly #folder: Folder;
  readonly #replica: Replica;
  readonly #lastIncarnation: number;
  /** The writes that the replica had once its data was back. */
  #refill: VersionVector | undefined;

  private constructor(folder: Folder, replica: Replica, lastIncarnation: number) {
    this.#folder = folder;
    this.#replica = replica;
    this.#lastIncarnation = lastIncarnation;
  }

  /** Returns the loss of this start or of an earlier one, if there is any. */
  static async find(
    folder: Folder,
    replica: Replica,
    saved: SavedMembers | undefined,
  ): Promise<LostJournal | undefined> {
    const names = await folder.names();
    const mark = names.find((name) => name.startsWith(LOST_JOURNAL_PREFIX));
    if (mark !== undefined) return new LostJournal(folder, replica, Number(mark.slice(LOST_JOURNAL_PREFIX.length)));
    const wasUsed = saved !== undefined || names.includes(PARTITIONS_FOLDER);
    if (!wasUsed || names.some((name) => numberOf(name) !== undefined)) return undefined;
    const others = (saved?.rows ?? []).map(({ incarnation }) => incarnation);
    const loss = new LostJournal(folder, replica, Math.max(saved?.incarnation ?? replica.incarnation - 1, ...others));
    await ignoreErrors(loss.#record());
    return loss;
  }

  get description(): string {
    const acceptance =
      this.#replica.scope === undefined ? 'by starting once with --accept-damage' : 'with merganser partitions reset';
    const remedy = `Link a node that has the data, or restore a backup or a copy of the folder. If the data exists nowhere, accept the loss ${acceptance}`;
    return `the journal of ${this.#folder.path} is gone, so this node has started without its data. ${remedy}`;
  }

  /**
   * Whether data from before the loss has arrived, and is on disk. Catching up is not enough, because the peer may have
   * lost its journal too.
   * @param suppliers the incarnations of the members with which the node has caught up
   */
  isRefilled(suppliers: readonly number[], journal: Journal): boolean {
    if (this.#refill === undefined) {
      const { actors, vv } = this.#replica;
      const writers = vv.dots.flatMap((writes, actor) => (writes > 0 ? actors.get(actor).incarnation : []));
      if (![...suppliers, ...writers].some((incarnation) => incarnation <= this.#lastIncarnation)) return false;
      this.#refill = vv.clone();
      journal.requestSync();
    }
    return journal.synced.covers(this.#refill);
  }

  /** If the disk fails here, the next start merely reports the loss again. */
  async forget(): Promise<void> {
    await ignoreErrors(this.#folder.remove(this.#mark).then(() => this.#folder.sync()));
  }

  async #record(): Promise<void> {
    await (await this.#folder.create(this.#mark)).close();
    await this.#folder.sync();
  }

  get #mark(): string {
    return LOST_JOURNAL_PREFIX + this.#lastIncarnation;
  }
}
