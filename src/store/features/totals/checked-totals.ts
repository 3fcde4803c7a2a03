/** Checks the arguments of a total, and chooses its source and its tally. */
import { checkWhole } from '../../../base/argument.js';
import type { Span } from '../../../base/calendar.js';
import { MAX_TOTAL_TOP } from '../../../base/limits.js';
import type { Access } from '../../writes/access.js';
import { DocumentTerms } from './document-terms.js';
import { KeyTerms } from './key-terms.js';
import { Ranking } from './ranking.js';
import { Table } from './table.js';
import { type PartialTotals, Tally, type TotalsResult } from './tally.js';
import type { TermSource } from './terms.js';
import { DEFAULT_TOP, type TotalsRequest } from './totals-request.js';

export type Answer = TotalsResult | PartialTotals;

export interface CheckedTotals {
  /** Equal for the totals that can share a view. */
  readonly id: string;
  readonly source: TermSource;
  /** @param isLive whether terms may be removed */
  newTally(isLive: boolean): Tally;
  answerOf(tally: Tally, period: Span | undefined): Answer;
}

/** Errors: BAD_ARGUMENT, BAD_KEY. */
export function checkTotals(
  access: Access,
  { prefix = '', name, query = {}, options, partial }: TotalsRequest,
): CheckedTotals {
  const source =
    name === undefined ? new KeyTerms(access, prefix, options) : new DocumentTerms(access, name, query, options);
  const { top = DEFAULT_TOP, ...others } = options;
  checkWhole('top', top, 0, MAX_TOTAL_TOP);
  const { by, figures } = source.shape;
  const named = Object.entries(others).filter(([, value]) => value !== undefined);
  return {
    // JSON would write both infinities as null.
    id: JSON.stringify([source.prefix, name, query, named.sort(([a], [b]) => (a < b ? -1 : 1))], (_, value: unknown) =>
      typeof value === 'number' && !Number.isFinite(value) ? { infinite: value > 0 } : value,
    ),
    source,
    newTally: (isLive) =>
      new Tally(
        figures ? new Table(figures, isLive) : new Ranking(by.length > 0, isLive ? undefined : top),
        source.period?.step,
      ),
    answerOf: (tally, period) => (partial === true ? tally.partial(top, period) : tally.result(options.top, period)),
  };
}
