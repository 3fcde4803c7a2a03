/** When documents are rows, and that they stay so. property-tests/store/rows.test.ts shows that no reader can tell. */
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { Reader, Writer } from '../../../../src/base/bytes.js';
import { MerganserError } from '../../../../src/base/error.js';
import { map } from '../../../../src/crdt/containers/map.js';
import { Slots } from '../../../../src/crdt/memory/slots.js';
import { MAX_CODES, nameOf } from '../../../../src/crdt/row/names.js';
import { runsIn } from '../../../../src/crdt/row/row-body.js';
import { splitIntoFields } from '../../../../src/crdt/row/runs.js';
import { SpooledNames } from '../../../../src/crdt/row/spooled-names.js';
import { loadRow } from '../../../../src/crdt/row/stored-row.js';
import { hasValueWithin } from '../../../../src/objects/documents/document-dots.js';
import { Engine, engineOf } from '../../../../src/store/engine.js';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../../../node/nodes.js';
import { pair } from '../../../sync/lab.js';
import { store } from '../../a-store.js';

const CALL = { queue: 'sales', wait: 3, talk: 60, tags: ['vip'] };
const rowsIn = (db) => db.replica.slots.foldedFields / 4;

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

it('the first document is a row', () => {
  expect(rowsIn(fill(store(), 1))).toBe(1);
});

/** A journal's message with the documents of `fill(db, 3)` as uniform rows. Its bytes must never change. */
const UNIFORM_ROWS =
  '02000100838080c0fee271010001010000036f6c64010001000d0d000915000763616c6c733a30031505717565756504776169740474616c6b0474616773010108808080c0fee27107770573616c6573027d03027d3c07750177037669700903000b0070726f746f636f6c203601010c818080c0fee271780915000763616c6c733a3102010104828080c0fee27107770573616c6573027d03027d3c07750177037669700915000763616c6c733a3202010100838080c0fee27107770573616c6573027d03027d3c0775017703766970';

it('reads stored uniform rows, and merges changes of them', () => {
  const { lab, a, b } = pair();
  new JournalReader(a.store.replica).read(Buffer.from(UNIFORM_ROWS, 'hex'));
  const [here, there] = [a.store.collection('calls'), b.store.collection('calls')];
  lab.run(500);
  expect([rowsIn(a.store), rowsIn(b.store), there.get('2')]).toEqual([3, 3, CALL]);
  here.update('0', { wait: 4 });
  there.update('0', { talk: 1 });
  here.delete('1');
  lab.run(500);
  for (const calls of [here, there])
    expect(['0', '1', '2'].map((id) => calls.get(id))).toEqual([{ ...CALL, wait: 4, talk: 1 }, undefined, CALL]);
  expect(b.store.digest()).toBe(a.store.digest());
});

it('stops folding documents that always need cells', () => {
  const db = store();
  for (let i = 0; i < 200; i++) db.map(`calls:${db.collection('calls').add(CALL)}`).increment('legs');
  expect(rowsIn(fill(db, 1))).toBe(0);
  db.collection('agents').add({ name: 'Ann', a: 1, b: 2, c: 3 });
  expect(rowsIn(db)).toBe(1);
});

it('unfolds only a row that is written hundreds of times in a second', () => {
  let now = 1_700_000_000_000;
  const db = fill(new Engine({ node: 'a', incarnation: 1, clock: () => now }), 2);
  for (let i = 1; i <= 1000; i++, now++) db.map(`calls:${i % 10 === 0 ? 0 : 1}`).set('wait', i);
  expect([rowsIn(db), db.map('calls:0').get('wait'), db.map('calls:1').get('wait')]).toEqual([1, 1000, 999]);
});

it('needs no memory for a write that changes nothing, and checks it before a row is unfolded', () => {
  const db = fill(store(), 1);
  const [calls, call] = [db.collection('calls'), db.map('calls:0')];
  const refuse = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  call.access.guard.admitWrites = db.host.transfers.checkMemoryForFrame = refuse;
  const before = db.digest();
  calls.update('0', { wait: 3, none: undefined });
  for (const method of ['delete', 'disable', 'persist']) call[method]('none');
  call.persist('wait');
  call.remove('none', 'a');
  call.expire('none', 5);
  for (const write of [
    () => calls.set('0', CALL),
    () => calls.update('0', { note: 'n'.repeat(2000) }),
    () => call.set('wait', 4),
    () => call.increment('wait'),
    () => call.enable('held'),
    () => call.add('skills', 'a'),
    () => call.expire('wait', 5),
  ])
    expect(write).toThrow('full');
  expect([rowsIn(db), db.digest()]).toEqual([1, before]);
  call.delete('wait');
  expect([rowsIn(db), call.size()]).toEqual([1, 3]);
});

