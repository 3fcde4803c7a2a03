/** When documents are rows, and that they stay so. property-tests/store/rows.test.ts shows that no reader can tell. */
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { ROWS } from '../../src/base/protocol-version.js';
import { map } from '../../src/crdt/containers/map.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { Engine, engineOf } from '../../src/store/engine.js';
import { requiredProtocol } from '../../src/store/writes/version-gate.js';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../src/sync/journal/journal-writer.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { Lab, pair } from '../sync/lab.js';
import { store } from './a-store.js';

const CALL = { queue: 'sales', wait: 3, talk: 60, tags: ['vip'] };
const rowsIn = (db) => db.replica.slots.foldedFields / 4;

function eager(db = store()) {
  db.replica.rows.policy.patience = 0;
  return db;
}

function fill(db, count) {
  for (let i = 0; i < count; i++) db.collection('calls').set(`${i}`, CALL);
  return db;
}

function copy(from, to, afterMessage = () => {}) {
  const [writer, reader] = [new JournalWriter(from.replica, { sliceCells: 3 }), new JournalReader(to.replica)];
  for (let message = writer.next(0); message !== undefined; afterMessage(), message = writer.next(0))
    if (message.length > 0) reader.read(message);
  return to;
}

it('closes the version gate only for many documents', () => {
  const db = fill(store(), 1000);
  expect([rowsIn(db), requiredProtocol(db.replica) < ROWS]).toEqual([0, true]);
  db.collection('calls').set('more', CALL);
  expect([rowsIn(db), requiredProtocol(db.replica)]).toEqual([1, ROWS]);
});

it('writes no row beside a member of an older release', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b', { protocol: ROWS - 1 })];
  lab.link(a, b);
  lab.run(200);
  fill(eager(a.store), 3);
  lab.run(200);
  expect([rowsIn(a.store), b.store.collection('calls').get('2')]).toEqual([0, CALL]);
});

it('stops folding documents that get updated, or whose names are data', () => {
  const db = eager();
  const calls = db.collection('calls');
  for (let i = 0; i < 200; i++) calls.update(calls.add(CALL), { wait: 4 });
  expect(rowsIn(fill(db, 1))).toBe(0);
  for (let i = 0; i < 100; i++) calls.add({ [`leg ${i}`]: 1, a: 1, b: 2, c: 3 });
  expect(rowsIn(db)).toBe(7);
});

it('reads rows in place for the SDK, HTTP and Redis, and removes them whole', async () => {
  const node = await aNode();
  await node.ready();
  const db = eager(engineOf(node.store));
  const unfolded = vi.spyOn(db.replica.rows.policy, 'noteUnfolded');
  const client = await aClient(urlOf(node));
  const redis = new Redis(Number(new URL(urlOf(node)).port), '127.0.0.1');
  atTheEnd(() => redis.disconnect());
  const calls = client.collection('calls', { indexes: ['queue'] });
  await client.transaction((tx) => tx.collection('calls').set('1', CALL, { ttl: '1h' }), { id: '1' });
  expect(await redis.hset('calls:2', { z: 'é', y: '', x: Buffer.of(255), talk: '5' })).toBe(4);
  expect(await calls.find({ queue: 'sales' })).toEqual([{ id: '1', doc: CALL }]);
  expect(await calls.totals({}, { sum: 'talk' }).value()).toMatchObject({ count: 2, sum: 65 });
  expect(await client.map('calls:1').value()).toEqual(CALL);
  expect(await (await fetch(`${urlOf(node).replace('ws', 'http')}/v1/collections/calls/1`)).text()).toContain('sales');
  expect(await redis.hgetall('calls:1')).toEqual({ queue: 'sales', wait: '3', talk: '60', tags: '["vip"]' });
  expect(await redis.hkeys('calls:2')).toEqual(['z', 'y', 'x', 'talk']);
  expect(await redis.hmgetBuffer('calls:2', 'x', 'none')).toEqual([Buffer.of(255), null]);
  expect(await redis.hscan('calls:2', 0, 'MATCH', 'z')).toEqual(['0', ['z', 'é']]);
  expect(await redis.hrandfield('calls:2', 9)).toHaveLength(4);
  expect(rowsIn(db)).toBe(2);
  expect(await redis.del('calls:1', 'calls:2')).toBe(2);
  expect(unfolded).not.toHaveBeenCalled();
});

