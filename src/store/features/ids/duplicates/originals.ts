/**
 * Proves that a client's write was executed at its first sending, as an *original*. Originals have no receipts. Instead,
 * the record of their session names their range, and whoever replaces that record keeps the range in one of its own.
 */
import type { Access } from '../../../writes/access.js';
import { type Originals, versionsOfSession } from '../sessions/stored-session.js';
import type { Records } from './records.js';

export function originalsOf(access: Access, records: Records, session: string): Originals[] {
  const kept = records.about('originals', session).flatMap((record) => records.contentOf<[Originals]>(record));
  return [...kept, ...versionsOfSession(access, session)];
}

/** One connection has brought the writes from `firstOriginal` to `done`, and all but the `failures` were executed. */
export function includesWrite({ firstOriginal = Infinity, done, failures }: Originals, write: number): boolean {
  return firstOriginal <= write && write <= done && !failures.some(([from, to]) => from <= write && write <= to);
}
