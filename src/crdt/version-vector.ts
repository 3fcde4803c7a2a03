/**
 * Version vector: for each actor the highest n such that every dot up to n is visible. Each replica has one, and it is
 * the causal context of all its cells (DottedDB, Gonçalves et al., SRDS 2017).
 *
 * A *dot* such as us:5 identifies the fifth operation of the actor `us`. Example: the vector { us: 5, eu: 3 } covers
 * the dots us:1 to us:5 and eu:1 to eu:3.
 *
 * Entries are indexed by the replica's small actor numbers; actors beyond the end of the array have 0. The array is
 * public because the hot path reads it.
 */
export class VersionVector {
  readonly dots: number[];

  constructor(dots: number[] = []) {
    this.dots = dots;
  }

  get(actor: number): number {
    return actor < this.dots.length ? (this.dots[actor] as number) : 0;
  }

  set(actor: number, n: number): void {
    while (this.dots.length <= actor) this.dots.push(0);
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
    for (let i = 0; i < other.dots.length; i++) this.raise(i, other.dots[i] as number);
  }

  /** Whether this vector covers all dots that the other one covers. */
  covers(other: VersionVector): boolean {
    for (let i = 0; i < other.dots.length; i++) if ((other.dots[i] as number) > this.get(i)) return false;
    return true;
  }

  /** Sets all entries to 0. */
  clear(): void {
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
    for (let i = 0; i < this.dots.length; i++) if (other.get(i) < this.get(i)) this.set(i, other.get(i));
  }
}
