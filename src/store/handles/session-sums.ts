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
 * difference between the two. When the session has ended, one node adds the contribution to the counter as an ordinary
 * increment, and removes the entry (node/service/session-closing.ts). This increment survives a concurrent reset.
 *
 * Each counter has a hidden map (the *container*), with one register field per entry. This class is the handle of that
 * map. A field keeps concurrent versions until a node that has seen them writes it again.
 *
 * Source: idempotent session slots, as the resubmission of SwiftCloud (Zawirski et al., Middleware 2015).
 * Cost: about 200 bytes for each open session and counter; a write takes some 4 µs. A read does not depend on the
 * number of sessions (session-entries.ts).
 */
import { MerganserError } from '../../base/error.js';
import { map } from '../../crdt/containers/map.js';
import * as registers from '../../crdt/register/register.js';
import type { Access } from '../access.js';
import { NO_CELL } from '../cells/cells.js';
import { contributionOf, entryText, readEntry, type SessionEntry, sumsName } from '../counters/session-entries.js';
import { ContainerHandle } from './container.js';
import { assignValue } from '../elements/cell-writes.js';

export class SessionSums extends ContainerHandle {
  constructor(access: Access, counter: string) {
    super(access, sumsName(counter), map.tag);
  }

  /** The part of the counter's value that belongs to sessions, as an unscaled integer (such as cents). */
  total(): bigint {
    // The replica keeps a running total. `mergedContainer` returns the map's cell, after merging any pending frames.
    return this.access.replica.sessionSums.get(this.mergedContainer())?.value ?? 0n;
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
      if (contributionOf(entry) !== 0)
        this.#writeEntry(cell, { ...entry, resetWrite: entry.write, resetSum: entry.sum });
    }
  }

  has(session: string): boolean {
    const container = this.mergedContainer();
    return container !== NO_CELL && this.isLive(this.access.elementCell(registers.register.tag, container, session));
  }

  /** The amount that a session adds to the counter; undefined if the session has no entry. */
  contribution(session: string): number | undefined {
    return this.has(session) ? contributionOf(this.#readEntry(this.#entryCell(session))) : undefined;
  }

  /** Requires that the session has an entry. */
  removeEntry(session: string): void {
    this.removeElement(this.#entryCell(session));
  }

  /**
   * Removes the entries of ended sessions that contribute 0. An entry can outlive its session in two ways: a reset
   * rewrote it while another node removed it, or its sum would have overflowed the counter and was reset later.
   */
  removeEndedEntries(isEnded: (session: string) => boolean): void {
    for (const cell of this.#liveEntryCells())
      if (contributionOf(this.#readEntry(cell)) === 0 && isEnded(this.access.replica.cells.name(cell)))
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
