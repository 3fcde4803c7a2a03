/**
 * Reads a stream by a *cursor*: the version vector of the entries that a reader has received, as for a log
 * (log-cursor.ts). An identifier would not do, because another region's entry can arrive after one with a larger
 * identifier. A reader that began after an identifier has that in front of its cursor.
 *
 * Cost: the stream's index keeps a bookmark for its latest cursors. Any other cursor takes a pass over the entries.
 */
import { checkWellFormed } from '../../../base/element.js';
import { longWork } from '../../../base/long-work.js';
import type { LazyValue } from '../../../base/value.js';
import { FIRST_ID, isId } from '../../../crdt/containers/stream-id.js';
import { readCursor, writeCursor } from '../../replica/tokens/log-cursor.js';
import { listedBytesOf } from './listing.js';
import { StreamCells, type StreamEntry } from './stream-cells.js';

export interface StreamPage<T = unknown> {
  /** The entries that the reader had not received, in the order of their identifiers. */
  readonly entries: StreamEntry<T>[];
  /** The cursor for the next call, at this node or another one. */
  readonly cursor: string;
  /** Present if further entries did not fit into this page. Only pages for remote clients are limited. */
  readonly more?: true;
}

const SEPARATOR = '~';
/** Each bookmark slows down every write, and a pass over fewer entries costs little. */
const MAX_BOOKMARKS = 32;
const MIN_ENTRIES_FOR_BOOKMARK = 256;
/** What an entry takes in a page beside its value. */
const ENTRY_BYTES = 64;

export class StreamPages extends StreamCells {
  /** Errors: BAD_CURSOR. @param maxBytes the page ends with the entry that reaches it */
  page(given: string | undefined, maxBytes: number): StreamPage<LazyValue> {
    const { actors } = this.access.replica;
    const text = given === undefined ? '' : checkWellFormed('cursor', given);
    const [first = ''] = text.split(SEPARATOR, 1);
    const [start, dots] = isId(first) ? [first, text.slice(first.length + 1)] : [FIRST_ID, text];
    const { covered, foreign } = readCursor(dots, this.key, actors);
    const tree = this.sortedIndex();
    const bookmark = { rank: tree?.rankOfCursor(text) ?? 0, version: 0 };
    const entries: StreamEntry<LazyValue>[] = [];
    let bytes = 0;
    const reserve = (value: LazyValue): boolean => {
      if (bytes >= maxBytes) return false;
      bytes += ENTRY_BYTES + listedBytesOf(value);
      return true;
    };
    for (let isAtEnd = tree === undefined; !isAtEnd; longWork.noteProgress()) {
      const next = this.nextEntries(bookmark, { start, covered }, Number.POSITIVE_INFINITY, reserve);
      [bookmark.rank, isAtEnd] = [next.rank, next.isAtEnd];
      entries.push(...next.entries);
    }
    const cursor = (start === FIRST_ID ? '' : start + SEPARATOR) + writeCursor({ covered, foreign }, this.key, actors);
    if (bookmark.rank >= MIN_ENTRIES_FOR_BOOKMARK) tree?.rememberCursor(cursor, bookmark, MAX_BOOKMARKS);
    return bookmark.rank < this.entryCount ? { entries, cursor, more: true } : { entries, cursor };
  }
}
