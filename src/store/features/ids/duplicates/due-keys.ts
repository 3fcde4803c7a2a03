/**
 * Tells whether the duplicates that wait to be taken back concern a key. A busy cluster may always have some, so a settled
 * read of one key must not wait for those of others.
 */
import type { Records } from './records.js';

/** With more due records, as after a network partition, reading them all would delay their corrections. */
const MAX_EXAMINED = 256;

/**
 * True if in doubt. The index must be up to date.
 * @param keysOf returns no keys for a record that does not tell
 */
export function mayConcern(records: Records, key: string, keysOf: (name: string) => readonly string[]): boolean {
  const queues = [...records.queues.values()].filter(({ kind }) => kind !== 'debt');
  const count = queues.reduce((sum, { due }) => sum + due.size, 0);
  // The duplicates in a deferred block are not known yet.
  if (records.deferred.size > 0 || count > MAX_EXAMINED) return true;
  return queues
    .flatMap(({ due }) => [...due])
    .some(({ name }) => {
      const keys = keysOf(name);
      return keys.length === 0 || keys.includes(key);
    });
}
