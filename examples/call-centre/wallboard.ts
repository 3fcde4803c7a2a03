/** A manager's figures, all from one document per call: as a table of totals, as a board, and by a plain calculation. */
import type { Database, TotalsRow, TotalsTable } from 'merganser/client';
import type { CallRecord } from './record.js';

export const RECORDS = 'finished';
/** The callers who have hung up, and wait to be called back. */
export const CALLBACKS = 'callbacks';
const TARGET_SECONDS = 20;

const VALUES = {
  level: { share: { outcome: 'AGENT', wait: { lte: TARGET_SECONDS } } },
  abandoned: { share: { outcome: 'HANG' } },
  average: { avg: 'wait' },
  slow: { p90: 'wait' },
  longest: { max: 'wait' },
  callers: { distinct: 'caller' },
};

type Name = 'level' | 'abandoned' | 'average' | 'slow' | 'longest' | 'callers';
export type Wallboard = TotalsTable<Name>;

/** The relative errors that docs/build/totals.md allows. */
const TOLERANCES: Partial<Record<Name, number>> = { slow: 0.02, callers: 0.03 };

/** The console shows this document on its first page, if it is stored under `boards/overview`. */
export const BOARD: object = {
  title: 'Service',
  totals: { recent: { collection: RECORDS, time: 'at', span: '2m', by: ['queue'], values: VALUES } },
  tiles: [
    {
      label: 'Oldest wait for a callback',
      total: { collection: CALLBACKS, values: { first: { min: 'at' } } },
      unit: 'since',
      warn: { above: 30 },
      alert: { above: 45 },
    },
    { label: 'Service level', value: 'level', unit: 'percent', warn: { below: 80 }, alert: { below: 50 } },
    { label: 'Abandoned', value: 'abandoned', unit: 'percent', warn: { above: 10 }, alert: { above: 25 } },
    { label: 'Average wait', value: 'average', unit: 'seconds', warn: { above: 60 } },
    { label: 'Wait, p90', value: 'slow', unit: 'seconds', warn: { above: 180 } },
    { label: 'Longest wait', value: 'longest', unit: 'seconds' },
    { label: 'Callers', value: 'callers' },
    { label: 'By queue', show: 'rows' },
  ].map((tile) => ({ total: 'recent', ...tile })),
};

export function storeCall(db: Database, id: string, call: CallRecord, at: number): Promise<void> {
  const { type: queue, outcome, queueSeconds: wait, customer: caller = null } = call;
  return db.collection(RECORDS).set(id, { at, queue, outcome, wait, caller });
}

export function readWallboard(db: Database): Promise<Wallboard> {
  return db
    .collection(RECORDS)
    .totals({}, { by: ['queue'], values: VALUES })
    .value();
}

export function wallboardOf(calls: readonly CallRecord[]): Wallboard {
  const queues = [...new Set(calls.map(({ type }) => type))].sort();
  return {
    ...figuresOf(calls),
    rows: queues.map((queue) => ({ key: [queue], ...figuresOf(calls.filter(({ type }) => type === queue)) })),
  };
}

function figuresOf(calls: readonly CallRecord[]): Omit<TotalsRow<Name>, 'key'> {
  const count = calls.length;
  const mean = (of: (call: CallRecord) => number | boolean): number | null =>
    count === 0 ? null : calls.reduce((sum, call) => sum + Number(of(call)), 0) / count;
  const waits = calls.map(({ queueSeconds }) => queueSeconds).sort((a, b) => a - b);
  const values = {
    level: mean(({ outcome, queueSeconds }) => outcome === 'AGENT' && queueSeconds <= TARGET_SECONDS),
    abandoned: mean(({ outcome }) => outcome === 'HANG'),
    average: mean(({ queueSeconds }) => queueSeconds),
    slow: waits[Math.ceil((9 * count) / 10) - 1] ?? null,
    longest: waits.at(-1) ?? null,
    callers: new Set(calls.flatMap(({ customer }) => customer ?? [])).size || null,
  };
  return { count, values };
}

/** Returns one line for each figure that is off by more than its tolerance. */
export function wrongFigures(shown: Wallboard, exact: Wallboard): string[] {
  const rows = [shown, ...shown.rows];
  return [{ ...exact, key: ['all queues'] }, ...exact.rows].flatMap(({ key, count, values }, i) => {
    const row = rows[i];
    if (row?.count !== count) return [`${key.join()} had ${row?.count} calls, against ${count}`];
    return (Object.keys(values) as Name[])
      .filter(
        (name) =>
          Math.abs(Number(row.values[name]) - Number(values[name])) > (TOLERANCES[name] ?? 0) * Number(values[name]),
      )
      .map((name) => `${name} of ${key.join()} is ${row.values[name]}, against ${values[name]}`);
  });
}
