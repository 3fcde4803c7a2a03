/**
 * Mutation tests for counters, gauges and the scores of sorted sets. Each *mutant* is a copy of a data type (`subject`)
 * with one deliberate bug, which the property tests in laws.ts must detect. Three helpers insert the bugs:
 *
 *   `withMergeBug`      runs a callback before each merge. It returns a second callback, which corrupts the result
 *   `withEncodingBug`   corrupts a state before it is encoded
 *   `broken`            overrides functions of the type
 *
 * A state is a linked list in `slots`. It begins at `head`, or at `merged` after a merge. Each actor (author) can have:
 *
 *   a *sum slot*    with the sum of its increments
 *   a *base slot*   stored under its number plus the flag bit BASE. In a counter, it has the part of the sum that a
 *                   reset has observed. In a sorted set, it refers to the pair (score, time) that the actor has set
 *
 * Example: an actor adds 5, the counter is reset, and the actor adds 1. Sum 6 minus base 5 gives the value 1.
 */
import { BASE, NO_SLOT, type Slots } from '../../src/crdt/memory/slots.js';
import type { CounterOp } from '../../src/testing/models/counter.js';
import { type ActorOrder, type Event, unobserved } from '../../src/testing/models/event.js';
import { byActor } from '../../src/testing/models/generation.js';
import type { Subject } from '../../src/testing/subject.js';
import { SUBJECTS } from '../../src/testing/subjects.js';
import { broken, dropping, type Merging, withMergeBug, type Mutant, slotsOf, withEncodingBug } from './mutant.js';

const { counter, gauge, sorted } = SUBJECTS;
/** The `time` in a base slot that has no score. */
const NO_SCORE = -1;
/** The number that each replica uses for its own actor. */
const OWN_ACTOR = 0;

function isBaseSlot(slots: Slots, slot: number): boolean {
  return slots.actor(slot) >= BASE;
}

/** For each actor with a slot on both sides of a merge: the local value and the received value. */
function valuesOnBothSides({
  slots,
  head,
  otherSlots,
  otherHead,
}: Merging): Map<number, readonly [mine: number, theirs: number]> {
  const both = new Map<number, readonly [number, number]>();
  for (const slot of slotsOf(otherSlots, otherHead)) {
    const mine = slots.find(head, otherSlots.actor(slot));
    if (mine !== NO_SLOT) both.set(otherSlots.actor(slot), [slots.value(mine), otherSlots.value(slot)]);
  }
  return both;
}

/** Turns an integer into an inexact float, so that the order of additions affects the rounding. */
function tenth(n: number): number {
  return n / 10;
}

/** The correct value of a counter of floating-point tenths: the sums of the actors are added in a fixed order. */
function floatCounterModel(events: readonly Event<unknown>[], order: ActorOrder): number {
  const counterEvents = events as readonly Event<CounterOp>[];
  const resets = counterEvents.filter(({ op }) => op.kind === 'reset');
  const sums = new Map<number, number>();
  // Only the increments that no reset has observed still count.
  for (const { actor, op } of unobserved(counterEvents, resets))
    if (op.kind === 'increment') sums.set(actor, (sums.get(actor) ?? 0) + op.n);
  return [...sums].sort(([a], [b]) => order(a, b)).reduce((sum, [, n]) => sum + tenth(n), 0);
}

/** Returns the type with a faulty merge, which adds the two sums of an actor instead of keeping the newer sum. */
function additive(subject: Subject<unknown>): Subject<unknown> {
  return withMergeBug(subject, (sides) => {
    const both = valuesOnBothSides(sides);
    return (merged) => {
      for (const [actor, [mine, theirs]] of both) {
        const slot = actor < BASE ? sides.slots.find(merged, actor) : NO_SLOT;
        if (slot !== NO_SLOT) sides.slots.setValue(slot, mine + theirs);
      }
      return merged;
    };
  });
}

/** The base slots that have a score, with the winner first: sorted by descending time, then by descending actor. */
function scoreSlots(slots: Slots, head: number): number[] {
  const time = (slot: number): number => slots.pairs.second(slots.value(slot));
  const bases = slotsOf(slots, head).filter((slot) => isBaseSlot(slots, slot) && time(slot) !== NO_SCORE);
  return bases.sort(
    (a, b) => time(b) - time(a) || slots.actors.compare(slots.actor(b) & ~BASE, slots.actor(a) & ~BASE),
  );
}

/** The correct score after increments by tenths: the sums of the actors are added in a fixed order. */
function floatScoreModel(events: readonly Event<unknown>[], order: ActorOrder): number | undefined {
  const added = byActor(events as readonly Event<{ readonly n: number }>[], order);
  const sums = added.map((own) => own.reduce((sum, { op }) => sum + op.n, 0));
  return sums.length === 0 ? undefined : sums.reduce((sum, own) => sum + own, 0);
}

