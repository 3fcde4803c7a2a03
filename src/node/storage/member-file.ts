/**
 * Saves a node's member table (one row for each other node) and its own incarnation (start time) in the file `members`.
 *
 * The file matters when all nodes of a cluster restart. Each member can own *rights*: a quota for changing bounded
 * counters. The file tells a node which members must return before it may grant rights that seem unused
 * (sync/membership/completeness.ts).
 *
 * Invariant: a node sends nothing while a change of its members is not on disk (driver.ts). Otherwise it could give
 * rights to a new member, crash, and start again without knowing that this member exists. If the disk fails, or takes
 * longer than MAX_WAIT_MS, the node sends its messages anyway.
 *
 * Starting a node with wrong settings must not destroy the file.
 *
 *   wrong name   the node does not write until it has met a member or begun to serve. It then keeps the old contents
 *                in `former`, where the original node finds them again
 *   no network   the node saves the members that it has loaded, although it cannot meet them
 *
 * Cost: one small file, written when a node joins, restarts or leaves, or when `pastRuns` changes.
 */
import type { Membership } from '../../sync/membership/membership.js';
import type { SavedTable } from '../../sync/membership/saved-members.js';
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { NodeLog } from '../runtime/log.js';
import type { Disk } from './disk.js';
import { RecordEncoder, RecordReader } from './records.js';
import type { SavedGap } from './migrations/freed-values.js';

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
  /** The members whose data the node was waiting for (../cluster/awaited-members.ts); absent if there are none. */
  readonly awaited?: readonly MemberProcess[] | undefined;
  /** The frames whose old values are freed already (migrations/freed-values.ts). */
  readonly gaps?: readonly SavedGap[] | undefined;
  /** For each node, the last run whose shares are past (../cluster/past-shares.ts). */
  readonly pastRuns?: readonly MemberProcess[] | undefined;
  /** The IDs of its cluster (sync/membership/cluster-id.ts). */
  readonly clusterIds?: readonly string[] | undefined;
  /** The nodes that it has met at the addresses of its seeds. */
  readonly seeds?: Readonly<Record<string, string>>;
  /** The contents of the file before a node with another name used the folder. */
  readonly former?: SavedMembers | undefined;
}

export class MemberFile {
  /**
   * The members from which this node, while it joins, still expects data. They are saved so that after a restart the
   * node keeps waiting, instead of serving an empty store. Assign a new array; the next `ensureSaved` writes it.
   */
  awaited: readonly MemberProcess[] = [];
  gaps: readonly SavedGap[] | undefined;
  /** Assign a new array, as for `awaited`. */
  pastRuns: readonly MemberProcess[] | undefined;
  readonly #disk: Disk;
  readonly #log: NodeLog;
  readonly #isAlone: () => boolean;
  /** The contents of the file at the start. */
  #loaded: SavedMembers | undefined;
  /** The hash of the member table, and `awaited`, at the last comparison with the file. Undefined forces another. */
  #lastCompared: { readonly hash: number; readonly awaited: readonly MemberProcess[] } | undefined;
  /**
   * The result of `essentialsOf` for the last successful write. The file is rewritten only when that result changes.
   */
  #writtenEssentials = '';
  #comparedSeeds: object | undefined;
  #comparedIds: readonly string[] | undefined;
  #comparedRuns: readonly MemberProcess[] | undefined;
  /** The last seen value of `Disk.replacements`, which rises when the data folder is recreated after a deletion. */
  #replacements = 0;
  /** The write in flight. Never rejects. */
  #writing: Promise<void> | undefined;
  #isClosed = false;
  #writeBeganAt = 0;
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

  static async copy(from: Disk, to: Disk): Promise<void> {
    const saved = await MemberFile.read(from);
    if (saved !== undefined) await replaceFile(to, saved);
  }

  static remove(disk: Disk): Promise<void> {
    return disk.remove(NAME);
  }

  /** Reads the file at startup. Remembers its contents, because later writes must preserve parts of them. */
  async load(): Promise<SavedMembers | undefined> {
    this.#loaded = await MemberFile.read(this.#disk);
    this.gaps = this.#loaded?.gaps;
    return this.#loaded;
  }

