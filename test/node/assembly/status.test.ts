import { expect, it } from 'vitest';
import type { NodeStatus } from '../../../src/node/cluster/status.js';
import { nodeStatus } from '../../../src/node/assembly/status-report.js';
import type { Engine } from '../../../src/store/engine.js';
import { pair } from '../../sync/lab.js';

function statusOf(store: Engine): NodeStatus {
  const source = { node: 'us', region: 'us', cluster: 'c', url: undefined, ready: true, uptimeSeconds: 1 };
  const state = {
    joining: undefined,
    refused: undefined,
    stopping: undefined,
    maxBandwidth: undefined,
    storage: undefined,
  };
  const objects = { bytesInMemory: 0, bytesOnDisk: 0, hits: 0, misses: 0, uploads: {} };
  const memory = { kind: 'heap', usedBytes: 1, limitBytes: 2, roomBytes: 1 } as const;
  const connectionMemory = { heldBytes: 0, budgetBytes: 1, released: 0 };
  const parts = { clients: undefined, peers: [], seeds: [], members: [], problems: [] };
  const connectionMemoryParts = { clients: 0, documents: 0, peers: 0 };
  const credentials = { secrets: [], certificate: undefined };
  return nodeStatus(store, {
    ...source,
    ...state,
    ...parts,
    memory,
    connectionMemory,
    connectionMemoryParts,
    credentials,
    objects,
  });
}

it('names counters with conflicting scales', () => {
  const { lab, a, b } = pair();
  lab.cut(a, b);
  a.store.counter('revenue', { scale: 2 }).increment(1.5);
  b.store.counter('revenue', { scale: 3 }).increment(1.5);
  expect(statusOf(a.store)).toMatchObject({ healthy: true, scaleConflicts: [] });
  lab.link(a, b);
  lab.run(100);
  expect(statusOf(a.store)).toMatchObject({
    healthy: false,
    problems: ['CONFIG_CONFLICT: 1 counters have several scales, "revenue" with 2 and 3: reset them'],
    scaleConflicts: ['revenue'],
  });
});

it('names keys that two regions have created with different types', () => {
  const { lab, a, b } = pair();
  lab.cut(a, b);
  for (const key of ['visits', 'calls']) {
    a.store.increment(key);
    b.store.register(key).set(1);
  }
  lab.link(a, b);
  lab.run(100);
  const problems = (): readonly string[] => statusOf(a.store).problems;
  expect(problems()).toEqual([expect.stringMatching(/^TYPE_CONFLICT: .*: "(visits|calls)" and 1 more$/)]);
  a.store.delete('visits');
  expect(problems()).toEqual(['TYPE_CONFLICT: names in use as several types: "calls"']);
  a.store.delete('calls');
  expect([statusOf(a.store).healthy, a.store.counter('visits').value()]).toEqual([true, 1]);
});

it('shows which part of the store takes the memory', () => {
  const { store } = pair().a;
  const { keys, values } = statusOf(store).memory.parts;
  for (let i = 0; i < 100; i++) store.register(`r${i}`).set(['x'.repeat(10_000)]);
  const after = statusOf(store).memory.parts;
  expect(after.values - values).toBeGreaterThan(1_000_000);
  expect(after.keys - keys).toBeLessThan(100_000);
});

it('counts keys by type, including those of other nodes', () => {
  const { lab, a, b } = pair();
  a.store.counter('calls').increment();
  a.store.counter('revenue', { scale: 2 }).increment(1.5);
  a.store.map('m').increment('f', 1);
  b.store.set('s').add('x');
  lab.run(100);
  const expected = { keys: 4, keysByType: { counter: 2, map: 1, set: 1 } };
  for (const { store } of [a, b]) expect(statusOf(store)).toMatchObject(expected);
  a.store.expire('m', 1000);
  b.store.delete('calls');
  b.store.delete('s');
  lab.run(100);
  for (const { store } of [a, b])
    expect(statusOf(store)).toMatchObject({ keys: 2, expiringKeys: 1, keysByType: { counter: 1, map: 1 } });
  expect(Object.keys(statusOf(a.store).keysByType)).toEqual(['counter', 'map']);
});

it('shows open snapshots and their memory', () => {
  const { a } = pair();
  a.store.increment('calls');
  const snapshot = a.store.snapshot();
  a.store.increment('calls');
  expect(statusOf(a.store).memory.snapshots).toEqual({ open: 1, bytes: expect.any(Number), oldestSeconds: 0 });
  expect(statusOf(a.store).memory.snapshots.bytes).toBeGreaterThan(0);
  snapshot.close();
  expect(statusOf(a.store).memory.snapshots).toEqual({ open: 0, bytes: 0, oldestSeconds: 0 });
});
