/**
 * Mutation testing: deliberate bugs of registers, expiries, set elements, flags and presence members. The property
 * tests in laws.ts must detect each of them.
 *
 * A *subject* is a data type under test. A mutant overrides the subject's `value` (a read) or `perform` (a write, which
 * returns the new head, or undefined if nothing changed), or uses one of these helpers:
 *
 * - `withMergeBug(subject, (sides) => (merged) => head)`: the outer function runs before the real merge. The inner
 *   function runs afterwards, and corrupts the result.
 * - `withEncodingBug` corrupts a copy of the state before it is sent. `top` is the sender's version vector. For a
 *   delta, `since` is the version vector of the writes that the receiver already has.
 * - `broken` replaces functions of the CRDT.
 *
 * A state is a linked list that begins at `head`. It has one *slot* per actor (author), with the sequence number
 * (*dot*) and the value of the actor's last operation. `overwrite` replaces all values of a state with a single write.
 */
import { NEVER } from '../../src/base/expiry-time.js';
import { writeActor } from '../../src/crdt/merge/chain-codec.js';
import { mergeDots, NUMBERS, OBJECTS, overwrite } from '../../src/crdt/merge/observed-remove.js';
import { sessionsAt } from '../../src/crdt/shares/presence.js';
import { writtenValue } from '../../src/crdt/register/register.js';
import { CELL, NO_SLOT } from '../../src/crdt/memory/slots.js';
import { expirySubject } from '../../src/testing/models/expiry.js';
import { SUBJECTS } from '../../src/testing/subjects.js';
import { broken, dropping, withMergeBug, type Mutant, NOTHING, slotsOf, withEncodingBug } from './mutant.js';

const { register, set, flag, presence } = SUBJECTS;

/** The value of a slot after a removal. */
const REMOVED = 0;

