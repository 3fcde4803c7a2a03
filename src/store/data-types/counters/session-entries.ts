/**
 * Stores and sums the entries of client sessions in a counter. A session with `exactlyOnce` does not add its increments
 * to the counter itself, but to an entry of its own (handles/session-sums.ts). An entry has the session's running sum,
 * so a write that is retried at another node only produces the same entry again.
 *
 * Example: the entry "9 30 4 10" means that the session has added 30 up to its 9th write, and that the counter was
 * reset after the 4th write, when the sum was 10. The entry contributes 20.
 *
 * Sessions that have lost their connections keep their entries for an hour, so a counter can have thousands. Their
 * total (`SessionTotal`) is updated whenever an entry changes, so that a read does not visit them all.
 *
 * Invariant: the total depends only on the present entries, not on the order of changes. It is a bigint, because a
 * float would accumulate rounding errors once the total is large.
 * Cost: some 40 bytes for each entry with a non-zero contribution.
 */
import * as registers from '../../../crdt/register/register.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';

export interface SessionEntry {
  /** The sequence number of the session's last write to the counter, and the sum of its increments up to that write. */
  readonly write: number;
  readonly sum: number;
  /** The values of `write` and `sum` that the last reset of the counter saw. This part of the sum no longer counts. */
  readonly resetWrite: number;
  readonly resetSum: number;
}

const NOTHING: SessionEntry = { write: 0, sum: 0, resetWrite: 0, resetSum: 0 };

/** Merges the concurrent versions of an entry. Ignores invalid ones, which a manipulated backup can contain. */
export function readEntry(slots: Slots, head: number): SessionEntry {
  let merged = NOTHING;
  for (const text of registers.values(slots, head)) {
    const numbers = typeof text === 'string' ? text.split(' ').map(Number) : [];
    if (numbers.length !== 4 || !numbers.every(Number.isSafeInteger)) continue;
    const [write, sum, resetWrite, resetSum] = numbers as [number, number, number, number];
    if (write > merged.write) merged = { ...merged, write, sum };
    if (resetWrite > merged.resetWrite) merged = { ...merged, resetWrite, resetSum };
  }
  return merged;
}

/** Formats an entry as the text that is stored in its register. `readEntry` parses it. */
export function entryText({ write, sum, resetWrite, resetSum }: SessionEntry): string {
  return `${write} ${sum} ${resetWrite} ${resetSum}`;
}

/** The amount that an entry adds to the counter. */
export function contributionOf({ sum, resetSum }: SessionEntry): number {
  return sum - resetSum;
}

/** The name of the entry that offsets the `n`th fold of a session. No session id contains a slash. */
export function offsetName(session: string, n: number): string {
  return `${session}/${n}`;
}

/** The session to which the entry or offset with this name belongs. */
export function sessionOf(name: string): string {
  return name.replace(/\/\d+$/, '');
}

/** The sum of the entries of one counter, in the counter's smallest unit (hundredths, for two decimal places). */
export class SessionTotal {
  value = 0n;
  /** The contribution of each entry, by its cell; without zeros. */
  readonly #contributions = new Map<number, number>();

  /** Called after an entry has changed. @param contribution of the entry now; 0 if it was removed */
  update(cell: number, contribution: number): void {
    const before = this.#contributions.get(cell) ?? 0;
    if (contribution === before) return;
    this.value += BigInt(contribution) - BigInt(before);
    if (contribution === 0) this.#contributions.delete(cell);
    else this.#contributions.set(cell, contribution);
  }
}

/** The entries of a counter are the fields of a reserved map, which is named with this prefix and the counter's key. */
export const SUMS_PREFIX: string = RESERVED.sums.prefix;
const RESERVED_PREFIX = reservedKey(RESERVED.sums);

/** The name of the map with the entries of a counter. */
export function sumsName(counter: string): string {
  return RESERVED_PREFIX + counter;
}

/** The inverse of `sumsName`: the key of the counter to which a map of entries belongs. */
export function counterOfSums(name: string): string {
  return name.slice(RESERVED_PREFIX.length);
}

/** Whether a key is the name of a map of entries. */
export function isSumsName(name: string): boolean {
  return name.startsWith(RESERVED_PREFIX);
}