it('keeps a row while two regions change, add and remove fields at once', () => {
  const { lab, a, b } = pair();
  const [us, eu] = [a, b].map((node) => node.store.collection('calls'));
  us.set('1', CALL);
  lab.run(100);
  us.update('1', { wait: 4, queue: 'us', agent: 'Ann' });
  lab.now++;
  eu.update('1', { queue: 'eu', tags: undefined, price: 2 });
  lab.run(100);
  const merged = { queue: 'eu', wait: 4, talk: 60, agent: 'Ann', price: 2 };
  expect([us.get('1'), eu.get('1')]).toEqual([merged, merged]);
  us.delete('1');
  eu.set('1', { talk: 61 });
  lab.run(100);
  expect([us.get('1'), eu.get('1')]).toEqual([{ talk: 61 }, { talk: 61 }]);
  for (const { store: db } of [a, b])
    expect(db.replica.rows.isFolded(db.replica.cells.findKey(map.tag, 'calls:1'))).toBe(true);
});

it.each([2000, 1])('journals only the changed fields of a wide row, in slices of %i cells', (sliceCells) => {
  const [db, recovered] = [store(), store('b')];
  const wide = Object.fromEntries(
    Array.from({ length: 150 }, (_, i) => [`variable_sip_header_number_${i}`, `value ${i}`]),
  );
  const [writer, reader] = [new JournalWriter(db.replica, { sliceCells }), new JournalReader(recovered.replica)];
  const bytesOf = (write) => {
    for (let i = 0; i < 20; i++) write(`${i}`);
    let bytes = 0;
    for (let message; (message = writer.next(0)) !== undefined; bytes += message.length)
      if (message.length > 0) reader.read(message);
    return bytes / 20;
  };
  expect(bytesOf((id) => db.collection('calls').set(id, wide))).toBeGreaterThan(1500);
  expect(bytesOf((id) => db.collection('calls').update(id, { state: 'ended' }))).toBeLessThan(sliceCells > 1 ? 32 : 64);
  expect([recovered.digest(), recovered.replica.slots.foldedFields]).toEqual([db.digest(), 20 * 151]);
});

it('folds records with optional fields, bounds the table of names, and frees it', () => {
  const db = store();
  const { cells, ghosts, slots, vv } = db.replica;
  const record = (i) => Object.fromEntries([0, 1, 2, 3].map((n) => [`${n ? 'leg' : 'day'} ${(i >> 4) * 4 + n}`, i]));
  const COUNT = 4 * MAX_CODES + 200;
  for (let i = 0; i < COUNT; i++) db.collection('calls').set(`${i}`, record(i));
  expect([rowsIn(db), cells.count - cells.keyCount, slots.rowNames?.size]).toEqual([COUNT, 0, MAX_CODES]);
  for (const i of [0, 3000, COUNT - 1]) expect(db.collection('calls').get(`${i}`)).toEqual(record(i));
  for (let i = 1; i < COUNT; i++) db.collection('calls').delete(`${i}`);
  ghosts.collect(vv, vv);
  fill(db, 2);
  expect([slots.rowNames?.size, db.collection('calls').get('1')]).toEqual([8, CALL]);
});

it('folds documents again when they are loaded', async () => {
  const data = await aFolder();
  const restart = async (work) => {
    const node = await aNode({ data });
    await node.ready();
    const db = engineOf(node.store);
    const found = [rowsIn(db), db.collection('calls').get('7'), db.version('calls:7')];
    work(db);
    await node.close();
    return found;
  };
  let [call, version] = [];
  await restart((db) => {
    db.replica.rows.policy.minFields = Infinity;
    fill(db, 1100).collection('calls').update('7', { wait: 4 });
    db.map('calls:8').increment('wait');
    [call, version] = [db.collection('calls').get('7'), db.version('calls:7')];
    expect([rowsIn(db), call]).toEqual([0, { ...CALL, wait: 4 }]);
  });
  expect(await restart((db) => db.collection('calls').update('7', { talk: 1 }))).toEqual([1099, call, version]);
  expect(await restart(() => {})).toEqual([1099, { ...call, talk: 1 }, expect.any(String)]);
});

it('reads rows in place for the SDK, HTTP and Redis, and removes them whole', async () => {
  const node = await aNode();
  await node.ready();
  const db = engineOf(node.store);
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
  expect(await redis.hset('calls:2', 'w', 1, 'y', 2, 'w', 3)).toBe(1);
  expect([await redis.hdel('calls:2', 'z', 'z', 'none'), await redis.hsetnx('calls:2', 'y', 9)]).toEqual([1, 0]);
  expect(await redis.hsetnx('calls:2', 'z', 4)).toBe(1);
  expect(await redis.hkeys('calls:2')).toEqual(['y', 'x', 'talk', 'w', 'z']);
  expect(await redis.hmget('calls:2', 'w', 'y', 'z')).toEqual(['3', '2', '4']);
  expect(db.replica.slots.foldedFields).toBe(9);
  expect(await redis.del('calls:1', 'calls:2')).toBe(2);
  expect(unfolded).not.toHaveBeenCalled();
});

