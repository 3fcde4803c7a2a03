/**
 * The *result window* is the replicated record of a client session: how many of its writes are done, which of them
 * failed, and what they returned. It makes retries idempotent after a failover. The window replicates together with the
 * writes, so a node that has received a write also knows not to execute it again.
 *
 * Example: `{ done: 9, acked: 7, failures: [[8, 8, 'NOT_ALLOWED']] }`. If the client retries the writes 8 and 9, it
 * receives the error of write 8 and the confirmation of write 9, and nothing is executed.
 *
 * Normally the process that served the session last deletes the window. If that process has died, another node deletes
 * the window one hour after `until`. A node never deletes the window of another running process, because its own clock
 * may be wrong, and without the window the client's retried writes would count twice. If several running processes have
 * written concurrent versions, the writer of the latest version is responsible (`keeperOf`).
 */
import { INTERNAL, LIVE } from '../../store/cells/cells.js';
import type { Engine } from '../../store/engine.js';
import type { PreviousCopy } from '../../store/handles/moved-shares.js';
import { SUMS_PREFIX } from '../../store/counters/session-entries.js';
import { RESERVED } from '../../store/reserved-names.js';
import type { FailureRun } from './failure-runs.js';
import { SESSION_PREFIX } from '../../store/ids/duplicates/originals.js';
import type { StoredTrail } from '../../store/ids/repairs/trail.js';

export interface ResultWindow extends StoredTrail {
  /** Region and process (`node@incarnation`) that wrote the window. */
  readonly region: string;
  readonly process: string;
  /** The client numbers its writes. Those up to `done` were executed or refused. */
  readonly done: number;
  /** From this write up to `done`, this process has received each at its first sending (store/ids/duplicates/originals.ts). */
  readonly firstOriginal?: number;
  /** The client has received the answers up to this write. */
  readonly acked: number;
  /** The refused writes, as ranges: first number, last number, error code. */
  readonly failures: readonly FailureRun[];
  /** Results of writes by number (write-results.ts). */
  readonly results?: readonly ResultEntry[];
  /** Time after which the window may be deleted, in milliseconds since 1970. */
  readonly until: number;
  /**
   * Only for sessions with `exactlyOnce`, for which each counter keeps a separate sum of the session's increments. Once
   * this is 'closed', nodes refuse further writes of the session (session-closing.ts).
   */
  readonly sums?: 'open' | 'closed';
  /** The name of the client's access token, if it has one. */
  readonly owner?: string;
  /** Set while its process may lack earlier writes of the session (session-order.ts). */
  readonly inDoubt?: true;
  /** While a partition moves: the copy that still shows the client's shares, and how many are not restored yet. */
  readonly moving?: { readonly from: PreviousCopy; readonly left: number };
}

/** A write's number and result. For a document, `prefix` is its collection's key prefix, for permission checks. */
export type ResultEntry = readonly [number: number, result: KeptResult, prefix?: string];

/** An encoded result or, if it is too large for the window, a list of the separate keys that hold its parts. */
export type KeptResult = Uint8Array | ResultParts;

export interface ResultParts {
  /** The size of all parts together. */
  readonly bytes: number;
  /** The reserved names of the parts, in order. */
  readonly names: readonly string[];
}

/** The sessions of this process, as `forgetExpired` needs them. */
export interface LocalSessions {
  /** Whether the client of a session is neither connected here nor expected to return. */
  isForgotten(session: string): boolean;
  /** Ends a session with `exactlyOnce`, whose window must not simply be deleted. */
  close(session: string): void;
}

export { SESSION_PREFIX };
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

/** Whether a value has the form of a window. A restored backup can contain any value. */
function isWindow(value: unknown): boolean {
  const { process, until } = Object(value) as Partial<ResultWindow>;
  return typeof process === 'string' && typeof until === 'number';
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
  const lacksWindow = (session: string): boolean =>
    store.reservedRegister(SESSION_PREFIX + session).get() === undefined;
  // 1. Delete the counter sums of `exactlyOnce` sessions that no longer have a window.
  for (const name of names) if (name.startsWith(SUMS_PREFIX)) store.dropRemainsOfSums(name, lacksWindow);
  // 2. Delete the windows that expired more than MARGIN_MS ago, unless a running process still needs them.
  for (const name of names) {
    if (!name.startsWith(SESSION_PREFIX)) continue;
    const register = store.reservedRegister<ResultWindow>(name);
    // There are several versions if nodes have written the window concurrently.
    const versions = register.values().filter(isWindow);
    if (versions.some(({ until }) => until + MARGIN_MS >= now)) continue;
    const session = name.slice(SESSION_PREFIX.length);
    const keeper = keeperOf(store, versions);
    const isKeptHere = keeper === `${store.replica.node}@${store.replica.incarnation}`;
    const isAbandoned = keeper === undefined || (isKeptHere && sessions.isForgotten(session));
    if (!isAbandoned) continue;
    const isExactlyOnce = versions.some(({ sums }) => sums !== undefined);
    if (isExactlyOnce) sessions.close(session);
    else {
      for (const version of versions) store.ids.keepOriginals(session, version);
      for (const version of versions) store.ids.order.keepTrail(session, version);
      register.delete();
    }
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
function keeperOf(store: Engine, versions: readonly ResultWindow[]): string | undefined {
  // Ignore closed versions, even from a running process. If several processes closed the session concurrently, only one
  // of them removes it. Should that one die, the versions of the others must not keep the window forever.
  return versions.find(({ process, sums }) => sums !== 'closed' && isRunning(store, process))?.process;
}
