/**
 * The buckets of a DDSketch: a histogram with bucket limits 2 % apart, so that any quantile has a relative error of at
 * most 1 %. A *key* is the bucket's position in the order of all values: 0 for zero, positive for positive values,
 * mirrored for negative ones. Values closer to zero than 1e-9 count as zero.
 *
 * Example: the values 100 and 101 belong to the same bucket, and 103 to the next one. A quantile in the first bucket is
 * returned as 100.5.
 *
 * Each sketch has one writer. Bucket counts only grow, so of two versions the larger is newer. Each count has the dot
 * (the writer's operation number) of its last change, so that a peer is sent only the buckets that it lacks. A bucket
 * received from another replica may carry a later dot than its last change, which at worst causes a redundant send.
 *
 * Source: Masson, Rim, Lee, "DDSketch" (PVLDB 12, 2019) with its logarithmic mapping. Buckets are never collapsed,
 * since there are at most 5,529.
 * Cost: 18 bytes per used bucket (1 ms to 1 hour takes 755 buckets, 14 kB); adding a value costs a logarithm and a
 * binary search.
 */
import { LARGE_SUM } from '../scalars/counter.js';

/** Maximum relative error of a quantile. */
const ACCURACY = 0.01;
/** The ratio between the upper and the lower limit of a bucket. */
const GAMMA = (1 + ACCURACY) / (1 - ACCURACY);
const LN_GAMMA = Math.log(GAMMA);
/** Smaller absolute values count as zero. */
const SMALLEST = 1e-9;
/** Largest absolute value that can be added. */
export const LARGEST: number = 1e15;
/** Added to the exponent, which is negative for values below 1, so that SMALLEST has the key 1. */
const SHIFT = 1037;
export const MAX_KEY: number = Math.ceil(Math.log(LARGEST) / LN_GAMMA) + SHIFT;
/** Initial capacity of a sketch. */
const FIRST_BUCKETS = 8;

/** The bucket of a value within ±LARGEST. */
export function keyOf(value: number): number {
  const magnitude = Math.abs(value);
  if (magnitude < SMALLEST) return 0;
  const key = Math.ceil(Math.log(magnitude) / LN_GAMMA) + SHIFT;
  return value < 0 ? -key : key;
}

/** The representative of a bucket, at most 1 % from any of its values. */
export function valueOf(key: number): number {
  if (key === 0) return 0;
  // The bucket spans (upper / GAMMA, upper], with upper = GAMMA ** exponent. The point 2 * upper / (GAMMA + 1) has the
  // same relative error towards both limits.
  const magnitude = (2 * GAMMA ** (Math.abs(key) - SHIFT)) / (GAMMA + 1);
  return key < 0 ? -magnitude : magnitude;
}

/** The sketch of one actor. Only non-empty buckets are stored, sorted by key; `i` is a position in that order. */
export class Buckets {
  /** The dot of the last change. */
  dot = 0;
  sum = 0;
  min: number = Number.POSITIVE_INFINITY;
  max: number = Number.NEGATIVE_INFINITY;
  /** Number of values. */
  total = 0;
  /** Number of non-empty buckets. */
  used = 0;
  /** The values that the writer has taken back, from its own sketch or from that of another. */
  undone: Buckets | undefined;
  /** Keys in ascending order; `used` of them are valid. */
  #keys = new Int16Array(FIRST_BUCKETS);
  /** Count and dot of each bucket, interleaved. */
  #counts = new Float64Array(FIRST_BUCKETS * 2);

  key(i: number): number {
    return this.#keys[i] as number;
  }

  count(i: number): number {
    return this.#counts[2 * i] as number;
  }

  /** The dot of the bucket's last change, or a later one. */
  dotOf(i: number): number {
    return this.#counts[2 * i + 1] as number;
  }

  /**
   * Whether `n` more values fit. With at most LARGE_SUM (2^37) per actor, the total of all actors is a safe integer.
   */
  hasRoom(n: number): boolean {
    return this.total + n <= LARGE_SUM;
  }

  /** Adds a value `n` times. */
  add(value: number, n: number, dot: number): void {
    const key = keyOf(value);
    const i = this.#find(key);
    this.#set(i, key, this.#holds(i, key) ? this.count(i) + n : n, dot);
    // Turns −0 into 0.
    const normalized = value + 0;
    this.sum += normalized * n;
    if (normalized < this.min) this.min = normalized;
    if (normalized > this.max) this.max = normalized;
    this.dot = dot;
  }

