import { describe, expect, it, vi } from 'vitest';
import { finish } from '../../../../src/base/steps.js';
import { MapHandle } from '../../../../src/store/data-types/handles/map.js';
import { Engine } from '../../../../src/store/engine.js';
import { CellCopier } from '../../../../src/store/features/snapshots/cell-copier.js';
import type { Snapshot } from '../../../../src/store/features/snapshots/snapshot.js';
import { pair } from '../../../sync/lab.js';
import { store } from '../../a-store.js';

const code = (name: string): unknown => expect.objectContaining({ code: name });

/** Reads one key of each type. */
function valuesOf(db: Engine | Snapshot): unknown[] {
  return [
    db.counter('calls').value(),
    db.counter('money', { scale: 2 }).value(),
    db.gauge('busy').value(),
    db.register('state').get(),
    db.set('agents').values().toSorted(),
    db.map('user').value(),
    db.sorted('scores').top(2),
    db.log('last', { cap: 3 }).last(),
    db.window('hour').today('UTC'),
    db.flag('on').enabled(),
    db.presence('room').members(),
    db.doc('text').toJSON(),
    db.unique('visitors').count(),
    db.quantiles('latency').summary(),
    db.top('callers').largest(),
    db.type('calls'),
    db.keys().map((key) => db.version(key)),
    db.keys(),
  ];
}

function writeEverything(db: Engine, n: number): void {
  db.increment('calls', n);
  db.counter('money', { scale: 2 }).increment(n / 100);
  db.gauge('busy').set(n);
  db.register('state').set({ n });
  db.set('agents').add(`agent ${n}`);
  db.map('user').set('name', `name ${n}`);
  db.map('user').increment('visits', n);
  db.map('user').add('tags', `tag ${n}`);
  db.sorted('scores').set(`member ${n}`, n);
  db.log('last', { cap: 3 }).append(n);
  db.window('hour').add(n);
  db.flag('on').enable();
  db.presence('room').join(`member ${n}`);
  db.doc('text').transact((doc) => doc.getText('body').insert(0, `text ${n} `));
  db.unique('visitors').add(`visitor ${n}`);
  db.quantiles('latency').add(n);
  db.top('callers').add(`caller ${n}`);
}

