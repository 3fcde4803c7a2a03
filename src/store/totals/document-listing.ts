/**
 * Lists the documents that may count in a total, in the order of their cells. An index serves the conditions, the
 * period, or both. Cost: four bytes for each document that an index lists, and nothing without one.
 */
import { DAY_MS, minuteName } from '../../base/calendar.js';
import type { Field } from '../collections/field.js';
import { choosePlan } from '../collections/query-plan.js';
import type { Filter } from '../collections/query.js';
import type { Searched } from '../collections/search.js';
import type { Range } from '../collections/value-index.js';
import { CONSTANT, NUMBER, STRING, UNORDERED } from '../collections/value-order.js';
import type { CellSet } from '../indexes/cell-set.js';
import { EPOCH_RANGES } from './fields/text-times.js';
import { PAGE } from './key-listing.js';
import type { Listing, Reach } from './terms.js';

/** An index is read without a pause, so the collection is scanned if it lists more. */
const MAX_LISTED = 250_000;
/** Dates in ISO 8601 are skipped in this many years around the period. */
const SKIPPED_YEARS = 10;

export function documentListing(
  { indexes, documents }: Searched,
  filters: readonly Filter[],
  period?: { readonly field: Field; readonly reach: Reach },
): Listing {
  const anyTime: Range = { kind: NUMBER };
  const { index, lookups, range } = choosePlan(indexes, {
    filters: period === undefined ? filters : [...filters, { field: period.field, range: anyTime }],
    order: undefined,
    limit: Number.POSITIVE_INFINITY,
    after: undefined,
    mayScan: true,
  });
  if (index === undefined) return ofSet(documents);
  const ranges = period !== undefined && range === anyTime ? possibleTimes(period.reach) : [range];
  const found: number[] = [];
  const add = (document: number): boolean => found.push(document) <= MAX_LISTED;
  const isWhole = lookups.every((lookup) => ranges.every((one) => index.visit(lookup, one, false, add)));
  if (!isWhole) return ofSet(documents);
  const sorted = new Int32Array(found).sort();
  return ofSorted(index.hasList ? sorted.filter((cell, i) => cell !== sorted[i - 1]) : sorted);
}

function ofSorted(cells: Int32Array): Listing {
  let next = 0;
  return {
    nextPage: () => (next < cells.length ? cells.subarray(next, (next += PAGE)) : undefined),
    isAhead: (cell) => cell >= (cells[next] ?? Number.POSITIVE_INFINITY),
  };
}

function ofSet(documents: CellSet): Listing {
  let from = 0;
  return {
    nextPage() {
      if (from === Number.POSITIVE_INFINITY) return undefined;
      const page: number[] = [];
      documents.every((cell) => page.push(cell) < PAGE, from);
      from = (page[PAGE - 1] ?? Number.POSITIVE_INFINITY) + 1;
      return page;
    },
    isAhead: (cell) => cell >= from,
  };
}

/** All values except those that are surely times outside the reach. Unreadable ones must be counted as skipped. */
function possibleTimes({ from, horizon }: Reach): Range[] {
  const numbers = EPOCH_RANGES.map(([low, high, perSecond]) =>
    without(low, high, (from / 1000 - 1) * perSecond, (horizon / 1000 + 1) * perSecond),
  );
  // A text can have any offset.
  const dateAt = (at: number): string => minuteName(Math.max(0, Math.min(at, 1e13))).slice(0, 10);
  const [first, last] = [dateAt(from - DAY_MS), dateAt(horizon + 2 * DAY_MS)];
  const texts = Array.from({ length: 2 * SKIPPED_YEARS }, (_, i) => {
    const year = Number.parseInt(first, 10) - SKIPPED_YEARS + i;
    return without(`${year}-01`, `${year}-13`, first, last);
  });
  const others = [CONSTANT, UNORDERED].map((kind) => ({ kind }) as Range);
  return [...others, ...complement(NUMBER, numbers.flat()), ...complement(STRING, texts.flat())];
}

/** The parts of [low, high) that lie outside [from, to). */
function without<T extends number | string>(low: T, high: T, from: T, to: T): [T, T][] {
  const parts: [T, T][] = [
    [low, from < high ? from : high],
    [to > low ? to : low, high],
  ];
  return parts.filter(([a, b]) => a < b);
}

/** @param gaps ascending and disjoint */
function complement(kind: Range['kind'], gaps: readonly (readonly [number | string, number | string])[]): Range[] {
  return Array.from({ length: gaps.length + 1 }, (_, i) => {
    const [before, after] = [gaps[i - 1], gaps[i]];
    return {
      kind,
      low: before && { value: before[1], isIncluded: true },
      high: after && { value: after[0], isIncluded: false },
    };
  });
}
