/** Sorts the operations and deletions of a Yjs update for doc-integration.ts, which explains the terms. */
import * as Y from 'yjs';
import { forEachInSteps, sortInSteps, type Steps } from '../../../base/steps.js';
import type { Range } from '../../../crdt/doc/doc-update-writer.js';
import type { DecodedUpdate } from '../../../crdt/doc/doc-update.js';
import { valueBytes } from './doc-value-bytes.js';

export type Struct = Y.Item | Y.GC;

/** The operations and deletions of an update, by client. Each list descends by clock, so `pop` takes the earliest. */
export interface SortedUpdate {
  readonly structs: ReadonlyMap<number, Struct[]>;
  readonly deletions: ReadonlyMap<number, Range[]>;
  /** Client → the clock of its first operation. */
  readonly starts: ReadonlyMap<number, number>;
  /** The total numbers of operations and of deleted ranges in the update. */
  readonly structCount: number;
  readonly rangeCount: number;
  /** Approximate memory of its plain values. */
  readonly valueBytes: number;
}

/** Prepares an update for `DocIntegration.add`. */
export function* sortUpdate(update: DecodedUpdate): Steps<SortedUpdate> {
  const sorted = {
    structs: new Map<number, Struct[]>(),
    deletions: new Map<number, Range[]>(),
    starts: new Map<number, number>(),
    structCount: 0,
    rangeCount: 0,
    valueBytes: yield* valueBytes([update.structs]),
  };
  yield* forEachInSteps(update.structs, (struct) => {
    // A skip only marks a gap in the clocks.
    if (struct instanceof Y.Skip) return;
    sorted.structCount++;
    const structs = sorted.structs.get(struct.id.client);
    if (structs === undefined) sorted.structs.set(struct.id.client, [struct]);
    else structs.push(struct);
  });
  // An update normally lists everything in ascending order, so after `reverse` the sorts have little to do.
  for (const [client, structs] of sorted.structs) {
    yield* sortInSteps(structs.reverse(), compareStructs);
    sorted.starts.set(client, (structs.at(-1) as Struct).id.clock);
  }
  for (const [client, deleted] of update.ds.clients) {
    const ranges: Range[] = [];
    yield* forEachInSteps(deleted, ({ clock, len }) => ranges.push({ clock, end: clock + len }));
    sorted.rangeCount += ranges.length;
    sorted.deletions.set(client, yield* sortInSteps(ranges.reverse(), compareRanges));
  }
  return sorted;
}

export function compareStructs(a: Struct, b: Struct): number {
  return b.id.clock - a.id.clock || a.length - b.length;
}

export function compareRanges(a: Range, b: Range): number {
  return b.clock - a.clock;
}

/** Adds each client's list in `added` to the same client's list in `all`, and keeps that list sorted. */
export function* addSorted<T>(
  all: Map<number, T[]>,
  added: ReadonlyMap<number, T[]>,
  compare: (a: T, b: T) => number,
): Steps<void> {
  for (const [client, items] of added) {
    const earlier = all.get(client);
    if (earlier === undefined) all.set(client, items);
    else {
      yield* forEachInSteps(items, (item) => earlier.push(item));
      yield* sortInSteps(earlier, compare);
    }
    yield;
  }
}
