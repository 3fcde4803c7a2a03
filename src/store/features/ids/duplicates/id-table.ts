/**
 * A set of the ids in pages or in blocks (records.ts), outside the JavaScript heap. An entry names its page, and is valid as
 * long as that page, so removing a page touches no entry.
 *
 * Source: open addressing with linear probing, in shards, so that no rehash takes long.
 * Cost: 21 to 36 bytes per id.
 */
import { HASH_LENGTH } from '../../../writes/id-hash.js';
import { assert } from '../../../../base/assert.js';

const SHARDS = 128;
/** Three words of the hash, and the number of the page; 0 marks a free entry. */
const WORDS = 4;
const PAGE = 3;
const MAX_LOAD = 0.75;
const LOAD_AFTER_REHASH = 0.45;

interface Shard {
  entries: Int32Array;
  /** Includes the entries of removed pages. */
  used: number;
}

export class IdTable {
  #shards: (Shard | undefined)[] = [];
  /** The number of ids in each page. */
  readonly #pages = new Map<number, number>();
  #lastPage = 0;
  #size = 0;
  #nextToShrink = 0;

  get size(): number {
    return this.#size;
  }

  /** @param from where the hash begins in the text. @param pages gets the number of each page that has it */
  has(text: string, from = 0, pages?: number[]): boolean {
    const entries = this.#shards[text.charCodeAt(from) % SHARDS]?.entries;
    if (entries === undefined) return false;
    const a = wordOf(text, from);
    const b = wordOf(text, from + 4);
    const c = wordOf(text, from + 8);
    for (let at = homeOf(entries, c); entries[at + PAGE] !== 0; at = (at + WORDS) % entries.length) {
      if (entries[at] !== a || entries[at + 1] !== b || entries[at + 2] !== c || !this.#isValid(entries, at)) continue;
      if (pages === undefined) return true;
      pages.push(entries[at + PAGE] as number);
    }
    return pages !== undefined && pages.length > 0;
  }

  /** Returns the number of the page. @param hashes concatenated */
  addPage(hashes: string): number {
    const page = (this.#lastPage = (this.#lastPage % 0x7fffffff) + 1);
    this.#pages.set(page, 0);
    this.addTo(page, hashes);
    return page;
  }

  addTo(page: number, hashes: string): void {
    this.#pages.set(page, (this.#pages.get(page) as number) + hashes.length / HASH_LENGTH);
    this.#size += hashes.length / HASH_LENGTH;
    for (let i = 0; i < hashes.length; i += HASH_LENGTH) {
      const shard = (this.#shards[hashes.charCodeAt(i) % SHARDS] ??= { entries: new Int32Array(0), used: 0 });
      if ((shard.used + 1) * WORDS > MAX_LOAD * shard.entries.length) this.#rehash(shard);
      insert(shard, wordOf(hashes, i), wordOf(hashes, i + 4), wordOf(hashes, i + 8), page);
    }
  }

  removePage(page: number): void {
    const size = this.#pages.get(page);
    assert(size !== undefined, 'a page is removed once');
    this.#size -= size;
    this.#pages.delete(page);
    if (this.#pages.size === 0) this.#shards = [];
    const shard = this.#shards[this.#nextToShrink++ % SHARDS];
    if (shard !== undefined && shard.used > (2 * this.#size) / SHARDS) this.#rehash(shard);
  }

  #isValid(entries: Int32Array, at: number): boolean {
    return this.#pages.has(entries[at + PAGE] as number);
  }

  #rehash(shard: Shard): void {
    const old = shard.entries;
    let end = 0;
    for (let at = 0; at < old.length; at += WORDS)
      if (old[at + PAGE] !== 0 && this.#isValid(old, at)) for (let i = 0; i < WORDS; i++) old[end++] = old[at + i]!;
    shard.entries = new Int32Array(WORDS * Math.ceil((end / WORDS + 1) / LOAD_AFTER_REHASH));
    shard.used = 0;
    for (let at = 0; at < end; at += WORDS) insert(shard, old[at]!, old[at + 1]!, old[at + 2]!, old[at + PAGE]!);
  }
}

function wordOf(text: string, at: number): number {
  return (
    (text.charCodeAt(at) << 21) |
    (text.charCodeAt(at + 1) << 14) |
    (text.charCodeAt(at + 2) << 7) |
    text.charCodeAt(at + 3)
  );
}

function homeOf(entries: Int32Array, word: number): number {
  return ((word >>> 0) % (entries.length / WORDS)) * WORDS;
}

function insert(shard: Shard, a: number, b: number, c: number, page: number): void {
  const { entries } = shard;
  assert((shard.used + 1) * WORDS < entries.length, 'a free entry ends each probe');
  let at = homeOf(entries, c);
  while (entries[at + PAGE] !== 0) at = (at + WORDS) % entries.length;
  entries[at] = a;
  entries[at + 1] = b;
  entries[at + 2] = c;
  entries[at + PAGE] = page;
  shard.used++;
}
