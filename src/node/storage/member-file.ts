/**
 * Keeps the member table of a node, with one row for each other node, and its own incarnation on disk. When all nodes
 * of a cluster have stopped and start again, the file tells them which nodes must return before unused rights of
 * bounded counters can be granted (sync/membership/completeness.ts).
 *
 * Invariant: a node sends nothing while a change of its members is not on disk (driver.ts). Otherwise it could give
 * rights to a new member, crash, and start again without knowing that this member exists. If the disk fails, or takes
 * longer than MAX_WAIT_MS, the node sends its messages anyway.
 *
 * A start by mistake must not destroy the file. It stays as it is while a node with another name is refused, and it
 * keeps its members after a run under another name or without a network.
 * Cost: one small file, written when a node joins, restarts or leaves.
 */
import type { Membership } from '../../sync/membership/membership.js';
import type { SavedTable } from '../../sync/membership/saved-members.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { NodeLog } from '../log.js';
import type { Disk } from './disk.js';
import { RecordEncoder, RecordReader } from './records.js';

const NAME = 'members';
/** The name of the file while it is being written. */
const NEXT_NAME = 'members.next';
/** The pause after a failed write. */
const RETRY_MS = 5000;
/** The longest time for which the node waits for the disk. */
const MAX_WAIT_MS = 2000;

/** One run of another node. */
export interface MemberProcess {
  readonly node: string;
  readonly incarnation: number;
}

/** The members that a node knew, and its name. */
export interface SavedMembers extends SavedTable {
  readonly node: string;
  /** The incarnation of the process that wrote the file. */
  readonly incarnation?: number;
  /** The members whose data the node was waiting for (../awaited-members.ts); absent if there are none. */
  readonly awaited?: readonly MemberProcess[] | undefined;
  /** The contents of the file before a node with another name used the folder. */
  readonly former?: SavedMembers | undefined;
}

export class MemberFile {
  /** The members whose data the node waits for. The next `ensureSaved` after an assignment writes them. */
  awaited: readonly MemberProcess[] = [];
  readonly #disk: Disk;
  readonly #log: NodeLog;
  readonly #isAlone: () => boolean;
  /** The contents of the file at the start. */
  #loaded: SavedMembers | undefined;
  /** The hash of the table at the last check. */
  #hash: number | undefined;
  /** The value of `awaited` at the last check. */
  #checkedAwaited = this.awaited;
  /** The fields of the file that must not be lost, as text. The file is written only when this text changes. */
  #writtenEssentials = '';
  /** The value of `Disk.replacements` at the last check. */
  #replacements = 0;
  #writing: Promise<void> | undefined;
  #isClosed = false;
  /** When the present write began. */
  #beganAt = 0;
  #retryAt = Number.NEGATIVE_INFINITY;

  /** @param isAlone whether no other node can ever connect to this one */
  constructor(disk: Disk, log: NodeLog, isAlone: () => boolean) {
    this.#disk = disk;
    this.#log = log;
    this.#isAlone = isAlone;
  }

  /** The contents of the file; undefined if there is none, or if it is damaged. */
  static async read(disk: Disk): Promise<SavedMembers | undefined> {
    if (!(await disk.names()).includes(NAME)) return undefined;
    const file = await disk.read(NAME);
    try {
      const record = await new RecordReader(file).next();
      return record && (JSON.parse(new TextDecoder().decode(record)) as SavedMembers);
    } finally {
      await file.close();
    }
  }

  static remove(disk: Disk): Promise<void> {
    return disk.remove(NAME);
  }

  /** Reads the file, and remembers what later versions of it must keep. */
  async load(): Promise<SavedMembers | undefined> {
    this.#loaded = await MemberFile.read(this.#disk);
    return this.#loaded;
  }

