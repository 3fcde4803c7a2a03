/**
 * Reads a stream to its end and then continues with new entries. Unlike a reader that remembers the last identifier, it
 * receives every entry, even one that arrives late from another region, after entries with larger identifiers.
 *
 * A version vector records which entries the reader has received. So that a read need not examine all entries, the
 * stream's index keeps a *bookmark* for the reader: the position (`rank`) at which the next read begins. The index
 * moves the bookmark back when a late entry is inserted before it.
 *
 * The reader is local to this process, and is not replicated. Call `end` to remove its bookmark from the index.
 */
import type { LazyValue } from '../../../base/value.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Access } from '../../writes/access.js';
import { listedBytesOf } from './listing.js';
import { type Received, StreamCells, type StreamEntry } from './stream-cells.js';

export class StreamReader extends StreamCells {
  /** The entries returned so far. `nextEntries` updates its version vector in place. */
  #received: Received;

  /** @param start the identifier after which the reader begins */
  constructor(access: Access, key: string, start: string) {
    super(access, key);
    this.#received = { start, covered: new VersionVector() };
  }

  /** Up to `limit` entries that the reader has not received, in the order of their identifiers. */
  read(limit: number, staysEncoded = false): StreamEntry<LazyValue>[] {
    const entries: StreamEntry<LazyValue>[] = [];
    const hold = (value: LazyValue): true => {
      this.access.replica.moment.hold(listedBytesOf(value));
      return true;
    };
    for (let isAtEnd = false; !isAtEnd && entries.length < limit;) {
      // An empty stream has no index.
      const bookmark = this.sortedIndex()?.bookmark(this);
      if (bookmark === undefined) break;
      const next = this.nextEntries(bookmark, this.#received, limit - entries.length, hold, staysEncoded);
      bookmark.rank = next.rank;
      isAtEnd = next.isAtEnd;
      entries.push(...next.entries);
    }
    return entries;
  }

  /** Returns a function that undoes all later reads, so that the reader returns their entries again. */
  markPosition(): () => void {
    const { start, covered } = this.#received;
    const received = { start, covered: covered.clone() };
    return () => {
      this.#received = received;
      // Without a bookmark, the next read examines all entries after `start`.
      this.end();
    };
  }

  end(): void {
    this.sortedIndex()?.removeBookmark(this);
  }
}
