/**
 * Encodes a doc, a shared Yjs document, so that replicas can compare it. The `Crdt` interface passes a state as `slots`
 * and `head`; `cellObject` returns its *logs*, the Yjs updates of each actor (doc-state.ts).
 */
import type { Writer } from '../../base/bytes.js';
import { finish, ITEMS_PER_STEP, sortInSteps, type Steps } from '../../base/steps.js';
import { cellObject } from '../memory/cell-object.js';
import { writeActor } from '../merge/chain-codec.js';
import type { Slots } from '../memory/slots.js';
import { SCANNED_PER_STEP, scanInSteps } from './doc-checks.js';
import { copyState, type DocState, type UpdateRange } from './doc-state.js';

const NUMBERS_PER_STEP = 8 * ITEMS_PER_STEP;

/**
 * Encodes the last dot of each log, from which the version of the key is computed. It reads the logs and not the slots,
 * because replicas may or may not have dropped the slots of actors without a log.
 */
export function canonicalVersion(slots: Slots, head: number, w: Writer): void {
  const logs = [...(cellObject<DocState>(slots, head) ?? [])];
  for (const [actor, log] of logs.sort(([a], [b]) => slots.actors.compare(a, b))) {
    writeActor(slots, actor, w);
    w.uint((log.at(-1) as UpdateRange).dot);
  }
}

/**
 * Encodes the doc for a digest: which operations of each Yjs client it contains, and which are deleted. The bytes are
 * equal on all replicas with the same writes, even if the replicas have combined the updates differently.
 */
export function canonical(slots: Slots, head: number, w: Writer): void {
  finish(canonicalInSteps(slots, head, w));
}

/** Like `canonical`, but yields regularly, so that a large doc does not block the node. */
export function* canonicalInSteps(slots: Slots, head: number, w: Writer): Steps<void> {
  const state = cellObject<DocState>(slots, head);
  if (state === undefined) return;
  // Work on a copy, because the doc can change between steps.
  const logs = copyState(state);
  const [operations, deletions] = [new ClockRanges(), new ClockRanges()];
  let scanned = 0;
  for (const log of logs.values())
    for (const { bytes } of log) {
      yield* scanInSteps(bytes, operations.add, deletions.add);
      scanned += bytes.length;
      if (scanned < SCANNED_PER_STEP) continue;
      scanned = 0;
      yield;
    }
  yield* operations.write(w);
  yield* deletions.write(w);
}

/** Collects ranges of operations for each Yjs client (editor). A *clock* is the sequence number of an operation. */
class ClockRanges {
  /** For each client, range `i` covers the clocks from `starts[i]` up to, but excluding, `ends[i]`. */
  readonly #byClient = new Map<number, { readonly starts: number[]; readonly ends: number[] }>();
  /** Caches the entry of `#byClient` that `add` used last. */
  #client = -1;
  #starts: number[] = [];
  #ends: number[] = [];

  /** Adds a range, or extends the last one if the new one begins within it or at its end. */
  readonly add = (client: number, start: number, end: number): void => {
    if (client !== this.#client) {
      const ranges = this.#byClient.get(client) ?? { starts: [], ends: [] };
      this.#byClient.set(client, ranges);
      [this.#client, this.#starts, this.#ends] = [client, ranges.starts, ranges.ends];
    }
    const [starts, ends] = [this.#starts, this.#ends];
    const last = starts.length - 1;
    const touchesLast = last >= 0 && start >= (starts[last] as number) && start <= (ends[last] as number);
    if (touchesLast) ends[last] = Math.max(ends[last] as number, end);
    else {
      starts.push(start);
      ends.push(end);
    }
  };

  /** Encodes the union of the ranges. Example: the operations 0 to 4, 5 to 7, and 9 give [0, 8) and [9, 10). */
  *write(w: Writer): Steps<void> {
    w.uint(this.#byClient.size);
    let written = 0;
    for (const client of yield* ascending([...this.#byClient.keys()])) {
      w.uint(client);
      const ranges = this.#byClient.get(client)!;
      // Starts and ends can be sorted separately: a gap follows the nth end if the next start lies beyond it.
      const [starts, ends] = [yield* ascending(ranges.starts), yield* ascending(ranges.ends)];
      for (let first = 0, last = 0; last < ends.length; last++) {
        if (++written % NUMBERS_PER_STEP === 0) yield;
        const touchesNext = last + 1 < ends.length && (starts[last + 1] as number) <= (ends[last] as number);
        if (touchesNext) continue;
        w.uint(starts[first] as number);
        w.uint((ends[last] as number) - (starts[first] as number));
        first = last + 1;
      }
    }
  }
}

/** Sorts in place. Most lists are sorted already. */
function* ascending(numbers: number[]): Steps<number[]> {
  for (let i = 1; i < numbers.length; i++) {
    if ((numbers[i - 1] as number) > (numbers[i] as number)) return yield* sortInSteps(numbers, (a, b) => a - b);
    if (i % NUMBERS_PER_STEP === 0) yield;
  }
  return numbers;
}
