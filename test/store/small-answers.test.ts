/** A small answer is right, and is not computed from the whole. The tests count what is read, not the time. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { seeds } from '../../property-tests/runs.js';
import { listNames } from '../../src/objects/buckets/listing.js';
import { List } from '../../src/store/data-types/handles/list.js';
import { Engine, engineOf } from '../../src/store/engine.js';
import { Documents } from '../../src/store/features/collections/documents.js';
import { KeyTerms } from '../../src/store/features/totals/key-terms.js';
import { Replica } from '../../src/store/replica/replica.js';
import { Random } from '../../src/testing/random.js';
import { aClient, aCluster, aNode, urlOf } from '../node/nodes.js';

function aStore() {
  const clock = { now: 1_700_000_000_000 };
  return { clock, db: new Engine({ node: 'a', incarnation: 1, clock: () => clock.now }) };
}

function spyOn(object, method) {
  const spy = vi.spyOn(object, method);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

describe('a count', () => {
  const VALUES = [0, 1, 2, 3, -1.5, 'a', 'ab', 'b', '', true, false, null];
  const conditionOf = (random) =>
    random.pick([
      random.pick(VALUES),
      { in: [random.pick(VALUES), random.pick(VALUES), random.pick(VALUES)] },
      { gte: random.below(4) },
      { gt: 0, lt: random.below(4) },
      { startsWith: 'a' },
      { lte: 'ab', ne: random.pick(VALUES) },
      { gte: 1, ne: [random.pick(VALUES), 2] },
      { ne: random.pick(VALUES) },
    ]);

  it.each(seeds(5))('agrees with a scan, while documents and fields expire (seed %i)', (seed) => {
    const [random, { clock, db }] = [Random.seeded(seed), aStore()];
    const indexed = db.collection('indexed', { indexes: [['x', 'y'], 'z', ['tags[]', 'y']] });
    const plain = db.collection('plain');
    for (let round = 0; round < 400; round++) {
      const id = `${random.below(150)}`;
      const doc = { tags: [random.pick(VALUES), random.pick(VALUES)] };
      for (const field of 'xyz') if (random.chance(90)) doc[field] = random.pick([...VALUES, { an: 'object' }]);
      const [ttl, kind] = [1 + random.below(500), random.below(4)];
      for (const collection of [indexed, plain]) {
        collection.set(id, doc);
        if (kind === 0) db.expire(`${collection.name}:${id}`, ttl);
        if (kind === 1) db.map(`${collection.name}:${id}`).expire('y', ttl);
      }
      clock.now += random.below(10);
      const conditions = () =>
        Object.fromEntries(
          ['x', 'y', 'z', 'tags[]'].filter(() => random.chance(30)).map((f) => [f, conditionOf(random)]),
        );
      const query = { ...conditions(), where: random.chance(30) ? conditions() : {} };
      expect([query, indexed.count(query)]).toEqual([query, plain.find(query).length]);
    }
  });

  it.each([
    [{}, 1000],
    [{ state: 'up' }, 500],
    [{ state: 'up', at: { gte: 500 } }, 250],
    [{ state: { in: ['up', 'down'] }, at: { lt: 10, ne: 3 } }, 9],
    [{ state: { ne: 'up' } }, 500],
    [{ state: { startsWith: 'd' }, at: { gt: 900 } }, 49],
    [{ at: { lt: 700 } }, 700],
    [{ 'tags[]': 'all' }, 1000],
  ])('of %j reads no document', (query, count) => {
    const calls = aStore().db.collection('calls', { indexes: [['state', 'at'], 'tags[]'] });
    for (let at = 0; at < 1000; at++) calls.set(`${at}`, { state: at % 2 ? 'up' : 'down', at, tags: ['all'] });
    calls.count();
    const reads = spyOn(Documents.prototype, 'isShown');
    expect([calls.count(query), reads.mock.calls.length]).toEqual([count, 0]);
  });

  it('is right, and does not fail, while more keys are due than it can examine', () => {
    const { clock, db } = aStore();
    const calls = db.collection('calls', { indexes: ['state', 'lockedBy'] });
    for (let i = 0; i < 12_000; i++) calls.set(`${i}`, { state: i < 10 ? 'up' : 'done', lockedBy: 'w1' });
    for (let i = 0; i < 5000; i++) db.register(`other/${i}`).set(1, { ttl: 1000 });
    calls.buildIndexes();
    clock.now += 1000;
    expect(calls.count({ state: { ne: 'done' } })).toBe(10);
    for (let i = 0; i < 3; i++) db.map(`calls:${i}`).expire('lockedBy', 1000);
    calls.count();
    clock.now += 1000;
    expect(calls.find({ lockedBy: 'w1', state: 'up' })).toHaveLength(7);
    db.map('calls:3').expire('lockedBy', 1000);
    clock.now += 1000;
    expect([calls.count({ lockedBy: null }), calls.count({ lockedBy: 'w1' })]).toEqual([4, 11_996]);
  });

  it('can be followed, even if a search for its documents would be refused', async () => {
    const node = await aNode();
    const calls = node.store.collection('calls', { indexes: ['state'] });
    for (let i = 0; i < 12_000; i++) calls.set(`${i}`, { state: i < 11_990 ? 'done' : 'up' });
    const watch = await fetch(`${urlOf(node).replace('ws', 'http')}/v1/collections/calls?count&state:ne=done&watch`);
    const events = watch.body.pipeThrough(new TextDecoderStream()).getReader();
    const next = async () => {
      let text = '';
      while (!/^data: .*\n/m.test(text)) text += (await events.read()).value;
      return /^data: (.*)/m.exec(text)[1];
    };
    expect(await next()).toBe('10');
    calls.update('11995', { state: 'done' });
    expect(await next()).toBe('9');
    await events.cancel();
  });

  it('omits a document at the moment when it expires', () => {
    const { clock, db } = aStore();
    const calls = db.collection('calls', { indexes: ['state'] });
    for (let i = 0; i < 100; i++) calls.set(`${i}`, { state: 'up' });
    db.expire('calls:7', 60_000);
    clock.now += 59_999;
    expect(calls.count({ state: 'up' })).toBe(100);
    clock.now += 1;
    expect([calls.count({ state: 'up' }), calls.count()]).toEqual([99, 99]);
  });
});

it('an embedded total that is read again reads only the changed keys, and omits expired ones', () => {
  const { clock, db } = aStore();
  for (let i = 0; i < 1200; i++) db.increment(`calls/${i}`);
  db.expire('calls/3', 1000);
  const sum = () => db.totals('calls/').value().sum;
  expect([sum(), sum()]).toEqual([1200, 1200]);
  const terms = spyOn(KeyTerms.prototype, 'termOf');
  db.increment('calls/1', 10);
  clock.now += 1000;
  expect(sum()).toBe(1209);
  expect(terms.mock.calls.length).toBeLessThan(10);
});

describe('pending entries', () => {
  it.each(seeds(3))(
    'are counted and listed by consumer through writes, rollbacks and merges (seed %i)',
    async (seed) => {
      const [random, nodes] = [Random.seeded(seed), await aCluster('us', 'eu')];
      const consumer = () => `consumer ${random.below(5)}`;
      for (let round = 0; round < 150; round++) {
        const store = engineOf(random.pick(nodes).store);
        const group = store.stream('jobs').group(random.pick(['a', 'ab']));
        if (!group.exists()) group.startAfter();
        for (let i = 0; i < 10; i++) store.stream('jobs').append(i);
        group.read(consumer(), 20);
        const change = () => {
          for (const { id } of group.pending().filter(() => random.chance(10)))
            if (random.chance(50)) group.acknowledge(id);
            else group.assign(id, consumer());
          group.countPending();
        };
        change();
        expect(() => store.atomically(() => (change(), JSON.parse('undo')))).toThrow(SyntaxError);
        if (random.chance(5)) group.deleteConsumer(consumer());
        if (random.chance(3)) store.delete('jobs');
        if (random.chance(20)) await random.pick(nodes).fresh();
        const [all, name, counts] = [group.pending(), consumer(), new Map()];
        for (const entry of all) counts.set(entry.consumer, (counts.get(entry.consumer) ?? 0) + 1);
        expect(group.countPending()).toEqual(counts);
        const own = all.filter((entry) => entry.consumer === name).slice(2, 7);
        expect(group.listFirstPending(own.length, { from: own[0]?.id, consumer: name })).toEqual(own);
      }
    },
  );

  it('are not read for a count, or for another consumer', () => {
    const { db } = aStore();
    const group = db.stream('jobs').group('workers');
    group.startAfter();
    for (let i = 0; i < 2001; i++) db.stream('jobs').append(i);
    group.read('ann', 2000);
    group.countPending();
    group.read('bob');
    const reads = spyOn(db.replica.cells, 'head');
    expect(Object.fromEntries(group.countPending())).toEqual({ ann: 2000, bob: 1 });
    expect(group.listFirstPending(10, { consumer: 'bob' })).toHaveLength(1);
    expect(group.listFirstPending(10, {})).toHaveLength(10);
    expect(reads.mock.calls.length).toBeLessThan(100);
  });
});

it('a snapshot copies only the elements that are read, as they were', async () => {
  const node = await aNode();
  const [{ store }, db] = [node, await aClient(urlOf(node))];
  for (let i = 0; i < 1000; i++) {
    store.map('map').set(`${i}`, i);
    store.set('set').add(`${i}`);
    store.sorted('sorted').set(`${i}`, i);
  }
  store.map('map').add('tags', 'old');
  store.map('map').expire('2', '1h');
  store.expire('set', '1h');
  const snapshot = await db.snapshot();
  store.map('map').set('1', 'changed');
  store.map('map').set('new', 1);
  store.map('map').add('tags', 'new');
  store.delete('set');
  store.sorted('sorted').increment('5');
  const copies = spyOn(Replica.prototype, 'findOrCreate');
  const [map, set] = [snapshot.map('map'), snapshot.set('set')];
  const reads = [map.get('1'), map.get('1'), map.has('new'), map.get('tags'), set.has('9'), set.has('none')];
  expect(await Promise.all(reads)).toEqual([1, 1, false, ['old'], true, false]);
  expect([await snapshot.sorted('sorted').score('5'), (await map.ttl('2')) <= 3_600_000]).toEqual([5, true]);
  expect(copies.mock.calls.length).toBeLessThan(100);
  expect([await map.size(), await set.size()]).toEqual([1001, 1000]);
  await expect(snapshot.map('sorted').get('none')).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
});

it('a followed list is not read again after edits, here or in another region', async () => {
  const [random, nodes] = [Random.seeded(1), await aCluster('us', 'eu')];
  for (let i = 0; i < 300; i++) nodes[0].store.list('list').append(`item ${i}`);
  await nodes[1].fresh();
  let shown;
  (await aClient(urlOf(nodes[0]))).list('list').subscribe((values) => (shown = values));
  await expect.poll(() => shown?.length).toBe(300);
  const reads = spyOn(List.prototype, 'listValues');
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 10; i++) {
      const list = random.pick(nodes).store.list('list');
      const [at, value] = [random.below(200), { round, i }];
      const [{ id }] = list.range(at, at + 1);
      const method = random.pick(['append', 'prepend', 'insertAfter', 'set', 'delete']);
      list[method](...(method.endsWith('pend') ? [value] : method === 'delete' ? [id] : [id, value]));
    }
    await nodes[0].fresh();
    const elements = nodes[0].store.list('list').range(0, 1000);
    await expect.poll(() => shown, { interval: 2 }).toEqual(elements.map(({ value }) => value));
  }
  expect(reads).not.toHaveBeenCalled();
  nodes[0].store.delete('list');
  await expect.poll(() => shown).toEqual([]);
});

it.each([
  { perFolder: 100, maxKeys: 500, maxReads: 101 },
  { perFolder: 1, maxKeys: 100, maxReads: 5 },
])('a listing of folders with $perFolder keys reads few of them', async ({ perFolder, maxKeys, maxReads }) => {
  const all = Array.from({ length: 100 * perFolder }, (_, i) => `${100 + (i % 100)}/${i}`).sort();
  const batches = [];
  const { names } = await listNames({ prefix: '', delimiter: '/', after: '', limit: 1000 }, async (after, limit) => {
    batches.push(all.filter((key) => key > after).slice(0, limit));
    return batches.at(-1);
  });
  expect(names.map(({ name }) => name)).toEqual(Array.from({ length: 100 }, (_, i) => `${100 + i}/`));
  expect(batches.flat().length).toBeLessThanOrEqual(maxKeys);
  expect(batches.length).toBeLessThanOrEqual(maxReads);
});