describe('a snapshot', () => {
  it('keeps showing its moment for every type, whatever is written or deleted later', () => {
    const db = store();
    writeEverything(db, 1);
    const before = valuesOf(db);
    const snapshot = db.snapshot();
    writeEverything(db, 2);
    const between = db.snapshot();
    const values = valuesOf(db);
    for (const key of db.keys()) db.delete(key);
    writeEverything(db, 3);
    expect(valuesOf(snapshot)).toEqual(before);
    expect(valuesOf(between)).toEqual(values);
    snapshot.close();
    expect(valuesOf(between)).toEqual(values);
  });

  it('does not contain keys that are created later', () => {
    const db = store();
    const snapshot = db.snapshot();
    writeEverything(db, 1);
    expect(snapshot.keys()).toEqual([]);
    expect([snapshot.type('calls'), snapshot.counter('calls').value()]).toEqual([undefined, 0]);
  });

  it('keeps deleted keys that all members have forgotten', () => {
    const { lab, a, b } = pair();
    a.store.set('agents').add('ann');
    a.store.increment('calls', 5);
    lab.run(1000);
    const snapshot = b.store.snapshot();
    a.store.delete('agents');
    a.store.delete('calls');
    lab.run(60_000);
    expect([snapshot.set('agents').values(), snapshot.counter('calls').value()]).toEqual([['ann'], 5]);
    expect(snapshot.keys()).toEqual(['agents', 'calls']);
    expect(b.store.replica.ghosts.count).toBeGreaterThan(0);
    snapshot.close();
    while (b.store.replica.runDeferredWork(1000));
    lab.run(60_000);
    expect(b.store.replica.ghosts.count).toBe(0);
  });

  it('shows gauges and presences with the nodes that were up', () => {
    const { lab, a, b } = pair();
    a.store.gauge('busy').set(3);
    a.store.presence('room').join('ann');
    lab.run(1000);
    const snapshot = b.store.snapshot();
    b.store.replica.actors.nodes.setDown('a', true);
    expect([b.store.gauge('busy').value(), b.store.presence('room').count()]).toEqual([0, 0]);
    expect([snapshot.gauge('busy').value(), snapshot.presence('room').count()]).toEqual([3, 1]);
  });

  it('keeps keys that expire later, with the time that they had left', () => {
    let now = 1_700_000_000_000;
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => now });
    db.register('token').set('secret', { ttl: 1000 });
    db.increment('calls', 2, { ttl: 1000 });
    db.set('agents').add('ann', { ttl: 10 });
    now += 10;
    const snapshot = db.snapshot();
    now += 5000;
    for (let at = 0; at < 5000; at += 100) db.runBackgroundWork(at);
    expect([db.keys(), db.counter('calls').value()]).toEqual([[], 0]);
    expect([snapshot.keys(), snapshot.counter('calls').value()]).toEqual([['calls', 'token'], 2]);
    expect([snapshot.register('token').get(), snapshot.ttl('calls'), snapshot.type('agents')]).toEqual([
      'secret',
      990,
      undefined,
    ]);
  });

  it('refuses writes and changes nothing', () => {
    const db = store();
    db.increment('calls');
    const snapshot = db.snapshot();
    const writes = [
      () => snapshot.counter('calls').increment(),
      () => snapshot.counter('calls').reset(),
      () => snapshot.counter('other').increment(),
      () => snapshot.set('agents').add('ann'),
      () => snapshot.register('state').set(1),
      () => snapshot.doc('text').transact((doc) => doc.getText('body').insert(0, 'x')),
    ];
    for (const write of writes) expect(write).toThrow(code('READ_ONLY'));
    expect([snapshot.keys(), db.keys(), snapshot.counter('calls').value()]).toEqual([['calls'], ['calls'], 1]);
  });

  it('cannot be read after it was closed, except through handles that were opened before', () => {
    const db = store();
    db.increment('calls', 2);
    const snapshot = db.snapshot();
    const calls = snapshot.counter('calls');
    snapshot.close();
    snapshot.close();
    db.increment('calls');
    expect(calls.value()).toBe(2);
    expect(() => snapshot.counter('calls')).toThrow(code('SNAPSHOT_CLOSED'));
    expect(() => snapshot.keys()).toThrow(code('SNAPSHOT_CLOSED'));
  });

  it('is closed when its states take more memory than allowed, the largest first', () => {
    const db = store();
    for (let i = 0; i < 20_000; i++) db.increment(`key ${i}`);
    const [first, second] = [db.snapshot(), db.snapshot()];
    second.close();
    db.replica.beforeImages.limitBytes = 100_000;
    for (let i = 0; i < 20_000; i++) db.increment(`key ${i}`);
    expect(() => first.counter('key 0')).toThrow('too much memory');
    expect(db.replica.beforeImages.bytes).toBe(0);
    const third = db.snapshot();
    db.increment('key 0');
    expect(third.counter('key 0').value()).toBe(2);
  });

  it('counts its list of changed cells, and frees its lists when it is closed by force', () => {
    const db = store();
    const { beforeImages } = db.replica;
    const view = db.snapshotView();
    const images = beforeImages.open[0]!;
    db.increment('noted');
    view.noteChanges();
    const before = images.bytes;
    for (let i = 0; i < 100; i++) db.increment(`key ${i}`);
    expect(images.bytes - before).toBeGreaterThanOrEqual(400);
    beforeImages.closeLargest();
    expect([images.takeChanged().length, view.changes]).toEqual([0, 0]);
    expect(() => view.hasChanged('noted')).toThrow(code('SNAPSHOT_CLOSED'));
  });

  it('cannot be taken within a transaction, which may still be undone', () => {
    const db = store();
    expect(() => db.transaction((tx) => tx.snapshot())).toThrow(code('TRANSACTION_NESTED'));
  });

  it('keeps the state from before a transaction that is undone', () => {
    const db = store();
    db.increment('calls');
    const snapshot = db.snapshot();
    const work = (): void => {
      writeEverything(db, 2);
      throw new Error('no');
    };
    expect(() => db.transaction(work)).toThrow('no');
    expect([snapshot.keys(), snapshot.counter('calls').value(), db.counter('calls').value()]).toEqual([
      ['calls'],
      1,
      1,
    ]);
  });

  it('lists all keys if the changed and the unchanged ones together exceed a thousand', () => {
    const db = store();
    const names = Array.from({ length: 1200 }, (_, i) => `key ${1000 + i}`);
    for (const name of names) db.increment(name);
    const snapshot = db.snapshot();
    for (const name of names.slice(0, 600)) db.increment(name);
    expect(snapshot.keys()).toEqual(names);
  });

  it('lists a key whose new expiry has the cell of a dropped key', () => {
    const { lab, a } = pair();
    a.store.increment('calls');
    const snapshot = a.store.snapshot();
    a.store.increment('brief');
    expect(snapshot.keys()).toEqual(['calls']);
    a.store.delete('brief');
    lab.run(60_000);
    a.store.expire('calls', 60_000);
    expect(snapshot.keys()).toEqual(['calls']);
  });

  it('lists all keys while another listing has paused, wherever it has paused', () => {
    const names = Array.from({ length: 150 }, (_, i) => `key ${100 + i}`);
    for (let steps = 0, hasEnded = false; !hasEnded; steps++) {
      const db = store();
      for (const name of names) db.increment(name);
      const view = db.snapshotView();
      for (const name of names.slice(0, 140)) db.delete(name);
      const paused = view.keysInSteps('', '', 1000);
      let result: string[] | undefined;
      for (let i = 0; i < steps && result === undefined; i++) result = paused.next().value as typeof result;
      for (const name of names.slice(140)) db.increment(name);
      expect(view.keys('', '', 1000)).toEqual(names);
      hasEnded = result !== undefined;
      expect(result ?? finish(paused)).toEqual(names);
    }
  });

  it('lists keys in pages, in the order of their bytes', () => {
    const db = store();
    const names = ['a', 'b', 'c', 'ä', '\uffee', '\u{1f600}'];
    for (const name of names) db.increment(name);
    const snapshot = db.snapshot();
    for (const name of ['b', '\uffee']) db.delete(name);
    for (const name of ['aa', 'd']) db.increment(name);
    expect(snapshot.keys()).toEqual(names);
    expect(snapshot.keys('', { limit: 2 })).toEqual(['a', 'b']);
    expect(snapshot.keys('', { after: 'b', limit: 2 })).toEqual(['c', 'ä']);
    expect([snapshot.keys('b'), snapshot.keys('d'), snapshot.keys('', { limit: 0 })]).toEqual([['b'], [], []]);
  });
});

