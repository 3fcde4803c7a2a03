/** One call of the SDK or HTTP on one key takes effect at one moment. */
import { expect, it, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { engineOf } from '../../../src/store/engine.js';
import { betweenTurns } from '../between-turns.js';
import { aClient, aNode, urlOf } from '../nodes.js';

const SIZE = 600;
const FIELDS = Object.fromEntries(Array.from({ length: SIZE }, (_, i) => [`f${i}`, 1]));

async function open(protocol: string) {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const http = (path: string, init?: RequestInit): Promise<Response> =>
    fetch(`${urlOf(node).replace('ws', 'http')}/v1/${path}`, init);
  const calls: Record<'assign' | 'remove' | 'read', () => Promise<unknown>> =
    protocol === 'SDK'
      ? { assign: () => db.map('m').assign(FIELDS), remove: () => db.delete('m'), read: () => db.map('m').value() }
      : {
          assign: () =>
            http('maps/m', {
              method: 'POST',
              headers: { 'content-type': 'application/json' },
              body: JSON.stringify({ assign: FIELDS }),
            }),
          remove: () => http('keys/m', { method: 'DELETE' }),
          read: async () => (await http('maps/m')).json(),
        };
  return { ...calls, engine: engineOf(node.store), map: node.store.map('m') };
}

it.each(['SDK', 'HTTP'])('a concurrent reader sees all of a write or nothing: %s', async (protocol) => {
  const { assign, remove, map } = await open(protocol);
  const sizes = new Set([0]);
  for (const write of [assign, remove]) await betweenTurns(() => sizes.add(map.size()), write);
  expect([[...sizes], map.size()]).toEqual([[0, SIZE], 0]);
});

it.each(['SDK', 'HTTP'])('a read shows a total that has existed: %s', async (protocol) => {
  const { read, map } = await open(protocol);
  map.assign(FIELDS);
  const transfer = (): void => {
    map.increment('f0', 1);
    map.increment(`f${SIZE - 1}`, -1);
  };
  const fields = (await betweenTurns(transfer, read)) as typeof FIELDS;
  expect(Object.values(fields).reduce((sum, n) => sum + n)).toBe(SIZE);
});

it.each(['SDK', 'HTTP'])('a write that runs out of memory changes nothing: %s', async (protocol) => {
  const { assign, engine, map } = await open(protocol);
  const refuse = vi.fn<() => never>(() => {
    throw new MerganserError('OUT_OF_MEMORY', 'memory is full');
  });
  let writes = 0;
  engine.admitWrites = () => (++writes < SIZE / 2 ? 0 : refuse());
  await assign().catch(() => undefined);
  expect([refuse.mock.calls.length, map.size()]).toEqual([1, 0]);
});
