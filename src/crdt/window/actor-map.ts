/**
 * A map from actors to objects, in the order of insertion. Many keys have one writer, so the first entry is stored inline.
 *
 * Cost: 48 bytes with one entry, where a `Map` takes 184.
 */
export class ActorMap<T extends object> {
  #firstActor = -1;
  #first: T | undefined;
  /** All entries, once there are several. */
  #all: Map<number, T> | undefined;

  get size(): number {
    return this.#all?.size ?? (this.#first === undefined ? 0 : 1);
  }

  get(actor: number): T | undefined {
    return actor === this.#firstActor ? this.#first : this.#all?.get(actor);
  }

  set(actor: number, value: T): void {
    if (this.#first === undefined) this.#firstActor = actor;
    if (actor === this.#firstActor) this.#first = value;
    else this.#all ??= new Map(this);
    this.#all?.set(actor, value);
  }

  keys(): Iterable<number> {
    return this.#all?.keys() ?? (this.#first === undefined ? [] : [this.#firstActor]);
  }

  values(): Iterable<T> {
    return this.#all?.values() ?? (this.#first === undefined ? [] : [this.#first]);
  }

  [Symbol.iterator](): Iterator<[actor: number, T]> {
    if (this.#all !== undefined) return this.#all.entries();
    const entries: [number, T][] = this.#first === undefined ? [] : [[this.#firstActor, this.#first]];
    return entries.values();
  }
}
