/**
 * The version gate: a new encoding or merge rule is used only once every member has announced its protocol version.
 *
 * An upgrade alone changes nothing, so it can be rolled back. The first write that needs a version also writes a
 * reserved register, the *mark* of that version. Causal order carries the mark to every replica, journal and backup
 * that gets the write. A replica with the mark keeps the gate open, also after a restart, and refuses older nodes.
 *
 * The oldest version that links has no gate, but it has a mark too. A node of that version still links with older
 * ones unless its data has the mark, and would relay writes to them which they misread.
 *
 * Source: the cluster version of etcd; the feature flags of ZFS, which are active from their first use.
 * Cost: until the first use, a few look-ups and a pass over the members.
 */
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import { NEVER } from '../../base/expiry-time.js';
import { OLDEST_PROTOCOL, PROTOCOL } from '../../base/protocol-version.js';
import * as registers from '../../crdt/register/register.js';
import { RESERVED, reservedKey } from '../replica/reserved-names.js';
import type { CellWriter } from './cell-writer.js';
import { INTERNAL, LIVE, NO_CELL, NO_PARENT } from '../replica/cells/cells.js';
import { NO_CLUSTER } from '../replica/cluster-view.js';
import type { Replica } from '../replica/replica.js';
import type { WriteGuard } from './write-guard.js';

/** The room that the creation of a key needs. */
const CELLS_FOR_MARK = 2;

interface Access extends CellWriter {
  readonly replica: Replica;
  readonly guard: WriteGuard;
  beginChange(cell: number): number;
  endChange(cell: number, head: number, dot: number): void;
  writableCell(tag: number, key: string): number;
}

export const MARKS: readonly string[] = Array.from({ length: PROTOCOL + 1 }, (_, version) =>
  reservedKey(RESERVED.protocol, String(version)),
);

/** The oldest protocol version with which this replica can link. */
export function requiredProtocol(replica: Replica): number {
  return markedProtocol(replica, OLDEST_PROTOCOL + 1) ?? OLDEST_PROTOCOL;
}

/** The newest version whose mark this replica has; undefined if it has none from `oldest` on. */
export function markedProtocol(replica: Replica, oldest: number = OLDEST_PROTOCOL): number | undefined {
  for (let version = PROTOCOL; version >= oldest; version--) {
    const cell = replica.cells.findKey(registers.register.tag, MARKS[version] as string);
    replica.resolveTree(cell);
    if (replica.cells.hasFlag(cell, LIVE)) return version;
  }
  return undefined;
}

/** The version whose mark a cell is, if any. */
export function versionMarkedBy({ cells }: Replica, cell: number): number | undefined {
  if (cells.tag(cell) !== registers.register.tag || cells.isChild(cell) || !cells.hasFlag(cell, INTERNAL))
    return undefined;
  const version = MARKS.indexOf(cells.name(cell));
  return version < 0 ? undefined : version;
}

/** Each method overwrites the look-up buffer of `cells`. */
export class VersionGate {
  /** For the copy of a partition, the cluster store. Its members count too, because the partition can move to them. */
  host: Replica | undefined;
  readonly #access: Access;
  /** The last mark that was found: its version and its cell, which holds as long as `cells.lookupVersion`. */
  #marked = OLDEST_PROTOCOL;
  #markCell = NO_CELL;
  #lookupVersion = 0;
  #hasOldestMark = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /**
   * Call it after each change. The first one gets the mark of the oldest version, under its own dot, so that no replica
   * has it without the mark. A start must not write the mark: only a node without writes can reuse its actor.
   */
  markOldest(): void {
    if (!this.#hasOldestMark && this.#access.replica.cluster !== NO_CLUSTER) this.#writeOldestMark();
  }

  #writeOldestMark(): void {
    const access = this.#access;
    const { replica } = access;
    const { cells, self, slots, vv } = replica;
    // A deletion is never refused, so the mark waits for room.
    if (cells.room < CELLS_FOR_MARK) return;
    this.#hasOldestMark = true;
    access.guard.onRollback(() => (this.#hasOldestMark = false));
    if (markedProtocol(replica) !== undefined) return;
    // Unlike `writableCell`, this packs no page, of which the caller may still hold a slot.
    const length = cells.encode(MARKS[OLDEST_PROTOCOL] as string, NO_PARENT);
    const found = cells.find(registers.register.tag, length, NO_PARENT);
    const cell = found === NO_CELL ? replica.create(registers.register.tag, length, NO_PARENT) : found;
    const dot = vv.get(self);
    access.beginChange(cell);
    // It takes no timestamp, so that the clock still shows that of the write whose dot it shares.
    access.endChange(cell, registers.assign(slots, cells.head(cell), self, dot, FIRST_TIMESTAMP, true), dot);
  }

  /** Whether the data of this replica needs the version already. */
  isInUse(version: number): boolean {
    const { replica } = this.#access;
    const { cells } = replica;
    // A rollback can remove a mark.
    const isMarkKnown = this.#lookupVersion === cells.lookupVersion && cells.hasFlag(this.#markCell, LIVE);
    if (isMarkKnown && version <= this.#marked && replica.overlay === undefined) return true;
    const required = requiredProtocol(replica);
    if (required < version) return false;
    this.#marked = required;
    this.#markCell = cells.findKey(registers.register.tag, MARKS[required] as string);
    this.#lookupVersion = cells.lookupVersion;
    return true;
  }

  /** Whether `tryUse` would succeed. Writes nothing, so an older node can still join and close the gate again. */
  allows(version: number): boolean {
    const { replica } = this.#access;
    if (this.isInUse(version)) return true;
    // A joining node may not know all members yet.
    const hasJoined = replica.cluster.isServing() || replica.cluster.isEnding();
    return hasJoined && this.membersBelow(version).length === 0;
  }

  membersBelow(version: number): readonly string[] {
    const older = this.#access.replica.cluster.membersBelow(version);
    return older.length > 0 || this.host === undefined ? older : this.host.cluster.membersBelow(version);
  }

  /** Call it before each write that needs the version. If it returns false, the caller must use the old form. */
  tryUse(version: number): boolean {
    const access = this.#access;
    if (this.isInUse(version)) return true;
    if (!this.allows(version)) return false;
    const { slots, self, clock } = access.replica;
    const cell = access.writableCell(registers.register.tag, MARKS[version] as string);
    access.mutate(cell, (head, dot) => registers.assign(slots, head, self, dot, clock.next(), true, NEVER, false));
    return true;
  }
}
