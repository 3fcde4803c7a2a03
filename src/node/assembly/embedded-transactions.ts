/**
 * `node.transaction`: a transaction of an embedding program that waits for its decision. The function shows what it
 * claims only by running, so it runs once on trial, and again after the grant.
 */
import { type Claim, claimOf, READS, WRITES } from '../../base/claims.js';
import { MerganserError } from '../../base/error.js';
import { checkVersions } from '../../base/transaction-conditions.js';
import type { IdOption, WriteOutcome } from '../../base/write-id.js';
import type { Store, Synchronous, TransactionOptions } from '../../store/api/store.js';
import type { Engine } from '../../store/engine.js';
import { hashOf } from '../../store/writes/id-hash.js';
import type { WriteDecisions } from '../service/decided-writes.js';

/** Each attempt also claims what the earlier ones have touched. */
const MAX_ATTEMPTS = 5;
/** Thrown to roll a transaction back. */
const UNDO = new Error('the transaction is undone');

export interface DecidedOptions extends TransactionOptions, IdOption {
  /** With partitions: selects the store, as in `node.storeOf(key)`. */
  readonly key?: string;
  /** Aborts the wait; the call rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

export type DecidedResult<T, Options> = Options extends { readonly id: unknown }
  ? WriteOutcome & { readonly value?: T }
  : T;

export async function decideTransaction<T>(
  { engine, decisions }: { readonly engine: Engine; readonly decisions: WriteDecisions },
  work: (tx: Store) => Synchronous<T>,
  { signal, ...options }: Omit<DecidedOptions, 'key'>,
): Promise<unknown> {
  const { decisionGuard: guard, publicStore: store } = engine;
  signal?.throwIfAborted();
  if (options.local === true || !decisions.areNeeded) return store.transaction(work, options);
  const claims = new Set(checkVersions(options.if).map(([key]): Claim => `${READS}${key}`));
  /** Keeps the writes if `keeps` accepts the claims from before their keys were added. */
  const attempt = (given: TransactionOptions, keeps: (count: number) => boolean): unknown => {
    const checked = (tx: Store): Synchronous<T> => {
      const result = work(tx);
      const count = claims.size;
      guard.claimChanges();
      if (!keeps(count)) throw UNDO;
      return result;
    };
    return guard.locally(() => store.transaction(checked, given), claims);
  };
  try {
    return attempt({ ...options, if: undefined }, (count) => count === 0);
  } catch (error) {
    const isFinal = claims.size === 0 || (error as MerganserError | undefined)?.code === 'UNIQUE_VIOLATION';
    if (error !== UNDO && isFinal && options.id === undefined) throw error;
  }
  if (options.id !== undefined) claims.add(claimOf(WRITES, hashOf('', String(options.id))));
  for (let attempts = 0; attempts < MAX_ATTEMPTS; attempts++) {
    const granted = [...claims];
    const execute = (): unknown => attempt(options, () => claims.size === granted.length);
    try {
      return await decisions.run({ claims: granted, execute, signal });
    } catch (error) {
      if (error !== UNDO) throw error;
    }
  }
  throw new MerganserError(
    'BAD_ARGUMENT',
    'the transaction writes other keys each time that it runs; choose them before',
  );
}
