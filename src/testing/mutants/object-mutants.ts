/**
 * Known bugs of logs and windows, which the laws must detect (mutant.ts). The state of these types is a JavaScript
 * object; crdt/log.ts and crdt/window.ts explain the fields that the bugs modify.
 */
import { cellObject, objectInCell } from '../../crdt/cell-object.js';
import { compareIds, Entries, type Entry, type Id } from '../../crdt/log-entries.js';
import type { Slots } from '../../crdt/slots.js';
import type { Subject } from '../subject.js';
import { SUBJECTS } from '../subjects.js';
import { broken, type Merging, merging, type Mutant, writing } from './mutant.js';

const { log, window } = SUBJECTS;

/** The fields that the bugs modify. */
interface LogState {
  cap: number;
  lift: number;
  floor: Id | undefined;
  entries: Entries;
}

interface Contribution {
  keep: number;
  drops: readonly unknown[];
  readonly sums: Map<number, { readonly dot: number; readonly n: number }>;
}

interface WindowState {
  readonly contributions: Map<number, Contribution>;
}

/** The objects of both sides, if both have one. */
function both<State>({
  slots,
  head,
  otherSlots,
  otherHead,
}: Merging): readonly [mine: State, theirs: State] | undefined {
  const [mine, theirs] = [cellObject<State>(slots, head), cellObject<State>(otherSlots, otherHead)];
  return mine === undefined || theirs === undefined ? undefined : [mine, theirs];
}

/** Entries without duplicates, in the order of the log. */
function inOrder(entries: readonly Entry[], slots: Slots): Entries {
  const once = entries.filter((entry, i) => !has(entries.slice(0, i), entry));
  return Entries.of(once.sort((a, b) => compareIds(slots, a, b)));
}

function has(entries: readonly Entry[], { actor, n }: Entry): boolean {
  return entries.some((entry) => entry.actor === actor && entry.n === n);
}

/** Keeps the larger of two settings. */
function largest<State extends object>(subject: Subject<unknown>, setting: keyof State): Subject<unknown> {
  return merging(subject, (sides) => {
    const settings = (both<State>(sides) ?? []).map((state) => state[setting] as number);
    return (merged) => {
      const state = cellObject<State>(sides.slots, merged);
      if (state !== undefined && settings.length > 0) Object.assign(state, { [setting]: Math.max(...settings) });
      return merged;
    };
  });
}

