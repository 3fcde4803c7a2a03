/**
 * A map for millions of slices or blobs, by their names. A single `Map` rehashes all its entries whenever it grows,
 * which stops the node for a tenth of a second with half a million names. A `SplitMap` shards the names over 256 maps,
 * its *parts*, by their first two characters, which are random hexadecimal digits.
 */
export class SplitMap<Value> {
  readonly #parts = new Map<number, Map<string, Value>>();
  readonly #partOf: (name: string) => number;

  /** @param partOf returns the number of a name's part. Pass it if the names do not begin with random digits */
  constructor(partOf: (name: string) => number = partOfRandomName) {
    this.#partOf = partOf;
  }

  get isEmpty(): boolean {
    return [...this.#parts.values()].every(({ size }) => size === 0);
  }

  get(name: string): Value | undefined {
    return this.#parts.get(this.#partOf(name))?.get(name);
  }

  has(name: string): boolean {
    return this.#parts.get(this.#partOf(name))?.has(name) === true;
  }

  set(name: string, value: Value): void {
    const part = this.#parts.get(this.#partOf(name));
    if (part === undefined) this.#parts.set(this.#partOf(name), new Map([[name, value]]));
    else part.set(name, value);
  }

  delete(name: string): void {
    this.#parts.get(this.#partOf(name))?.delete(name);
  }

  clear(): void {
    this.#parts.clear();
  }

  /** Yields all names, part by part. Names that are added during the iteration may be missed. */
  *names(): Generator<string, void, undefined> {
    for (const part of this.#parts.values()) yield* part.keys();
  }
}

/** Combines the low five bits of the first two characters. Five bits suffice to tell hexadecimal digits apart. */
function partOfRandomName(name: string): number {
  return ((name.charCodeAt(0) & 31) << 5) | (name.charCodeAt(1) & 31);
}
