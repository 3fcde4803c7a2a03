/** Refuses the periods for which the buckets of a window would give a wrong sum. Errors: BAD_ARGUMENT. */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { formatDuration } from '../../../base/units.js';

export function checkMidnight(key: string, widths: readonly number[], timeZone: string, midnight: number): void {
  const width = widths.find((ms) => midnight % ms !== 0);
  if (width === undefined) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `days in ${timeZone} start within a bucket of ${width} ms; use buckets of 15 minutes or less for ${describeValue(key)}`,
  );
}

export function checkSpanFits(key: string, widths: readonly number[], span: number): void {
  const width = widths.find((ms) => span > 0 && span < ms);
  if (width === undefined) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(key)} has buckets of ${formatDuration(width)}, so it cannot tell the last ${formatDuration(span)}; ask for a span of ${width} ms or more, or write narrower buckets`,
  );
}
