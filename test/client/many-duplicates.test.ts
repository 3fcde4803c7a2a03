import { expect, it } from 'vitest';
import { FailureRuns } from '../../src/node/service/failure-runs.js';
import { DUPLICATE } from '../../src/protocol/methods.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';

it('a replay in which every other call is known keeps its connection', async () => {
  const db = await aClient(urlOf(await aNode()), { timeout: 60_000, heartbeat: Infinity });
  const ids = Array.from({ length: 2200 }, (_, id) => id);
  const book = (id) => db.counter('calls').increment(1, { id });
  await Promise.all(ids.filter((id) => id % 2 === 0).map(book));
  let reconnects = 0;
  db.on('connected', () => reconnects++);
  expect(await Promise.all(ids.map(book))).toEqual(ids.map((id) => ({ duplicate: id % 2 === 0 })));
  expect([await db.counter('calls').value(), reconnects]).toEqual([2200, 0]);
});

it('unacknowledged duplicates take bounded memory, and displace no refusal', () => {
  const runs = new FailureRuns([[1, 1, 'BAD_KEY']]);
  for (let write = 2; write <= 100_000; write += 2) runs.add(write, DUPLICATE);
  const stored = new FailureRuns(runs.toRuns());
  expect([runs.isFull, runs.codeOf(2), runs.codeOf(70_000)]).toEqual([false, undefined, DUPLICATE]);
  expect([1, 70_000, 100_000].map((write) => stored.codeOf(write))).toEqual(['BAD_KEY', undefined, DUPLICATE]);
});
