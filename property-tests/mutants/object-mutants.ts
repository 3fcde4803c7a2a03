/**
 * Mutation tests for capped logs and windowed counters. Each *mutant* is a copy of a data type (`subject`) with one
 * deliberate bug, which the property tests in laws.ts must detect. Three helpers insert the bugs:
 *
 *   `withMergeBug`      runs a callback before each merge. It returns a second callback, which corrupts the result
 *   `withEncodingBug`   corrupts a state before it is encoded
 *   `broken`            overrides functions of the type
 *
 * A state is addressed by its storage (`slots`) and its position there (`head`, or `merged` for the result of a merge).
 * For these types it is a JavaScript object, which `cellObject` returns. The bugs modify these fields of a log:
 *
 *   caps   the maximum number of entries that each actor (author) has declared
 *   trims  records of removals: each removes the entries older than `below` that its author had seen (`dots`)
 *   lift   an offset added to the times of new entries, so that they sort after entries from a fast clock
 */
import { cellObject, objectInCell } from '../../src/crdt/memory/cell-object.js';
import type { WindowState } from '../../src/crdt/window/window-state.js';
import { editEntries } from '../../test/crdt/log-edits.js';
import { capIn, type LogState, declareCap, trimOf } from '../../src/crdt/log/log-state.js';
import { SUBJECTS } from '../../src/testing/subjects.js';
import { broken, type Merging, withMergeBug, type Mutant, NOTHING, withEncodingBug } from './mutant.js';
import { NO_ACTORS, forEachActor, numberOf, raiseNumber } from '../../src/crdt/log/by-actor.js';

const { log, window } = SUBJECTS;

/** The local and the received state of a merge. Both are absent if either side has no state. */
function bothStates<State>({ slots, head, otherSlots, otherHead }: Merging): { mine?: State; theirs?: State } {
  const mine = cellObject<State>(slots, head);
  const theirs = cellObject<State>(otherSlots, otherHead);
  return mine === undefined || theirs === undefined ? {} : { mine, theirs };
}

