/** The sums of a window in the period of a total. Errors: BAD_ARGUMENT if its buckets cannot tell them. */
import { describeValue } from '../../../base/argument.js';
import type { Span } from '../../../base/calendar.js';
import { MerganserError } from '../../../base/error.js';
import { addExactly, type ExactSum } from '../../../base/exact-sum.js';
import { DEFAULT_BUCKET_MS, DEFAULT_KEEP_MS } from '../../../base/limits.js';
import { formatDuration } from '../../../base/units.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import * as windows from '../../../crdt/window/window.js';
import { checkKept, checkMidnight, checkSpanFits, checkStepFits } from '../../data-types/handles/window-periods.js';
import type { Period } from './period.js';

/** Without a period, old buckets leave a total at this interval, because each move reads all its windows again. */
const AGEING_MS = 60_000;

/** The time by which a total without a period judges the age of buckets. */
export function ageingTime(now: number): number {
  return Math.floor(now / AGEING_MS) * AGEING_MS;
}

/** The earliest start of a bucket that reaches into the last `keep`. An idle window still has older ones. */
export function keptFrom(slots: Slots, head: number, now: number): number {
  const from = ageingTime(now) - (windows.keepOf(slots, head) ?? DEFAULT_KEEP_MS);
  const [widest = DEFAULT_BUCKET_MS] = windows.widthsOf(slots, head, from);
  return from - widest + 1;
}

export function checkWindow(slots: Slots, head: number, key: string, period: Period, { from, to }: Span): void {
  const { timeZone, length, ago, step } = period;
  const keep = windows.keepOf(slots, head) ?? DEFAULT_KEEP_MS;
  if (keep < length + ago)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${describeValue(key)} keeps ${formatDuration(keep)}, but this total needs ${formatDuration(length + ago)}; choose a shorter span, or another prefix`,
    );
  checkKept(slots, head, key, from);
  const widths = windows.widthsOf(slots, head, from);
  if (timeZone === undefined) checkSpanFits(key, widths, length);
  else for (const midnight of ago === 0 ? [from] : [from, to]) checkMidnight(key, widths, timeZone, midnight);
  checkStepFits(key, widths, step ?? 0);
}

/** By the number of the step, without the empty ones. */
export function sumsByStep(slots: Slots, head: number, { from, to }: Span, step: number): Map<number, ExactSum> {
  const sums = new Map<number, ExactSum>();
  windows.forEachSum(slots, head, from, to, (start, n) => {
    const i = Math.floor((start - from) / step);
    sums.set(i, addExactly(sums.get(i) ?? 0, n));
  });
  return sums;
}
