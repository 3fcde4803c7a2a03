/** The document of each call, and the model of the tables that a wallboard derives from them. */
import { MIDNIGHT } from '../../environment/event-loop.js';

export const COLLECTION = 'calls';
/** The only update of a document. It moves the call to another row. */
export const ESCALATION = { queue: 'escalated', wait: 40 };

export interface CallDocument {
  readonly at: number;
  readonly caller: string;
  readonly queue: string;
  readonly wait: number;
  readonly price: number;
}

const TODAY = {
  time: 'at',
  today: 'UTC',
  by: ['queue'],
  values: {
    level: { share: { wait: { lte: 20 } } },
    revenue: { sum: 'price' },
    longest: { max: 'wait' },
    median: { p50: 'wait' },
    waits: { distinct: 'wait' },
  },
} as const;

export const TABLES = { today: TODAY, yesterday: { ...TODAY, ago: '1d' } } as const;
export const DEAREST = { by: 'caller', sum: 'price', top: 3 } as const;

export interface Term {
  readonly key: string;
  readonly value: number;
}

export function topOf(terms: readonly Term[], length: number): Term[] {
  return terms.toSorted((a, b) => b.value - a.value || (a.key < b.key ? -1 : 1)).slice(0, length);
}

export function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, n) => sum + n, 0);
}

/** The values of `TABLES` and `DEAREST` after midnight. */
export function totalsOf(documents: readonly CallDocument[]): object {
  const terms = documents.map(({ caller, price }) => ({ key: caller, value: price }));
  return {
    today: tableOf(documents.filter(({ at }) => at >= MIDNIGHT)),
    yesterday: tableOf(documents.filter(({ at }) => at < MIDNIGHT)),
    dearest: { count: documents.length, sum: revenueOf(documents), top: topOf(terms, DEAREST.top) },
  };
}

function tableOf(documents: readonly CallDocument[]): object {
  const queues = [...new Set(documents.map(({ queue }) => queue))].sort();
  const rows = queues.map((key) => ({ key: [key], ...rowOf(documents.filter(({ queue }) => queue === key)) }));
  return { ...rowOf(documents), rows };
}

function rowOf(documents: readonly CallDocument[]): object {
  const waits = documents.map(({ wait }) => wait).sort((a, b) => a - b);
  const count = waits.length;
  const values = {
    level: count === 0 ? null : waits.filter((wait) => wait <= 20).length / count,
    revenue: count === 0 ? null : revenueOf(documents),
    longest: waits.at(-1) ?? null,
    median: waits[Math.ceil(count / 2) - 1] ?? null,
    waits: new Set(waits).size || null,
  };
  return { count, values };
}

function revenueOf(documents: readonly CallDocument[]): number {
  return sumOf(documents.map(({ price }) => Math.round(100 * price))) / 100;
}
