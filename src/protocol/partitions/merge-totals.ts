/** Merges the totals of several partitions. */
import { parseFixed } from '../../base/fixed-point.js';
import { AmountSum } from '../../store/totals/figures/amounts.js';
import { GroupSums } from '../../store/totals/group-sums.js';
import { type Findings, Notes } from '../../store/totals/notes.js';
import { type PartialGroup, topOf } from '../../store/totals/ranking.js';
import { Table } from '../../store/totals/table.js';
import { omittedGroups, type PartialExtras, type PartialTotals, type TotalsResult } from '../../store/totals/tally.js';
import { DEFAULT_TOP, type Totals, type TotalsExtras } from '../../store/totals/totals-request.js';

type Merge<Result> = (parts: readonly PartialTotals[]) => Result;

/** Returns a function for successive answers. Its errors: those of `Notes.summary`; VALUE_TOO_LARGE. */
export function totalsMerger(top?: number): Merge<TotalsResult> {
  const mergeRankings = rankingMerger(top);
  return (parts) => {
    const result = typeof parts[0]?.[0][1] === 'string' ? mergeRankings(parts) : Table.merge(parts);
    const extras = parts.flatMap(([head]) => head[2] ?? []);
    const notes = new Notes();
    notes.findings = mergeFindings(parts.map(([head]) => head[2]?.findings));
    for (const [text, terms] of extras.flatMap((one) => one.notes)) notes.add(text, terms);
    return { ...result, ...mergeSeries(extras), ...notes.summary(result.count) };
  };
}

function mergeFindings(all: readonly (Findings | undefined)[]): Findings | undefined {
  if (!all.every((one) => one !== undefined)) return undefined;
  const absent = all[0]?.absent.filter((name) => all.every((one) => one.absent.includes(name))) ?? [];
  return {
    absent,
    unmet: absent.filter((name) => all.some((one) => one.unmet.includes(name))),
    zoneless: all.flatMap((one) => one.zoneless),
  };
}

/** Skips the parts and rows that have kept their identity. */
function rankingMerger(top: number | undefined): Merge<Totals> {
  const groups = new GroupSums();
  const merged: PartialTotals[] = [];
  const add = (row: unknown, sign: number): void => {
    const [key, sum] = row as PartialGroup;
    groups.change(groups.open(key), BigInt(sign) * (parseFixed(sum) as bigint), sign);
  };
  return (parts) => {
    let count = 0;
    const sum = new AmountSum();
    for (const [i, part] of parts.entries()) {
      count += part[0][0];
      sum.addText(part[0][1] as string);
      if (merged[i] === part) continue;
      const gone = new Set(merged[i]?.slice(1));
      for (const row of part.slice(1)) if (!gone.delete(row)) add(row, 1);
      for (const row of gone) add(row, -1);
      merged[i] = part;
    }
    const size = parts.some(([head]) => head[2]?.hasAllGroups) ? groups.size : undefined;
    return { count, sum: sum.value, top: topOf(groups, top ?? DEFAULT_TOP), ...omittedGroups(size, top) };
  };
}

/** Partitions move their periods one after another, so the latest one counts. */
function mergeSeries(extras: readonly PartialExtras[]): TotalsExtras {
  const all = extras.flatMap(({ series }) => series ?? []).sort((a, b) => b.from - a.from);
  if (all[0] === undefined) return {};
  const { from, step } = all[0];
  const sums = all[0].sums.map((_, i) => {
    const sum = new AmountSum();
    for (const part of all) sum.addText(part.sums[i + (from - part.from) / step] ?? '0');
    return sum.value;
  });
  return { series: { from, step, sums } };
}
