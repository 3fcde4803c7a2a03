/**
 * Changes that belong to a write instead of replacing it: increments (register-sums.ts) and edits of bits
 * (register-bits.ts). An actor keeps them in its own slot, with the time of the write.
 */
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { WriteHeader } from './register-codec.js';
import { hasEndedBefore } from './register-expiry.js';
import { hasValue, headerOf, touchOf, untilOf } from './register-writes.js';

/** Whether the changes in `header` apply to the value of `write`. */
export function countsFor(slots: Slots, head: number, header: WriteHeader, write: WriteHeader): boolean {
  if (header.time === write.time) return true;
  const areInitial = header.extension?.initial !== undefined && write.extension?.initial !== undefined;
  return areInitial && header.time < write.time && !hasEndedBefore(slots, head, header, write);
}

/**
 * The header from which the actor's next change of the write in `shown` starts. `source` is the actor's own slot if that
 * counts for the write. Otherwise it is `shown`, and the header is that of a copy without changes.
 */
export function continuation(
  slots: Slots,
  head: number,
  shown: number,
  actor: number,
  dot: number,
): { readonly source: number; readonly header: WriteHeader } {
  const shownHeader = headerOf(slots, shown);
  const own = slots.find(head, actor);
  const counts = own !== NO_SLOT && hasValue(slots, own) && countsFor(slots, head, headerOf(slots, own), shownHeader);
  const { time, until, isCached, isCopy, added, extension } = counts ? headerOf(slots, own) : shownHeader;
  const ownTouch = own === NO_SLOT ? undefined : touchOf(slots, own);
  const keepsTouch = ownTouch !== undefined && (counts || ownTouch.replaces.includes(time));
  const header = {
    time,
    until: keepsTouch ? untilOf(slots, own) : until,
    isCached,
    added: counts ? added : 0,
    isCopy: isCopy || !counts,
    extension: {
      initial: extension?.initial,
      decimal: counts ? extension?.decimal : undefined,
      touch: keepsTouch ? { ...ownTouch, valueDot: dot } : undefined,
      edits: counts ? extension?.edits : undefined,
    },
  };
  return { source: counts ? own : shown, header };
}
