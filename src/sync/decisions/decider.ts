/**
 * The decider's work: it turns requests into the entries of the board (consensus.ts).
 *
 * The node of a client, the *origin*, stores a request. The decider checks it, and grants it once no earlier write with a
 * conflicting claim is open. When that is chosen, the origin executes the write, and deletes the request in the same step.
 * So whoever sees that the request is gone also has the write.
 *
 *   granted ──────────────────────────────▶ request gone
 *      ├──▶ closed ───────────────────────▶ request gone       refused; or the origin has ended it and needs certainty
 *      └──▶ taken ──▶ done ───────────────▶ request gone       the origin is late, so the decider executes the write
 *
 * A late origin may have executed the write too. Both executions have one name, so one is undone like any duplicate.
 * A request without `redo` cannot be taken over. Its claims stay until its origin returns, or has ended for certain.
 *
 * An origin that gives up keeps its request until it is closed or done, because an earlier decider may have taken it.
 *
 * Invariant: no two entries that are granted or taken have conflicting claims.
 */
import { assert } from '../../base/assert.js';
import { type Claim, HeldClaims, keysOfClaims, WRITES } from '../../base/claims.js';
import type { ErrorCode } from '../../base/error.js';

export interface Request<Redo> {
  readonly node: string;
  readonly incarnation: number;
  /** A timestamp of the origin, above those of its earlier requests. */
  readonly at: number;
  readonly claims: readonly Claim[];
  /** The write itself, for the decider. */
  readonly redo?: Redo;
  /** A hash of the client's session. */
  readonly client?: string;
  /** The origin will do no more. With `redo`, it has not made the write. */
  readonly isEnded?: true;
  /** Another node has all that the ended origin has left. The origin may have answered a write that is lost. */
  readonly isOrphan?: true;
}

export type Refusal = readonly [code: ErrorCode, message: string];

export interface Entry {
  readonly id: string;
  readonly state: 'granted' | 'closed' | 'taken' | 'done';
  /** The board that has set the state. */
  readonly since: number;
  /** The origin may execute the write before this timestamp, and the decider only after it. So later writes win over both. */
  readonly until?: number;
  readonly refusal?: Refusal;
  /** Once it is done: the keys in which a second execution may still appear. */
  readonly keys?: readonly string[];
}

export interface DeciderHost<Redo> {
  /** `replaced`: this node has what the ended process has left to its successor. `final`: it has all that it wrote. */
  stateOf(origin: Request<Redo>): 'running' | 'lost' | 'replaced' | 'final';
  /** Checks the conditions and unique values of a write. */
  check(redo: Redo): Refusal | 'later' | undefined;
  /** Returns `until` for a new grant. */
  deadlineOf(request: Request<Redo>): number;
  /** Whether an entry has had its present state, or a request has had no entry, for longer than it should. */
  isOverdue(id: string, entry?: Entry): boolean;
  /** Executes a write without its conditions, after the timestamp `until`. Returns whether that has succeeded. */
  takeOver(redo: Redo, until: number): boolean;
  /** Whether a key may show a duplicate that is still to be undone. */
  hasDuplicates(key: string): boolean;
  deleteRequest(id: string): void;
}

/** Why the requests behind an entry would wait for long; empty if they should wait. */
type Obstacle = string;

export class Decider<Redo> {
  readonly #host: DeciderHost<Redo>;

  constructor(host: DeciderHost<Redo>) {
    this.#host = host;
  }

  /**
   * Returns the entries of the board `seq`. Those that have not changed are the same objects.
   * @param chosenSeq the last board that is chosen
   */
  decide(
    entries: readonly Entry[],
    requests: ReadonlyMap<string, Request<Redo>>,
    seq: number,
    chosenSeq: number,
  ): Entry[] {
    const next = entries.flatMap((entry) => this.#advance(entry, requests.get(entry.id), seq, chosenSeq) ?? []);
    const held = new HeldClaims<Obstacle>();
    for (const entry of next) this.#hold(held, entry, requests.get(entry.id));
    const decided = new Set(entries.map(({ id }) => id));
    const waiting = [...requests].filter(([id]) => !decided.has(id)).sort(([, a], [, b]) => a.at - b.at);
    for (const [id, request] of waiting) {
      const entry = this.#answer(id, request, held, seq);
      if (entry !== undefined) next.push(entry);
    }
    return next;
  }

  /** Undefined if the entry is over. */
  #advance(entry: Entry, request: Request<Redo> | undefined, since: number, chosenSeq: number): Entry | undefined {
    const host = this.#host;
    const { id, state, until = 0 } = entry;
    if (request === undefined) return entry.keys?.some((key) => host.hasDuplicates(key)) === true ? entry : undefined;
    const { redo, isEnded = false, claims } = request;
    const origin = host.stateOf(request);
    if (state === 'granted') {
      if (isEnded || (redo === undefined && origin === 'final')) return { id, state: 'closed', since };
      return redo !== undefined && host.isOverdue(id, entry) ? { id, state: 'taken', since, until } : entry;
    }
    if (state === 'taken') {
      assert(redo !== undefined, 'only a write that the request carries is taken over');
      if (entry.since > chosenSeq) return entry;
      if (host.takeOver(redo, until)) return { id, state: 'done', since, keys: keysOfClaims(claims) };
      if (!(isEnded || origin === 'final') || !host.isOverdue(id, entry)) return entry;
      // An earlier decider may have succeeded.
      return { id, state: 'closed', since, refusal: ['OUTCOME_UNKNOWN', 'the decider could not execute the write'] };
    }
    if (origin === 'replaced' || origin === 'final') host.deleteRequest(id);
    return entry;
  }

  #hold(held: HeldClaims<Obstacle>, entry: Entry, request: Request<Redo> | undefined): void {
    if (request === undefined) {
      const claims = (entry.keys ?? []).map((key): Claim => `${WRITES}${key}`);
      held.add(claims, 'a duplicate of an earlier write to the same key is still being undone');
    } else if (entry.state === 'granted' || entry.state === 'taken') {
      const isStuck =
        request.redo === undefined
          ? this.#host.stateOf(request) !== 'running'
          : entry.state === 'taken' && this.#host.isOverdue(entry.id, entry);
      const obstacle = `only ${request.node} can finish an earlier write to the same data: start that node, or evict it`;
      held.add(request.claims, isStuck ? obstacle : '');
    }
  }

  /** Undefined if the request must wait. */
  #answer(id: string, request: Request<Redo>, held: HeldClaims<Obstacle>, since: number): Entry | undefined {
    const host = this.#host;
    const { claims, redo } = request;
    const origin = host.stateOf(request);
    // An earlier decider's grant would be on the board if it had been chosen.
    if (origin === 'replaced' || origin === 'final') host.deleteRequest(id);
    if (origin !== 'running') return undefined;
    if (request.isEnded === true) return { id, state: 'closed', since };
    const obstacle = held.blockerOf(claims);
    if (obstacle !== undefined && obstacle !== '' && host.isOverdue(id))
      return { id, state: 'closed', since, refusal: ['NO_DECIDER', `${obstacle}; nothing was done`] };
    const refusal = obstacle === undefined ? redo && host.check(redo) : 'later';
    if (refusal !== undefined && refusal !== 'later') return { id, state: 'closed', since, refusal };
    // A request that waits keeps its place, so that the writes of a client stay in order.
    held.add(claims, obstacle ?? '');
    if (refusal === 'later') return undefined;
    return { id, state: 'granted', since, ...(redo !== undefined && { until: host.deadlineOf(request) }) };
  }
}