export const OBJECT_MUTANTS: Readonly<Record<string, Mutant>> = {
  'log: merges remove entries': {
    bug: 'a merge removes the entries beyond the cap, although a concurrent clear brings them into view elsewhere',
    subject: withMergeBug(log, ({ slots }) => (merged) => {
      const state = cellObject<LogState>(slots, merged);
      if (state !== undefined) editEntries(state, (all) => all.slice(-capIn(slots, merged, state)));
      return merged;
    }),
  },
  'log: trims by time alone': {
    bug: 'an append removes all entries before a time, including those that its node had not seen',
    subject: withEncodingBug(log, ({ slots, head, top }) => {
      const state = cellObject<LogState>(slots, head);
      // `top` is the sender's whole version vector, so each trim now also covers entries that it had not seen.
      const dots = top.dots.reduce((all, n, actor) => raiseNumber(all, actor, n), NO_ACTORS);
      if (state !== undefined) state.trims = state.trims.map((trim) => trimOf(trim, dots));
    }),
  },
  'log: sends no trims': {
    bug: 'a message does not say which entries the appends have removed',
    subject: withEncodingBug(log, ({ slots, head }) => {
      const state = cellObject<LogState>(slots, head);
      if (state !== undefined) state.trims = [];
    }),
  },
  'log: the largest cap': {
    bug: 'of two caps of an actor, a merge keeps the larger one instead of the later one',
    subject: withMergeBug(log, (sides) => {
      const { mine } = bothStates<LogState>(sides);
      const capsBefore = mine?.caps ?? NO_ACTORS;
      return (merged) => {
        const state = cellObject<LogState>(sides.slots, merged);
        if (state !== undefined)
          forEachActor(capsBefore, (actor, cap) =>
            declareCap(state, actor, Math.max(cap, numberOf(state.caps, actor))),
          );
        return merged;
      };
    }),
  },
  'log: the smallest lift': {
    bug: 'of two lifts, a merge keeps the smaller one, so a replica forwards entries without their lifts',
    subject: withMergeBug(log, (sides) => {
      const { mine, theirs } = bothStates<LogState>(sides);
      const smallest = mine && theirs && Math.min(mine.lift, theirs.lift);
      return (merged) => {
        const state = cellObject<LogState>(sides.slots, merged);
        if (state !== undefined && smallest !== undefined) state.lift = smallest;
        return merged;
      };
    }),
  },
  'log: dropped clears are lost': {
    bug: 'a replica keeps the entries that the other side has cleared, if that side has dropped the ghost',
    subject: broken(log, (type) => ({
      // Once the tombstone is dropped, only the sender's version vector reveals the clear. Ignore that vector: pass the
      // empty vector NOTHING to `merge`, and disable `forget`, which handles a cell that the sender no longer has.
      merge: (slots, head, localContext, otherSlots, otherHead) =>
        type.merge(slots, head, localContext, otherSlots, otherHead, NOTHING),
      forget: (_slots, head) => head,
    })),
  },
  'log: forwards nothing': {
    bug: 'a merge never reports that the log has changed, so it is not forwarded',
    subject: withMergeBug(log, ({ slots }) => (merged) => {
      slots.hasNewDots = false;
      return merged;
    }),
  },
  'log: encoded by arrival': {
    bug: 'the encoding lists entries in the order of arrival, which the receiver refuses',
    subject: withEncodingBug(log, ({ slots, head }) => {
      const state = cellObject<LogState>(slots, head);
      if (state !== undefined) editEntries(state, (all) => all.sort((a, b) => a.arrival - b.arrival));
    }),
  },
  'log: shared copies': {
    bug: 'a copy shares its entries with the original, so a transaction that throws leaves changes',
    // `objectInCell` builds `clone` from a function that copies the state. This function returns the original.
    subject: broken(log, () => ({ clone: objectInCell((state) => state).clone })),
  },
  'window: additive merge': {
    bug: 'a merge adds the sums of a bucket instead of taking the later one',
    subject: withMergeBug(window, (sides) => {
      const addedSums: [actor: number, start: number, n: number][] = [];
      const { mine, theirs } = bothStates<WindowState>(sides);
      for (const [actor, { sums }] of theirs?.contributions ?? []) {
        const received: [start: number, n: number][] = [];
        sums.forEachIn(-Infinity, Infinity, (start, n) => received.push([start, n]));
        for (const [start, n] of received) {
          const ownSum = mine?.contributions.get(actor)?.sums.get(start);
          if (ownSum !== undefined) addedSums.push([actor, start, n + ownSum.n]);
        }
      }
      return (merged) => {
        const contributions = cellObject<WindowState>(sides.slots, merged)?.contributions;
        for (const [actor, start, n] of addedSums) {
          const sums = contributions?.get(actor)?.sums;
          const sum = sums?.get(start);
          sums?.delete(Infinity, (other) => other === start);
          if (sum !== undefined) sums?.put(start, sum.dot, n);
        }
        return merged;
      };
    }),
  },
  'window: ignores removals': {
    bug: 'a merge does not adopt which buckets the other side has cleared or expired',
    subject: withMergeBug(window, (sides) => {
      const { mine } = bothStates<WindowState>(sides);
      const dropsBefore = new Map([...(mine?.contributions ?? [])].map(([actor, { drops }]) => [actor, drops]));
      return (merged) => {
        const contributions = cellObject<WindowState>(sides.slots, merged)?.contributions ?? [];
        for (const [actor, contribution] of contributions) contribution.drops = dropsBefore.get(actor) ?? [];
        return merged;
      };
    }),
  },
  'window: expiry by time alone': {
    bug: 'an expiry removes all adds before a time, including those that its node had not seen',
    subject: withEncodingBug(window, ({ slots, head, top }) => {
      for (const [actor, contribution] of cellObject<WindowState>(slots, head)?.contributions ?? [])
        contribution.drops = contribution.drops.map(({ below }) => ({
          below,
          dot: top.get(actor),
        }));
    }),
  },
  'window: the longest retention': {
    bug: 'of two retentions of an actor, a merge keeps the longer one instead of the later one',
    subject: withMergeBug(window, (sides) => {
      const { mine, theirs } = bothStates<WindowState>(sides);
      const longest = new Map<number, number>();
      for (const [actor, { keep }] of mine?.contributions ?? [])
        longest.set(actor, Math.max(keep, theirs?.contributions.get(actor)?.keep ?? 0));
      return (merged) => {
        for (const [actor, contribution] of cellObject<WindowState>(sides.slots, merged)?.contributions ?? [])
          contribution.keep = longest.get(actor) ?? contribution.keep;
        return merged;
      };
    }),
  },
};
