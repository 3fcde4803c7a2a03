/**
 * Quantiles of a distribution, such as the waiting time that 99 of 100 callers do not exceed. Each actor has a DDSketch
 * of its own (ddsketch.ts, single-writer.ts). A quantile has a relative error of at most 1 %; count, minimum and
 * maximum are exact.
 *
 * A DDSketch (`Buckets`) is a histogram with bucket limits 2 % apart. A bucket's *key* is its number, from −MAX_KEY to
 * MAX_KEY: `keyOf` maps a value to its key, and `valueOf` maps a key to a representative value. One actor's DDSketch is
 * called a *part* of the state, and queries combine all parts.
 *
 * The sum adds floating-point numbers: per actor in the order of its writes, then over the actors sorted by name. All
 * replicas therefore return identical sums.
 *
 * Users can delete the sketch only as a whole (sketch.ts). To take a duplicate back, an actor counts its value in a
 * second DDSketch of its part, which queries subtract. So all counts only grow.
 * Cost: one DDSketch per actor; a quantile reads every bucket, well below 0.1 µs each.
 *
 * A state is passed as `slots` and `head` (slots.ts). Writes also take an `actor` and a `dot`, and return the new head.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { LARGE_SUM } from '../scalars/counter.js';
import type { Crdt } from '../crdt.js';
import { Buckets, keyOf, keysAt, LARGEST, MAX_KEY, valueOf, withoutUndone } from './ddsketch.js';
import { recordWrite } from '../merge/deletion-marks.js';
import { singleWriter } from '../merge/single-writer.js';
import { addPart, ownersInOrder, partsOf, singleWriterSketch } from './sketch.js';
import type { Slots } from '../memory/slots.js';
import { nearestRank } from '../../base/nearest-rank.js';

export { clear } from '../merge/deletion-marks.js';

/** An encoded bucket takes at least one byte each for its key and its count. */
const MIN_BUCKET_BYTES = 2;
/** In place of a sum, it announces the undone values of a part, and then its own. */
const HAS_UNDONE = Number.POSITIVE_INFINITY;

export interface Summary {
  /** Number of values. */
  readonly count: number;
  readonly sum: number;
  readonly min: number;
  readonly max: number;
}

/**
 * Encoding: sum, minimum, maximum, and the number of buckets that changed after the dot `since`. Then for each of them
 * the distance of its key from the previous key, and its count.
 */
function writeBuckets(sketch: Buckets, w: Writer, since: number): void {
  w.float(sketch.sum);
  w.float(sketch.min);
  w.float(sketch.max);
  let changed = 0;
  for (let i = 0; i < sketch.used; i++) if (sketch.dotOf(i) > since) changed++;
  w.uint(changed);
  let previousKey = -MAX_KEY - 1;
  for (let i = 0; i < sketch.used; i++) {
    if (sketch.dotOf(i) <= since) continue;
    w.uint(sketch.key(i) - previousKey);
    w.uint(sketch.count(i));
    previousKey = sketch.key(i);
  }
}

function writePart(part: Buckets, w: Writer, since: number): void {
  if (part.undone !== undefined) {
    w.float(HAS_UNDONE);
    writeBuckets(part.undone, w, since);
  }
  writeBuckets(part, w, since);
}

function readPart(r: Reader, dot: number): Buckets {
  const first = r.float();
  const undone = first === HAS_UNDONE ? readBuckets(r, dot, r.float()) : undefined;
  const part = readBuckets(r, dot, undone === undefined ? first : r.float());
  if (part.used + (undone?.used ?? 0) === 0) throw new MerganserError('MALFORMED_MESSAGE', 'a sketch has no values');
  part.undone = undone;
  return part;
}

/** Reverses `writeBuckets`, after the sum. The encoding has no dots, so all buckets get `dot`, the actor's last one. */
function readBuckets(r: Reader, dot: number, sum: number): Buckets {
  const sketch = new Buckets();
  sketch.dot = dot;
  sketch.sum = sum;
  sketch.min = r.float();
  sketch.max = r.float();
  const { min, max } = sketch;
  const buckets = r.count(MIN_BUCKET_BYTES);
  const isEmpty = buckets === 0 && sum === 0 && min === Number.POSITIVE_INFINITY && max === Number.NEGATIVE_INFINITY;
  if (!isEmpty && !(Number.isFinite(sum) && min >= -LARGEST && min <= max && max <= LARGEST)) {
    throw new MerganserError('MALFORMED_MESSAGE', 'the sum, minimum or maximum of a sketch is invalid');
  }
  let key = -MAX_KEY - 1;
  for (let left = buckets; left > 0; left--) {
    const step = r.uint();
    const count = r.uint();
    key += step;
    if (step === 0 || key > MAX_KEY || count === 0 || !sketch.hasRoom(count)) {
      throw new MerganserError('MALFORMED_MESSAGE', 'invalid bucket or count in a sketch');
    }
    sketch.raise(key, count, dot);
  }
  return sketch;
}

