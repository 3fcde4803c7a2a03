/**
 * Bounds the work for the README's main write, in counts that do not depend on the machine. A change that lowers a count
 * should lower its bound too. test/release/cost-bounds.test.ts keeps the bounds from rising.
 *
 * They are per phone call: at the node that executes its three transactions, and at its peer. Interpreted code allocates
 * about twice as much as the optimised code of a server. The bounds include the packing of the receipts after ten
 * seconds, which falls into the measurement only on a slow machine.
 */
import { expect, it } from 'vitest';
import type { Database, Transaction } from '../../src/client/index.js';
import type { MerganserNode } from '../../src/node/index.js';
import { aToken, SECRET } from './access/credentials.js';
import BOUNDS from './cost-bounds.json' with { type: 'json' };
import { aCountingNode, type Counts } from './counting-node.js';
import { aClient } from './nodes.js';

const [ACCOUNTS, BATCH, MEASURED] = [20, 200, 600];

/** The transactions of one phone call: it rings, is answered and ends. */
function eventsOf(n: number): ((tx: Transaction) => void)[] {
  const account = `account-${1000 + (n % ACCOUNTS)}`;
  const ring = { id: idOf(n), at: Date.now(), account, queue: `queue-${n % 20}`, caller: `+1555${1e6 + n}` };
  const answer = { agent: `agent-${n % 2000}`, outcome: 'answered', wait: n % 60 };
  const end = { talk: n % 600, price: (n % 300) / 100 };
  const id = `{${account}}${ring.id}`;
  return [
    (tx) => tx.collection('calls').set(id, { ...ring, state: 'ringing' }, { ttl: '2d' }),
    (tx) => tx.collection('calls').update(id, { state: 'up', ...answer }),
    (tx) => {
      tx.counter(`stats/calls/{${account}}`).increment();
      tx.window(`stats/revenue/{${account}}`, { scale: 2 }).add(end.price, { at: ring.at });
      tx.log(`stats/latest/{${account}}`, { cap: 5 }).append({ ...ring, ...answer, ...end });
      tx.collection('calls').update(id, { state: 'ended', ...end });
    },
  ];
}

function idOf(n: number): string {
  return `${n}`.padStart(36, '0');
}

/** Each event of a batch reaches the disks before the next one, so no count depends on how frames combine them. */
async function record(writer: Database, peer: Database, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += BATCH) {
    const calls = Array.from({ length: Math.min(BATCH, to - first) }, (_, i) => eventsOf(first + i));
    for (let event = 0; event < 3; event++) {
      await Promise.all(
        calls.map((events, i) => writer.transaction(events[event]!, { id: `${idOf(first + i)}/${event}` })),
      );
      await writer.counter('stats/batches').increment(1, { durable: 1 });
      await Promise.all([writer, peer].map((db) => db.counter('stats/batches').increment(1, { durable: 'disk' })));
    }
  }
}

it('a phone call of three transactions with ids and an access token stays within its counts', async () => {
  const writer = await aCountingNode({ region: 'eu', secret: SECRET });
  const token = await aToken({ url: writer.url } as MerganserNode, 'switch', ['write:stats/*', 'write,delete:calls:*']);
  const peer = await aCountingNode({ region: 'us', secret: SECRET, join: [writer.url] });
  const clients = [await aClient(writer.url, { token }), await aClient(peer.url, { token })] as const;
  // Few calls precede the measurement, because the cleanup of their ids may fall into it.
  await record(...clients, 0, ACCOUNTS);
  const before = { writer: await writer.counts(), peer: await peer.counts() };
  await record(...clients, ACCOUNTS, ACCOUNTS + MEASURED);
  const after = { writer: await writer.counts(), peer: await peer.counts() };

  for (const node of ['writer', 'peer'] as const)
    for (const [name, bound] of Object.entries(BOUNDS[node]) as [keyof Counts, number][]) {
      const perCall = (after[node][name] - before[node][name]) / MEASURED;
      expect.soft(perCall, `${name} of the ${node}`).toBeLessThanOrEqual(bound);
      // Guards the counting itself.
      expect.soft(perCall, `${name} of the ${node}`).toBeGreaterThanOrEqual(bound / 3);
    }
});
