import { describe, expect, it } from 'vitest';
import { Engine } from '../../../../src/store/engine.js';
import { Random } from '../../../../src/testing/random.js';
import { pair } from '../../../sync/lab.js';

const KEY = 'calls';

function append(store: Engine, ...times: readonly number[]): void {
  for (const at of times) store.log<number>(KEY, { cap: 3 }).append(at, { at });
}

function since(store: Engine, cursor?: string): { values: number[]; missed: boolean; cursor: string } {
  const { entries, missed, cursor: next } = store.log<number>(KEY).since(cursor);
  return { values: entries.map(({ value }) => value), missed, cursor: next };
}

function alone(): Engine {
  return new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
}

describe('the cursor of a log', () => {
  it('of one node tells another which entries were received', () => {
    const { lab, a, b } = pair();
    append(a.store, 1);
    append(b.store, 2);
    const first = since(a.store);
    expect(first.values).toEqual([1]);
    const second = since(b.store, first.cursor);
    expect(second.values).toEqual([2]);
    lab.run(100);
    expect([since(a.store, second.cursor).values, since(b.store, second.cursor).values]).toEqual([[], []]);
    append(a.store, 0.5);
    lab.run(100);
    expect(since(b.store, second.cursor)).toMatchObject({ values: [0.5], missed: false });
  });

  it('keeps its content at a node that has less', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    append(a.store, 1);
    const there = since(a.store);
    const here = since(b.store, there.cursor);
    expect(here).toMatchObject({ values: [], missed: false, cursor: there.cursor });
    append(a.store, 2);
    lab.hold(a, b, false);
    lab.run(100);
    expect(since(b.store, here.cursor).values).toEqual([2]);
  });

  it('contains nothing about other keys', () => {
    const store = alone();
    append(store, 1);
    const { cursor } = since(store);
    for (let i = 0; i < 1000; i++) store.increment('k');
    expect(since(store, cursor)).toEqual({ values: [], missed: false, cursor });
    expect(cursor.length).toBeLessThan(20);
  });

  it('reports entries that the cap removed before they were read', () => {
    const store = alone();
    append(store, 1, 2);
    const { cursor } = since(store);
    append(store, 3, 4);
    const exact = since(store, cursor);
    expect(exact).toMatchObject({ values: [3, 4], missed: false });
    append(store, 5, 6, 7, 8);
    expect(since(store, exact.cursor)).toMatchObject({ values: [6, 7, 8], missed: true });
    expect(since(store)).toMatchObject({ values: [6, 7, 8], missed: false });
    const late = since(store);
    append(store, 2);
    expect(since(store, late.cursor)).toMatchObject({ values: [], missed: true });
  });

  it('reports possible losses after a node received many entries at once', () => {
    const { lab, a, b } = pair();
    append(a.store, 1);
    lab.run(100);
    const { cursor } = since(b.store);
    append(a.store, 2, 3, 4, 5);
    lab.run(100);
    const page = since(b.store, cursor);
    expect(page).toMatchObject({ values: [3, 4, 5], missed: true });
    expect(since(b.store, page.cursor)).toMatchObject({ values: [], missed: false });
    append(a.store, 6);
    lab.run(100);
    expect(since(b.store, page.cursor)).toMatchObject({ values: [6], missed: false });
  });

  it('does not report cleared entries', () => {
    const store = alone();
    const { cursor } = since(store);
    append(store, 1, 2, 3, 4);
    expect(since(store, cursor).missed).toBe(true);
    store.log(KEY).clear();
    expect(since(store, cursor)).toMatchObject({ values: [], missed: false });
    append(store, 5);
    expect(since(store, cursor)).toMatchObject({ values: [5], missed: false });
  });

  it('is restored when a transaction throws', () => {
    const store = alone();
    append(store, 1, 2, 3);
    const before = since(store);
    const failing = (): void =>
      store.transaction(() => {
        append(store, 4);
        throw new Error('no');
      });
    expect(failing).toThrow('no');
    expect(since(store, before.cursor)).toEqual({ values: [], missed: false, cursor: before.cursor });
    expect(since(store).values).toEqual([1, 2, 3]);
  });

  it('that is damaged or belongs to another log is refused', () => {
    const store = alone();
    append(store, 1);
    const { cursor } = since(store);
    store.log('other').append(1);
    const random = Random.seeded(1);
    const wrong = ['x', 'AA', 'a b', `${cursor}A`, 'n@1:1', 'A'.repeat(100_000), store.log('other').since().cursor];
    for (let i = 0; i < cursor.length; i++) {
      if (i > 0) wrong.push(cursor.slice(0, i));
      const other = String.fromCharCode(97 + random.below(26));
      if (other !== cursor[i]) wrong.push(cursor.slice(0, i) + other + cursor.slice(i + 1));
    }
    expect(() => since(store, 7 as unknown as string)).toThrow('cursor must be a string');
    for (const text of wrong) expect(() => since(store, text)).toThrow(expect.objectContaining({ code: 'BAD_CURSOR' }));
    expect(since(store, '').values).toEqual([1]);
  });
});

it.each([1, 300])('pages of %i bytes deliver each entry once, whatever its time and the node', (maxBytes) => {
  const { lab, a, b } = pair();
  const times = [9, 2, 7, 4, 1, 8, 3, 6, 5];
  for (const at of times) {
    const { store } = at % 2 === 0 ? a : b;
    store.transaction(() => [at, -at].forEach((value) => store.log(KEY).append(value, { at })));
  }
  lab.run(100);
  const pages: number[][] = [];
  for (let cursor = '', more = true; more && pages.length < 20;) {
    const page = (pages.length % 2 === 0 ? a : b).store.log<number>(KEY).lazySince(cursor, maxBytes);
    pages.push(page.entries.map(({ value }) => value));
    expect(page.missed).toBe(false);
    [cursor, more] = [page.cursor, page.more === true];
  }
  expect([pages.length, pages.flat().length, new Set(pages.flat()).size]).toEqual([maxBytes === 1 ? 18 : 6, 18, 18]);
});

describe('pages of a log whose cap has dropped a later append than the unread ones', () => {
  /** `missed` of each page. Two nodes answer in turn. @param later the times of appends after the first page */
  function missedByPage(hasCursor: boolean, ...later: readonly number[]): boolean[] {
    const { lab, a, b } = pair();
    let cursor = hasCursor ? since(a.store).cursor : undefined;
    append(a.store, 7, 5, 6, 1, 8);
    const missed: boolean[] = [];
    for (let more = true; more;) {
      lab.run(100);
      const page = (missed.length % 2 === 0 ? a : b).store.log(KEY).lazySince(cursor, 1);
      if (missed.push(page.missed) === 1) append(a.store, ...later);
      [cursor, more] = [page.cursor, page.more === true];
    }
    expect(cursor).toBe(since(a.store).cursor);
    return missed;
  }

  it('report no loss from before the first call', () => expect(missedByPage(false)).toEqual([false, false, false]));

  it('report a loss once', () => expect(missedByPage(true)).toEqual([true, false, false]));

  it.each([2, 9])('report the loss by an append with the time %i between them', (at) =>
    expect(missedByPage(false, at)).toEqual([false, true, false]),
  );
});
