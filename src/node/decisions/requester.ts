/**
 * The origin's side of decided writes (sync/decisions/decider.ts): stores their requests, and executes each once its
 * grant is chosen.
 *
 * A write that has no request yet is refused with NO_DECIDER. Afterwards the decider may take it over, so it ends with
 * OUTCOME_UNKNOWN unless a chosen entry says more.
 */
import { onAbort } from '../../base/abort.js';
import type { Claim } from '../../base/claims.js';
import { MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import type { Entry, Request } from '../../sync/decisions/decider.js';
import type { StoredRecords } from './stored-records.js';

/** Long enough for the loss of a decider to be noticed, an election, and a takeover. */
const DECISION_MS = 20_000;
/** A link that is replaced must not fail a write. */
const RELINK_MS = 1000;
/** Every change of the board rewrites the entries of all open requests. */
const MAX_OPEN = 256;

/** The result of a write that the decider has executed. */
export const TAKEN_OVER: unique symbol = Symbol('taken over');

export interface DecidedWrite<Redo, T> {
  readonly claims: readonly Claim[];
  /** Without it, the write is confirmed only once a majority has its effects. */
  readonly redo?: Redo | undefined;
  /** Whether `execute` could run without a pause now. */
  readonly isReady?: () => boolean;
  /** Checks the conditions again, and makes the write or throws. */
  readonly execute: () => T;
  readonly signal?: AbortSignal | undefined;
}

/** Why no decision can be expected. */
export interface Obstacle {
  readonly cause: string;
  /** Whether servers are known to be down. Otherwise it may pass in a moment. */
  readonly isCertain: boolean;
}

interface Call<Redo> {
  readonly write: DecidedWrite<Redo, unknown>;
  readonly since: number;
  readonly end: (outcome: Outcome) => void;
  request?: Request<Redo>;
  /** Set once this node has tried the write. */
  outcome?: Outcome;
}

type Outcome = { readonly value: unknown } | { readonly error: unknown };

export class Requester<Redo> {
  readonly #store: Engine;
  readonly #records: StoredRecords<Redo>;
  /** By the id of the request, oldest first. */
  readonly #calls = new Map<string, Call<Redo>>();
  #count = 0;
  #blockedSince: number | undefined;

  constructor(store: Engine, records: StoredRecords<Redo>) {
    this.#store = store;
    this.#records = records;
  }

  get isBusy(): boolean {
    return this.#calls.size > 0;
  }

  /** Errors: NO_DECIDER, OUTCOME_UNKNOWN, those of the decider's check and of `execute`, and the signal's reason. */
  add<T>(write: DecidedWrite<Redo, T>, now: number): Promise<T | typeof TAKEN_OVER> {
    const { node, incarnation } = this.#store.replica;
    const id = `${node}@${incarnation}/${++this.#count}`;
    const { signal } = write;
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const stop = signal && onAbort(signal, () => end({ error: signal.reason }));
      const end = (outcome: Outcome): void => {
        this.#calls.delete(id);
        stop?.();
        if ('error' in outcome) reject(outcome.error);
        else resolve(outcome.value as T);
      };
      this.#calls.set(id, { write, since: now, end });
    });
  }

  /** @param chosen the entries whose states are chosen */
  step(chosen: readonly Entry[], obstacle: Obstacle | undefined, now: number): void {
    this.#blockedSince = obstacle?.isCertain === true ? (this.#blockedSince ?? now) : undefined;
    const isHopeless = now - (this.#blockedSince ?? now) >= RELINK_MS;
    const entries = new Map(chosen.map((entry) => [entry.id, entry]));
    let open = 0;
    for (const [id, call] of this.#calls) {
      const entry = entries.get(id);
      if (entry !== undefined) this.#follow(call, entry);
      if (!this.#calls.has(id)) continue;
      if (isHopeless || now - call.since >= DECISION_MS)
        giveUp(call, obstacle?.cause ?? `no decision has arrived within ${DECISION_MS} ms`);
      else if (call.request === undefined && obstacle === undefined && open < MAX_OPEN) this.#ask(id, call);
      if (call.request !== undefined) open++;
    }
    this.#withdraw();
  }

  /** Ends all writes, because this node can make none. */
  stop(error: MerganserError): void {
    for (const call of this.#calls.values())
      if (call.request === undefined) call.end({ error });
      else giveUp(call, error.message);
  }

  #ask(id: string, call: Call<Redo>): void {
    const { node, incarnation, clock } = this.#store.replica;
    const { claims, redo } = call.write;
    call.request = { node, incarnation, at: clock.next(), claims, ...(redo !== undefined && { redo }) };
    this.#records.writeRequest(id, call.request);
  }

  #follow(call: Call<Redo>, { id, state, until = Number.POSITIVE_INFINITY, refusal }: Entry): void {
    const { write, request } = call;
    if (state === 'done') return call.end({ value: TAKEN_OVER });
    if (state === 'closed') {
      const [code, message] = refusal ?? ['OUTCOME_UNKNOWN', 'the decider has given this node up'];
      const refused = (): Outcome => ({ error: new MerganserError(code, message) });
      return call.end(refusal === undefined ? (call.outcome ?? refused()) : refused());
    }
    if (state !== 'granted' || request === undefined || call.outcome !== undefined) return;
    if (write.isReady?.() === false || this.#store.replica.clock.next() >= until) return;
    const outcome = (call.outcome = attempt(write.execute));
    // A failure is final if nobody can take the write over, and a success if somebody can repeat it.
    if ('error' in outcome === (write.redo === undefined)) return call.end(outcome);
    this.#records.writeRequest(id, { ...request, isEnded: true });
  }

  /** Deletes the requests of writes that have ended, in the step of their execution. */
  #withdraw(): void {
    const { node, incarnation } = this.#store.replica;
    for (const [id, request] of this.#records.requests)
      if (request.node === node && request.incarnation === incarnation && !this.#calls.has(id))
        this.#records.writeRequest(id, undefined);
  }
}

function attempt(execute: () => unknown): Outcome {
  try {
    return { value: execute() };
  } catch (error) {
    return { error };
  }
}

function giveUp({ request, write, outcome, end }: Call<unknown>, cause: string): void {
  if (request === undefined || (write.redo === undefined && outcome === undefined))
    return end({ error: new MerganserError('NO_DECIDER', `${cause}; nothing was done`) });
  const result = outcome !== undefined && 'value' in outcome ? outcome.value : undefined;
  end({ error: new MerganserError('OUTCOME_UNKNOWN', `${cause}; the write may be done`, true, result) });
}
