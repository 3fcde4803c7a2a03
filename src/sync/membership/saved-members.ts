/**
 * The members of the cluster that an earlier process of this node saved on its disk (node/storage/member-file.ts).
 *
 * A restarted node normally learns the members from the cluster. If all nodes had stopped, no running node knows the
 * others, so this one continues with the saved members. Bounded counters depend on this. Each member owns *rights*, a
 * quota for changing these counters, and the rights of a member that has not returned yet must not be granted again.
 *
 * Example: `a` and `b` have stopped, and `a` is started first. It reads from its disk that `b` is a member, so it does
 * not take over the rights of `b`.
 *
 * There are two tables: the *saved table* from the disk, and the live *member table*, which nodes gossip. After `load`,
 * a saved member that is not in the member table is `unmet`. Fresh reads and `status` report it as missing, and an
 * operator can evict it. completeness.ts then decides the fate of the saved table:
 *
 *   a peer knows all members         `discard`: the saved table is not needed
 *   the saved table names them all   it is *complete*, and `addToTable` copies its rows into the member table
 *   the cluster is declared new      `addToTable` as well. Only an operator can declare that
 *   otherwise                        the saved members stay `unmet` until this node hears of them. `tick` then adds
 *                                    the rows of former members, which would otherwise count as unknown writers
 *
 * Two kinds of saved members are given up:
 *
 *   temporary   the node has a generated name, which changes when it restarts. It is *overdue* after `temporaryMs`
 *   forgotten   the cluster deletes the rows of ended processes that started up to an agreed time, `forgotten`. An old
 *               saved table must not bring these rows back
 */
import { MerganserError } from '../../base/error.js';
import {
  compareRows,
  hasLeftOrWasEvicted,
  type MemberRow,
  type MemberTable,
  withMark,
  withoutMark,
} from './member-table.js';
import { isLinked, type Member, newMember } from './member.js';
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

interface Times {
  /** A member without a link counts as down after this time. */
  readonly downAfterMs: number;
  /** How long to wait for a temporary member. */
  readonly temporaryMs: number;
}

export class SavedMembers {
  readonly #liveTable: MemberTable;
  readonly #members: Members;
  readonly #own: OwnRow;
  readonly #times: Times;
  /** The time of the first `tick` with saved members. */
  #waitingSince: number | undefined;
  /** Whether `temporaryMs` have passed since `#waitingSince`. Members with generated names are then given up. */
  #areTemporaryOverdue = false;
  /** The member table from the disk. `load` sets it, and `addToTable` or `discard` clears it. */
  #savedTable: SavedTable | undefined;
  /** The nodes with a row that was copied from the saved table into the member table. `#dropForgotten` checks them. */
  readonly #copiedToTable = new Set<string>();
  /** Saved members whose data has not arrived since this process started. */
  readonly #awaited = new Set<string>();
  /** Whether `addToTable` has added the saved members to the member table. */
  hasResumed = false;

  constructor(table: MemberTable, members: Members, own: OwnRow, times: Times) {
    this.#times = times;
    this.#liveTable = table;
    this.#members = members;
    this.#own = own;
  }

  /** Sets the member table that was read from the disk. */
  load(saved: SavedTable): void {
    this.#savedTable = saved;
    for (const row of saved.rows) if (!hasLeftOrWasEvicted(row)) this.#awaited.add(row.node);
  }

  /**
   * Whether the node is a saved member, and this process has not received its data yet.
   *
   * Such a member is trusted to delete keys here by omitting them from a *full frame*, a copy of all its data. Members
   * that have just appeared usually may not do that (replication/frame-claims.ts), but after a restart, all members
   * have just appeared. Example: `a` crashes before the deletion of a key reaches its disk, and `b` has dropped the
   * tombstone since. Only a full frame of `b` can delete the key at `a` again.
   */
  isAwaited(node: string): boolean {
    return this.#awaited.has(node);
  }

  /** Stops awaiting a node, because its data has arrived, or because it has left or was evicted. */
  noteArrived(node: string): void {
    this.#awaited.delete(node);
  }

