/**
 * All that front ends may know of a replica, apart from its data: clocks, counts, scans and notifications. Most of it
 * serves Redis commands. A key is passed as its cell where a name would have to be decoded.
 */
import type { Actor } from '../../base/actor.js';
import { databaseOfWord } from '../../base/databases.js';
import type { Span } from '../../base/span.js';
import { finish } from '../../base/steps.js';
import type { TypeName } from '../../crdt/crdt.js';
import { checkCapacity } from '../replica/cells/capacity.js';
import { type Cells, EXPIRED, LIVE, NO_CELL, NO_PARENT } from '../replica/cells/cells.js';
import type { Moment } from '../replica/moment.js';
import type { Replica } from '../replica/replica.js';
import { writeToken } from '../replica/tokens/session-token.js';
import { isUserKey } from '../replica/cells/key-cursor.js';
import { RecentVersions } from '../writes/recent-versions.js';

// The cell of an absent key, and the most keys that `prefetch` takes.
export { NO_CELL };
export { PREFETCH_BATCH } from '../replica/cells/prefetcher.js';

export class CommandApi {
  /** The clock and the temporary memory of the running command. */
  readonly moment: Moment;
  readonly node: string;
  readonly #replica: Replica;
  readonly #keysInImport: ReadonlySet<string>;

  constructor(replica: Replica, keysInImport: ReadonlySet<string>) {
    this.#keysInImport = keysInImport;
    this.#replica = replica;
    this.moment = replica.moment;
    this.node = replica.node;
  }

  /** Milliseconds since 1970. */
  get wallTime(): number {
    return this.#replica.clock.wall;
  }

  /** The time from which a new expiry counts. */
  nowForWrite(): number {
    return this.#replica.expiryIndex.nowForWrite();
  }

  nextTimestamp(): number {
    return this.#replica.clock.next();
  }

