/**
 * A map for millions of slices or blobs, by their names. A single `Map` moves all its entries whenever it grows, which
 * stops the node for a tenth of a second with half a million names. This one divides the names among 256 maps by their
 * first two characters, which are random hexadecimal digits.
 */
export class SplitMap<Value> {
  readonly #parts = new Map<number, Map<string, Value>>();
  readonly #partOf: (name: string) => number;

  /** @param partOf divides names that do not begin with random digits */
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

  /** One part after the other. Names that are added meanwhile may be missing. */
  *names(): Generator<string, void, undefined> {
    for (const part of this.#parts.values()) yield* part.keys();
  }
}

/** The hexadecimal digits differ in their last five bits. */
function partOfRandomName(name: string): number {
  return ((name.charCodeAt(0) & 31) << 5) | (name.charCodeAt(1) & 31);
}