export const OBJECT_MUTANTS: Readonly<Record<string, Mutant>> = {
  'log: truncation removes entries': {
    bug: 'an entry that the other side has truncated counts as removed',
    subject: merging(log, (sides) => {
      const { slots, localContext, otherContext } = sides;
      const states = both<LogState>(sides);
      const [mine, theirs] = states === undefined ? [[], []] : states.map(({ entries }) => entries.all());
      const seenByMe = localContext.clone();
      return (merged) => {
        const state = cellObject<LogState>(slots, merged);
        if (state === undefined || states === undefined) return merged;
        const kept = state.entries.all().filter((entry) => {
          const removedThere = !has(theirs as Entry[], entry) && entry.n <= otherContext.get(entry.actor);
          const removedHere = !has(mine as Entry[], entry) && entry.n <= seenByMe.get(entry.actor);
          return !removedThere && !removedHere;
        });
        state.entries = Entries.of(kept);
        return merged;
      };
    }),
  },
  'log: clears one actor': {
    bug: 'a clear removes only the entries of the actor that cleared the log',
    subject: merging(log, (sides) => {
      const all = (both<LogState>(sides) ?? []).flatMap(({ entries }) => entries.all());
      return (merged) => {
        const state = cellObject<LogState>(sides.slots, merged);
        if (state?.floor === undefined) return merged;
        const { actor } = state.floor;
        state.entries = inOrder([...state.entries.all(), ...all.filter((entry) => entry.actor !== actor)], sides.slots);
        return merged;
      };
    }),
  },
  'log: the largest cap': {
    bug: 'of two caps, a merge keeps the larger one, although the other side has already dropped entries',
    subject: largest<LogState>(log, 'cap'),
  },
  'log: the smallest lift': {
    bug: 'of two lifts, a merge keeps the smaller one, so replicas place new entries differently',
    subject: merging(log, (sides) => {
      const lifts = (both<LogState>(sides) ?? []).map(({ lift }) => lift);
      return (merged) => {
        const state = cellObject<LogState>(sides.slots, merged);
        if (state !== undefined && lifts.length > 0) state.lift = Math.min(...lifts);
        return merged;
      };
    }),
  },
  'log: ignores clears': {
    bug: 'a merge does not adopt the floor of the other side',
    subject: merging(log, (sides) => {
      const states = both<LogState>(sides);
      const mine = states?.[0].floor;
      const all = (states ?? []).flatMap(({ entries }) => entries.all());
      return (merged) => {
        const state = cellObject<LogState>(sides.slots, merged);
        if (state === undefined || states === undefined || state.floor === mine) return merged;
        state.floor = mine;
        state.entries = inOrder(all, sides.slots);
        return merged;
      };
    }),
  },
  'log: forwards nothing': {
    bug: 'a merge never reports that the log has changed, so it is not forwarded',
    subject: merging(log, ({ slots }) => (merged) => {
      slots.hasNewDots = false;
      return merged;
    }),
  },
  'log: encoded by arrival': {
    bug: 'the encoding lists entries in the order of arrival, which the receiver refuses',
    subject: writing(log, ({ slots, head }) => {
      const state = cellObject<LogState>(slots, head);
      if (state !== undefined) state.entries = Entries.of(state.entries.all().sort((a, b) => a.arrival - b.arrival));
    }),
  },
  'log: shared copies': {
    bug: 'a copy shares its entries with the original, so a transaction that throws leaves changes',
    subject: broken(log, () => ({ clone: objectInCell((state) => state).clone })),
  },
  'window: additive merge': {
    bug: 'a merge adds the sums of a bucket instead of taking the later one',
    subject: merging(window, (sides) => {
      const twice: [actor: number, start: number, n: number][] = [];
      const [mine, theirs] = both<WindowState>(sides) ?? [];
      for (const [actor, { sums }] of theirs?.contributions ?? []) {
        for (const [start, { n }] of sums) {
          const ownSum = mine?.contributions.get(actor)?.sums.get(start);
          if (ownSum !== undefined) twice.push([actor, start, n + ownSum.n]);
        }
      }
      return (merged) => {
        const contributions = cellObject<WindowState>(sides.slots, merged)?.contributions;
        for (const [actor, start, n] of twice) {
          const sums = contributions?.get(actor)?.sums;
          const sum = sums?.get(start);
          if (sum !== undefined) sums?.set(start, { ...sum, n });
        }
        return merged;
      };
    }),
  },
  'window: ignores removals': {
    bug: 'a merge does not adopt which buckets the other side has cleared or expired',
    subject: merging(window, (sides) => {
      const before = new Map(
        [...(both<WindowState>(sides)?.[0].contributions ?? [])].map(([actor, { drops }]) => [actor, drops]),
      );
      return (merged) => {
        const contributions = cellObject<WindowState>(sides.slots, merged)?.contributions ?? [];
        for (const [actor, contribution] of contributions) contribution.drops = before.get(actor) ?? [];
        return merged;
      };
    }),
  },
  'window: expiry by time alone': {
    bug: 'an expiry removes all adds before a time, including those that its node had not seen',
    subject: writing(window, ({ slots, head, top }) => {
      for (const [actor, part] of cellObject<WindowState>(slots, head)?.contributions ?? [])
        part.drops = (part.drops as { readonly below: number }[]).map(({ below }) => ({ below, dot: top.get(actor) }));
    }),
  },
  'window: the longest retention': {
    bug: 'of two retentions of an actor, a merge keeps the longer one instead of the later one',
    subject: merging(window, (sides) => {
      const sidesOf = (actor: number): number[] =>
        (both<WindowState>(sides) ?? []).map(({ contributions }) => contributions.get(actor)?.keep ?? 0);
      const actors = [...(both<WindowState>(sides)?.[0].contributions.keys() ?? [])];
      const longest = new Map(actors.map((actor) => [actor, Math.max(...sidesOf(actor))]));
      return (merged) => {
        for (const [actor, part] of cellObject<WindowState>(sides.slots, merged)?.contributions ?? [])
          part.keep = longest.get(actor) ?? part.keep;
        return merged;
      };
    }),
  },
};
