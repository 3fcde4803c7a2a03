/**
 * Remembers the position of a client in each stream that it reads with XREAD, so that it misses no late entry.
 *
 * Example: a client has received the entry 9-0 and asks for those after it. Meanwhile 7-0 has arrived from another
 * region. The ID alone would skip that entry. So if a client names the last ID of its last reply, the connection
 * continues with the `StreamReader` of that reply, which knows the entries that it has not returned yet.
 *
 * A read with any other ID, or on another connection, begins after that ID. It can return entries again, and it misses
 * the late ones with smaller IDs. The same happens after a reader was evicted: a client keeps at most MAX_OPENED_KEYS
 * readers (the limit for streams in one XREAD), and the least recently used one is evicted first.
 *
 * For each stream, XREAD calls `open`, reads entries from the reader, and calls `noteSent` once its reply is complete.
 */
import { MAX_OPENED_KEYS } from '../../../../base/limits.js';
import type { Stream, StreamReader } from '../../../../store/api/handles.js';

interface Position {
  readonly reader: StreamReader;
  /** The last ID that the client has received. */
  readonly last: string;
  /** Undoes the reads since `open`. Undefined once their reply is complete. */
  readonly rewind?: () => void;
}

export class StreamReaders {
  /** By the key of the stream. */
  readonly #positions = new Map<string, Position>();

  get size(): number {
    return this.#positions.size;
  }

  /**
   * Returns a reader for the entries after `id`: the client's previous reader if it stopped at `id`, or else a new one.
   */
  open(stream: Stream, id: string): StreamReader {
    const known = this.#positions.get(stream.key);
    // `rewind` is still set if the last reply has failed, for example for lack of memory. The client has not received
    // those entries, so read them again.
    if (known?.last === id) known.rewind?.();
    const reader = known?.last === id ? known.reader : stream.readAfter(id);
    this.#remember({ reader, last: id, rewind: reader.markPosition() });
    return reader;
  }

  /** Records that a reply up to the ID `last` is complete, so that the next `open` does not rewind the reader. */
  noteSent(reader: StreamReader, last: string): void {
    this.#remember({ reader, last });
  }

  /** Ends the readers of all streams, or of those that `includes` selects. */
  end(includes: (key: string) => boolean = () => true): void {
    for (const key of this.#positions.keys()) if (includes(key)) this.#endReader(key);
  }

  /** Stores a position as the most recently used one. Ends the reader that it replaces or evicts. */
  #remember(position: Position): void {
    const { reader } = position;
    const { key } = reader;
    if (this.#positions.get(key)?.reader !== reader) this.#endReader(key);
    // Deleting first moves the entry to the end of the map, so the first entry is the least recently used.
    this.#positions.delete(key);
    this.#positions.set(key, position);
    const [oldest] = this.#positions.keys();
    if (this.#positions.size > MAX_OPENED_KEYS) this.#endReader(oldest as string);
  }

  #endReader(key: string): void {
    this.#positions.get(key)?.reader.end();
    this.#positions.delete(key);
  }
}