  /** Raises a bucket's count to at least `count`. */
  raise(key: number, count: number, dot: number): void {
    const i = this.#find(key);
    if (!this.#holds(i, key) || count > this.count(i)) this.#set(i, key, count, dot);
  }

  /** Merges another version of the same writer's sketch. Sum, minimum and maximum come from the newer version. */
  join(other: Buckets): void {
    for (let i = 0; i < other.used; i++) this.raise(other.key(i), other.count(i), other.dotOf(i));
    if (other.undone !== undefined) (this.undone ??= new Buckets()).join(other.undone);
    if (other.dot <= this.dot) return;
    this.dot = other.dot;
    this.sum = other.sum;
    this.min = other.min;
    this.max = other.max;
  }

  copy(): Buckets {
    const copy = new Buckets();
    copy.dot = this.dot;
    copy.sum = this.sum;
    copy.min = this.min;
    copy.max = this.max;
    copy.total = this.total;
    copy.used = this.used;
    copy.undone = this.undone?.copy();
    copy.#keys = this.#keys.slice();
    copy.#counts = this.#counts.slice();
    return copy;
  }

  /** Whether the bucket at position `i` has this key. */
  #holds(i: number, key: number): boolean {
    return i < this.used && this.#keys[i] === key;
  }

  /** Sets the count of the bucket with this key, and inserts the bucket if it is new. `i` is the result of `#find`. */
  #set(i: number, key: number, count: number, dot: number): void {
    if (this.#holds(i, key)) this.total += count - this.count(i);
    else {
      this.#insert(i, key);
      this.total += count;
    }
    this.#counts[2 * i] = count;
    this.#counts[2 * i + 1] = dot;
  }

  #insert(i: number, key: number): void {
    if (this.used === this.#keys.length) {
      const keys = new Int16Array(this.used * 2);
      const counts = new Float64Array(this.used * 4);
      keys.set(this.#keys);
      counts.set(this.#counts);
      this.#keys = keys;
      this.#counts = counts;
    }
    this.#keys.copyWithin(i + 1, i, this.used);
    this.#counts.copyWithin(2 * i + 2, 2 * i, 2 * this.used);
    this.#keys[i] = key;
    this.used++;
  }

  /** The position of the key, or where it would be inserted. */
  #find(key: number): number {
    const keys = this.#keys;
    let low = 0;
    let high = this.used;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((keys[middle] as number) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Combines sketches, without the values that are undone. If the minimum or the maximum was among those, another known
 * value of the outermost bucket takes its place, or else the representative.
 */
export function withoutUndone(sketches: readonly Buckets[]): Buckets {
  const net = new Buckets();
  const counts = new Map<number, number>();
  const tally = (sketch: Buckets, sign: number): void => {
    net.sum += sign * sketch.sum;
    for (let i = 0; i < sketch.used; i++)
      counts.set(sketch.key(i), (counts.get(sketch.key(i)) ?? 0) + sign * sketch.count(i));
  };
  for (const sketch of sketches) {
    tally(sketch, 1);
    if (sketch.undone !== undefined) tally(sketch.undone, -1);
  }
  for (const [key, count] of [...counts].sort(([a], [b]) => a - b)) if (count > 0) net.raise(key, count, 0);
  if (net.used === 0) return net;
  const known = sketches.flatMap(({ min, max, used }) => (used === 0 ? [] : [min, max]));
  const valuesIn = (key: number): number[] => {
    const values = known.filter((value) => keyOf(value) === key);
    return values.length > 0 ? values : [valueOf(key)];
  };
  net.min = valuesIn(net.key(0)).reduce((a, b) => Math.min(a, b));
  net.max = valuesIn(net.key(net.used - 1)).reduce((a, b) => Math.max(a, b));
  return net;
}

/**
 * The keys of the values at the given ranks, over several sketches combined. Counts are integers, so the order of the
 * sketches has no effect.
 * @param ranks positions in the sorted list of all values (0 is the minimum), in ascending order
 */
export function keysAt(sketches: readonly Buckets[], ranks: readonly number[]): number[] {
  const keys: number[] = [];
  /** For each sketch, the position of its next bucket. */
  const positions = sketches.map(() => 0);
  // A k-way merge: each round finds the smallest remaining key, adds its counts from all sketches, and outputs the key
  // for each rank that the running count has passed.
  let runningCount = 0;
  while (keys.length < ranks.length) {
    let key = Number.POSITIVE_INFINITY;
    for (let i = 0; i < sketches.length; i++) {
      const sketch = sketches[i] as Buckets;
      const position = positions[i] as number;
      if (position < sketch.used && sketch.key(position) < key) key = sketch.key(position);
    }
    if (key === Number.POSITIVE_INFINITY) break;
    for (let i = 0; i < sketches.length; i++) {
      const sketch = sketches[i] as Buckets;
      const position = positions[i] as number;
      if (position === sketch.used || sketch.key(position) !== key) continue;
      runningCount += sketch.count(position);
      positions[i] = position + 1;
    }
    while (keys.length < ranks.length && (ranks[keys.length] as number) < runningCount) keys.push(key);
  }
  return keys;
}
