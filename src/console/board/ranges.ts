/** Chooses the range in which a window is plotted. A window does not store the width of its buckets, but they show it. */
import type { Series } from '../../store/handles/window.js';

export interface Range {
  readonly name: string;
  readonly span: number;
  readonly step: number;
}

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
const LAST_HOUR: Range = { name: '1 hour, by the minute', span: HOUR, step: MINUTE };

export const RANGES: readonly Range[] = [
  { name: '1 minute, by the second', span: MINUTE, step: 1000 },
  { name: '10 minutes, by 10 seconds', span: 10 * MINUTE, step: 10_000 },
  LAST_HOUR,
  { name: '12 hours, by 15 minutes', span: 12 * HOUR, step: 15 * MINUTE },
  { name: '2 days, by the hour', span: 2 * DAY, step: HOUR },
  { name: '60 days, by the day', span: 60 * DAY, step: DAY },
];

/** The finest range with a sum that begins between two steps of the next one. */
export async function fittingRange(recent: (span: number, step: number) => Promise<Series>): Promise<Range> {
  for (const [i, range] of RANGES.entries()) {
    const { from, step, sums } = await recent(range.span, range.step).catch(() => ({ from: 0, step: 1, sums: [] }));
    const coarser = RANGES[i + 1]?.step ?? Infinity;
    if (sums.some((sum, at) => sum !== 0 && (from + at * step) % coarser !== 0)) return range;
  }
  return LAST_HOUR;
}