  /**
   * Drops the saved table from memory. Called once this node knows all members. `tick` still adds those that have left,
   * because the peers may have missed that. They would wait for the member, or take it for an unknown writer.
   */
  discard(): void {
    const rows = this.#unforgottenRows.filter((row) => {
      const live = this.#liveTable.get(row.node);
      return row.state === 'closed' && (live === undefined || compareRows(row, live) > 0);
    });
    const { forgotten } = this.#own.current;
    this.#savedTable = rows.length === 0 ? undefined : { complete: false, forgotten, rows };
  }

  /**
   * The table that belongs on the disk now. It keeps the saved members that this process has not met yet, because the
   * node may crash again before it does.
   */
  get tableToSave(): SavedTable {
    const { node, complete, forgotten } = this.#own.current;
    return {
      complete: complete || this.isComplete,
      forgotten: Math.max(forgotten, this.#savedTable?.forgotten ?? 0),
      rows: [...this.#liveTable.all(), ...this.#rowsNotInTable].filter((row) => row.node !== node),
    };
  }

  /** Members on the disk that are not in the member table yet. */
  get unmet(): readonly MemberRow[] {
    return this.#rowsNotInTable.filter((row) => !hasLeftOrWasEvicted(row));
  }

  /**
   * The `unmet` members that may still return: all except the overdue temporary ones. `tick` does not delete overdue
   * members from a complete saved table, because they must enter the member table to be evicted.
   */
  get expected(): readonly MemberRow[] {
    return this.unmet.filter((row) => !(row.temporary && this.#areTemporaryOverdue));
  }

  /** The `unmet` rows as `Member` objects, for reports. They count as silent since the start of this process. */
  unmetMembers(now: number): Member[] {
    const since = this.#waitingSince ?? now;
    const downAt = since + this.#times.downAfterMs;
    return this.unmet.map((row) => ({ ...newMember(withMark(row, 'suspect'), since), down: now >= downAt, downAt }));
  }

  get #rowsNotInTable(): readonly MemberRow[] {
    return this.#unforgottenRows.filter(({ node }) => this.#liveTable.get(node) === undefined);
  }

  /**
   * The saved rows, except for processes that the cluster may have forgotten since the table was saved.
   *
   * Example: the table was saved with `forgotten` = 8, and has a member that started at 6. That member was still
   * running, so its row is valid. If `forgotten` has since advanced to 12, the member may have ended and been
   * forgotten, so its row is left out.
   */
  get #unforgottenRows(): readonly MemberRow[] {
    if (this.#savedTable === undefined) return [];
    const { rows, forgotten: savedForgotten } = this.#savedTable;
    const { forgotten } = this.#own.current;
    return forgotten > savedForgotten ? rows.filter(({ incarnation }) => incarnation > forgotten) : rows;
  }

  /** The addresses of the `unmet` members. */
  get addresses(): readonly string[] {
    return this.unmet.flatMap((row) => row.addresses);
  }

  /** Regions of the members on the disk, until the node has learnt the members from the cluster. */
  get regions(): readonly string[] {
    return (this.#savedTable?.rows ?? []).filter((row) => !hasLeftOrWasEvicted(row)).map(({ region }) => region);
  }

  /** Whether the disk has no rows for `addToTable` to add. */
  get isEmpty(): boolean {
    return this.#unforgottenRows.length === 0;
  }

  /** Whether the saved table is complete: it names all members. */
  get isComplete(): boolean {
    return this.#savedTable?.complete === true;
  }

  /**
   * Adds the saved members to the member table. Called if this node has joined without meeting a member that knows all
   * nodes. Returns false, and does nothing, if this node has not joined yet, or if the table has no room for them.
   */
  addToTable(now: number): boolean {
    const isAdded = this.#addRows(now);
    this.hasResumed ||= isAdded;
    return isAdded;
  }

  #addRows(now: number): boolean {
    const own = this.#own.current;
    const saved = this.#savedTable;
    if (saved === undefined || own.state !== 'alive') return false;
    const rows = this.#unforgottenRows;
    if (!this.#liveTable.hasRoomFor(rows)) return false;
    this.#savedTable = undefined;
    // Restore the saved cutoff, so that forgotten processes still count as ended.
    if (saved.forgotten > own.forgotten) {
      this.#own.announce({ forgotten: saved.forgotten }, now);
      this.#members.setForgotten(saved.forgotten);
    }
    for (const row of rows) {
      if (row.node === own.node) continue;
      // An eviction remains valid, but a suspicion from before the restart is outdated.
      this.#copyToTable(hasLeftOrWasEvicted(row) ? row : withoutMark(row), now);
    }
    return true;
  }

  /** Adds a node to the member table if it is `unmet`, so that it can be evicted. Errors: MEMBER_ALIVE. */
  prepareEviction(node: string, force: boolean, now: number): void {
    const row = this.unmet.find((saved) => saved.node === node);
    if (row === undefined) return;
    // All unmet members count as down from the same moment, `downAfterMs` after the first tick.
    if (!force && this.unmetMembers(now).some(({ down }) => !down))
      throw new MerganserError('MEMBER_ALIVE', `this node has just started, and ${node} may still answer`);
    this.#copyToTable(withMark(row, 'suspect'), now);
  }

  /** Drops the saved members that will not return. */
  tick(now: number): void {
    this.#dropForgotten();
    const saved = this.#savedTable;
    if (saved === undefined) return;
    if (!saved.complete && this.unmet.length === 0 && this.#addRows(now)) return;
    this.#waitingSince ??= now;
    // evictions.ts evicts overdue temporary members only if they are in the member table. The rows of an incomplete
    // saved table may never get there, so drop its overdue temporary members here.
    this.#areTemporaryOverdue = now - this.#waitingSince >= this.#times.temporaryMs;
    if (saved.complete || !this.#areTemporaryOverdue) return;
    this.#savedTable = { ...saved, rows: saved.rows.filter((row) => !row.temporary || hasLeftOrWasEvicted(row)) };
  }

  #copyToTable(row: MemberRow, now: number): void {
    if (this.#liveTable.put(row, now)) this.#copiedToTable.add(row.node);
  }

  /**
   * Removes copied rows from the member table again if linked peers have a later `forgotten` that covers them: these
   * processes may have ended while this node was away. If such a process still runs, gossip brings its row back.
   */
  #dropForgotten(): void {
    if (this.#copiedToTable.size === 0) return;
    const linked = [...this.#members.others()].filter(isLinked);
    const forgottenByPeers = Math.max(0, ...linked.map(({ node }) => this.#liveTable.get(node)?.forgotten ?? 0));
    if (forgottenByPeers <= this.#own.current.forgotten) return;
    for (const node of this.#copiedToTable) {
      const row = this.#liveTable.get(node);
      if (row === undefined || row.incarnation > forgottenByPeers) continue;
      // This node has met the member itself, so the row is not just a leftover from the disk.
      if (this.#members.get(node)?.wasConnected === true) continue;
      this.#copiedToTable.delete(node);
      this.#liveTable.drop(row);
      this.#members.forget([node], this.#own.current.forgotten);
    }
  }
}
