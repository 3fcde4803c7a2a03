/** Refuses the periods for which the buckets of a window would give a wrong sum. Errors: BAD_ARGUMENT. */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { DEFAULT_KEEP_MS } from '../../../base/limits.js';
import { formatDuration } from '../../../base/units.js';
import type { Slots } from '../../../crdt/memory/slots.js';
import { expiredBefore, keepOf } from '../../../crdt/window/window.js';

/** A period that ends this close to the node's time ends now, by the clock of its caller. */
const PRESENT_MS = 5000;

/** Refuses a period that begins at or before a bucket that was dropped. */
export function checkKept(slots: Slots, head: number, key: string, from: number, furtherRemedy = ''): void {
  const droppedBefore = expiredBefore(slots, head);
  if (from >= droppedBefore) return;
  const keep = formatDuration(keepOf(slots, head) ?? DEFAULT_KEEP_MS);
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(key)} has a keep of ${keep}, and its amounts before ${droppedBefore} were dropped; begin the period later, or write with a longer keep and raise: true${furtherRemedy}`,
  );
}

/** Refuses a period that is shorter than a bucket, unless it is the present bucket so far. */
export function checkPeriodFits(
  key: string,
  widths: readonly number[],
  from: number,
  to: number,
  clock: { readonly wall: number },
): void {
  // Programs often end a period with its last millisecond.
  const isSoFar = (width: number): boolean =>
    from % width === 0 && (to > clock.wall - PRESENT_MS || to === from + width - 1);
  checkSpanFits(
    key,
    widths.filter((width) => to - from < width && !isSoFar(width)),
    to - from,
  );
}

export function checkMidnight(key: string, widths: readonly number[], timeZone: string, midnight: number): void {
  const width = widths.find((ms) => midnight % ms !== 0);
  if (width === undefined) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `days in ${timeZone} start within a bucket of ${width} ms; use buckets of 15 minutes or less for ${describeValue(key)}`,
  );
}

/** Steps of another width would hold more and fewer buckets in turn. */
export function checkStepFits(key: string, widths: readonly number[], step: number): void {
  const width = widths.find((ms) => step % ms !== 0);
  if (width === undefined) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(key)} has buckets of ${formatDuration(width)}; step must be a multiple of that`,
  );
}

export function checkSpanFits(key: string, widths: readonly number[], span: number): void {
  const width = widths.find((ms) => span > 0 && span < ms);
  if (width === undefined) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(key)} has buckets of ${formatDuration(width)}, so it cannot tell the sum of ${formatDuration(span)}; ask for a span and a step of ${width} ms or more, or write narrower buckets`,
  );
}
