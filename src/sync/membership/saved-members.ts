/**
 * The members of the cluster that an earlier process of this node saved on its disk (node/storage/member-file.ts).
 *
 * A restarted node normally learns the members from the cluster. If all nodes had stopped, no running node knows the
 * others, so this one continues with the saved members. Bounded counters depend on this: the rights of a member that
 * has not returned yet must not be granted again.
 *
 * Example: `a` and `b` have stopped, and `a` is started first. It reads from its disk that `b` is a member, so it does
 * not take over the rights of `b`.
 *
 * The saved members have a second use (`isAwaited`). A member that has just appeared is a *newcomer*, and its full
 * frames cannot remove keys here (replication/frame-claims.ts). After a restart, all members have just appeared, so the
 * saved ones are exempt. Example: `a` crashes before the deletion of a key reaches its disk, and `b` has dropped the
 * tombstone since. Only a full frame of `b` that lacks the key can delete it at `a` again.
 */
import { hasLeftOrWasEvicted, type MemberRow, type MemberTable, withoutMark } from './member-table.js';
import { isLinked } from './member.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';

export interface SavedTable {
  /** Whether the table was *complete*: it named every node that had ever written. */
  readonly complete: boolean;
  /** A start time: processes that started up to then and have no row have ended (forgetting.ts). */
  readonly forgotten: number;
  /** One row for each node. */
  readonly rows: readonly MemberRow[];
}

export class SavedMembers {
  readonly #table: MemberTable;
  readonly #members: Members;
  readonly #own: OwnRow;
  /** The member table on the disk, until it is clear whether it is needed. */
  #saved: SavedTable | undefined;
  /** Nodes in the member table that are known from the disk only. */
  readonly #fromDisk = new Set<string>();
  /** Saved members whose data has not arrived since this process started. */
  readonly #awaited = new Set<string>();
  /** Whether this node has continued with the members of its disk, and the disk had all of them. */
  hasResumedAll = false;

  constructor(table: MemberTable, members: Members, own: OwnRow) {
    this.#table = table;
    this.#members = members;
    this.#own = own;
  }

  /** Sets the member table that was read from the disk. */
  load(saved: SavedTable): void {
    this.#saved = saved;
    for (const row of saved.rows) if (!hasLeftOrWasEvicted(row)) this.#awaited.add(row.node);
  }

  /** Whether the node is a saved member whose data has not arrived since this process started. */
  isAwaited(node: string): boolean {
    return this.#awaited.has(node);
  }

  /** The data of the node has arrived, or no data will come. */
  noteArrived(node: string): void {
    this.#awaited.delete(node);
  }

  /** The disk is not needed: the node has learnt the members from the cluster. */
  discard(): void {
    this.#saved = undefined;
  }

  /**
   * The table that belongs on the disk now. It keeps the saved members that this process has not met yet, because the
   * node may crash again before it does.
   */
  get tableToSave(): SavedTable {
    const { node, complete, forgotten } = this.#own.current;
    return {
      complete: complete || this.#saved?.complete === true,
      forgotten: Math.max(forgotten, this.#saved?.forgotten ?? 0),
      rows: [...this.#table.all(), ...this.#onlyOnDisk].filter((row) => row.node !== node),
    };
  }

  /** Members on the disk that are not in the member table yet. */
  get unmet(): readonly MemberRow[] {
    return this.#onlyOnDisk.filter((row) => !hasLeftOrWasEvicted(row));
  }

  get #onlyOnDisk(): readonly MemberRow[] {
    return this.#validRows.filter(({ node }) => this.#table.get(node) === undefined);
  }

  /**
   * The saved rows, except those of processes that the cluster has forgotten since. The saved time `forgotten` excludes
   * none: a member that has run for long is older than the forgotten ones.
   */
  get #validRows(): readonly MemberRow[] {
    if (this.#saved === undefined) return [];
    const { rows, forgotten: forgottenThen } = this.#saved;
    const { forgotten } = this.#own.current;
    return forgotten > forgottenThen ? rows.filter(({ incarnation }) => incarnation > forgotten) : rows;
  }

  /** The addresses of the `unmet` members. */
  get addresses(): readonly string[] {
    return this.unmet.flatMap((row) => row.addresses);
  }

  /** Regions of the members on the disk, until the node has learnt the members from the cluster. */
  get regions(): readonly string[] {
    return (this.#saved?.rows ?? []).filter((row) => !hasLeftOrWasEvicted(row)).map(({ region }) => region);
  }

  /** Whether the disk knows something of the members that `resume` has yet to add. */
  get isPending(): boolean {
    return this.#saved !== undefined && (this.#saved.complete || this.#saved.rows.length > 0);
  }

  /**
   * Adds the saved members to the member table. Called if this node has joined without meeting a member that knows all
   * nodes. Does nothing if this node has not joined yet.
   */
  resume(now: number): void {
    const own = this.#own.current;
    const saved = this.#saved;
    if (saved === undefined || own.state !== 'alive') return;
    const rows = this.#validRows;
    this.#saved = undefined;
    this.hasResumedAll = saved.complete;
    if (saved.forgotten > own.forgotten) {
      this.#own.announce({ forgotten: saved.forgotten }, now);
      this.#members.setForgotten(saved.forgotten);
    }
    for (const row of rows) {
      if (row.node === own.node) continue;
      // An eviction remains valid, but a suspicion from before the restart is outdated.
      const isNew = this.#table.put(hasLeftOrWasEvicted(row) ? row : withoutMark(row), now);
      if (isNew) this.#fromDisk.add(row.node);
    }
  }

  /**
   * Drops members that are known from the disk only, if other members have forgotten them meanwhile. Those that still
   * run return with the next table of a peer.
   */
  dropForgotten(): void {
    if (this.#fromDisk.size === 0) return;
    const linked = [...this.#members.others()].filter(isLinked);
    const forgottenByPeers = Math.max(0, ...linked.map(({ node }) => this.#table.get(node)?.forgotten ?? 0));
    if (forgottenByPeers <= this.#own.current.forgotten) return;
    for (const node of this.#fromDisk) {
      const row = this.#table.get(node);
      if (row === undefined || row.incarnation > forgottenByPeers) continue;
      // This node has met the member itself, so the row is not just a leftover from the disk.
      if (this.#members.get(node)?.wasConnected === true) continue;
      this.#fromDisk.delete(node);
      this.#table.drop(row);
      this.#members.forget([node], this.#own.current.forgotten);
    }
  }
}
