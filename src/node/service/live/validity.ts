/** Some reads change with the clock alone, which no watcher reports. */
import { Op } from '../../../protocol/methods.js';
import type { Operation } from '../../../protocol/operands.js';
import { days, type Span } from '../../../base/calendar.js';

/** The remaining time of an expiry changes all the time, and is read again at this interval. */
const COUNTDOWN_MS = 250;

/** The times around `now` in which a valid read gives the same result; undefined if it does not depend on the time. */
export function validityOf({ code, name, value, at }: Operation, now: number): Span | undefined {
  switch (code) {
    case Op.window.today:
      return days(value as string, now, 1)[0];
    case Op.window.days:
      return days(name, now, 1)[0];
    case Op.window.recent:
      return stepAround(now, at as number);
    case Op.map.ttl:
      return stepAround(now, COUNTDOWN_MS);
    default:
      return undefined;
  }
}

function stepAround(now: number, step: number): Span {
  const from = Math.floor(now / step) * step;
  return { from, to: from + step };
}