  /**
   * The driver calls this before it sends messages. Starts a write if the file is out of date. Returns whether the node
   * may send now: true if no write is needed, and also if the disk has failed or is too slow.
   * @param onSaved called when a write started by this call ends, even if it has failed
   */
  ensureSaved(membership: Membership, now: number, onSaved: () => void): boolean {
    if (this.#writing !== undefined) return now - this.#writeBeganAt >= MAX_WAIT_MS;
    if (this.#replacements !== this.#disk.replacements) this.#noteReplacement();
    if (this.#mayHaveWrongName(membership)) return true;
    // Detect changes in two stages. The hash is cheap, but also changes for details such as a suspicion. So a new hash
    // only leads to a comparison of the essential fields.
    const { hash } = membership.table;
    const clusterIds = membership.clusterId.current?.ids ?? this.#loaded?.clusterIds;
    const { seeds } = membership.clusterId;
    const isUnchanged =
      seeds === this.#comparedSeeds &&
      clusterIds === this.#comparedIds &&
      this.pastRuns === this.#comparedRuns &&
      hash === this.#lastCompared?.hash &&
      this.awaited === this.#lastCompared.awaited;
    if (isUnchanged || now < this.#retryAt || this.#isClosed) return true;
    this.#lastCompared = { hash, awaited: this.awaited };
    this.#comparedIds = clusterIds;
    this.#comparedSeeds = seeds;
    this.#comparedRuns = this.pastRuns;
    const members = {
      ...this.#membersToSave(membership),
      gaps: this.gaps,
      pastRuns: this.pastRuns,
      clusterIds,
      seeds,
      awaited: this.awaited.length > 0 ? this.awaited : undefined,
    };
    const essentials = essentialsOf(members);
    if (essentials === this.#writtenEssentials) return true;
    this.#writeBeganAt = now;
    this.#writing = this.#save(members, essentials, now);
    void this.#writing.then(onSaved);
    return false;
  }

  /**
   * Whether this node may have been started on the folder by mistake: a node with another name wrote the file, and this
   * node has neither met a member nor begun to serve.
   */
  #mayHaveWrongName({ own, table }: Membership): boolean {
    const hasOtherName = this.#loaded !== undefined && this.#loaded.node !== own.node;
    // `ensureSaved` compares only after this check has passed, so the file then belongs to this node.
    const hasTakenOver = this.#lastCompared !== undefined;
    return hasOtherName && !hasTakenOver && own.state !== 'alive' && table.size === 1;
  }

  #membersToSave({ savedMembers, own: { node, incarnation } }: Membership): SavedMembers {
    const table = savedMembers.tableToSave;
    const former = this.#loaded && formerOf(this.#loaded, node);
    if (!this.#isAlone()) return { ...table, node, incarnation, former };
    // `complete` means that the table lists every node that has ever written. A node without a network merely assumes
    // that, and must not rely on it after a restart with a network. So unless the loaded table was already complete,
    // save the loaded table again, marked as incomplete.
    const loaded = this.#loaded && membersOf(this.#loaded, node);
    const known = loaded?.complete === true ? table : { ...table, ...loaded, complete: false };
    return { ...known, node, incarnation, former };
  }

  /** Forces the next write, because the folder was recreated and no longer has the file. */
  #noteReplacement(): void {
    this.#replacements = this.#disk.replacements;
    this.#lastCompared = undefined;
    this.#writtenEssentials = '';
  }

  /** Waits for the write in flight, and prevents further writes. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }

  /** Writes the file. After a failure, logs it and lets `ensureSaved` retry in RETRY_MS. */
  async #save(members: SavedMembers, essentials: string, now: number): Promise<void> {
    try {
      await replaceFile(this.#disk, members);
      this.#writtenEssentials = essentials;
    } catch (error) {
      this.#lastCompared = undefined;
      this.#retryAt = now + RETRY_MS;
      this.#log.error({ code: 'DISK_FAILED', error: String(error) }, 'cannot write the members to the data folder');
    } finally {
      this.#writing = undefined;
    }
  }
}

/** Replaces the file atomically, by writing a temporary file and renaming it. */
async function replaceFile(disk: Disk, saved: SavedMembers): Promise<void> {
  await disk.remove(NEXT_NAME);
  const file = await disk.create(NEXT_NAME);
  try {
    await file.append(new RecordEncoder().encode(new TextEncoder().encode(JSON.stringify(saved))));
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(NEXT_NAME, NAME);
  await disk.sync();
}

/** The contents that the node with this name has saved; undefined if it has not used the folder. */
export function membersOf(saved: SavedMembers, name: string): SavedMembers | undefined {
  if (saved.node === name) return saved;
  // Another node has used the folder since, and may have met further nodes, so the old table is no longer complete.
  return saved.former?.node === name ? { ...saved.former, complete: false } : undefined;
}

/**
 * The `former` field for the node `name` to save: the newest non-empty table that was saved under another name.
 * Example: `b` starts in the folder of `a`, and saves the table of `a` as `former`. Later runs of `b` carry it over.
 */
function formerOf({ former, ...last }: SavedMembers, name: string): SavedMembers | undefined {
  return [last, former].find((saved) => saved !== undefined && saved.node !== name && saved.rows.length > 0);
}

/** The last incarnation of a node according to the file; 0 if it is unknown. */
export function incarnationIn(saved: SavedMembers, name: string): number {
  const asMember = saved.rows.find((row) => row.node === name);
  return Math.max(membersOf(saved, name)?.incarnation ?? 0, asMember?.incarnation ?? 0);
}

/** Serialises the fields that must survive a crash, for comparison. A change to any other field causes no write. */
function essentialsOf({
  complete,
  incarnation,
  forgotten,
  rows,
  awaited,
  clusterIds,
  gaps,
  seeds,
  pastRuns,
}: SavedMembers): string {
  const processes = rows.map((row) => `${row.node} ${row.incarnation} ${row.key} ${hasLeftOrWasEvicted(row)}`);
  return JSON.stringify([
    complete,
    incarnation,
    forgotten,
    processes.sort(),
    awaited,
    clusterIds,
    gaps,
    seeds,
    pastRuns,
  ]);
}
