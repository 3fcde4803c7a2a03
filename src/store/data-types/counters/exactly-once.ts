/**
 * Exactly-once increments. A client session keeps its running sum in an *entry* of its own beside the counter. The
 * entry also has the number of the session's last write, so a write that is retried at another node counts once.
 */
import { MerganserError } from '../../../base/error.js';
import { LATER, ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { counter as counterType } from '../../../crdt/scalars/counter.js';
import { type Access, checkCount } from '../../writes/access.js';
import { NO_CELL, WATCHED } from '../../replica/cells/cells.js';
import type { Counter } from '../handles/counter.js';
import { SessionSums } from '../handles/session-sums.js';
import { counterOfSums } from './session-entries.js';
import { isPastExpiry } from '../expiry/key-expiry.js';
import { SessionTotals } from './session-totals.js';

/** The sum of a session's increments up to its write with the number `write`. */
interface ReportedSum {
  readonly write: number;
  readonly sum: number;
  /**
   * Whether the session has reset or deleted the counter since. The sum then does not count, but is stored, because
   * the session's later increments continue it.
   */
  readonly isReset: boolean;
}

/**
 * Adds to a counter on behalf of a client session with `exactlyOnce` (handles/session-sums.ts). Errors: those of
 * `Counter.increment`; then nothing has changed.
 * @param write the number of the write in the session
 */
export function incrementOnce(access: Access, counter: Counter, session: string, write: number, n: number): void {
  changeSums(access, counter, session, (sums) => sums.add(session, write, checkCount(n)));
}

/**
 * Sets the sum of a session's increments up to a write. A client reports this sum when it moves to this node, which
 * may lack some of the increments. If it lacks none, nothing changes. Errors: as `incrementOnce`.
 */
export function stateSum(
  access: Access,
  counter: Counter,
  session: string,
  { write, sum, isReset }: ReportedSum,
): void {
  const sums = new SessionSums(access, counter.key);
  if (sums.includes(session, write)) return;
  const writeEntry = (): void => sums.setReportedSum(session, write, checkCount(sum), isReset);
  if (!isReset) return changeSums(access, counter, session, writeEntry);
  // Write only the entry. The session's deletion may still be in flight to this node, and a write to the counter
  // itself would survive it.
  access.guard.atomically(writeEntry);
  // The earlier increments of the session no longer count, so the watchers at this node must read the value again.
  const { cells, changes } = access.replica;
  const cell = cells.findKey(counterType.tag, counter.key);
  if (cell !== NO_CELL && cells.hasFlag(cell, WATCHED)) changes.touch(cell);
  if (cell !== NO_CELL) access.replica.changedKeys.report(cell);
}

/** Runs `change` on the session entries of a counter, and treats it as a write to the counter itself. */
function changeSums(access: Access, counter: Counter, session: string, change: (sums: SessionSums) => void): void {
  const sums = new SessionSums(access, counter.key);
  const write = (): void => {
    // Adding 0 has the side effects of an increment: it creates the counter or throws, and notifies the watchers.
    counter.incrementUnits(0);
    change(sums);
  };
  // A session's first write needs memory for its entry, so it can fail after it has created the counter. A
  // transaction then undoes that.
  if (sums.has(session)) write();
  else access.guard.atomically(write);
}

/**
 * One round of moving the sums of an ended session into the counters (handles/session-sums.ts): folds what the session
 * still contributes, or else removes its entries. Only one node may call this, and only when it has all writes of the
 * session and no node can add more. Waits until large frames are merged.
 *
 * Returns false if another round is needed. It may begin once this node's writes are causally stable, because every
 * reset that has missed a fold has then arrived.
 */
export function* takeOverSums(access: Access, session: string): Steps<boolean> {
  const { cells, parts } = access.replica;
  const sessionSums = parts.of(SessionTotals).byMap;
  let isComplete = true;
  let count = 0;
  for (const sumsCell of sessionSums.keys()) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    while (access.replica.overlay !== undefined) yield LATER;
    // The cell may have been dropped during a `yield`.
    if (!sessionSums.has(sumsCell)) continue;
    if (!moveSumIntoCounter(access, counterOfSums(cells.name(sumsCell)), session)) isComplete = false;
  }
  return isComplete;
}

/** `takeOverSums` for one counter. */
function moveSumIntoCounter(access: Access, key: string, session: string): boolean {
  const sums = new SessionSums(access, key);
  const contribution = sums.contribution(session);
  if (contribution === undefined) return true;
  const { guard, replica } = access;
  // Even 0 is folded first. The session adds 5 and subtracts 5, and a reset that has seen only the 5 may be on its way.
  if (contribution === 0 && sums.wasFolded(session)) {
    guard.atomically(() => sums.removeEntries(session));
    return true;
  }
  // Another node may be removing an expired counter. An increment would survive that, and bring the counter back.
  if (contribution !== 0 && isPastExpiry(access, key)) return false;
  const fold = (): void => {
    if (contribution !== 0) access.incrementCell(replica.cells.findKey(counterType.tag, key), contribution);
    sums.offset(session, contribution);
  };
  try {
    // A full node must fold too, because the next round frees the entries.
    guard.withReplicationMemoryLimit(() => guard.atomically(fold));
    return false;
  } catch (error) {
    // A sum that does not fit stays in its entry, where it counts until the counter is reset.
    if (!(error instanceof MerganserError) || error.code !== 'COUNTER_OVERFLOW') throw error;
    return true;
  }
}
