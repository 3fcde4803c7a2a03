/** The documents of collections.ts, and the operations that it compares. */

export const DOCUMENTS = 100_000;
export const ACCOUNTS = 1000;

export interface Call {
  readonly state: string;
  readonly account: string;
  readonly at: number;
  readonly from: string;
}

/** Operations per second; `find` is in microseconds, and `keys` in ids per second. */
export interface Measured {
  /** `set` of new documents. */
  readonly fresh: number;
  /** `set` of any document, and of one among a thousand. */
  readonly set: number;
  readonly setHot: number;
  /** `get` of one among a thousand documents, and of any. */
  readonly get: number;
  readonly getAny: number;
  readonly find: number;
  readonly keys: number | undefined;
}

/** The operations that are compared. `i` selects a document or a value. */
export interface Calls {
  set(id: string, call: Call): void;
  get(i: number): unknown;
  /** The ten oldest calls of an account. */
  find(i: number): readonly unknown[];
  /** All ids that begin with a number of three digits; undefined if the ids are in no order. */
  readonly keys: ((i: number) => readonly string[]) | undefined;
}

export function idOf(i: number): string {
  return `${(i * 7919) % DOCUMENTS}`.padStart(5, '0');
}

export function callAt(i: number): Call {
  return {
    state: i % 3 === 0 ? 'queued' : 'up',
    account: `account ${i % ACCOUNTS}`,
    at: i,
    from: `+3612${i}`,
  };
}
