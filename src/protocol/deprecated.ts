/** The parts of `merganser/types` that also accept the names of the first release. */
import { withMembers, withPresentNames } from '../base/deprecated.js';
import type { Crdt } from '../crdt/crdt.js';
import * as present from '../crdt/merge/observed-remove.js';

/** The former shape of `EntryStorage`. */
export interface Holding {
  /** @deprecated Use `copy`. */
  readonly take: present.EntryStorage['copy'];
  /** @deprecated Use `release`. */
  readonly drop: present.EntryStorage['release'];
}

const CRDT_NAMES = {
  fields: 'hasChildren',
  holds: 'childTypes',
  live: 'isLive',
  ghost: 'isGhost',
  viewed: 'dependsOnLiveness',
  tended: 'isRebalanced',
};
const CONTENTS = { 'in slots': 'object per slot', 'in the cell': 'object per cell', pairs: 'pair per BASE' } as const;

export function presentCrdt(given: Crdt & { readonly objects?: keyof typeof CONTENTS }): Crdt {
  const crdt = withPresentNames<Crdt>(given, CRDT_NAMES);
  return given.objects === undefined ? crdt : withMembers(crdt, { content: CONTENTS[given.objects] });
}

function withBothNames(storage: present.EntryStorage): present.EntryStorage & Holding {
  return { ...storage, take: storage.copy.bind(storage), drop: storage.release.bind(storage) };
}

/** For types whose live value is a plain number. */
export const NUMBERS: present.EntryStorage & Holding = withBothNames(present.NUMBERS);
/** For types whose live value refers to an immutable object. */
export const OBJECTS: present.EntryStorage & Holding = withBothNames(present.OBJECTS);

type OrHolding<A> = { [I in keyof A]: A[I] extends present.EntryStorage ? A[I] | Holding : A[I] };
type AcceptingHolding<F> = F extends (...given: infer A) => infer R ? (...given: OrHolding<A>) => R : never;

function storageOf(given: present.EntryStorage | Holding): present.EntryStorage {
  return 'copy' in given ? given : withPresentNames(given, { take: 'copy', drop: 'release' });
}

/** Replaces all entries that the writer has seen by `value`; 0 only removes them. Returns the new head. */
export const overwrite: AcceptingHolding<typeof present.overwrite> = (slots, head, actor, dot, value, storage) =>
  present.overwrite(slots, head, actor, dot, value, storageOf(storage));

/** The `merge` of an observed-remove type. */
export const mergeDots: AcceptingHolding<typeof present.mergeDots> = (
  slots,
  head,
  seen,
  from,
  other,
  otherSeen,
  storage,
) => present.mergeDots(slots, head, seen, from, other, otherSeen, storageOf(storage));

/** Removes the entries that the other side has seen and no longer has. */
export const forgetDots: AcceptingHolding<typeof present.forgetDots> = (slots, head, otherSeen, storage, ...other) =>
  present.forgetDots(slots, head, otherSeen, storageOf(storage), ...other);