export const DOT_MUTANTS: Readonly<Record<string, Mutant>> = {
  'register: keeps only the winner': {
    bug: 'a merge keeps only the winner of concurrent writes, so removing the winner also removes the others',
    subject: withMergeBug(register, ({ slots }) => (merged) => {
      const [, ...losers] = slotsOf(slots, merged).filter((slot) => slots.value(slot) !== REMOVED);
      for (const slot of losers) slots.setValue(slot, REMOVED);
      return merged;
    }),
  },
  'register: order of arrival': {
    bug: 'readers see the write that arrived last, not the one with the latest time',
    subject: {
      ...register,
      value(slots, head) {
        const live = slotsOf(slots, head).filter((slot) => slots.value(slot) !== REMOVED);
        return live.map((slot) => writtenValue(slots, slot));
      },
    },
  },
  'expiry: the shortest wins': {
    bug: 'of concurrent changes of an expiry the earliest time wins: a key ends though a region has extended it',
    subject: {
      ...expirySubject,
      value(slots, head) {
        const times = slotsOf(slots, head).map((slot) => slots.value(slot));
        return Math.min(...times.filter((time) => time !== REMOVED), NEVER);
      },
    },
  },
  'expiry: the last that came': {
    bug: 'a change of an expiry replaces one that its author had not seen',
    subject: withMergeBug(expirySubject, ({ slots, otherSlots, otherHead }) => (merged) => {
      const [slot] = slotsOf(otherSlots, otherHead);
      if (slot === undefined) return merged;
      return overwrite(slots, merged, otherSlots.actor(slot), otherSlots.dot(slot), otherSlots.value(slot), NUMBERS);
    }),
  },
  'set: the removal wins': {
    bug: 'a removal also removes a concurrent add',
    subject: withMergeBug(set, ({ slots, otherSlots, otherHead }) => (merged) => {
      const removal = slotsOf(otherSlots, otherHead).find((slot) => otherSlots.value(slot) === REMOVED);
      if (removal === undefined) return merged;
      return overwrite(slots, merged, otherSlots.actor(removal), otherSlots.dot(removal), REMOVED, NUMBERS);
    }),
  },
  'set: removed elements return': {
    bug: 'an element that was removed here is taken over again from a replica that still has it',
    subject: broken(set, () => ({
      // With an empty local context, every received add looks new, even if it was seen and removed here.
      merge: (slots, head, _localContext, otherSlots, otherHead, otherContext) =>
        mergeDots(slots, head, NOTHING, otherSlots, otherHead, otherContext, NUMBERS),
    })),
  },
  'set: ignores removals': {
    bug: 'an element that the other side has seen and removed is kept',
    subject: broken(set, () => ({
      // With an empty context for the sender, an add that the sender lacks never looks removed.
      merge: (slots, head, localContext, otherSlots, otherHead) =>
        mergeDots(slots, head, localContext, otherSlots, otherHead, NOTHING, NUMBERS),
    })),
  },
  'set: incomplete deltas': {
    bug: 'a delta omits old dots, although the receiver treats missing dots as removed',
    subject: withEncodingBug(set, ({ slots, head, since }) =>
      dropping(slots, head, (slot) => since !== undefined && slots.dot(slot) <= since.get(slots.actor(slot))),
    ),
  },
  'set: raised dots': {
    bug: 'the encoding replaces the dots of an actor by its newest one, so removals elsewhere do not match them',
    subject: withEncodingBug(set, ({ slots, head, top }) => {
      for (const slot of slotsOf(slots, head)) slots.setDot(slot, top.get(slots.actor(slot)));
    }),
  },
  'set: removals without dots': {
    bug: 'the encoding omits the dots of removals, so other nodes do not forward them',
    subject: withEncodingBug(set, ({ slots, head }) => dropping(slots, head, (slot) => slots.value(slot) === REMOVED)),
  },
  'set: reused dots': {
    bug: 'an operation gets the dot of the previous one',
    subject: {
      ...set,
      perform(slots, head, self, dot, op) {
        const own = slots.find(head, self);
        return set.perform(slots, head, self, own === NO_SLOT ? dot : slots.dot(own), op);
      },
    },
  },
  'flag: ignores full frames': {
    bug: 'a full frame that omits the flag leaves it enabled',
    // A full frame contains all data of its sender. `forget` should remove a state that such a frame omits.
    subject: broken(flag, () => ({ forget: (_slots, head) => head })),
  },
  'flag: forwards only visible changes': {
    bug: 'a change is forwarded only if it changes the visible value, so some removals do not reach all replicas',
    subject: withMergeBug(flag, ({ slots, head }) => {
      const before = flag.crdt.isLive(slots, head);
      return (merged) => {
        // The store forwards a merged state to other peers only if `hasNewDots` is set.
        slots.hasNewDots = before !== flag.crdt.isLive(slots, merged);
        return merged;
      };
    }),
  },
  'flag: changes its argument': {
    bug: 'a merge modifies the state of the other side',
    subject: withMergeBug(flag, ({ otherSlots, otherHead }) => () => {
      for (const slot of slotsOf(otherSlots, otherHead)) otherSlots.setValue(slot, REMOVED);
      return undefined;
    }),
  },
  'flag: canonical bytes by arrival': {
    bug: 'the canonical bytes depend on the order of arrival, so equal replicas appear different',
    subject: broken(flag, () => ({
      canonical(slots, head, w) {
        for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot)) {
          if (slots.value(slot) === REMOVED || slots.actor(slot) === CELL) continue;
          writeActor(slots, slots.actor(slot), w);
          w.uint(slots.dot(slot));
        }
      },
    })),
  },
  'presence: a session replaces all': {
    bug: 'a joining session replaces the sessions at other nodes, so the member disappears when it leaves',
    subject: {
      ...presence,
      perform(slots, head, self, dot, op) {
        const after = presence.perform(slots, head, self, dot, op);
        if (after === undefined || (op as { readonly kind: string }).kind !== 'join') return after;
        const own = slots.find(after, self);
        for (const slot of slotsOf(slots, after)) {
          if (slot === own || slots.value(slot) === REMOVED) continue;
          OBJECTS.release(slots, slots.value(slot));
          slots.setValue(slot, REMOVED);
        }
        return after;
      },
    },
  },
  'presence: cleanup adopts sessions': {
    bug: 'the node that removes the sessions of an ended incarnation keeps them as its own',
    subject: {
      ...presence,
      perform(slots, head, self, dot, op) {
        const foreignSlot = slotsOf(slots, head).find(
          (slot) => slots.actor(slot) !== self && slots.value(slot) !== REMOVED,
        );
        const sessions = foreignSlot === undefined ? undefined : sessionsAt(slots, foreignSlot);
        const after = presence.perform(slots, head, self, dot, op);
        // A sweep is the operation that removes the sessions of ended processes.
        if (sessions === undefined || after === undefined || (op as { readonly kind: string }).kind !== 'sweep')
          return after;
        slots.setValue(slots.find(after, self), slots.objects.add(sessions));
        return after;
      },
    },
  },
  'presence: removals without dots': {
    bug: 'the encoding omits the dots of removals, so other nodes do not forward them',
    subject: withEncodingBug(presence, ({ slots, head }) =>
      dropping(slots, head, (slot) => slots.value(slot) === REMOVED),
    ),
  },
};
