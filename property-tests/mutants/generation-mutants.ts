/**
 * Mutation testing: deliberate bugs in data types, each of which the property tests in laws.ts must detect. A mutant
 * wraps a *subject*, the test adapter of a real type, with one of these helpers:
 *
 *   `withMergeBug`      its callback runs before a merge, with the local state (`slots`, `head`) and the received one
 *                       (`otherSlots`, `otherHead`). It returns a second callback, which corrupts the merged state
 *   `withEncodingBug`   corrupts a state before it is encoded
 *   `broken`            overrides functions of the type
 *
 * This file covers docs (Yjs), bounded counters, and three sketches: `unique` (HyperLogLog `Registers`), `quantiles`
 * (DDSketch `Buckets`) and `top` (a Space-Saving `Table`).
 *
 * These types are deleted as a whole. Most of them store the data of each actor (author) separately: as a *part* of a
 * sketch, a *log* of a doc, or a *row* of a bounded counter. The deletion of a bounded counter begins a new
 * *generation*, which replaces the earlier generations.
 */
import { type BoundedState, generationOf } from '../../src/crdt/bounded/bounded-state.js';
import { cellObject } from '../../src/crdt/memory/cell-object.js';
import { hasDotsBeyond } from '../../src/crdt/merge/chain.js';
import { Buckets } from '../../src/crdt/sketches/ddsketch.js';
import { recordWrite } from '../../src/crdt/merge/deletion-marks.js';
import type { DocState } from '../../src/crdt/doc/doc-state.js';
import type { Row } from '../../src/crdt/bounded/escrow.js';
import { indexOf, MAX_RANK, type Registers, rankOf } from '../../src/crdt/sketches/hyperloglog.js';
import { partsOf } from '../../src/crdt/sketches/sketch.js';
import { NO_SLOT } from '../../src/crdt/memory/slots.js';
import { Table } from '../../src/crdt/sketches/space-saving.js';
import { type DocOp, performAs } from '../../src/testing/models/doc.js';
import type { QuantilesValue } from '../../src/testing/models/quantiles.js';
import { SUBJECTS } from '../../src/testing/subjects.js';
import type { Subject } from '../../src/testing/subject.js';
import { broken, type Merging, withMergeBug, type Mutant, NOTHING, withEncodingBug } from './mutant.js';

const { unique, quantiles, top, doc, bounded } = SUBJECTS;

/** `withLowestBucketsJoined` leaves a sketch with fewer non-empty buckets intact. */
const MIN_BUCKETS_TO_JOIN = 4;
/** The Yjs client id that all nodes share in the mutant "one Yjs client". */
const SHARED_CLIENT_ID = 1;

/** A part of the type `unique` (a HyperLogLog), reduced to the field that the bugs modify. */
interface UniquePart {
  readonly registers: Registers;
}

/**
 * Returns a sketch type with a faulty merge. After the real merge, `spoil` corrupts each part that both sides had.
 * @param copy saves a local part before the merge, which may change it in place
 */
function withSpoiledCommonParts<P>(
  subject: Subject<unknown>,
  spoil: (merged: P, mine: P, theirs: P) => void,
  copy = (part: P): P => (part as { copy(): P }).copy(),
): Mutant['subject'] {
  return withMergeBug(subject, ({ slots, head, otherSlots, otherHead }) => {
    const [mine, theirs] = [partsOf<P>(slots, head), partsOf<P>(otherSlots, otherHead)];
    const copies = new Map([...mine].map(([actor, part]) => [actor, copy(part)]));
    return (merged) => {
      for (const [actor, part] of partsOf<P>(slots, merged)) {
        const [myPart, theirPart] = [copies.get(actor), theirs.get(actor)];
        if (myPart !== undefined && theirPart !== undefined) spoil(part, myPart, theirPart);
      }
      return merged;
    };
  });
}

/** Replaces each actor's part after a merge. */
function withAllPartsReplaced<P>(subject: Subject<unknown>, change: (part: P) => P): Mutant['subject'] {
  return withMergeBug(subject, ({ slots }) => (merged) => {
    const parts = partsOf<P>(slots, merged) as Map<number, P>;
    for (const [actor, part] of parts) parts.set(actor, change(part));
    return merged;
  });
}

