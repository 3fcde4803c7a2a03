/** Reads the complete content of one region, including the names of its keys, from that region only. */
import { connect } from 'merganser/client';
import type { Database } from 'merganser/client';
import type { Board } from './board.js';
import { isoHour } from './board.js';
import type { AgentState } from './centre.js';
import { CAPPED, HOURLY, KEYS, TRUNK } from './centre.js';
import { BUSIEST, type Estimates, SHARES } from './estimates.js';
import { dayOf } from './events.js';
import type { View } from './truth.js';
import { LAST_CALLS, byText, sorted } from './truth.js';
import { readWallboard, type Wallboard } from './wallboard.js';

const DAY_MS = 86_400_000;
/** The limit of a total, and more than the hours of a year. */
const MAX_NAMES = 10_000;

export interface Reading {
  readonly view: View;
  readonly board: Board;
  readonly estimates: Estimates;
  readonly wallboard: Wallboard;
}

/** Opens a connection, reads everything and closes it. */
export async function readRegion(url: string): Promise<Reading> {
  const db = await connect(url, { timeout: Infinity });
  try {
    return {
      view: await readView(db),
      board: await readBoard(db),
      estimates: await readEstimates(db),
      wallboard: await readWallboard(db),
    };
  } finally {
    await db.close();
  }
}

async function readView(db: Database): Promise<View> {
  const agents = await db.set(KEYS.agents).values();
  const last = await db.log<string>(KEYS.lastCalls, CAPPED).last(LAST_CALLS);
  return {
    calls: await db.counter(KEYS.calls).value(),
    queued: await sumUnder(db, KEYS.queued),
    wait_seconds: await sumUnder(db, KEYS.waitSeconds),
    talk_seconds: await sumUnder(db, KEYS.talkSeconds),
    customers: await db.set(KEYS.customers).size(),
    region: await countersUnder(db, KEYS.region),
    type: await countersUnder(db, KEYS.type),
    outcome: await countersUnder(db, KEYS.outcome),
    day: await countersUnder(db, KEYS.day),
    hour: await countersUnder(db, KEYS.hour),
    agent_calls: await countersNamed(db, KEYS.agentCalls, agents),
    agent_talk_seconds: await countersNamed(db, KEYS.agentTalkSeconds, agents),
    // Calls of the same second are sorted by their text, as in truth.ts.
    last_100_calls: last.map(({ value }) => value).sort(byText),
  };
}

async function readBoard(db: Database): Promise<Board> {
  const agents = await db.set(KEYS.agents).values();
  const customers = await db.set(KEYS.customers).values();
  const states = await Promise.all(agents.map((name) => db.register<AgentState>(KEYS.agentState + name).get()));
  const lastCalls = await Promise.all(customers.map((id) => db.register<string>(KEYS.customerLastCall + id).get()));
  return {
    calls_in_queue: await db.gauge(KEYS.inQueue).value(),
    agents_busy: await db.gauge(KEYS.agentsBusy).value(),
    circuits_in_use: await db.bounded(KEYS.trunk, TRUNK).value(),
    agents_present: await db.presence(KEYS.present).count(),
    agents_free: states.filter((agent) => agent?.state === 'free').length,
    customers_seen: lastCalls.filter((stamp) => stamp !== undefined).length,
    calls_over_time: await callsByHour(db),
    cents: await countersUnder(db, KEYS.cents),
  };
}

async function readEstimates(db: Database): Promise<Estimates> {
  return {
    waits: (await db.quantiles(KEYS.waits).quantiles(SHARES)) ?? SHARES.map(() => 0),
    customers: await db.unique(KEYS.callers).count(),
    busiest: await db.top(KEYS.talkers).largest(BUSIEST),
  };
}

async function sumUnder(db: Database, prefix: string): Promise<number> {
  return (await db.totals(prefix).value()).sum;
}

/** Adds up the counters of all queues, by the name that follows `prefix`. */
async function countersUnder(db: Database, prefix: string): Promise<Record<string, number>> {
  const { top } = await db.totals(prefix, { by: 1, top: MAX_NAMES }).value();
  return sorted(top.map(({ key, value }) => [key.replace(/^\{(.*)\}$/, '$1'), value] as const));
}

async function countersNamed(db: Database, prefix: string, names: readonly string[]): Promise<Record<string, number>> {
  const values = await countersUnder(db, prefix);
  return sorted(names.map((name) => [name, values[name] ?? 0] as const));
}

/** Reads the non-empty buckets of the window, by hour. The counters per day show which days to read. */
async function callsByHour(db: Database): Promise<Record<string, number>> {
  const days = Object.keys(await countersUnder(db, KEYS.day)).map(dayOf);
  if (days.length === 0) return {};
  const from = Math.min(...days);
  // One more day, because clocks of real switches can count past midnight.
  const bars = await db.window(KEYS.callsOverTime, HOURLY).series(from, Math.max(...days) + 2 * DAY_MS, HOURLY.bucket);
  const named = bars.map((bar, at) => [isoHour(from + at * HOURLY.bucket), bar] as const);
  return sorted(named.filter(([, bar]) => bar !== 0));
}
