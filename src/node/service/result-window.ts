/**
 * Removes what sessions have left behind: their records (store/features/ids/sessions/), which the node calls their *windows*, and
 * the results and sums that belong to those.
 *
 * Normally the process that served the session last deletes the window. If that process has died, another node deletes
 * the window one hour after `until`. A node never deletes the window of another running process, because its own clock
 * may be wrong, and without the window the client's retried writes would count twice. If several running processes have
 * written concurrent versions, the writer of the latest version is responsible (`keeperOf`).
 */
import { INTERNAL, LIVE } from '../../store/replica/cells/cells.js';
import type { Engine } from '../../store/engine.js';
import { SUMS_PREFIX } from '../../store/data-types/counters/session-entries.js';
import { SESSION_PREFIX, type StoredSession } from '../../store/features/ids/sessions/stored-session.js';
import { RESERVED } from '../../store/replica/reserved-names.js';

/** The sessions of this process, as `forgetExpired` needs them. */
export interface LocalSessions {
  /** Whether the client of a session is neither connected here nor expected to return. */
  isForgotten(session: string): boolean;
  /** Ends a session with `exactlyOnce`, whose window must not simply be deleted. */
  close(session: string): void;
}

/** Prefix of the reserved names of the parts of results. */
const PART_PREFIX = RESERVED.result.prefix;

/** A window is kept this long beyond `until`, to tolerate clock skew. */
const MARGIN_MS = 3_600_000;

/** The number of cells that one call of `forgetExpired` scans, which takes a few milliseconds. */
const CELLS_PER_CALL = 1 << 20;
/** The flags of a cell with a reserved name that was not deleted. */
const LIVE_INTERNAL = LIVE | INTERNAL;

/** The reserved name of a part of a result. Slashes in `part` are escaped, so the session id ends at the last slash. */
export function partName(session: string, part: string): string {
  return `${PART_PREFIX}${session}/${part.replaceAll('/', '%2F')}`;
}

/** Whether a process (`node@incarnation`) is running in this node's view. */
function isRunning({ replica: { actors } }: Engine, process: string): boolean {
  const at = process.lastIndexOf('@');
  const node = process.slice(0, at);
  const incarnation = Number(process.slice(at + 1));
  const isKnown = actors.newestIncarnation(node) !== undefined;
  // `isHidden`: the incarnation has ended, or its node is down.
  return isKnown && !actors.nodes.isHidden(node, incarnation);
}

/**
 * Collects the garbage of sessions incrementally: scans the next CELLS_PER_CALL cells of the store. Returns the cell at
 * which the next call must begin.
 * @param from the result of the last call, or 0
 */
export function forgetExpired(store: Engine, now: number, from: number, sessions: LocalSessions): number {
  const to = from + CELLS_PER_CALL;
  const names = reservedNames(store, from, to);
  const lacksWindow = (session: string): boolean => store.ids.recordOf(session).versions().length === 0;
  // 1. Delete the counter sums of `exactlyOnce` sessions that no longer have a window.
  for (const name of names) if (name.startsWith(SUMS_PREFIX)) store.dropRemainsOfSums(name, lacksWindow);
  // 2. Delete the windows that expired more than MARGIN_MS ago, unless a running process still needs them.
  for (const name of names) {
    if (!name.startsWith(SESSION_PREFIX)) continue;
    const session = name.slice(SESSION_PREFIX.length);
    const record = store.ids.recordOf(session);
    // There are several versions if nodes have written the window concurrently.
    const versions = record.versions();
    if (versions.some(({ until }) => until + MARGIN_MS >= now)) continue;
    const keeper = keeperOf(store, versions);
    const isKeptHere = keeper === `${store.replica.node}@${store.replica.incarnation}`;
    const isAbandoned = keeper === undefined || (isKeptHere && sessions.isForgotten(session));
    if (!isAbandoned) continue;
    const isExactlyOnce = versions.some(({ sums }) => sums !== undefined);
    if (isExactlyOnce) sessions.close(session);
    else record.delete();
  }
  // 3. Delete the result parts of sessions that no longer have a window.
  for (const name of names) {
    const isLeftOver =
      name.startsWith(PART_PREFIX) && lacksWindow(name.slice(PART_PREFIX.length, name.lastIndexOf('/')));
    if (isLeftOver) store.reservedRegister(name).delete();
  }
  return to < store.replica.cells.end ? to : 0;
}

/** The names of Merganser's own keys in a range of cells, without the character that marks them as reserved. */
function reservedNames({ replica: { cells } }: Engine, from: number, to: number): string[] {
  const names: string[] = [];
  const collect = (cell: number): void => {
    if ((cells.flags(cell) & LIVE_INTERNAL) === LIVE_INTERNAL) names.push(cells.name(cell).slice(1));
  };
  cells.forEach(collect, from, to);
  return names;
}

/**
 * The process that may still serve a session, and therefore decides when it ends; undefined if there is none.
 * @param versions of the session's window, the latest first
 */
function keeperOf(store: Engine, versions: readonly StoredSession[]): string | undefined {
  // Ignore closed versions, even from a running process. If several processes closed the session concurrently, only one
  // of them removes it. Should that one die, the versions of the others must not keep the window forever.
  return versions.find(({ process, sums }) => sums !== 'closed' && isRunning(store, process))?.process;
}