/** Combines the two lowest buckets, as some implementations do to save memory. */
function withLowestBucketsJoined(sketch: Buckets): Buckets {
  if (sketch.used < MIN_BUCKETS_TO_JOIN) return sketch;
  const fewer = new Buckets();
  Object.assign(fewer, { dot: sketch.dot, sum: sketch.sum, min: sketch.min, max: sketch.max });
  // `raise(key, count, dot)` fills a bucket. Bucket 1 takes over the count of bucket 0, and the others are copied.
  fewer.raise(sketch.key(1), sketch.count(0) + sketch.count(1), sketch.dot);
  for (let i = 2; i < sketch.used; i++) fewer.raise(sketch.key(i), sketch.count(i), sketch.dotOf(i));
  return fewer;
}

/** Returns a copy of the table that lacks only the item with the lowest count. */
function withoutRarestItem(table: Table): Table {
  const [, ...kept] = [...table.values()].sort((a, b) => a.count - b.count || (a.item < b.item ? -1 : 1));
  const shorter = new Table();
  Object.assign(shorter, { dot: table.dot, total: table.total });
  shorter.raiseFloor(table.floorCount, table.floorItem);
  for (const item of kept) shorter.mergeItem({ ...item });
  return shorter;
}

/** Returns a copy of the local state, and the received state. Undefined if either side has no state. */
function boundedStates({
  slots,
  head,
  otherSlots,
  otherHead,
}: Merging): readonly [BoundedState, BoundedState] | undefined {
  const [mine, theirs] = [cellObject<BoundedState>(slots, head), cellObject<BoundedState>(otherSlots, otherHead)];
  return mine === undefined || theirs === undefined ? undefined : [{ ...mine, rows: mine.rows.copy() }, theirs];
}

/** Returns a bounded counter with a faulty merge: `change` computes the row of each actor that both sides have. */
function withFaultyRowMerge(change: (mine: Row, theirs: Row) => Row): Mutant['subject'] {
  return withMergeBug(bounded, (sides) => {
    const [myState, theirState] = boundedStates(sides) ?? [];
    return (merged) => {
      const rows = cellObject<BoundedState>(sides.slots, merged)?.rows;
      for (const [actor, row] of myState?.rows ?? []) {
        const theirs = theirState?.rows.get(actor);
        if (theirs !== undefined && rows?.has(actor) === true) rows.set(actor, change(row, theirs));
      }
      return merged;
    };
  });
}