it('keeps rows that two regions wrote at once, and expires them whole', () => {
  const { lab, a, b } = pair();
  const unfolded = [a, b].map((node) => vi.spyOn(node.store.replica.rows.policy, 'noteUnfolded'));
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
  const db = fill(store(), 1);
  const marks = () => [
    db.digest(),
    db.version('calls:0'),
    db.collection('calls').stampOf('0'),
    db.replica.changes.seal(),
  ];
  const before = marks();
  db.replica.rows.unfold(db.replica.cells.findKey(map.tag, 'calls:0'));
  expect([rowsIn(db), marks()]).toEqual([0, before]);
  expect(copy(db, store('b')).collection('calls').get('0')).toEqual(CALL);
});

it.each([
  ['a field after a removed row', false, (db) => db.map('calls:0').set('wait', 1)],
  ['a row after removed fields', true, (db) => db.collection('calls').set('0', CALL)],
])('recovers %s from one frame of a journal', (_, isUnfolded, write) => {
  const first = fill(store(), 1);
  if (isUnfolded) first.replica.rows.unfold(first.replica.cells.findKey(map.tag, 'calls:0'));
  first.delete('calls:0');
  for (let i = 0; i < 40; i++) first.increment(`other ${i}`);
  const db = copy(first, store('b'));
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

it('tells a restore which writes the values of a row come from', () => {
  const db = fill(store(), 1);
  const backedUp = db.replica.vv.clone();
  db.collection('calls').update('0', { wait: 4, talk: 5, tags: undefined });
  expect(hasValueWithin(db.replica, 'calls:0', backedUp)).toBe(true);
  db.collection('calls').update('0', { queue: 'support' });
  expect([rowsIn(db), hasValueWithin(db.replica, 'calls:0', backedUp)]).toEqual([1, false]);
});

it('keeps only the bytes of the many names in a spool', () => {
  const shared = new Map();
  const texts = Array.from({ length: 2 * MAX_CODES }, (_, i) => `é${i}`);
  const names = new SpooledNames(shared);
  for (const text of texts) names.push(nameOf(text)!);
  expect(texts.map((_, i) => names.at(i)?.text)).toEqual(texts);
  expect([shared.size, names.at(texts.length)]).toEqual([MAX_CODES, undefined]);
});

it('removes a field of a row at the limit of cells', () => {
  const db = fill(new Engine({ node: 'a', incarnation: 1, clock: Date.now, maxCells: 60 }), 1);
  expect(() => Array.from({ length: 60 }, (_, i) => db.increment(`key ${i}`))).toThrow('room for');
  db.map('calls:0').delete('wait');
  expect(db.map('calls:0').fields()).toEqual(['queue', 'tags', 'talk']);
});

it('counts the fields of rows towards the limit of cells', () => {
  const small = () => new Engine({ node: 'b', incarnation: 1, clock: Date.now, maxCells: 100 });
  const refusal = expect.objectContaining({ code: 'TOO_MANY_KEYS' });
  expect(() => fill(small(), 30)).toThrow(refusal);
  expect(() => copy(fill(store(), 30), small())).toThrow(refusal);
});

it.each([
  [
    'uniform',
    '031505717565756504776169740474616c6b0474616773010100808080c0fee27107770573616c6573027d03027d3c0775017703766970',
  ],
  [
    'varied',
    '01010000040101057175657565030477616974050474616773070474616c6b07770573616c6573027d04077501770376697002010680808080fdc5e3010201010202010342020000',
  ],
])('a %s row has a stable encoding, and damaged ones are refused as malformed', (_, hex) => {
  const { actors, self, slots, vv } = store().replica;
  vv.set(self, 8);
  const w = new Writer();
  map.write(
    slots,
    map.read(slots, new Reader(Buffer.from(hex, 'hex')), { top: vv, actor: () => self }),
    w,
    vv,
    undefined,
  );
  expect(Buffer.from(w.finish()).toString('hex')).toBe(hex);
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

it('tells which fields of a row are newer than a dot, also within a run', () => {
  const db = store();
  const calls = db.collection('calls');
  calls.set('first', CALL);
  const before = db.dot;
  calls.set('c', CALL);
  const { cells, rows, self, slots, vv } = db.replica;
  const cell = cells.findKey(map.tag, 'calls:c');
  expect(rows.namesWrittenAfter(cell, before + 2)).toEqual(['talk', 'tags']);
  calls.update('c', { queue: 'support', wait: undefined });
  expect(rows.namesWrittenAfter(cell, before + 3)).toEqual(['queue', 'tags']);
  const known = vv.clone();
  known.set(self, before + 3);
  const unknown = splitIntoFields(runsIn(loadRow(slots, cells.head(cell)), known));
  expect(unknown.map(({ name }) => name.text)).toEqual(['queue', 'tags', 'wait']);
});
