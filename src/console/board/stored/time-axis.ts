/** Places the groups of a table by time on an axis. Its times are those of the total's zone, counted as if in UTC. */
import { DAY_MS, offsetAt, type Span } from '../../../base/calendar.js';
import { TIME_UNITS } from '../../../store/features/totals/fields/time-groups.js';
import { Period } from '../../../store/features/totals/period.js';
import type { TotalsOptions } from '../../../store/features/totals/totals-request.js';

export const MAX_BARS = 10_000;

/** The unit of a total that groups by one time, as `hour` for `start:hour`. */
export function timeUnitOf(by: unknown): string | undefined {
  const [first, ...others] = [by].flat();
  const unit = typeof first === 'string' ? /.:([^:]+)$/.exec(first)?.[1] : undefined;
  return others.length === 0 && TIME_UNITS.has(unit ?? '') ? unit : undefined;
}

export function startOfGroup(name: string): number {
  return Date.parse(name + '0000-01-01T00:00Z'.slice(name.length));
}

export function localPeriod(options: TotalsOptions, now: number): Span | undefined {
  const span = Period.of(options, now)?.at(now);
  const local = (at: number): number => at + offsetAt(options.timeZone ?? options.today ?? 'UTC', at);
  return span && { from: local(span.from), to: local(span.to - 1000) + 1000 };
}

/** The starts of all bars from the first time to the last, and the end of the last bar. Undefined if they are too many. */
export function edgesOf(times: readonly number[], unit: string): number[] | undefined {
  if (times.length === 0) return [];
  const [step = DAY_MS] = TIME_UNITS.get(unit) ?? [];
  const floor = (at: number): number => {
    const start = Math.floor(at / step) * step;
    return unit === 'month' ? new Date(start).setUTCDate(1) : start;
  };
  const [edges, last] = [[floor(Math.min(...times))], Math.max(...times)];
  for (let at = edges[0] as number; at <= last;)
    if (edges.push((at = floor(at + (unit === 'month' ? 31 : 1) * step))) > MAX_BARS + 1) return undefined;
  return edges;
}
