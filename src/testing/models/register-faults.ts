/**
 * Known faults of a register's expiry, which are too frequent in simulated worlds to be listed by seed. Each names the
 * single writes that it concerns, and the model (register-expiry.ts) still checks all others.
 * property-tests/store/register-expiry.test.ts fails once a fault no longer occurs.
 */
import { type Event, seenBy, sees } from './event.js';
import { type Excuse, isSet, originsOf } from './register-expiry.js';
import { isChange, type RegisterOp } from './register-value.js';

type RegisterEvent = Event<RegisterOp>;

/** The events of other actors that have the same timestamp. */
function namesakesOf({ actor, op }: RegisterEvent, events: readonly RegisterEvent[]): RegisterEvent[] {
  if (!('time' in op)) return [];
  return events.filter((other) => other.actor !== actor && 'time' in other.op && other.op.time === op.time);
}

/** Whether the actor of a set or touch, or that of its value, has edited the register while it had a concurrent value too. */
function isEditedBesideRival(naming: RegisterEvent, events: readonly RegisterEvent[]): boolean {
  return originsOf(naming, events).some((origin) =>
    events
      .filter(
        (edit) => isChange(edit.op) && [origin, naming].some((one) => one.actor === edit.actor && sees(edit, one)),
      )
      .map((edit) => originsOf(edit, events))
      .some((origins) => origins.length > 1 && origins.includes(origin)),
  );
}

export const REGISTER_FAULTS: Readonly<Record<string, Excuse>> = {
  'a touch takes writes of the same timestamp for one': {
    mayBeLost: (naming, events) => namesakesOf(naming, events).length > 0,
    mayOutlive: (touch, events) =>
      seenBy(touch, events).some((one) => namesakesOf(one, events).some((other) => !sees(touch, other))),
  },
  'a touch takes all registers that increments have created for one': {
    mayOutlive: (touch, events) => originsOf(touch, events).some(({ op }) => op.kind === 'increment'),
  },
  'an edit of one of two concurrent values drops the deadline of the other': {
    mayBeLost: isEditedBesideRival,
  },
  'a touch beside its node’s surviving edit misses a key that edits have created': {
    mayBeLost(touch, events) {
      const origins = originsOf(touch, events);
      const isOwnEditOfOther = (edit: RegisterEvent, creation: RegisterEvent): boolean =>
        isChange(edit.op) &&
        edit.actor === touch.actor &&
        originsOf(edit, events).some((origin) => origin !== creation && origins.includes(origin));
      return origins.some((one) => !isSet(one) && seenBy(touch, events).some((edit) => isOwnEditOfOther(edit, one)));
    },
  },
  'a touch is lost with the earlier increments of its node': {
    mayBeLost(touch, events) {
      const removals = events.filter(
        (one) => ['set', 'delete'].includes(one.op.kind) && !sees(one, touch) && !sees(touch, one),
      );
      const isRemovedIncrement = (one: RegisterEvent): boolean =>
        one.op.kind === 'increment' && one.actor === touch.actor && removals.some((removal) => sees(removal, one));
      return touch.op.kind === 'touch' && events.some(isRemovedIncrement);
    },
  },
};
