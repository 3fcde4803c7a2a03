/** Each data type works through a node that does not hold its key, and outlasts a move, a restart and a restore. */
import { expect, it } from 'vitest';
import * as Y from 'yjs';
import type { Database } from '../../../src/client/index.js';
import type { BuiltIn } from '../../../src/crdt/schema.js';
import { aClient, aFolder, urlOf } from '../nodes.js';
import { aHolder, settled } from './region.js';

type Call = (db: Database) => Promise<unknown>;

const doc = new Y.Doc();
doc.getText('body').insert(0, 'text');

const TYPES: Readonly<Record<BuiltIn, readonly [write: Call, read: Call, expected: unknown]>> = {
  counter: [(db) => db.counter('a').increment(), (db) => db.counter('a').value(), 1],
  gauge: [(db) => db.gauge('b').add(1), (db) => db.gauge('b').value(), 1],
  register: [(db) => db.register('c').set(1), (db) => db.register('c').get(), 1],
  set: [(db) => db.set('d').add('x'), (db) => db.set('d').values(), ['x']],
  log: [(db) => db.log('e').append(1), (db) => db.log('e').size(), 1],
  window: [(db) => db.window('f').add(1, { at: 60_000 }), (db) => db.window('f').sum(0, 120_000), 1],
  flag: [(db) => db.flag('g').enable(), (db) => db.flag('g').enabled(), true],
  map: [(db) => db.map('h').increment('x'), (db) => db.map('h').get('x'), 1],
  sorted: [(db) => db.sorted('i').increment('x'), (db) => db.sorted('i').score('x'), 1],
  bounded: [(db) => db.bounded('j', { min: 0 }).increment(), (db) => db.bounded('j', { min: 0 }).value(), 1],
  presence: [(db) => db.presence('k').join('x', {}), (db) => db.presence('k').count(), 1],
  doc: [(db) => db.doc('l').apply(Y.encodeStateAsUpdate(doc)), (db) => db.doc('l').json(), { body: 'text' }],
  unique: [(db) => db.unique('m').add('x'), (db) => db.unique('m').count(), 1],
  quantiles: [(db) => db.quantiles('n').add(1), async (db) => (await db.quantiles('n').summary())?.count, 1],
  top: [(db) => db.top('o').add('x'), (db) => db.top('o').total(), 1],
  peak: [(db) => db.peak('p').report(1), (db) => db.peak('p').value(), 1],
  list: [(db) => db.list('q').append(1), (db) => db.list('q').values(), [1]],
  stream: [(db) => db.stream('r').append(1), (db) => db.stream('r').size(), 1],
};

async function readAll(db: Database): Promise<Record<string, unknown>> {
  return Object.fromEntries(
    await Promise.all(Object.entries(TYPES).map(async ([type, [, read]]) => [type, await read(db)])),
  );
}

it('all types are relayed, moved, journalled and restored', async () => {
  const expected = Object.fromEntries(Object.entries(TYPES).map(([type, [, , value]]) => [type, value]));
  const data = await aFolder();
  const a = await aHolder('a', undefined, { weight: 1000 });
  const b = await aHolder('b', a, { data });
  await settled([a, b]);
  const db = await aClient(urlOf(b));
  await Promise.all(Object.values(TYPES).map(([write]) => write(db)));
  expect(await readAll(db)).toEqual(expected);
  await a.leave();
  expect(await readAll(db)).toEqual(expected);
  await db.close();
  // Shares that a stopping node still has would linger for the grace period.
  const other = await aClient(urlOf(b));
  await expect.poll(() => Promise.all([other.presence('k').count(), other.gauge('b').value()])).toEqual([0, 0]);
  await b.close();
  const [restarted, restored] = [await aHolder('b', undefined, { data }), await aHolder('new')];
  await restored.restore(restarted.backup());
  for (const node of [restarted, restored])
    expect(await readAll(await aClient(urlOf(node)))).toEqual({ ...expected, gauge: 0, presence: 0 });
});
