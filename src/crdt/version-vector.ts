/**
 * Version vector: for each actor the highest n such that every dot up to n is visible. Each replica has one, and it is
 * the causal context of all its cells (DottedDB, Gonçalves et al., SRDS 2017).
 *
 * A *dot* such as us:5 identifies the fifth operation of the actor `us`. Example: the vector { us: 5, eu: 3 } covers
 * the dots us:1 to us:5 and eu:1 to eu:3.
 *
 * Entries are indexed by the replica's small actor numbers; actors beyond the end of the array have 0. The array is
 * public because the hot path reads and raises it.
 */
export class VersionVector {
  readonly dots: number[];
  /** The last vector for which `coversFixed` was true, unless an entry was lowered since. */
  #covered: VersionVector | undefined;

  constructor(dots: number[] = []) {
    this.dots = dots;
  }

  get(actor: number): number {
    return actor < this.dots.length ? (this.dots[actor] as number) : 0;
  }

  set(actor: number, n: number): void {
    while (this.dots.length <= actor) this.dots.push(0);
    if (n < (this.dots[actor] as number)) this.#covered = undefined;
    // Unboxes a small integer. A single array of doubles would make V8 convert all vectors, and recompile their users.
    if ((n | 0) === n) this.dots[actor] = n | 0;
    else this.dots[actor] = n;
  }

  /** Raises one entry. A lower value has no effect. */
  raise(actor: number, n: number): void {
    if (n > this.get(actor)) this.set(actor, n);
  }

  /** Sets each entry to the maximum of both vectors. */
  join(other: VersionVector): void {
    for (let i = nextAhead(other, this, 0); i !== NO_ACTOR; i = nextAhead(other, this, i + 1))
      this.set(i, other.get(i));
  }

  /** Whether this vector covers all dots that the other one covers. */
  covers(other: VersionVector): boolean {
    return nextAhead(other, this, 0) === NO_ACTOR;
  }

  /** @internal Like `covers`, and memoised, so `other` must never change. */
  coversFixed(other: VersionVector): boolean {
    if (this.#covered !== other && this.covers(other)) this.#covered = other;
    return this.#covered === other;
  }

  /** @internal Takes the entries of the other vector, and keeps its own array. */
  assign(other: VersionVector): void {
    this.meet(other);
    this.join(other);
  }

  /** Sets all entries to 0. */
  clear(): void {
    this.#covered = undefined;
    this.dots.length = 0;
  }

  equals(other: VersionVector): boolean {
    return this.covers(other) && other.covers(this);
  }

  /** Use this instead of `dots.map`, whose optimised form can return an array of doubles (see `set`). */
  map(convert: (n: number, actor: number) => number): VersionVector {
    const result = this.clone();
    for (let i = 0; i < this.dots.length; i++) result.set(i, convert(this.dots[i] as number, i));
    return result;
  }

  clone(): VersionVector {
    return new VersionVector(this.dots.slice());
  }

  /** Sets each entry to the minimum of both vectors, so that only the dots that both cover remain. */
  meet(other: VersionVector): void {
    for (let i = nextAhead(this, other, 0); i !== NO_ACTOR; i = nextAhead(this, other, i + 1))
      this.set(i, other.get(i));
  }
}

export const NO_ACTOR = -1;

/** The first actor, starting at `from`, with a higher entry than in the other vector; NO_ACTOR if there is none. */
export function nextAhead({ dots }: VersionVector, other: VersionVector, from: number): number {
  const theirs = other.dots;
  const shared = Math.min(dots.length, theirs.length);
  let i = from;
  for (; i < shared; i++) if ((dots[i] as number) > (theirs[i] as number)) return i;
  for (; i < dots.length; i++) if ((dots[i] as number) > other.get(i)) return i;
  return NO_ACTOR;
}
