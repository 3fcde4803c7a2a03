/** Records calls as the program of docs/start/wallboard.md does, and checks that a node has all of them. */
import { deepStrictEqual } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { connect, type Database } from '../../src/client/index.js';

const CALLS_IN_FLIGHT = 200;
const PRICE = 0.25;

export async function recordCalls(url: string, calls: number): Promise<void> {
  const db = await connect(url);
  let next = 0;
  const recordNext = async (): Promise<void> => {
    while (next < calls) await record(db, next++);
  };
  try {
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, recordNext));
  } finally {
    await db.close();
  }
}

function record(db: Database, n: number): Promise<unknown> {
  const call = {
    id: randomUUID(),
    at: Date.now(),
    account: `account-${n % 5000}`,
    queue: `queue-${n % 20}`,
    agent: `agent-${n % 1999}`,
    caller: `+1555${1e6 + n}`,
    outcome: 'answered',
    wait: n % 61,
    talk: n % 601,
    price: PRICE,
  };
  const tag = `{${call.queue}}`;
  return db.transaction(
    (tx) => {
      tx.counter(`stats/calls/${tag}`).increment();
      tx.window(`stats/revenue/${tag}`, { scale: 2 }).add(call.price, { at: call.at });
      tx.log(`stats/latest/${tag}`, { cap: 5 }).append(call);
      tx.collection('calls').set(tag + call.id, call, { ttl: '2d' });
    },
    { id: call.id },
  );
}

export async function expectCalls(url: string, calls: number): Promise<void> {
  const db = await connect(url);
  try {
    const { sum: counted } = await db.totals('stats/calls/').value();
    const { sum: revenue } = await db.totals('stats/revenue/').value();
    const { count, sum } = await db.collection('calls').totals({}, { sum: 'price' }).value();
    deepStrictEqual(
      { counted, revenue, count, sum },
      { counted: calls, revenue: calls * PRICE, count: calls, sum: calls * PRICE },
    );
  } finally {
    await db.close();
  }
}
