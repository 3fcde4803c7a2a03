/**
 * Changes that belong to a write instead of replacing it: increments (register-sums.ts) and edits of bits
 * (register-bits.ts). An actor keeps them in its own slot, with the time of the write.
 */
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { WriteHeader } from './register-codec.js';
import { carriedExpiry } from './register-carried.js';
import { hasEndedBefore, originOf, writeDotOf } from './register-expiry.js';
import { type Carried, OWN_TIME } from './register-extension.js';
import { hasValue, headerOf, holdsWrite, isTaken, touchOf, untilOf } from './register-writes.js';

/** Whether the changes in `header` apply to the value of `write`. */
export function countsFor(slots: Slots, head: number, header: WriteHeader, write: WriteHeader): boolean {
  if (header.time === write.time) return true;
  const areInitial = header.time < write.time && addsUp(slots, head, header) && addsUp(slots, head, write);
  return areInitial && !hasEndedBefore(slots, head, header, write);
}

/** Whether the write means the same number as concurrent ones of its kind, instead of replacing them. */
export function addsUp(slots: Slots, head: number, write: WriteHeader): boolean {
  return write.extension?.initial !== undefined || isTaken(slots, head, write);
}

/**
 * The header from which the actor's next change of the write in `shown` starts. `source` is the actor's own slot if that
 * counts for the write. Otherwise it is `shown`, and the header is that of a copy without changes. A run
 * without a written number moves on to the shown write, and so gets its expiry.
 * @param mayCarry whether the change carries the expiry of its key; false for a field
 */
export function continuation(
  slots: Slots,
  head: number,
  shown: number,
  actor: number,
  dot: number,
  mayCarry: boolean,
): { readonly source: number; readonly header: WriteHeader } {
  const shownHeader = headerOf(slots, shown);
  const own = slots.find(head, actor);
  const counts = own !== NO_SLOT && hasValue(slots, own) && countsFor(slots, head, headerOf(slots, own), shownHeader);
  const changes = counts ? headerOf(slots, own) : undefined;
  const stays = changes !== undefined && (holdsWrite(changes) || changes.time === shownHeader.time);
  const { time, until, isCopy, extension } = stays ? changes : shownHeader;
  const ownTouch = own === NO_SLOT ? undefined : touchOf(slots, own);
  const keepsTouch = ownTouch !== undefined && (stays || ownTouch.replaces.includes(originOf(shownHeader)));
  const found =
    !stays && (mayCarry || extension?.carried !== undefined) ? carriedExpiry(slots, head, actor, dot) : undefined;
  const header = {
    time,
    until: keepsTouch ? untilOf(slots, own) : (found?.until ?? until),
    isCached: (changes ?? shownHeader).isCached,
    added: changes?.added ?? 0,
    isCopy: isCopy || !stays,
    extension: {
      initial: extension?.initial,
      decimal: changes?.extension?.decimal,
      touch: keepsTouch ? { ...ownTouch, valueDot: dot } : undefined,
      carried: found?.extension.carried ?? extension?.carried ?? (mayCarry ? ofOwnWrite(slots, own) : undefined),
      edits: stays ? extension?.edits : undefined,
      run: changes?.extension?.run,
    },
  };
  return { source: stays ? own : shown, header };
}

function ofOwnWrite(slots: Slots, own: number): Carried {
  return { origin: OWN_TIME, since: OWN_TIME, writeDot: writeDotOf(slots, own) };
}
