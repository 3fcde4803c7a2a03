/**
 * Makes the increments of a client session count exactly once (`exactlyOnce`), by keeping a separate sum per session.
 *
 * A counter normally keeps one sum per node. If a client fails over and retries an increment, both nodes could add it.
 * So for these sessions, the counter has one *entry* per session instead: the session's sum, and the sequence number of
 * the last write in that sum. Any node may write the entry. Among concurrent versions, the highest sequence number
 * wins, so it does not matter how many nodes have executed a write.
 *
 * Example: a session adds 1 with its 4th and its 5th write at `us`, while `us` has no connection to `eu`. The client
 * moves to `eu`, reports the sum of the writes that were answered, and repeats the 5th. Both nodes now have an entry
 * with the sum 2 at write 5. Once they have merged, the counter is 2 and not 4.
 *
 * A reset copies the `sum` of each entry into its `resetSum`. The *contribution* of a session to the counter is the
 * difference between the two.
 *
 * When the session has ended, one node *folds* its contribution into the counter as an ordinary increment
 * (node/service/session-closing.ts). That increment survives a concurrent reset, so the same transaction adds an
 * *offset*: a further entry with the opposite amount. A reset sees both or neither, and so removes the same amount with
 * or without the fold. The entries go once all nodes have the fold, and they add up to 0.
 *
 *                                            counter   entry   offset 1   offset 2   value
 *   the session has added 100                0         100                           100
 *   `eu` folds                               100       100     −100                  100
 *   a concurrent take of `us` arrives        100       0       −100                  0
 *   `eu` folds the rest                      0         0       −100       100        0
 *
 * An offset has the form of any entry, so nodes of older releases count and reset it too.
 *
 * Each counter has a hidden map (the *container*), with one register field per entry. This class is the handle of that
 * map. A field keeps concurrent versions until a node that has seen them writes it again.
 *
 * Source: idempotent session slots, as the resubmission of SwiftCloud (Zawirski et al., Middleware 2015).
 * Cost: about 200 bytes for each open session and counter; a write takes some 4 µs. A read does not depend on the
 * number of sessions (session-entries.ts).
 */
import { MerganserError } from '../../../base/error.js';
import { map } from '../../../crdt/containers/map.js';
import * as registers from '../../../crdt/register/register.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import {
  contributionOf,
  entryText,
  offsetName,
  readEntry,
  type SessionEntry,
  sessionOf,
  sumsName,
} from '../counters/session-entries.js';
import { ContainerHandle } from './container.js';
import { assignValue } from '../../writes/elements/cell-writes.js';
import { SessionTotals } from '../counters/session-totals.js';

export class SessionSums extends ContainerHandle {
  constructor(access: Access, counter: string) {
    super(access, sumsName(counter), map.tag);
  }

  /** The part of the counter's value that belongs to sessions, as an unscaled integer (such as cents). */
  total(): bigint {
    // The replica keeps a running total. `mergedContainer` returns the map's cell, after merging any pending frames.
    return this.access.replica.parts.of(SessionTotals).byMap.get(this.mergedContainer())?.value ?? 0n;
  }

  /**
   * Adds to the sum of a session. A write that is included already has no effect. Errors: COUNTER_OVERFLOW, and those
   * of a write that needs memory.
   * @param write the sequence number of this write within the session
   */
  add(session: string, write: number, n: number): void {
    const cell = this.#writableEntryCell(session);
    const entry = this.#readEntry(cell);
    const sum = entry.sum + n;
    if (write <= entry.write) return;
    if (!Number.isSafeInteger(sum))
      throw new MerganserError('COUNTER_OVERFLOW', `adding ${n} would leave the safe integers`);
    this.#writeEntry(cell, { ...entry, write, sum });
  }

  /** Whether the entry of a session includes this write. */
  includes(session: string, write: number): boolean {
    return this.has(session) && write <= this.#readEntry(this.#entryCell(session)).write;
  }

  /**
   * Overwrites the sum of a session with the sum that its client reports. The entry must not
   * include `write` yet. Errors: those of a write that needs memory.
   * @param write the sequence number of the last write that `sum` includes
   * @param isReset whether the session has reset the counter after that write, so that the sum no longer counts
   */
  setReportedSum(session: string, write: number, sum: number, isReset: boolean): void {
    const cell = this.#writableEntryCell(session);
    this.#writeEntry(cell, {
      ...this.#readEntry(cell),
      write,
      sum,
      ...(isReset && { resetWrite: write, resetSum: sum }),
    });
  }

  /** Removes everything that sessions have added so far. Later and concurrent increments survive. */
  reset(): void {
    for (const cell of this.#liveEntryCells()) {
      const entry = this.#readEntry(cell);
      // Also if it contributes 0. The session adds 5 and subtracts 5, and a concurrent reset that has seen only the first
      // write would leave −5.
      if (entry.resetWrite < entry.write)
        this.#writeEntry(cell, { ...entry, resetWrite: entry.write, resetSum: entry.sum });
    }
  }

  has(session: string): boolean {
    const container = this.mergedContainer();
    return container !== NO_CELL && this.isLive(this.access.elementCell(registers.register.tag, container, session));
  }

  /** The amount that a session adds to the counter, with its offsets; undefined if the session has no entry. */
  contribution(session: string): number | undefined {
    if (!this.has(session)) return undefined;
    return this.#cellsOf(session).reduce((sum, cell) => sum + contributionOf(this.#readEntry(cell)), 0);
  }

  /** Offsets an amount that was folded into the counter. Requires that the session has an entry. Errors: as `add`. */
  offset(session: string, folded: number): void {
    this.add(offsetName(session, this.#cellsOf(session).length), 1, -folded);
  }

  wasFolded(session: string): boolean {
    return this.has(offsetName(session, 1));
  }

  /** Requires that the session has an entry. */
  removeEntries(session: string): void {
    for (const cell of this.#cellsOf(session)) this.removeElement(cell);
  }

  /** The entry of a session, and its offsets. */
  #cellsOf(session: string): number[] {
    const cells = [this.#entryCell(session)];
    while (this.has(offsetName(session, cells.length))) cells.push(this.#entryCell(offsetName(session, cells.length)));
    return cells;
  }

  /**
   * Removes the entries of ended sessions that contribute 0. An entry can outlive its session in two ways: a reset
   * rewrote it while another node removed it, or its sum would have overflowed the counter and was reset later.
   */
  removeEndedEntries(isEnded: (session: string) => boolean): void {
    for (const cell of this.#liveEntryCells())
      if (contributionOf(this.#readEntry(cell)) === 0 && isEnded(sessionOf(this.access.replica.cells.name(cell))))
        this.removeElement(cell);
  }

  #liveEntryCells(): number[] {
    const container = this.mergedContainer();
    // `candidates` lists all fields of the map, and possibly some deleted ones.
    return Array.from(this.access.replica.containers.candidates(container)).filter((cell) => this.isLive(cell));
  }

  #entryCell(session: string): number {
    return this.access.elementCell(registers.register.tag, this.readableCell(), session);
  }

  #writableEntryCell(session: string): number {
    const existing = this.readableCell();
    const container = existing === NO_CELL ? this.writableCell() : existing;
    return this.access.writableFieldCell(registers.register.tag, container, session);
  }

  #readEntry(cell: number): SessionEntry {
    const { cells, slots } = this.access.replica;
    return readEntry(slots, cells.head(cell));
  }

  #writeEntry(cell: number, entry: SessionEntry): void {
    assignValue(this.access, cell, entryText(entry), this.access.replica.clock.next());
  }
}