it('keeps rows that two regions wrote at once, and expires them whole', () => {
  const { lab, a, b } = pair();
  const unfolded = [a, b].map((node) => vi.spyOn(eager(node.store).replica.rows.policy, 'noteUnfolded'));
  b.store.collection('calls').set('1', CALL, { ttl: 500 });
  lab.now++;
  a.store.collection('calls').set('1', { ...CALL, wait: 9 }, { ttl: 500 });
  lab.run(100);
  expect([a, b].map((node) => [node.store.map('calls:1').get('wait'), rowsIn(node.store)]).flat()).toEqual([
    9, 1, 9, 1,
  ]);
  lab.wait(10_000);
  expect([rowsIn(a.store), rowsIn(b.store), ...unfolded.flatMap((spy) => spy.mock.calls)]).toEqual([0, 0]);
});

it('unfolds without a trace for watchers, versions and digests', () => {
  const db = fill(eager(), 1);
  const marks = () => [
    db.digest(),
    db.version('calls:0'),
    db.collection('calls').stampOf('0'),
    db.replica.changes.seal(),
  ];
  const before = marks();
  db.map('calls:0').delete('none');
  expect([rowsIn(db), marks()]).toEqual([0, before]);
  expect(copy(db, store('b')).collection('calls').get('0')).toEqual(CALL);
});

it.each([
  ['a field after a removed row', false, (db) => db.map('calls:0').set('wait', 1)],
  ['a row after removed fields', true, (db) => db.collection('calls').set('0', CALL)],
])('recovers %s from one frame of a journal', (_, isUnfolded, write) => {
  const first = fill(eager(), 1);
  if (isUnfolded) first.map('calls:0').delete('wait');
  first.delete('calls:0');
  for (let i = 0; i < 40; i++) first.increment(`other ${i}`);
  const db = eager(copy(first, store('b')));
  const { ghostFloor, ghosts, vv } = db.replica;
  db.replica.finishMerging();
  // The journal has recorded these removals, so it does not begin again when they are dropped.
  ghostFloor.join(vv);
  let messages = 0;
  const recovered = copy(db, store('c'), () => {
    if (++messages !== 6) return;
    expect(ghosts.collect(vv, vv)).toBeGreaterThan(0);
    write(db);
  });
  expect(recovered.map('calls:0').value()).toEqual(isUnfolded ? CALL : { wait: 1 });
});

it('counts the fields of rows towards the limit of cells', () => {
  const small = () => new Engine({ node: 'b', incarnation: 1, clock: Date.now, maxCells: 100 });
  const refusal = expect.objectContaining({ code: 'TOO_MANY_KEYS' });
  expect(() => fill(eager(small()), 30)).toThrow(refusal);
  expect(() => copy(fill(eager(), 30), small())).toThrow(refusal);
});

it('has a stable encoding, and refuses damaged ones as malformed', () => {
  const { actors, cells, slots, vv } = fill(eager(), 1).replica;
  const w = new Writer();
  map.write(slots, cells.head(cells.findKey(map.tag, 'calls:0')), w, vv, undefined);
  expect(Buffer.from(w.finish()).toString('hex')).toMatchInlineSnapshot(
    `"031505717565756504776169740474616c6b0474616773010100808080c0fee27107770573616c6573027d03027d3c0775017703766970"`,
  );
  const codes = new Set();
  for (let at = 0; at < w.length; at++)
    for (const bytes of [w.finish().subarray(0, at), w.finish().with(at, 255), w.finish().with(at, 2)])
      try {
        map.read(new Slots(actors), new Reader(bytes), { top: vv, actor: () => 0 });
      } catch (error) {
        codes.add(error.code);
      }
  expect([...codes]).toEqual(['MALFORMED_MESSAGE']);
});
