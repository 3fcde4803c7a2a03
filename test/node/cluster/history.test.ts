import { expect, it } from 'vitest';
import { History, type HistorySource } from '../../../src/node/cluster/history.js';
import { ManualTimers } from '../manual-timers.js';

const NOW = 1_800_000_000_000;

function peer(sentBytes: number, lagMs = 5): HistorySource['peers'][number] {
  const memory = { share: 0.25, isFull: false };
  return { node: 'eu-1', region: 'eu', state: 'live', lagMs, memory, sentBytes, receivedBytes: 0 };
}

it('keeps the memory, lag and traffic of each node for an hour', () => {
  const timers = new ManualTimers();
  let peers = [peer(0)];
  const source = (): HistorySource => ({ node: 'us-1', region: 'us', memoryShare: 0.5, peers });
  const history = new History(timers, () => NOW + timers.now, source);
  history.start();
  peers = [peer(20_000, 300)];
  timers.pass(10_000);
  peers = []; // The peer was evicted.
  timers.pass(10_000);
  expect(history.report()).toEqual({
    times: [NOW, NOW + 10_000, NOW + 20_000],
    nodes: [
      {
        node: 'us-1',
        region: 'us',
        memoryShare: [0.5, 0.5, 0.5],
        lagMs: [null, null, null],
        bytesPerSecond: [0, 2000, 0],
      },
      {
        node: 'eu-1',
        region: 'eu',
        memoryShare: [0.25, 0.25, null],
        lagMs: [5, 300, null],
        bytesPerSecond: [0, 2000, null],
      },
    ],
  });
  for (let i = 0; i < 360; i += 1) timers.pass(10_000);
  const { times, nodes } = history.report();
  expect(times).toHaveLength(360);
  expect(nodes.map(({ node }) => node)).toEqual(['us-1']);
  history.stop();
  expect(timers.size).toBe(0);
});

it('counts no traffic when the total of a peer begins again', () => {
  const timers = new ManualTimers();
  let peers = [peer(50_000)];
  const history = new History(
    timers,
    () => NOW + timers.now,
    () => ({ node: 'us-1', region: 'us', memoryShare: 0.5, peers }),
  );
  history.start();
  peers = [peer(10)];
  timers.pass(10_000);
  expect(history.report().nodes[0]?.bytesPerSecond).toEqual([0, 0]);
});
