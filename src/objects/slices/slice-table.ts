/**
 * The slices (pieces of objects) in one tier, memory or disk, and the order in which they are evicted (S3-FIFO,
 * store/replica/caches/eviction-order.ts). A slice is either kept or evictable. A kept slice is never evicted, because this node is
 * responsible for its bytes. An evictable slice is a cached copy, or is no longer needed.
 *
 * Cost: some 200 bytes per slice.
 */
import { hashText } from '../../base/hash.js';
import { EvictionOrder } from '../../store/replica/caches/eviction-order.js';
import { SplitMap } from './split-map.js';

/** A number that no slice has. `EvictionOrder.take` returns it if nothing can be evicted. */
const NONE = 0;

interface Entry<Content> {
  readonly name: string;
  /** The size of the slice. */
  readonly bytes: number;
  /** The payload of the entry. The memory tier stores the buffer of the slice here. */
  readonly content: Content;
  isKept: boolean;
  /**
   * Whether the record (the metadata) of an object has ever referred to the slice. If a slice has no record now, this
   * tells garbage.ts whether the record was deleted, or may still be in flight.
   */
  hadRecord: boolean;
}

export class SliceTable<Content> {
  /** The sizes of all slices together. */
  bytes = 0;
  readonly #maxEvictable: number;
  /** By name: the number of the slice, because `EvictionOrder` identifies its items by small integers. */
  readonly #numbers = new SplitMap<number>();
  /** By number. The entry at NONE is always undefined. */
  readonly #entries: (Entry<Content> | undefined)[] = [undefined];
  readonly #freeNumbers: number[] = [];
  /** Contains only the evictable slices. */
  readonly #order = new EvictionOrder((number) => hashText(this.#entries[number]?.name ?? ''));

  /** @param maxEvictable limits the number of evictable slices, because each takes memory, however short it is */
  constructor(maxEvictable: number) {
    this.#maxEvictable = maxEvictable;
  }

  /** Whether the evictable slices have reached their maximum number. If so, call `evict` before `add`. */
  get isCrowded(): boolean {
    return this.#order.size >= this.#maxEvictable;
  }

  names(): Iterable<string> {
    return this.#numbers.names();
  }

  has(name: string): boolean {
    return this.#numbers.has(name);
  }

  isEvictable(name: string): boolean {
    return this.#entries[this.#numbers.get(name) ?? NONE]?.isKept === false;
  }

  /** The content of a slice, without an effect on the order of eviction. */
  peek(name: string): Content | undefined {
    return this.#entries[this.#numbers.get(name) ?? NONE]?.content;
  }

  /** The content of a slice. Counts as a use, which delays its eviction. */
  use(name: string): Content | undefined {
    const number = this.#numbers.get(name);
    if (number === undefined) return undefined;
    this.#order.noteUse(number);
    return this.#entries[number]?.content;
  }

  /** Adds a slice, or replaces the one with the same name. A slice that was kept stays kept. */
  add(name: string, { content, bytes, isKept }: Pick<Entry<Content>, 'content' | 'bytes' | 'isKept'>): void {
    const previous = this.delete(name);
    const wasKept = previous?.isKept === true;
    const number = this.#freeNumbers.pop() ?? this.#entries.length;
    const hadRecord = previous?.hadRecord === true;
    this.#entries[number] = { name, bytes, content, isKept: isKept || wasKept, hadRecord };
    this.#numbers.set(name, number);
    this.bytes += bytes;
    if (!isKept && !wasKept) this.#order.add(number);
  }

  /** Keeps a slice because a record refers to it. Returns false if there is none with the name. */
  keep(name: string): boolean {
    const number = this.#numbers.get(name) ?? NONE;
    const entry = this.#entries[number];
    if (entry === undefined) return false;
    if (!entry.isKept) this.#order.remove(number);
    entry.isKept = true;
    entry.hadRecord = true;
    return true;
  }

  /** Makes a slice evictable. Does nothing if there is none with the name. */
  release(name: string): void {
    const number = this.#numbers.get(name) ?? NONE;
    const entry = this.#entries[number];
    if (entry?.isKept !== true) return;
    entry.isKept = false;
    this.#order.add(number);
  }

  /** Whether a record has ever referred to a slice, as far as this process knows. */
  hadRecord(name: string): boolean {
    return this.#entries[this.#numbers.get(name) ?? NONE]?.hadRecord === true;
  }

  delete(name: string): Entry<Content> | undefined {
    const number = this.#numbers.get(name);
    if (number === undefined) return undefined;
    const entry = this.#entries[number] as Entry<Content>;
    this.#order.remove(number);
    this.#entries[number] = undefined;
    this.#numbers.delete(name);
    this.#freeNumbers.push(number);
    this.bytes -= entry.bytes;
    return entry;
  }

  /** Removes the slice that is least likely to be read again. Returns its name; undefined if all are kept. */
  evict(): string | undefined {
    const name = this.#entries[this.#order.take()]?.name;
    if (name !== undefined) this.delete(name);
    return name;
  }
}
