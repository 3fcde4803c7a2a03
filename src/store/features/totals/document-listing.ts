/**
 * Lists the documents that may count in a total, in the order of their cells. An index serves the conditions, the
 * period, or both. Cost: four bytes for each document that an index lists, and nothing without one.
 */
import type { Field } from '../collections/field.js';
import { choosePlan } from '../collections/query-plan.js';
import type { Searched } from '../collections/search.js';
import type { Range } from '../collections/value-index.js';
import { CONSTANT, NUMBER, STRING, UNORDERED } from '../collections/value-order.js';
import type { CellSet } from '../../replica/indexes/cell-set.js';
import { outsideInUtc, possibleTimes } from './fields/possible-times.js';
import { PAGE } from './key-listing.js';
import type { Listing, Reach } from './terms.js';
import type { TotalFilter } from './total-filter.js';

/** An index is read without a pause, so the collection is scanned if it lists more. */
const MAX_LISTED = 250_000;
/** Includes the documents that are ruled out at once. */
const MAX_VISITED = 1_000_000;
/** Documents with these values must be counted as skipped. */
const NO_TIMES = [CONSTANT, UNORDERED].map((kind) => ({ kind }) as Range);

export function documentListing(
  { indexes, documents }: Searched,
  filters: readonly TotalFilter[],
  valueOf: (document: number, field: Field) => unknown,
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
  const served: TotalFilter | undefined =
    period !== undefined && range === anyTime
      ? {
          field: period.field,
          candidates: [...NO_TIMES, ...possibleTimes(period.reach.from, period.reach.horizon)],
          excludes: outsideInUtc(period.reach.from, period.reach.horizon),
        }
      : filters.find((filter) => filter.range === range);
  const ranges = served?.candidates ?? [range];
  const found: number[] = [];
  let visited = 0;
  const add = (document: number): boolean => found.push(document) <= MAX_LISTED;
  const addText = (document: number): boolean =>
    ++visited <= MAX_VISITED && (served?.excludes?.(valueOf(document, served.field)) === true || add(document));
  const isWhole = lookups.every((lookup) =>
    ranges.every((one) => index.visit(lookup, one, false, one?.kind === STRING ? addText : add)),
  );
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
