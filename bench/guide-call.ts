/** A phone call of the guide (docs/start/wallboard.md), and its writes. */
import { randomInt, randomUUID } from 'node:crypto';
import type { Database, Transaction } from '../src/client/index.js';

export type Call = Record<'id' | 'account' | 'queue' | 'agent' | 'caller' | 'outcome', string> &
  Record<'at' | 'wait' | 'talk' | 'price', number>;

export function aCall(at = Date.now()): Call {
  return {
    id: randomUUID(),
    at,
    account: `account-${randomInt(5000)}`,
    queue: `queue-${randomInt(20)}`,
    agent: `agent-${randomInt(2000)}`,
    caller: `+1555${randomInt(1e6, 1e7)}`,
    outcome: randomInt(10) === 0 ? 'abandoned' : 'answered',
    wait: randomInt(60),
    talk: randomInt(600),
    price: randomInt(300) / 100,
  };
}

export function lifeOf({ agent, outcome, wait, talk, price, ...ring }: Call) {
  return {
    tag: `{${ring.account}}`,
    ring: { ...ring, state: 'ringing' },
    answer: { state: 'up', agent, outcome, wait },
    end: { state: 'ended', talk, price },
  };
}

/** @param suffix ends the keys */
export function addToStats(tx: Transaction, call: Call, suffix: string): void {
  tx.counter(`stats/calls${suffix}`).increment();
  tx.window(`stats/revenue${suffix}`, { scale: 2 }).add(call.price, { at: call.at });
  tx.log(`stats/latest${suffix}`, { cap: 5 }).append(call);
}

/** Writes a call's whole life: it rings, is answered and ends. */
export async function liveCall(db: Database, call: Call, ttl: number): Promise<void> {
  const { tag, ring, answer, end } = lifeOf(call);
  const id = tag + call.id;
  await db.transaction((tx) => tx.collection('calls').set(id, ring, { ttl }), { id: `${call.id}/ring` });
  await db.transaction((tx) => tx.collection('calls').update(id, answer), { id: `${call.id}/answer` });
  await db.transaction(
    (tx) => {
      addToStats(tx, call, `/${tag}`);
      tx.collection('calls').update(id, end);
    },
    { id: call.id },
  );
}
