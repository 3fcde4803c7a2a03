/**
 * Known bugs of counters, gauges and the scores of sorted sets, which the laws must detect (mutant.ts). The state of
 * these types has a slot with a number for each actor. A second slot has the actor number plus BASE. It contains the
 * part of the sum that a reset observed, or a score that was set.
 */
import { BASE, type Slots } from '../../crdt/slots.js';
import type { CounterOp } from '../models/counter.js';
import { type ActorOrder, type Event, unobserved } from '../models/event.js';
import { byActor } from '../models/generation.js';
import type { Subject } from '../subject.js';
import { SUBJECTS } from '../subjects.js';
import { broken, dropping, type Merging, merging, type Mutant, slotsOf, writing } from './mutant.js';

const { counter, gauge, sorted } = SUBJECTS;
/** Takes the place of the time in a BASE slot without a live score. */
const NO_SCORE = -1;

/** The values of actors that both sides have. */
function shared({ slots, head, otherSlots, otherHead }: Merging): Map<number, readonly [mine: number, theirs: number]> {
  const both = new Map<number, readonly [number, number]>();
  for (const slot of slotsOf(otherSlots, otherHead)) {
    const mine = slots.find(head, otherSlots.actor(slot));
    if (mine !== 0) both.set(otherSlots.actor(slot), [slots.value(mine), otherSlots.value(slot)]);
  }
  return both;
}

function tenth(n: number): number {
  return n / 10;
}

/** The correct value of a counter of floating-point tenths: the sums of the actors are added in a fixed order. */
function floatModel(events: readonly Event<unknown>[], order: ActorOrder): number {
  const made = events as readonly Event<CounterOp>[];
  const resets = made.filter(({ op }) => op.kind === 'reset');
  const sums = new Map<number, number>();
  for (const { actor, op } of unobserved(made, resets))
    if (op.kind === 'increment') sums.set(actor, (sums.get(actor) ?? 0) + op.n);
  return [...sums].sort(([a], [b]) => order(a, b)).reduce((sum, [, n]) => sum + tenth(n), 0);
}

/** Adds sums that should replace each other. */
function additive(subject: Subject<unknown>): Subject<unknown> {
  return merging(subject, (sides) => {
    const both = shared(sides);
    return (merged) => {
      for (const [actor, [mine, theirs]] of both) {
        const slot = actor < BASE ? sides.slots.find(merged, actor) : 0;
        if (slot !== 0) sides.slots.setValue(slot, mine + theirs);
      }
      return merged;
    };
  });
}

/** The live scores of a member, last one first. */
function scoresOf(slots: Slots, head: number): number[] {
  const time = (slot: number): number => slots.pairs.second(slots.value(slot));
  const bases = slotsOf(slots, head).filter((slot) => slots.actor(slot) >= BASE && time(slot) !== NO_SCORE);
  return bases.sort(
    (a, b) => time(b) - time(a) || slots.actors.compare(slots.actor(b) & ~BASE, slots.actor(a) & ~BASE),
  );
}

/** The correct score after increments by tenths: the sums of the actors are added in a fixed order. */
function tenthsModel(events: readonly Event<unknown>[], order: ActorOrder): number | undefined {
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
    subject: merging(counter, ({ slots }) => (merged) => {
      const own = slots.find(merged, 0);
      let head = merged;
      for (const slot of own === 0 ? [] : slotsOf(slots, merged)) {
        if (slot === own || slots.actor(slot) >= BASE || slots.find(head, slots.actor(slot) | BASE) !== 0) continue;
        slots.setValue(own, slots.value(own) + slots.value(slot));
        head = slots.remove(head, slot);
      }
      return head;
    }),
  },
  'counter: resets without bases': {
    bug: 'the encoding omits the sums that a reset observed',
    subject: writing(counter, ({ slots, head }) => dropping(slots, head, (slot) => slots.actor(slot) >= BASE)),
  },
  'counter: the reset wins': {
    bug: 'a reset also removes concurrent increments',
    subject: merging(counter, ({ slots }) => (merged) => {
      for (const base of slotsOf(slots, merged).filter((slot) => slots.actor(slot) >= BASE)) {
        const own = slots.find(merged, slots.actor(base) - BASE);
        if (own === 0) continue;
        slots.setDot(base, slots.dot(own));
        slots.setValue(base, slots.value(own));
      }
      return merged;
    }),
  },
  'counter: empty deltas': {
    bug: 'deltas contain nothing',
    subject: broken(counter, (type) => ({
      write: (slots, head, w, top, since) => type.write(slots, since === undefined ? head : 0, w, top, since),
    })),
  },
  'counter: floats by arrival': {
    bug: 'floating-point sums are added in the order of arrival, so rounding differs',
    subject: {
      ...counter,
      value(slots, head) {
        let sum = 0;
        for (const slot of slotsOf(slots, head)) {
          if (slots.actor(slot) >= BASE) continue;
          const base = slots.find(head, slots.actor(slot) | BASE);
          sum += tenth(slots.value(slot) - (base === 0 ? 0 : slots.value(base)));
        }
        return sum;
      },
      model: floatModel,
    },
  },
  'gauge: the larger share': {
    bug: "of two versions of an actor's share, a merge keeps the larger instead of the later one",
    subject: merging(gauge, (sides) => {
      const both = shared(sides);
      return (merged) => {
        for (const [actor, [mine, theirs]] of both)
          sides.slots.setValue(sides.slots.find(merged, actor), Math.max(mine, theirs));
        return merged;
      };
    }),
  },
  'gauge: drops zeros': {
    bug: 'a merge drops shares of zero, so earlier shares in transit return',
    subject: merging(gauge, ({ slots }) => (merged) => {
      let head = merged;
      for (const slot of slotsOf(slots, merged)) if (slots.value(slot) === 0) head = slots.remove(head, slot);
      return head;
    }),
  },
  'gauge: shifted dots': {
    bug: 'the encoded dots are too small by one',
    subject: broken(gauge, (type) => ({
      write(slots, head, w, top, since) {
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
    subject: merging(sorted, ({ slots }) => (merged) => {
      for (const loser of scoresOf(slots, merged).slice(1)) slots.pairs.set(slots.value(loser), 0, NO_SCORE);
      return merged;
    }),
  },
  'sorted: setting a score wins': {
    bug: 'setting a score also removes concurrent increments',
    subject: merging(sorted, ({ slots }) => (merged) => {
      if (scoresOf(slots, merged).length === 0) return merged;
      for (const slot of slotsOf(slots, merged).filter((one) => slots.actor(one) < BASE)) slots.setValue(slot, 0);
      return merged;
    }),
  },
  'sorted: floats by arrival': {
    bug: 'increments are added in the order of arrival, so rounding differs',
    subject: {
      ...sorted,
      draw: (random) => ({ kind: 'increment', n: random.pick([0.1, 0.2, 0.3, 0.7]) }),
      value(slots, head) {
        const added = slotsOf(slots, head).filter((slot) => slots.actor(slot) < BASE);
        return added.length === 0 ? undefined : added.reduce((sum, slot) => sum + slots.value(slot), 0);
      },
      model: tenthsModel,
    },
  },
};
