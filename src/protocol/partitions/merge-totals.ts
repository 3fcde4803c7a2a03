/** Merges the totals of several partitions. */
import { parseFixed } from '../../base/fixed-point.js';
import { AmountSum } from '../../store/features/totals/figures/amounts.js';
import { GroupSums } from '../../store/features/totals/group-sums.js';
import { type Findings, Notes } from '../../store/features/totals/notes.js';
import { type PartialGroup, topOf } from '../../store/features/totals/ranking.js';
import type { CheckedFigure } from '../../store/features/totals/shape.js';
import { type PartialRow, Table } from '../../store/features/totals/table.js';
import {
  omittedGroups,
  type PartialExtras,
  type PartialTotals,
  type TotalsResult,
} from '../../store/features/totals/tally.js';
import {
  DEFAULT_TOP,
  type Totals,
  type TotalsExtras,
  type TotalsTable,
} from '../../store/features/totals/totals-request.js';
import { ChangedItems } from './changed-items.js';

type Merge<Result> = (parts: readonly PartialTotals[]) => Result;

/** The rows of a part follow its head. */
const FIRST_ROW = 1;

/**
 * Returns a function for successive answers. Its errors: those of `Notes.summary`; VALUE_TOO_LARGE.
 * @param isLive whether many answers follow. Only their changed rows are merged then, which takes more memory
 */
export function totalsMerger(top?: number, isLive = false): Merge<TotalsResult> {
  const [mergeRankings, mergeTables] = [rankingMerger(top), tableMerger(isLive)];
  return (parts) => {
    const result = typeof parts[0]?.[0][1] === 'string' ? mergeRankings(parts) : mergeTables(parts);
    const extras = parts.map(([head]) => head[2]);
    const notes = new Notes();
    notes.findings = mergeFindings(extras.map((one) => one.findings));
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

function tableMerger(isLive: boolean): Merge<TotalsTable> {
  let merged: { readonly table: Table; readonly changes: ChangedItems<PartialRow> } | undefined;
  return (parts) => {
    const { table, changes } = merged ?? {
      table: new Table(parts[0]?.[0][1] as CheckedFigure[], isLive),
      changes: new ChangedItems<PartialRow>(FIRST_ROW),
    };
    // After an error, the next merge begins anew.
    merged = undefined;
    const { added, removed } = changes.next(parts);
    table.merge(added, removed);
    if (isLive) merged = { table, changes };
    return table.result();
  };
}

function rankingMerger(top: number | undefined): Merge<Totals> {
  const groups = new GroupSums();
  const changes = new ChangedItems<PartialGroup>(FIRST_ROW);
  const add = ([key, sum]: PartialGroup, sign: number): void =>
    groups.change(groups.open(key), BigInt(sign) * (parseFixed(sum) as bigint), sign);
  return (parts) => {
    const { added, removed } = changes.next(parts);
    for (const row of added) add(row, 1);
    for (const row of removed) add(row, -1);
    let count = 0;
    const sum = new AmountSum();
    for (const [head] of parts) {
      count += head[0];
      sum.addText(head[1] as string);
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