  /**
   * Writes the present members if the file lacks them, and then calls `onSaved`. Returns whether the node may send
   * messages now: the file has these members, or cannot have them soon.
   */
  ensureSaved(membership: Membership, now: number, onSaved: () => void): boolean {
    if (this.#writing !== undefined) return now - this.#beganAt >= MAX_WAIT_MS;
    if (this.#replacements !== this.#disk.replacements) this.#noteReplacement();
    if (this.#isStranger(membership)) return true;
    const { hash } = membership.table;
    const isUnchanged = hash === this.#hash && this.awaited === this.#checkedAwaited;
    if (isUnchanged || now < this.#retryAt || this.#isClosed) return true;
    this.#hash = hash;
    this.#checkedAwaited = this.awaited;
    const members = { ...this.#membersToSave(membership), awaited: this.awaited.length > 0 ? this.awaited : undefined };
    const essentials = essentialsOf(members);
    if (essentials === this.#writtenEssentials) return true;
    this.#beganAt = now;
    this.#writing = this.#save(members, essentials, now);
    void this.#writing.then(onSaved);
    return false;
  }

  /** Whether the file has another name, and this node has neither met a member nor begun to serve. */
  #isStranger({ own, table }: Membership): boolean {
    const hasOtherName = this.#loaded !== undefined && this.#loaded.node !== own.node && this.#hash === undefined;
    return hasOtherName && own.state !== 'alive' && table.size === 1;
  }

  #membersToSave({ savedMembers, own: { node, incarnation } }: Membership): SavedMembers {
    const table = savedMembers.tableToSave;
    const former = this.#loaded && formerOf(this.#loaded, node);
    if (!this.#isAlone()) return { ...table, node, incarnation, former };
    // `complete`: this node knows every node that has ever written. A node that is alone only assumes that, and must
    // not rely on it after a restart with other settings. It knows no more and no less than it has read.
    const loaded = this.#loaded && membersOf(this.#loaded, node);
    const known = loaded?.complete === true ? table : { ...table, ...loaded, complete: false };
    return { ...known, node, incarnation, former };
  }

  /** Notes that the folder was created again, without the file. */
  #noteReplacement(): void {
    this.#replacements = this.#disk.replacements;
    this.#hash = undefined;
    this.#writtenEssentials = '';
  }

  /** Finishes writing. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }

  async #save(members: SavedMembers, essentials: string, now: number): Promise<void> {
    try {
      await this.#write(members);
      this.#writtenEssentials = essentials;
    } catch (error) {
      this.#hash = undefined;
      this.#retryAt = now + RETRY_MS;
      this.#log.error({ code: 'DISK_FAILED', error: String(error) }, 'cannot write the members to the data folder');
    } finally {
      this.#writing = undefined;
    }
  }

  async #write(saved: SavedMembers): Promise<void> {
    await this.#disk.remove(NEXT_NAME);
    const file = await this.#disk.create(NEXT_NAME);
    try {
      await file.append(new RecordEncoder().encode(new TextEncoder().encode(JSON.stringify(saved))));
      await file.sync();
    } finally {
      await file.close();
    }
    await this.#disk.rename(NEXT_NAME, NAME);
    await this.#disk.sync();
  }
}

/** The contents that the node with this name has saved; undefined if it has not used the folder. */
export function membersOf(saved: SavedMembers, name: string): SavedMembers | undefined {
  if (saved.node === name) return saved;
  // The other node has written meanwhile, and may have met further nodes.
  return saved.former?.node === name ? { ...saved.former, complete: false } : undefined;
}

/** The last contents of the file that had members. The node with this name keeps them for another name. */
function formerOf({ former, ...last }: SavedMembers, name: string): SavedMembers | undefined {
  return [last, former].find((saved) => saved !== undefined && saved.node !== name && saved.rows.length > 0);
}

/** The last incarnation of a node according to the file; 0 if it is unknown. */
export function incarnationIn(saved: SavedMembers, name: string): number {
  const asMember = saved.rows.find((row) => row.node === name);
  return Math.max(membersOf(saved, name)?.incarnation ?? 0, asMember?.incarnation ?? 0);
}

/** The fields that must not be lost, as text. Of each row: its process, the public key, and whether it has ended. */
function essentialsOf({ complete, incarnation, forgotten, rows, awaited }: SavedMembers): string {
  const processes = rows.map((row) => `${row.node} ${row.incarnation} ${row.key} ${hasLeftOrWasEvicted(row)}`);
  return JSON.stringify([complete, incarnation, forgotten, processes.sort(), awaited]);
}
