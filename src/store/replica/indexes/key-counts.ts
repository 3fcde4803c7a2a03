/**
 * Number of live keys that users see, in total, by type and by database. A name that is live as several types counts
 * once for each.
 * Cost: one update when a key becomes live or is removed.
 */
import { DATABASES, databaseOfWord } from '../../../base/databases.js';
import { LAST_TAG } from '../../../crdt/crdt.js';
import { typeOfTag } from '../../../crdt/registry.js';

export class KeyCounts {
  total = 0;
  /** The counts by tag, the number of a data type. */
  readonly #ofTag = new Int32Array(LAST_TAG + 1);
  /** The counts by Redis database, as chosen with SELECT (base/databases.ts). */
  readonly ofDatabase: Int32Array = new Int32Array(DATABASES);

  /**
   * @param word the first four bytes of the key, where a prefix identifies its Redis database
   * @param change 1 for a key that became live, −1 for a removed key
   */
  add(tag: number, word: number, change: number): void {
    this.total += change;
    const database = databaseOfWord(word);
    this.ofDatabase[database] = (this.ofDatabase[database] as number) + change;
    this.#ofTag[tag] = (this.#ofTag[tag] as number) + change;
  }

  /** Counts of the types that have keys. */
  byType(): Record<string, number> {
    const counts: Record<string, number> = {};
    this.#ofTag.forEach((n, tag) => {
      if (n > 0) counts[typeOfTag(tag)?.name ?? tag] = n;
    });
    return counts;
  }
}
