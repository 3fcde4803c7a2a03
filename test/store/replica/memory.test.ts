/** Tests that a store owns its memory: callers cannot change it, and it keeps no larger buffers of callers alive. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { logs } from '../../../src/crdt/doc/doc.js';
import type { Engine } from '../../../src/store/engine.js';
import { toJson } from '../../../src/base/json/json-value.js';
import { itAtSize } from '../../at-size.js';
import { pair } from '../../sync/lab.js';
import { store } from '../a-store.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function heapMegabytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

/** Every update that the store holds of a document. */
function updatesOf({ replica }: Engine, key: string): Uint8Array[] {
  const { cells, slots } = replica;
  const cell = cells.cellsNamed(cells.encode(key, 0), 0)[0] as number;
  return [...logs(slots, cells.head(cell)).values()].flat().map(({ bytes }) => bytes);
}

function anUpdate(write: (doc: Y.Doc) => void): Uint8Array {
  const doc = new Y.Doc();
  write(doc);
  return Y.encodeStateAsUpdate(doc);
}

it('bytes in JSON take little more memory than their text', () => {
  const before = heapMegabytes();
  const json = toJson(new Uint8Array(2 ** 20));
  expect(heapMegabytes() - before).toBeLessThan(5);
  expect(json).toHaveProperty('$bytes');
});

itAtSize('a full log takes less than a kilobyte of the heap', () => {
  const [db, count] = [store(), 10_000];
  const before = heapMegabytes();
  for (let i = 0; i < 3 * count; i++) db.log(`l${i % count}`, { cap: 2 }).append(i);
  expect(((heapMegabytes() - before) * 2 ** 20) / count).toBeLessThan(1000);
  expect(db.log('l0').last(5)).toHaveLength(2);
});

it('a short log stays in one chunk while appends displace its entries', () => {
  const db = store();
  for (let i = 0; i < 200; i++) {
    db.log('l', { cap: 10 }).append({ call: 1000 + i, outcome: 'answered' });
    expect(db.replica.slots.chunks.count).toBe(1);
  }
  expect(db.log('l').last(20)).toMatchObject(Array.from({ length: 10 }, (_, i) => ({ value: { call: 1190 + i } })));
});

describe('a text that is kept', () => {
  const writers: Record<string, (db: Engine, text: string, i: number) => void> = {
    'in a register': (db, text, i) => db.register(`r${i}`).set(text),
    'in a log': (db, text) => db.log('l').append(text),
    'in a field of a map': (db, text, i) => db.map('m').set(`f${i}`, text),
    'as the item of a top': (db, text) => db.top('t').add(text),
    'as a member of a presence': (db, text) => db.presence('p').newShare().join(text, null),
  };

  it.each(Object.entries(writers))('does not keep the larger text alive from which it was cut: %s', (_, write) => {
    const db = store();
    const before = heapMegabytes();
    for (let i = 0; i < 100; i++) write(db, `${i} `.repeat(500_000).slice(1000, 1040), i);
    expect(heapMegabytes() - before).toBeLessThan(20);
  });
});

describe('a document', () => {
  it('does not change when the caller reuses its buffer, even while an update waits for an earlier one', () => {
    const { lab, a, b } = pair();
    const editor = new Y.Doc();
    const updates: Uint8Array[] = [];
    editor.on('update', (update: Uint8Array) => updates.push(update));
    editor.getMap('m').set('bytes', Uint8Array.of(1, 2, 3));
    editor.getText('t').insert(0, 'two');
    editor.getText('t').insert(0, 'one ');
    const buffer = Buffer.alloc(4096);
    for (const update of updates.toReversed()) {
      buffer.set(update);
      a.store.doc('notes').apply(buffer.subarray(0, update.length));
      buffer.fill(255);
    }
    lab.run(50);
    const expected = { m: { bytes: Uint8Array.of(1, 2, 3) }, t: 'one two' };
    expect([a.store.doc('notes').toJSON(), b.store.doc('notes').toJSON()]).toEqual([expected, expected]);
  });

  it('does not change through returned values', () => {
    const db = store();
    const doc = db.doc('notes');
    doc.observe((update) => update?.fill(255));
    doc.transact((page) => page.getMap('m').set('bytes', Uint8Array.of(1, 2, 3)));
    doc.transact((page) => page.getMap('m').set('plain', { list: [1] }));
    const reader = db.doc('notes');
    const expected = { m: { bytes: Uint8Array.of(1, 2, 3), plain: { list: [1] } } };
    const json = reader.toJSON() as typeof expected;
    expect(json).toEqual(expected);
    json.m.bytes.fill(9);
    json.m.plain.list.push(9);
    reader.update().fill(255);
    expect([reader.toJSON(), db.doc('notes').toJSON()]).toEqual([expected, expected]);
  });

  it('takes no more memory than the bytes of its updates, whatever message contained them', () => {
    const { lab, a, b } = pair();
    const pool = Buffer.alloc(64 << 10);
    const update = anUpdate((doc) => doc.getText('t').insert(0, 'hello'));
    pool.set(update, 100);
    a.store.doc('notes').apply(pool.subarray(100, 100 + update.length));
    a.store.doc('page').transact((doc) => doc.getText('t').insert(0, 'hello'));
    lab.run(50);
    for (const { store: db } of [a, b])
      for (const bytes of [...updatesOf(db, 'notes'), ...updatesOf(db, 'page')])
        expect(bytes.buffer.byteLength).toBe(bytes.length);
  });
});