  /** Like `Store.token`, but also after the node was evicted. */
  sessionToken(): string {
    return writeToken(this.#replica.vv, this.#replica.actors, this.#replica.past);
  }

  /** Like `Store.version` for a valid key, but cheap to repeat. Undefined if the key is too large. */
  recentVersion(key: string): string | undefined {
    return this.#replica.parts.of(RecentVersions).of(key);
  }

  unreachableRegions(): readonly string[] {
    return this.#replica.cluster.unreachableRegions();
  }

  get hasAbsentMembers(): boolean {
    return this.#replica.cluster.absent().length > 0;
  }

  /** Returns a test whether the connected members have all that this node has written so far. */
  testOfArrival(): () => boolean {
    const replica = this.#replica;
    const { self, vv } = replica;
    const dot = vv.get(self);
    return () => replica.cluster.acknowledged(vv).get(self) >= dot;
  }

  get incarnation(): number {
    return this.#replica.incarnation;
  }

  otherRuns(only?: 'cut off'): readonly Actor[] {
    return this.#replica.cluster.otherRuns(only);
  }

  /** Whether a large frame is still being merged. Any command can then be slow. */
  get isMerging(): boolean {
    return this.#replica.overlay !== undefined;
  }

  get hasValuesOnDisk(): boolean {
    return this.#replica.diskBytes > 0;
  }

  get hasTypeConflicts(): boolean {
    return this.#replica.conflicts.size > 0;
  }

  get hasCaches(): boolean {
    return this.#replica.caches !== undefined;
  }

  get isPartition(): boolean {
    return this.#replica.scope !== undefined;
  }

  get maxCellBytes(): number {
    return this.#replica.host.maxCellBytes;
  }

  isInImport(key: string): boolean {
    return this.#keysInImport.has(key);
  }

  /** Errors: TOO_MANY_KEYS. */
  checkCapacity(cells: number): void {
    checkCapacity(this.#replica.cells, cells);
  }

  /** Like `moment.checkRoom`, for work outside a command. Errors: OUT_OF_MEMORY. */
  checkRoom(heldBytes: number): void {
    this.#replica.host.memory.checkRoomForCommand(heldBytes);
  }

  /** The keys of one Redis database, or of all, without those that are not merged yet. */
  keyCount(database?: number): number {
    const { keyCounts } = this.#replica;
    return database === undefined ? keyCounts.total : (keyCounts.ofDatabase[database] as number);
  }

  get statistics(): Readonly<Record<'expiring' | 'expired' | 'evicted', number>> {
    const { caches, expiryIndex } = this.#replica;
    return { expiring: expiryIndex.count, expired: expiryIndex.expired, evicted: caches?.evicted ?? 0 };
  }

  nameOf(cell: number): string {
    return this.#replica.cells.name(cell);
  }

  typeOf(cell: number): TypeName {
    return this.#replica.type(cell).name;
  }

  databaseOf(cell: number): number {
    return databaseOfWord(this.#replica.cells.keyWord(cell, 0));
  }

  /** @param share a number in [0, 1) */
  keyAt(database: number, share: number): string | undefined {
    return finish(this.#replica.keyOrder.keyAt(database, share));
  }

  /** The visible keys among about `size` cells whose hashes begin at `from`. */
  keysByHash(from: number, size: number): ReturnType<Cells['hashRange']> {
    const { cells } = this.#replica;
    this.#replica.finishMerging();
    const range = cells.hashRange(from, size);
    return {
      ...range,
      cells: range.cells.filter(({ cell }) => isUserKey(cells, cell)),
    };
  }

  /** @internal The field names of a map that has no cells for them; otherwise undefined. */
  foldedNames(tag: number, key: string): readonly string[] | undefined {
    const container = this.#replica.cells.findKey(tag, key);
    this.#replica.resolveTree(container);
    return this.#replica.cells.hasFlag(container, LIVE) ? this.#replica.rows.read(container)?.names() : undefined;
  }

  /** The visible elements among `count` cells of a key from the number `from` on, and the next number, if any. */
  elementsFrom(tag: number, key: string, from: number, count: number): { cells: number[]; next: number | undefined } {
    const { cells, containers } = this.#replica;
    const container = cells.findKey(tag, key);
    this.#replica.resolveTree(container);
    const found = container === NO_CELL ? [] : Array.from(containers.candidatesFrom(container, from, count + 1));
    return { cells: found.slice(0, count).filter((cell) => cells.hasFlag(cell, LIVE)), next: found[count] };
  }

  /** The end of the changes feed, for `keysChangedAfter`. */
  sealFeed(): number {
    return this.#replica.changes.seal();
  }

  keysChangedAfter(position: number): Set<string> {
    const { cells, changes } = this.#replica;
    const keys = new Set<number>();
    changes.scan(position, (cell) => {
      cells.records.packIfDue();
      keys.add(this.#replica.keyCellOf(cell));
    });
    return new Set(Array.from(keys, (cell) => cells.name(cell)));
  }

  /** Reports the keys that may have expired or been evicted. These are no writes, so the feed lacks them. */
  set onVanished(report: ((key: string) => void) | undefined) {
    const { cells } = this.#replica;
    this.#replica.onKeyVanished =
      report && ((cell) => (this.hasCaches || cells.hasFlag(cell, EXPIRED) ? report(cells.name(cell)) : undefined));
  }

  set onExpired(report: ((key: string) => void) | undefined) {
    this.#replica.expiryIndex.onExpired = report;
  }

  set onFieldExpired(report: ((key: string) => void) | undefined) {
    this.#replica.expiryIndex.fields.onExpired = report;
  }

  /** The size of the index of keys, which decides whether `prefetch` pays. */
  get indexedKeys(): number {
    return this.#replica.cells.keyCount;
  }

  hashOfKey(key: Span): number {
    return this.#replica.cells.hashOfName(key, NO_PARENT);
  }

  /** Loads the keys with the first `count` of these hashes into the CPU cache. */
  prefetch(hashes: Int32Array, count: number): void {
    this.#replica.prefetcher.loadKeys(hashes, count);
  }
}
