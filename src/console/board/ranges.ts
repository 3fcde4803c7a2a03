/** Chooses the one period in which a board shows all its windows, so that their sums can be compared. */
import { DEFAULT_BUCKET_MS, DEFAULT_KEEP_MS } from '../../base/limits.js';
import { formatDuration } from '../../base/units.js';
import type { KeySettings } from '../../client/index.js';

export interface Range {
  readonly name: string;
  readonly span: number;
  readonly step: number;
}

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const LAST_HOUR: Range = { name: '1 hour, by the minute', span: HOUR, step: MINUTE };

const RANGES: readonly Range[] = [
  { name: '1 minute, by the second', span: MINUTE, step: 1000 },
  { name: '10 minutes, by 10 seconds', span: 10 * MINUTE, step: 10_000 },
  LAST_HOUR,
  { name: '12 hours, by 15 minutes', span: 12 * HOUR, step: 15 * MINUTE },
  { name: '24 hours, by the hour', span: DAY, step: HOUR },
  { name: '7 days, by the day (UTC)', span: 7 * DAY, step: DAY },
  { name: '60 days, by the day (UTC)', span: 60 * DAY, step: DAY },
];

/** Why a window cannot tell its sum in a range; undefined if it can. */
export function misfitOf(
  { bucket = DEFAULT_BUCKET_MS, keep = DEFAULT_KEEP_MS }: KeySettings,
  { span, step }: Range,
): string | undefined {
  if (step % bucket !== 0) return `Its buckets of ${formatDuration(bucket)} do not fit this period.`;
  return keep < span ? `It keeps only ${formatDuration(keep)}.` : undefined;
}

/** The ranges to offer, and the wanted one, or else the shortest that fits the most windows. */
export function chooseRange(windows: readonly KeySettings[], wanted?: string): { ranges: Range[]; range: Range } {
  const ranges = [...RANGES];
  const fitting = (range: Range): number => windows.filter((window) => misfitOf(window, range) === undefined).length;
  // Unusual settings need ranges of their own: for all windows together, and for single ones.
  for (const some of [windows, ...windows.map((window) => [window])]) {
    if (ranges.some((range) => some.every((window) => misfitOf(window, range) === undefined))) continue;
    const step = Math.max(...some.map(({ bucket = DEFAULT_BUCKET_MS }) => bucket));
    const span = step * Math.min(60, ...some.map(({ keep = DEFAULT_KEEP_MS }) => Math.floor(keep / step)));
    if (span > 0) ranges.push({ name: `${formatDuration(span)}, by ${formatDuration(step)}`, span, step });
  }
  const best = windows.length === 0 ? LAST_HOUR : ranges.reduce((a, b) => (fitting(b) > fitting(a) ? b : a));
  return { ranges, range: ranges.find(({ name }) => name === wanted) ?? best };
}
