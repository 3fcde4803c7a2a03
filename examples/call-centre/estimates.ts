/**
 * The figures that the database estimates: waiting times, the number of distinct customers, and the busiest agents. This
 * module checks them against exact figures from the call records. The errors must be within the limits that the pages
 * of the data types promise.
 */
import type { CallRecord } from './record.js';
import { byText } from './truth.js';

/** Number of agents in the list of the busiest ones. */
export const BUSIEST = 10;
/** Quantiles of the waiting time. */
export const SHARES = [0.5, 0.9, 0.99] as const;
/** Limits from docs/reference/types/quantiles.md and unique.md. */
const WAIT_ERROR = 0.01;
const COUNT_STANDARD_ERROR = 0.008;

export interface Estimates {
  /** The waiting time at each quantile in seconds; 0 if no caller waited. */
  readonly waits: readonly number[];
  readonly customers: number;
  /** The agents with the longest talk time, longest first. */
  readonly busiest: readonly Talker[];
}

export interface Talker {
  readonly item: string;
  /** Upper limit of the talk time in seconds; the lower one is `count − error`. */
  readonly count: number;
  readonly error: number;
}

/** Computes the exact figures from the records. `busiest` contains all agents. */
export function exactOf(calls: Iterable<CallRecord>): Estimates {
  const waits: number[] = [];
  const customers = new Set<string>();
  const talked = new Map<string, number>();
  for (const { queueSeconds, customer, agent, talkSeconds } of calls) {
    if (queueSeconds > 0) waits.push(queueSeconds);
    if (customer !== undefined) customers.add(customer);
    if (agent !== undefined && talkSeconds > 0) talked.set(agent, (talked.get(agent) ?? 0) + talkSeconds);
  }
  waits.sort((one, other) => one - other);
  return {
    waits: SHARES.map((share) => waits[Math.ceil(share * waits.length) - 1] ?? 0),
    customers: customers.size,
    busiest: [...talked]
      .map(([item, count]) => ({ item, count, error: 0 }))
      .sort((one, other) => other.count - one.count || byText(one.item, other.item)),
  };
}

/** Returns one line per estimate whose error is too large. */
export function misestimates(shown: Estimates, exact: Estimates): string[] {
  return [...wrongWaits(shown, exact), ...wrongCustomers(shown, exact), ...wrongTalkers(shown, exact)];
}

function wrongWaits(shown: Estimates, exact: Estimates): string[] {
  return SHARES.flatMap((share, at) => {
    const [is, should] = [shown.waits[at] ?? Number.NaN, exact.waits[at] as number];
    if (Math.abs(is - should) <= WAIT_ERROR * should) return [];
    return [`of those who waited ${100 * share} % did so for up to ${is} s, against ${should} s`];
  });
}

/** Allows four standard errors, which one of sixteen thousand months exceeds. */
function wrongCustomers(shown: Estimates, exact: Estimates): string[] {
  if (Math.abs(shown.customers - exact.customers) <= 4 * COUNT_STANDARD_ERROR * exact.customers) return [];
  return [`${shown.customers} customers are estimated, against ${exact.customers}`];
}

function wrongTalkers(shown: Estimates, exact: Estimates): string[] {
  const talked = new Map(exact.busiest.map(({ item, count }) => [item, count]));
  const wrong = shown.busiest.flatMap(({ item, count, error }) => {
    const seconds = talked.get(item) ?? 0;
    return seconds <= count && seconds >= count - error
      ? []
      : [`${item} talked ${count} s, or up to ${error} s less, against ${seconds} s`];
  });
  const least = shown.busiest.at(-1)?.count ?? 0;
  const names = new Set(shown.busiest.map(({ item }) => item));
  const missing = exact.busiest
    .slice(0, BUSIEST)
    .filter(({ item, count }) => !names.has(item) && (count > least || shown.busiest.length < BUSIEST))
    .map(({ item }) => `${item} is not among the busiest`);
  return [...wrong, ...missing];
}
