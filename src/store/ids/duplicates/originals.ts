/**
 * Proves that a client's write was executed at its first sending, as an *original*. Originals have no receipts. Instead,
 * the record of their session names their range, and whoever replaces that record keeps the range in one of its own.
 */
import type { Access } from '../../access.js';
import { Register } from '../../handles/register.js';
import type { Records } from './records.js';
import { RESERVED } from '../../reserved-names.js';

/** A session's record is a reserved register: this prefix, and the id of the session. */
export const SESSION_PREFIX: string = RESERVED.session.prefix;

/** One connection has brought the writes from `firstOriginal` to `done`, and all but the `failures` were executed. */
export interface Originals {
  readonly firstOriginal?: number;
  readonly done: number;
  readonly failures: readonly (readonly [from: number, to: number, code: string])[];
}

export function originalsOf(access: Access, records: Records, session: string): Originals[] {
  const kept = records.about('originals', session).flatMap((record) => records.contentOf<[Originals]>(record));
  return [...kept, ...new Register<Originals>(access, `\u0000${SESSION_PREFIX}${session}`).values()];
}

export function includesWrite({ firstOriginal = Infinity, done, failures }: Originals, write: number): boolean {
  return firstOriginal <= write && write <= done && !failures.some(([from, to]) => from <= write && write <= to);
}