describe('a large key of a snapshot', () => {
  function largeKeys() {
    const db = store();
    const ids = Array.from({ length: 500 }, (_, i) => {
      db.map('map').set(`e${i}`, { i });
      db.set('set').add(`e${i}`);
      db.sorted('sorted').set(`e${i}`, i);
      db.list('list').append(i);
      return db.list('list').range(i, i + 1)[0].id;
    });
    db.map('map').add('tags', 'a');
    db.map('map').expire('e2', 5000);
    const handlesOf = (source) => ['map', 'set', 'sorted', 'list'].map((type) => source[type](type));
    const elementsOf = ([map, set, sorted, list]) => [
      ['e1', 'e2', 'tags', 'new'].map((name) => [
        ['get', 'has', 'type', 'ttl', 'expiryTime'].map((method) => map[method](name)),
        [set.has(name), sorted.has(name), sorted.score(name)],
      ]),
      list.get(ids[1]),
    ];
    function change() {
      for (const type of ['map', 'set', 'sorted']) db[type](type).delete('e1');
      db.map('map').assign({ new: 1, e2: 2, tags: ['b'] });
      db.set('set').add('new');
      db.sorted('sorted').set('e2', -1);
      db.list('list').set(ids[1], 'changed');
    }
    return { db, handlesOf, elementsOf, change };
  }

  it('is not copied for reads of single elements', () => {
    const { db, handlesOf, elementsOf, change } = largeKeys();
    const expected = elementsOf(handlesOf(db));
    const snapshot = db.snapshot();
    const copies = vi.spyOn(CellCopier.prototype, 'copyCellsNamed');
    const early = handlesOf(snapshot);
    change();
    const results = [elementsOf(early), elementsOf(handlesOf(snapshot)), snapshot.open('set', 'set').has('e1')];
    const wholeCopies = copies.mock.calls.length;
    copies.mockRestore();
    expect([...results, wholeCopies]).toEqual([expected, expected, true, 0]);
  });

  it('is copied as it was for any other call, and only then outlives the snapshot', () => {
    const { db, handlesOf, change } = largeKeys();
    const expected = db.map('map').entries();
    const snapshot = db.snapshot();
    const [map, set, sorted] = handlesOf(snapshot);
    change();
    expect([map.key, map instanceof MapHandle, map.size()]).toEqual(['map', true, 501]);
    expect(() => sorted.set('e1', 0)).toThrow(code('READ_ONLY'));
    expect(() => set.has(1)).toThrow(code('BAD_ARGUMENT'));
    expect(() => snapshot.set('map').has('e1')).toThrow(code('TYPE_CONFLICT'));
    snapshot.close();
    expect([map.entries(), map.get('e1')]).toEqual([expected, { i: 1 }]);
    expect(() => set.has('e1')).toThrow(code('SNAPSHOT_CLOSED'));
  });
});