export const GENERATION_MUTANTS: Readonly<Record<string, Mutant>> = {
  'unique: additive merge': {
    bug: 'a merge adds the ranks of a register instead of taking the larger one',
    subject: withSpoiledCommonParts<UniquePart>(
      unique,
      (merged, mine, theirs) =>
        theirs.registers.forEach((entry) => {
          const rank = mine.registers.rank(indexOf(entry));
          // An entry packs a register's index and its rank into one number: index * 64 + rank.
          merged.registers.raise(indexOf(entry) * 64 + Math.min(MAX_RANK, rank + rankOf(entry)));
        }),
      ({ registers }) => ({ registers: registers.copy() }),
    ),
  },
  'unique: deleted items return': {
    bug: 'a part that arrives after a deletion takes over the items of the deleted part',
    subject: withMergeBug(unique, ({ slots, head }) => {
      const before = [...partsOf<UniquePart>(slots, head).values()].map(({ registers }) => registers.copy());
      return (merged) => {
        for (const part of partsOf<UniquePart>(slots, merged).values())
          for (const old of before) part.registers.join(old);
        return merged;
      };
    }),
  },
  'quantiles: additive merge': {
    bug: 'a merge adds the counts of a bucket instead of taking the later one, so repeated frames count twice',
    subject: withSpoiledCommonParts<Buckets>(quantiles, (merged, mine, theirs) => {
      for (let i = 0; i < theirs.used; i++) {
        for (let j = 0; j < mine.used; j++)
          if (mine.key(j) === theirs.key(i)) merged.raise(mine.key(j), mine.count(j) + theirs.count(i), merged.dot);
      }
    }),
  },
  'quantiles: merges collapse buckets': {
    bug: 'a merge joins the two lowest buckets',
    subject: withAllPartsReplaced(quantiles, withLowestBucketsJoined),
  },
  'quantiles: sum in the order of arrival': {
    bug: 'the sums of the actors are added in the order in which this replica learnt of them, so rounding differs',
    subject: {
      ...quantiles,
      value(slots, head) {
        const value = quantiles.value(slots, head) as QuantilesValue;
        const parts = partsOf<Buckets>(slots, head);
        if (parts.size === 0) return value;
        return { ...value, sum: [...parts.values()].reduce((sum, part) => sum + part.sum, 0) };
      },
    },
  },
  'top: additive merge': {
    bug: 'a merge adds the counts of an item instead of taking the later one, so repeated frames count twice',
    subject: withSpoiledCommonParts<Table>(top, (merged, mine, theirs) => {
      for (const item of theirs.values()) {
        const known = mine.get(item.item);
        if (known !== undefined) merged.mergeItem({ ...item, count: item.count + known.count, heapIndex: 0 });
      }
    }),
  },
  'top: merges drop items': {
    bug: 'a merge drops the item with the lowest count, although other replicas keep it',
    subject: withAllPartsReplaced(top, withoutRarestItem),
  },
  'top: dropped parts return': {
    bug: 'a replica that has dropped the ghost of a sketch accepts the deleted parts again',
    subject: broken(top, (type) => ({
      merge(slots, head, localContext, otherSlots, otherHead, otherContext) {
        // If there is no local state, pretend to have seen no writes, so that the deleted parts look new.
        const context = head === NO_SLOT ? NOTHING : localContext;
        const merged = type.merge(slots, head, context, otherSlots, otherHead, otherContext);
        // Recompute the flag that triggers forwarding from the real context, so that only the data is wrong.
        slots.hasNewDots = hasDotsBeyond(otherSlots, otherHead, localContext);
        return merged;
      },
    })),
  },
  'doc: one Yjs client': {
    bug: 'all nodes edit as the same Yjs client, so their operations have the same names',
    subject: { ...doc, perform: performAs(() => SHARED_CLIENT_ID) },
  },
  'doc: only the last update': {
    bug: 'a delta contains only the newest update, although the receiver lacks others',
    subject: withEncodingBug(doc, ({ slots, head, since }) => {
      // `since` is set only for a delta. Whole states stay correct.
      const logs = since === undefined ? undefined : cellObject<DocState>(slots, head);
      for (const log of logs?.values() ?? []) log.splice(0, log.length - 1);
    }),
  },
  'doc: edits survive a deletion': {
    bug: 'each actor is the founder of its own log, so a deletion does not remove the logs that its node had not seen',
    subject: {
      ...doc,
      perform(slots, head, self, dot, op) {
        if ((op as DocOp).kind === 'clear') return doc.perform(slots, head, self, dot, op);
        const edited = doc.perform(slots, recordWrite(slots, head, self, dot), self, dot, op) as number;
        // `founder` should be the actor that created the document.
        for (const range of cellObject<DocState>(slots, edited)?.get(self) ?? [])
          Object.assign(range, { founder: self });
        return edited;
      },
    },
  },
  'bounded: the larger row': {
    bug: "of two versions of an actor's row, a merge keeps the one with the larger sum instead of the later one",
    subject: withFaultyRowMerge((mine, theirs) => (mine.net > theirs.net ? mine : theirs)),
  },
  'bounded: additive merge': {
    bug: "a merge adds the sums of an actor's row instead of taking the later one",
    subject: withFaultyRowMerge((mine, theirs) => ({ ...theirs, net: mine.net + theirs.net })),
  },
  'bounded: the loosest bounds': {
    bug: 'of several declared bounds, a merge keeps the loosest',
    subject: withMergeBug(bounded, (sides) => {
      const maxima = (boundedStates(sides) ?? []).map(({ bounds }) => bounds.max);
      return (merged) => {
        const state = cellObject<BoundedState>(sides.slots, merged);
        if (state === undefined || maxima.length === 0) return merged;
        const max = maxima.includes(undefined) ? undefined : Math.max(...(maxima as number[]));
        state.bounds = { ...state.bounds, max };
        return merged;
      };
    }),
  },
  'bounded: rows survive a deletion': {
    bug: 'a deletion does not remove rows that its node had not seen',
    subject: withMergeBug(bounded, ({ slots, head }) => {
      const generation = generationOf(slots, head);
      const before = new Map(cellObject<BoundedState>(slots, head)?.rows);
      return (merged) => {
        const rows = cellObject<BoundedState>(slots, merged)?.rows;
        if (rows === undefined || generationOf(slots, merged) === generation) return merged;
        for (const [actor, earlier] of before) if (!rows.has(actor)) rows.set(actor, earlier);
        return merged;
      };
    }),
  },
};
