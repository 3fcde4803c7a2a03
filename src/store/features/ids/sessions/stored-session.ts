/**
 * The content of a session's *record*: how many writes of a client are done, which of them failed, and what they
 * returned. session-record.ts writes it. Nodes that serve the session concurrently leave a version each.
 *
 * Example: `{ done: 9, acked: 7, failures: [[8, 8, 'NOT_ALLOWED']] }`. If the client retries the writes 8 and 9, it
 * receives the error of write 8 and the confirmation of write 9, and nothing is executed.
 */
import type { Access } from '../../../writes/access.js';
import type { PreviousCopy } from '../../../data-types/handles/moved-shares.js';
import { Register } from '../../../data-types/handles/register.js';
import { RESERVED } from '../../../replica/reserved-names.js';

/** A session's record is a reserved register: this prefix, and the id of the session. */
export const SESSION_PREFIX: string = RESERVED.session.prefix;

/** The fields are stored in this order. */
export interface StoredSession {
  /** The client numbers its writes. Those up to `done` were executed or refused. */
  readonly done: number;
  /** The client has received the answers up to this write. */
  readonly acked: number;
  /** The dots of its recent overwrites (repairs/trail.ts). */
  readonly trail?: Uint8Array;
  /** The region and the process (`node@incarnation`) that wrote this version. */
  readonly region: string;
  readonly process: string;
  /** The refused writes. */
  readonly failures: readonly FailureRun[];
  /** The time after which the record may be deleted, in milliseconds since 1970. */
  readonly until: number;
  /** From this write up to `done`, the process has received each at its first sending (duplicates/originals.ts). */
  readonly firstOriginal?: number;
  /** The name of the actor whose dots the trail has. */
  readonly trailOf?: string;
  /**
   * Stands for the dropped spans. The actor's dots up to `dot` were stable when the client had made `write` writes. So
   * its later overwrites replace those versions, whoever wrote them, even at a member that has lost them in a crash.
   */
  readonly settled?: readonly [write: number, dot: number];
  /** Set while the process may lack earlier writes of the session (session-order.ts). */
  readonly inDoubt?: true;
  /** The results of writes (node/service/write-results.ts). */
  readonly results?: readonly ResultEntry[];
  /** The name of the client's access token, if it has one. */
  readonly owner?: string;
  /**
   * Only for sessions with `exactlyOnce`, for which each counter keeps a separate sum of the session's increments. Once
   * this is 'closed', nodes refuse further writes of the session (node/service/session-closing.ts).
   */
  readonly sums?: 'open' | 'closed';
  /** While a partition moves: the copy that still shows the client's shares, and how many are not restored yet. */
  readonly moving?: { readonly from: PreviousCopy; readonly left: number };
}

/** The part that moves to a record of the kind `trail`. */
export type StoredTrail = Pick<StoredSession, 'trail' | 'trailOf' | 'settled'>;

/** The part that moves to a record of the kind `originals`. */
export type Originals = Pick<StoredSession, 'firstOriginal' | 'done' | 'failures'>;

export type FailureRun = readonly [from: number, to: number, code: string];

/** A write's number and result. For a document, `prefix` is its collection's key prefix, for permission checks. */
export type ResultEntry = readonly [number: number, result: KeptResult, prefix?: string];

/** An encoded result or, if it is too large for the record, a list of the separate keys that hold its parts. */
export type KeptResult = Uint8Array | ResultParts;

export interface ResultParts {
  /** The size of all parts together. */
  readonly bytes: number;
  /** The reserved names of the parts, in order. */
  readonly names: readonly string[];
}

export function keyOfSession(session: string): string {
  return `\u0000${SESSION_PREFIX}${session}`;
}

/** The versions of a session's record, the latest first. */
export function versionsOfSession(access: Access, session: string): StoredSession[] {
  return new Register(access, keyOfSession(session)).values().filter(isStoredSession);
}

/** A restored backup can contain any value. */
function isStoredSession(value: unknown): value is StoredSession {
  const { process, until } = Object(value) as Partial<StoredSession>;
  return typeof process === 'string' && typeof until === 'number';
}
