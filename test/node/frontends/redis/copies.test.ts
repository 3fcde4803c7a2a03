/** A copy equals its source, and one that is refused changes nothing. */
import { beforeEach, expect, it, vi } from 'vitest';
import { markOf } from '../../../../src/base/databases.js';
import { finish } from '../../../../src/base/steps.js';
import { dataTypeOf } from '../../../../src/store/data-types/data-type.js';
import { engineOf } from '../../../../src/store/engine.js';
import type { Store } from '../../../../src/store/api/store.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

let store: Store;
let client: RawClient;
let url: string;

beforeEach(async () => {
  const node = await aNode();
  store = node.store;
  url = urlOf(node);
  client = await RawClient.open(url);
});

async function call(...commands: readonly string[]): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands) reply = await client.call(...command.split(' '));
  return reply;
}

it('copies refuse a bounded counter and a gauge before they change anything', async () => {
  await call('SET a 1', 'MG.GAUGE.INCR gauge', 'SELECT 2', 'SET gauge 1', 'SELECT 0');
  expect(String(await call('SWAPDB 0 2'))).toMatch('cannot be copied');
  await call('MG.BOUNDED.INCR bounded 5 MIN 0 INITIAL 10');
  const before = store.keys();
  for (const command of ['RENAME bounded a', 'RENAME gauge b', 'MOVE bounded 1', 'COPY bounded b', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('cannot be copied');
  expect(store.keys()).toEqual(before);
});

it('copies refuse a key that an import is writing, because other clients would wait for the upload', async () => {
  await call('SET a 1');
  const keyImport = engineOf(store).importKeys(false, false);
  finish(keyImport.add({ key: 'k', type: 'set', value: ['first'], more: true }));
  for (const command of ['RENAME a k', 'COPY a k REPLACE', 'RESTORE k 0 payload REPLACE', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  finish(keyImport.add({ key: 'k', type: 'set', value: ['last'] }));
  expect([await call('SCARD k'), await call('RENAME a k')]).toEqual([2, 'OK']);
});

it('copies refuse a source of which an import has written only a part', async () => {
  finish(
    engineOf(store)
      .importKeys(false, false)
      .add({ key: 'k', type: 'set', value: ['first'], more: true }),
  );
  for (const command of ['DUMP k', 'COPY k a', 'RENAME k b', 'MOVE k 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  expect(store.keys()).toEqual(['k']);
});

it('SWAPDB keeps two counters whose scales differ', async () => {
  store.counter('k', { scale: 2 }).increment(1.25);
  store.counter(`${markOf(1)}k`).increment(7);
  expect(String(await call('SWAPDB 0 1'))).toMatch('another scale');
  expect([store.counter('k', { scale: 2 }).value(), store.counter(`${markOf(1)}k`).value()]).toEqual([1.25, 7]);
});

it('a copy of a log does not replace one with another cap', async () => {
  store.log('long', { cap: 9 }).append(1);
  store.log('short', { cap: 2 }).append(2);
  expect(String(await call('RENAME long short'))).toMatch('another cap');
  expect([store.log('long').size(), store.log('short').last()[0].value]).toEqual([1, 2]);
});

it('SWAPDB exports a key only if the other database has its name too', async () => {
  await call('SADD first a', 'SADD both b', 'SELECT 1', 'SADD second c', 'SADD both d', 'EXPIRE second 3600');
  const imports = vi.spyOn(dataTypeOf('set').format, 'write');
  await call('SWAPDB 0 1');
  const { length } = imports.mock.calls;
  vi.restoreAllMocks();
  const contents = Object.fromEntries(store.keys().map((key) => [key, store.set(key).values().join()]));
  expect(contents).toEqual({ [`${markOf(1)}first`]: 'a', [`${markOf(1)}both`]: 'b', second: 'c', both: 'd' });
  expect([length, store.ttl('second') <= 3_600_000]).toEqual([1, true]);
});

const VALUES = ['text', 7, -0, null, { a: [1, 'é'] }, new Uint8Array([0, 255]), 'x'.repeat(1_100_000)];
const valueAt = (i) => (i < VALUES.length ? VALUES[i] : VALUES[i % 6]);

function addToStream(key, i) {
  const id = store.stream(key).add(valueAt(i));
  if (i % 5 === 3) store.stream(key).delete(id);
  if (i !== 2) return;
  store.stream(key).group('g').startAfter(id);
  store.stream(key).group('g').assign(id, 'ann', 1000, 2);
}

function addMixedField(key, i) {
  const map = store.map(key);
  if (i % 4 === 0) map.set(`f${i}`, valueAt(i));
  else if (i % 4 === 1) for (const tag of 'ab') map.add(`f${i}`, tag);
  else map[i % 4 === 2 ? 'enable' : 'increment'](`f${i}`);
  if (i % 3 === 0) map.expire(`f${i}`, '1h');
}

const WRITES: [string, (key: string, i: number) => void][] = [
  ['set', (key, i) => store.set(key).add(`é${i}`)],
  ['list', (key, i) => store.list(key).prepend(valueAt(i))],
  ['sorted set', (key, i) => store.sorted(key).increment(`m${i}`, (i % 7) - 2.5)],
  [
    'map',
    (key, i) => (i % 9 === 8 ? store.map(key).increment(`f${i}`, i - 17) : store.map(key).set(`f${i}`, valueAt(i))),
  ],
  ['sorted set with infinity', (key, i) => store.sorted(key).set(`m${i}`, i || Infinity)],
  ['map with a set', (key, i) => (i === 5 ? store.map(key).add('tags', 'a') : store.map(key).set(`f${i}`, i))],
  [
    'map with an expiring field',
    (key, i) => (store.map(key).set(`f${i}`, i), i === 5 && store.map(key).expire('f5', '1h')),
  ],
  ['map with all types of fields', addMixedField],
  ['document', (key, i) => store.map(key).assign({ z: i, f1: 'text', [`n${i % 20}`]: valueAt(i % 6), a: null })],
  ['stream', addToStream],
  ['log', (key, i) => store.log(key, { cap: 599 }).append(i % 2 ? { id: i, state: 'up' } : valueAt(i))],
  ['register', (key, i) => store.register(key).set(valueAt(i))],
  ['sketch', (key, i) => store.unique(key).add(`${i}`)],
  ['doc', (key, i) => i < 9 && store.doc(key).transact((doc) => doc.getText('body').insert(0, `${i}`))],
];

it.each(WRITES.flatMap(([name, write]) => [7, 600].map((size) => [name, size, write] as const)))(
  'a copy of a %s after %i writes equals it, needs no export, and replaces all of its target',
  async (_, size, write) => {
    for (let i = 0; i < size; i++) write('source', i);
    store.expire('source', '1h');
    // The remains of fields of other types lie in the way.
    for (let i = 0; i < 700; i++) store.map('copy')[i % 2 ? 'enable' : 'increment'](`f${i}`);
    const contentOf = (key) =>
      JSON.stringify(
        engineOf(store)
          .readWholeKey(key)
          .map((part) => ({ ...part, key: '' })),
      );
    const expected = contentOf('source');
    const imports = vi.spyOn(dataTypeOf(store.type('source')).format, 'write');
    const replies = [await call('COPY source copy REPLACE'), await call('RENAME source moved')];
    const usesExport = imports.mock.calls.length > 0;
    vi.restoreAllMocks();
    expect([...replies, usesExport, store.type('source')]).toEqual([1, 'OK', false, undefined]);
    expect([contentOf('copy') === expected, contentOf('moved') === expected]).toEqual([true, true]);
  },
);

it('a copy of a hash keeps the order of its fields, and omits those that have expired', async () => {
  await call('HSET row z 1 y 2 b 3 a 4', 'HSET cells z 1', 'HSET cells y 2 b 3', 'HSET cells a 4');
  await call('HEXPIRE cells 3600 FIELDS 1 y', 'HPEXPIRE cells 1 FIELDS 1 b');
  await vi.waitFor(() => expect(store.map('cells').has('b')).toBe(false));
  expect(String(await call('RENAME row first', 'HKEYS first'))).toBe('z,y,b,a');
  expect(String(await call('RENAME cells second', 'HKEYS second'))).toBe('z,y,a');
});
