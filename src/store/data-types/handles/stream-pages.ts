/**
 * Reads a stream by a *cursor*: the version vector of the entries that a reader has received, as for a log
 * (log-cursor.ts). An identifier would not do, because another region's entry can arrive after one with a larger
 * identifier. A reader that began after an identifier has that in front of its cursor.
 *
 * A read need not examine all entries. The stream's index keeps bookmarks at some *places* that readers have reached, and a
 * read begins at the furthest one that its cursor covers. The places get sparser with their distance from the end, so
 * a read costs about as much as its reader is behind. The first read at a node takes a pass over the whole stream.
 */
import { checkWellFormed } from '../../../base/element.js';
import { longWork } from '../../../base/long-work.js';
import type { LazyValue } from '../../../base/value.js';
import { FIRST_ID, isAfter, isId } from '../../../crdt/containers/stream-id.js';
import type { OrderTree } from '../../replica/indexes/order-tree.js';
import { readCursor, writeCursor } from '../../replica/tokens/log-cursor.js';
import { listedBytesOf } from './listing.js';
import { type Received, StreamCells, type StreamEntry } from './stream-cells.js';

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
const MAX_PLACES = 24;
const MIN_DISTANCE = 64;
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
    const [tree, received] = [this.sortedIndex(), { start, covered }];
    const firstRank = tree === undefined ? 0 : rankToBeginAt(tree, received);
    const bookmark = { rank: firstRank, version: 0 };
    const entries: StreamEntry<LazyValue>[] = [];
    let bytes = 0;
    const reserve = (value: LazyValue): boolean => {
      if (bytes >= maxBytes) return false;
      bytes += ENTRY_BYTES + listedBytesOf(value);
      return true;
    };
    for (let isAtEnd = tree === undefined; !isAtEnd; longWork.noteProgress()) {
      const next = this.nextEntries(bookmark, received, Number.POSITIVE_INFINITY, reserve);
      [bookmark.rank, isAtEnd] = [next.rank, next.isAtEnd];
      entries.push(...next.entries);
    }
    const cursor = (start === FIRST_ID ? '' : start + SEPARATOR) + writeCursor({ covered, foreign }, this.key, actors);
    if (tree !== undefined && bookmark.rank >= firstRank + MIN_DISTANCE) addPlace(tree, received, bookmark.rank);
    return bookmark.rank < this.entryCount ? { entries, cursor, more: true } : { entries, cursor };
  }
}

/** Each place has what its reader had received, and so all entries before its bookmark. */
function placesIn({ stream }: OrderTree): Received[] {
  return (stream === undefined ? [] : (stream.places ??= [])) as Received[];
}

function rankToBeginAt(tree: OrderTree, { start, covered }: Received): number {
  const passed = placesIn(tree).filter((place) => covered.covers(place.covered) && !isAfter(place.start, start));
  return Math.max(0, ...passed.map((place) => tree.bookmark(place).rank));
}

function addPlace(tree: OrderTree, place: Received, rank: number): void {
  const places = placesIn(tree);
  tree.bookmark(place).rank = rank;
  if (places.push(place) <= MAX_PLACES) return;
  const rankOf = (one: Received | undefined): number => (one === undefined ? 0 : tree.bookmark(one).rank);
  places.sort((a, b) => rankOf(a) - rankOf(b));
  // Without a place, its readers begin at the one before. That matters less the further they are behind anyway.
  const harms = places
    .slice(0, -1)
    .map((one, i) => (rankOf(one) - rankOf(places[i - 1])) / (1 + tree.size - rankOf(one)));
  const [dropped] = places.splice(harms.indexOf(Math.min(...harms)), 1);
  tree.removeBookmark(dropped);
}
