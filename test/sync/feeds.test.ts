/** A reader of a prefix that changes between nodes. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { extent, runs } from '../../property-tests/runs.js';
import { finish } from '../../src/base/steps.js';
import { pair } from './lab.js';

/** A reader of two nodes that both follow its prefix. */
function aReader() {
  const { lab, a, b } = pair();
  const reader = { keys: new Map(), cursor: '', resets: 0 };
  const read = ({ store }) => {
    const page = finish(store.feeds.page('p/', reader.cursor));
    if (page.reset) reader.keys.clear();
    for (const { key, value, deleted } of page.changes)
      if (deleted) reader.keys.delete(key);
      else reader.keys.set(key, value);
    reader.cursor = page.cursor;
    reader.resets += Number(page.reset);
    return page;
  };
  for (const { store } of [a, b]) finish(store.feeds.page('p/'));
  lab.run(10);
  return { lab, a, b, reader, read };
}

it('ends a listing and a backlog at two nodes in turn, and then gets each change once', () => {
  const { lab, a, b, reader, read } = aReader();
  for (const round of [1, 2]) {
    for (let i = 0; i < 2000; i++) [a, b][i % 2].store.increment(`p/${i}`);
    lab.run(500);
    for (let pages = 0; read([a, b][pages % 2]).more; pages++) expect(pages).toBeLessThan(8);
    expect([reader.keys.size, new Set(reader.keys.values()), reader.resets]).toEqual([2000, new Set([round]), 1]);
  }
  a.store.delete('p/7');
  lab.run(500);
  expect([b, a, b].flatMap((node) => read(node).changes)).toEqual([{ key: 'p/7', deleted: true }]);
});

it('learns of a removal from a node that never had the key', () => {
  const { lab, a, b, reader, read } = aReader();
  a.store.set('p/set').add('x');
  a.store.register('p/text').set('x');
  a.store.increment('p/n');
  for (const { key } of read(a).changes) a.store.delete(key);
  lab.wait(60_000);
  expect([read(b).reset, reader.keys.size]).toEqual([false, 0]);
});

it('waits at a node that lags, and begins again if the writer is gone', () => {
  const { lab, a, b, read } = aReader();
  lab.hold(a, b, true);
  a.store.increment('p/a');
  const { cursor } = read(a);
  expect(read(b)).toEqual({ changes: [], cursor, reset: false, more: true });
  lab.kill(a);
  lab.wait(60_000);
  expect(read(b)).toMatchObject({ changes: [], reset: true });
});

it('loses the gauge of a node that is down, although another node has sent it', () => {
  const { lab, a, b, reader, read } = aReader();
  a.store.gauge('p/open').set(2);
  b.store.gauge('p/open').set(1);
  lab.run(500);
  expect([read(a).reset, read(b).reset, reader.keys.get('p/open')]).toEqual([true, false, 3]);
  lab.kill(a);
  lab.wait(60_000);
  read(b);
  expect(reader.keys.get('p/open')).toBe(1);
});

it('ends with the state of the nodes, whatever the order of writes, expiries, delays and reads', async () => {
  const action = fc.constantFrom(
    'add',
    'add',
    'remove',
    'count',
    'delete',
    'expire',
    'read',
    'read',
    'run',
    'hold',
    'release',
  );
  const steps = fc.array(fc.tuple(action, fc.boolean(), fc.nat(1)), { maxLength: 40, size: 'max' });
  const property = fc.property(steps, fc.boolean(), (plan, endsAtA) => {
    const { lab, a, b, reader, read } = aReader();
    for (const [name, isAtA, n] of plan) {
      const [node, other] = isAtA ? [a, b] : [b, a];
      const [{ store }, key] = [node, ['p/set', 'p/n'][n]];
      const actions = {
        add: () => store.set('p/set').add(`${n}`),
        remove: () => store.set('p/set').delete(`${n}`),
        count: () => store.increment('p/n'),
        delete: () => store.delete(key),
        expire: () => store.expire(key, 150),
        read: () => read(node),
        run: () => lab.run(100, 50),
        hold: () => lab.hold(node, other, true),
        release: () => lab.hold(node, other, false),
      };
      actions[name]();
    }
    lab.hold(a, b, false);
    lab.hold(b, a, false);
    lab.run(1000, 50);
    expect(read(endsAtA ? a : b).more).toBe(false);
    const shown = (entries) => new Map(Array.from(entries, ([key, value]) => [key, new Set([value].flat())]));
    const { changes } = finish(a.store.feeds.page('p/'));
    expect(shown(reader.keys)).toEqual(shown(changes.map(({ key, value }) => [key, value])));
  });
  await fc.assert(property, runs(extent(30, 100)));
});

it('begins again with the cursor of another prefix', () => {
  const { a, read } = aReader();
  expect(finish(a.store.feeds.page('q/', read(a).cursor)).reset).toBe(true);
});

it('a node follows the prefixes of 10,000 tenants', () => {
  const { store } = pair().a;
  const woken = [];
  for (let i = 0; i < 10_000; i++) store.feeds.watch(`t/${i}/`, () => woken.push(i));
  for (const i of [0, 9999]) store.increment(`t/${i}/n`);
  store.notifyWatchers();
  expect(woken).toEqual([0, 9999]);
});
