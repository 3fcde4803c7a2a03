/**
 * Long computations that can pause, so that other clients are served in between. Such a computation is a generator, and
 * a *step* is its work between two yields. It yields at least every 0.1 ms. State that was checked before a `yield` may
 * have changed after it.
 *
 * Example: `sortInSteps(items, compare)` returns such a generator. A node calls its `next` for a few milliseconds in
 * each turn of the event loop. A caller that need not pause passes it to `finish`.
 */
import { assert } from './assert.js';
import { longWork } from './long-work.js';

/** Yielded if the work cannot continue before other work has progressed. */
export const LATER = 'later';

/** A computation with the result `T`. Each yield is a pause. */
export type Steps<T> = Generator<typeof LATER | undefined, T, undefined>;

/**
 * A computation that produces a long list batch by batch, so the whole list need not be in memory. It yields either the
 * next batch, or undefined or LATER to pause without one. It yields at least one batch.
 */
export type Batches<T> = Generator<readonly T[] | typeof LATER | undefined, void, undefined>;

/** Tells background work whether it may continue. */
export type HasTime = () => boolean;
export const ALWAYS: HasTime = () => true;
export const NO_TIME: HasTime = () => false;

/** Items of a list that are handled before the caller may pause. */
export const ITEMS_PER_STEP = 64;

export function isSteps(value: unknown): value is Steps<unknown> | Batches<unknown> {
  return (
    typeof value === 'object' &&
    (value as Readonly<Record<symbol, unknown>> | null)?.[Symbol.toStringTag] === 'Generator'
  );
}

/** Runs all steps at once. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    assert(step.value !== LATER, 'work without pauses cannot wait for other work');
    longWork.noteProgress();
  }
}

/** Collects all batches in one array, without pausing. */
export function listAll<T>(batches: Batches<T>): T[] {
  const all: T[] = [];
  for (const batch of batches) {
    assert(batch !== LATER, 'work without pauses cannot wait for other work');
    longWork.noteProgress();
    if (batch !== undefined) for (const item of batch) all.push(item);
  }
  return all;
}

/** Like `listAll`, for a caller that stops early or keeps only some items. */
export function* itemsOfBatches<T>(batches: Batches<T>): Generator<T, void> {
  for (const batch of batches) {
    assert(batch !== LATER, 'work without pauses cannot wait for other work');
    longWork.noteProgress();
    if (batch !== undefined) yield* batch;
  }
}

/** Collects all batches in one array, with pauses. */
export function listInSteps<T>(batches: Batches<T>): Steps<T[]> {
  return mapInSteps(batches, (item) => item);
}

/** The result of `convert` for each item of a long list. */
export function* mapInSteps<T, Result>(batches: Batches<T>, convert: (item: T) => Result): Steps<Result[]> {
  const results: Result[] = [];
  for (const batch of batches) {
    if (batch === LATER) yield LATER;
    else for (const item of batch ?? []) results.push(convert(item));
    yield;
  }
  return results;
}

/** Converts each item of a long list when its batch is reached. */
export function* convertBatches<T, Result>(batches: Batches<T>, convert: (item: T) => Result): Batches<Result> {
  for (const batch of batches) yield typeof batch === 'object' ? batch.map((item) => convert(item)) : batch;
}

export function* forEachInSteps<T>(items: Iterable<T>, work: (item: T) => void): Steps<void> {
  let left = ITEMS_PER_STEP;
  for (const item of items) {
    work(item);
    if (--left > 0) continue;
    left = ITEMS_PER_STEP;
    yield;
  }
}

/** Collects the items in an array, with pauses. */
export function* collectInSteps<T>(items: Iterable<T>): Steps<T[]> {
  const all: T[] = [];
  yield* forEachInSteps(items, (item) => all.push(item));
  return all;
}

/** Bytes that are copied in one step. New memory takes up to a millisecond for each megabyte. */
const COPIED_PER_STEP = 1 << 18;

/** Copies byte arrays into a new one, with pauses. They must not change meanwhile. */
export function* joinInSteps(pieces: readonly Uint8Array[]): Steps<Uint8Array> {
  let length = 0;
  for (const piece of pieces) length += piece.length;
  const joined = new Uint8Array(length);
  let [at, pausedAt, count] = [0, 0, 0];
  for (const piece of pieces)
    for (let from = 0; from < piece.length; from += COPIED_PER_STEP) {
      // Pause after COPIED_PER_STEP bytes, and also after every 1,024 copies, in case the pieces are many and tiny.
      if (at - pausedAt >= COPIED_PER_STEP || ++count % (16 * ITEMS_PER_STEP) === 0) {
        pausedAt = at;
        yield;
      }
      const part = piece.length > COPIED_PER_STEP ? piece.subarray(from, from + COPIED_PER_STEP) : piece;
      joined.set(part, at);
      at += part.length;
    }
  return joined;
}

/** Sorts an array in place. Source: bottom-up merge sort, with sorted runs left as they are. */
export function* sortInSteps<T>(items: T[], compare: (a: T, b: T) => number): Steps<T[]> {
  for (let from = 0; from < items.length; from += ITEMS_PER_STEP) {
    const run = items.slice(from, from + ITEMS_PER_STEP).sort(compare);
    for (let i = 0; i < run.length; i++) items[from + i] = run[i] as T;
    yield;
  }
  for (let width = ITEMS_PER_STEP; width < items.length; width *= 2)
    for (let from = 0; from + width < items.length; from += 2 * width) yield* merge(items, from, width, compare);
  return items;
}

/** Merges two neighbouring runs, the first of which has `width` items. */
function* merge<T>(items: T[], from: number, width: number, compare: (a: T, b: T) => number): Steps<void> {
  // The position of the next item of the second run.
  let second = from + width;
  yield;
  // The two runs are in order already.
  if (compare(items[second - 1] as T, items[second] as T) <= 0) return;
  const firstRun = items.slice(from, second);
  const end = Math.min(second + width, items.length);
  let to = from;
  // Once the first run is used up, the rest of the second run is already in place.
  for (let first = 0; first < firstRun.length; to++) {
    const isSecondNext = second < end && compare(items[second] as T, firstRun[first] as T) < 0;
    items[to] = (isSecondNext ? items[second++] : firstRun[first++]) as T;
    if (to % ITEMS_PER_STEP === 0) yield;
  }
}

/**
 * Runs each step inside a call of `wrap`. This lets `wrap` change a setting before the step and restore it afterwards,
 * so that the setting does not affect other work during the pauses.
 */
export function* wrapEachStep<Result>(steps: Steps<Result>, wrap: <T>(step: () => T) => T): Steps<Result> {
  try {
    for (;;) {
      const step = wrap(() => steps.next());
      if (step.done === true) return step.value;
      yield step.value;
    }
  } finally {
    steps.return(undefined as Result);
  }
}