/** The codec of a part. `singleWriter` adds the merge logic for a part that only its own actor changes. */
const partType = singleWriter<Buckets>({
  // Three floats of eight bytes, the actor, the dot, and the number of buckets.
  minBytes: 27,
  write: writePart,
  read: readPart,
  canonical: (sketch, w) => writePart(sketch, w, /* since */ 0),
});

/**
 * Adds a value `n` times. `n` is a positive safe integer, the value lies within ±LARGEST. Errors: COUNTER_OVERFLOW;
 * then nothing has changed.
 */
export function add(slots: Slots, head: number, actor: number, dot: number, value: number, n: number): number {
  const existing = partsOf<Buckets>(slots, head).get(actor);
  if (n > LARGE_SUM || existing?.hasRoom(n) === false) {
    throw new MerganserError('COUNTER_OVERFLOW', `a region can count ${LARGE_SUM} values`);
  }
  const sketch = existing ?? new Buckets();
  sketch.add(value, n, dot);
  const newHead = recordWrite(slots, head, actor, dot);
  return existing === undefined ? addPart(slots, newHead, actor, sketch) : newHead;
}

/** Takes back an `add` of any actor. Errors: as `add`. */
export function undo(slots: Slots, head: number, actor: number, dot: number, value: number, n: number): number {
  const existing = partsOf<Buckets>(slots, head).get(actor);
  if (existing?.undone?.hasRoom(n) === false)
    throw new MerganserError('COUNTER_OVERFLOW', `a region can take back ${LARGE_SUM} values`);
  const part = existing ?? new Buckets();
  (part.undone ??= new Buckets()).add(value, n, dot);
  part.dot = dot;
  const newHead = recordWrite(slots, head, actor, dot);
  return existing === undefined ? addPart(slots, newHead, actor, part) : newHead;
}

/** The sketches that a query combines, in an order that is the same at all replicas. */
function sketchesOf(slots: Slots, head: number): Buckets[] {
  const parts = partsOf<Buckets>(slots, head);
  const sketches = ownersInOrder(slots, parts).map((actor) => parts.get(actor) as Buckets);
  if (sketches.every(({ undone }) => undone === undefined)) return sketches;
  return [withoutUndone(sketches)].filter(({ used }) => used > 0);
}

/**
 * The values at the given quantiles (0 to 1, ascending): for each, the value at the nearest rank.
 * Undefined if there are no values.
 */
export function valuesAt(slots: Slots, head: number, points: readonly number[]): number[] | undefined {
  const sketches = sketchesOf(slots, head);
  const total = summaryOf(sketches);
  if (total === undefined) return undefined;
  const { count, min, max } = total;
  const ranks = points.map((point) => nearestRank(point, count));
  // The first and the last rank return the exact minimum and maximum. Any other rank returns the representative value
  // of its bucket, clamped to that range.
  return keysAt(sketches, ranks).map((key, i) => {
    if (ranks[i] === 0) return min;
    return ranks[i] === count - 1 ? max : Math.min(max, Math.max(min, valueOf(key)));
  });
}

/** Count, sum, minimum and maximum over all actors; undefined if there are no values. */
export function summary(slots: Slots, head: number): Summary | undefined {
  return summaryOf(sketchesOf(slots, head));
}

function summaryOf(sketches: readonly Buckets[]): Summary | undefined {
  if (sketches.length === 0) return undefined;
  let [count, sum, min, max] = [0, 0, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
  for (const sketch of sketches) {
    count += sketch.total;
    sum += sketch.sum;
    min = Math.min(min, sketch.min);
    max = Math.max(max, sketch.max);
  }
  return { count, sum, min, max };
}

/**
 * Describes the sketch as ascending pairs of a value and a count. Adding each value that many times to an empty sketch
 * reproduces the quantiles, the minimum and the maximum.
 */
export function histogram(slots: Slots, head: number): [value: number, times: number][] {
  const sketches = sketchesOf(slots, head);
  const total = summaryOf(sketches);
  if (total === undefined) return [];
  const counts = new Map<number, number>();
  const addTo = (key: number, n: number): void => {
    counts.set(key, (counts.get(key) ?? 0) + n);
  };
  for (const sketch of sketches) for (let i = 0; i < sketch.used; i++) addTo(sketch.key(i), sketch.count(i));
  if (total.count === 1) return [[total.min, 1]];
  // The minimum and the maximum are listed separately with their exact values, so take them out of their buckets.
  for (const value of [total.min, total.max]) addTo(keyOf(value), -1);
  const between = [...counts].filter(([, n]) => n > 0).sort(([a], [b]) => a - b);
  const valueIn = (key: number): number => Math.min(total.max, Math.max(total.min, valueOf(key)));
  return [[total.min, 1], ...between.map(([key, n]): [number, number] => [valueIn(key), n]), [total.max, 1]];
}

export const quantiles: Crdt = singleWriterSketch(/* tag */ 14, 'quantiles', partType);