export const NUMBER_MUTANTS: Readonly<Record<string, Mutant>> = {
  'counter: additive merge': {
    bug: 'a merge adds the sums of an actor instead of taking the later one, so repeated frames count twice',
    subject: additive(counter),
  },
  'counter: combined slots': {
    bug: 'a merge adds the sum of another actor to the own one, so concurrent resets and increments of that actor are lost',
    subject: withMergeBug(counter, ({ slots }) => (merged) => {
      const own = slots.find(merged, OWN_ACTOR);
      if (own === NO_SLOT) return merged;
      let head = merged;
      for (const slot of slotsOf(slots, merged)) {
        // Fold in only the sums of other actors that have no base slot.
        if (slot === own || isBaseSlot(slots, slot) || slots.find(head, slots.actor(slot) | BASE) !== NO_SLOT) continue;
        slots.setValue(own, slots.value(own) + slots.value(slot));
        head = slots.remove(head, slot);
      }
      return head;
    }),
  },
  'counter: resets without bases': {
    bug: 'the encoding omits the sums that a reset observed',
    subject: withEncodingBug(counter, ({ slots, head }) => dropping(slots, head, (slot) => isBaseSlot(slots, slot))),
  },
  'counter: the reset wins': {
    bug: 'a reset also removes concurrent increments',
    subject: withMergeBug(counter, ({ slots }) => (merged) => {
      for (const base of slotsOf(slots, merged).filter((slot) => isBaseSlot(slots, slot))) {
        const sumSlot = slots.find(merged, slots.actor(base) - BASE);
        if (sumSlot === NO_SLOT) continue;
        // Raise the base to the whole sum, as if the reset had observed every increment.
        slots.setDot(base, slots.dot(sumSlot));
        slots.setValue(base, slots.value(sumSlot));
      }
      return merged;
    }),
  },
  'counter: empty deltas': {
    bug: 'deltas contain nothing',
    subject: broken(counter, (type) => ({
      // `since` is given for a delta. Encode the empty state (NO_SLOT) in that case.
      write: (slots, head, w, top, since) => type.write(slots, since === undefined ? head : NO_SLOT, w, top, since),
    })),
  },
  'counter: floats by arrival': {
    bug: 'floating-point sums are added in the order of arrival, so rounding differs',
    subject: {
      ...counter,
      value(slots, head) {
        let sum = 0;
        for (const slot of slotsOf(slots, head)) {
          if (isBaseSlot(slots, slot)) continue;
          const base = slots.find(head, slots.actor(slot) | BASE);
          sum += tenth(slots.value(slot) - (base === NO_SLOT ? 0 : slots.value(base)));
        }
        return sum;
      },
      model: floatCounterModel,
    },
  },
  'gauge: the larger share': {
    bug: "of two versions of an actor's share, a merge keeps the larger instead of the later one",
    subject: withMergeBug(gauge, (sides) => {
      const both = valuesOnBothSides(sides);
      return (merged) => {
        for (const [actor, [mine, theirs]] of both)
          sides.slots.setValue(sides.slots.find(merged, actor), Math.max(mine, theirs));
        return merged;
      };
    }),
  },
  'gauge: drops zeros': {
    bug: 'a merge drops shares of zero, so earlier shares in transit return',
    subject: withMergeBug(gauge, ({ slots }) => (merged) => {
      let head = merged;
      for (const slot of slotsOf(slots, merged)) if (slots.value(slot) === 0) head = slots.remove(head, slot);
      return head;
    }),
  },
  'gauge: shifted dots': {
    bug: 'the encoded dots are too small by one',
    subject: broken(gauge, (type) => ({
      write(slots, head, w, top, since) {
        // Dots (sequence numbers) are encoded as distances below the sender's version vector `top`. Encoding against a
        // higher vector makes them decode too low.
        const higher = top.clone();
        for (const slot of slotsOf(slots, head)) higher.set(slots.actor(slot), top.get(slots.actor(slot)) + 1);
        type.write(slots, head, w, higher, since);
      },
    })),
  },
  'sorted: additive merge': {
    bug: 'a merge adds the increments of an actor instead of taking the later sum',
    subject: additive(sorted),
  },
  'sorted: keeps only the winner': {
    bug: 'a merge keeps only the winner of concurrent scores, so removing the winner also removes the others',
    subject: withMergeBug(sorted, ({ slots }) => (merged) => {
      for (const loser of scoreSlots(slots, merged).slice(1)) slots.pairs.set(slots.value(loser), 0, NO_SCORE);
      return merged;
    }),
  },
  'sorted: setting a score wins': {
    bug: 'setting a score also removes concurrent increments',
    subject: withMergeBug(sorted, ({ slots }) => (merged) => {
      if (scoreSlots(slots, merged).length === 0) return merged;
      for (const slot of slotsOf(slots, merged).filter((one) => !isBaseSlot(slots, one))) slots.setValue(slot, 0);
      return merged;
    }),
  },
  'sorted: floats by arrival': {
    bug: 'increments are added in the order of arrival, so rounding differs',
    subject: {
      ...sorted,
      draw: (random) => ({ kind: 'increment', n: random.pick([0.1, 0.2, 0.3, 0.7]) }),
      value(slots, head) {
        const added = slotsOf(slots, head).filter((slot) => !isBaseSlot(slots, slot));
        return added.length === 0 ? undefined : added.reduce((sum, slot) => sum + slots.value(slot), 0);
      },
      model: floatScoreModel,
    },
  },
};
