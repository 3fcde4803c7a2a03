import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { toValue } from '../../src/base/value.js';
import { Engine } from '../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';

function refusal(store: () => unknown): unknown {
  try {
    store();
  } catch (error) {
    return (error as Error).message;
  }
  return 'stored';
}

describe('an error about a value', () => {
  it('names the nested field and a remedy', () => {
    class Order {
      total = 1;
    }
    const cases: [value: unknown, message: string][] = [
      [undefined, 'the value is undefined, which cannot be stored: leave the field out, or store null'],
      [{ a: [undefined] }, 'a[0] is undefined, which cannot be stored: leave the field out, or store null'],
      [
        { order: { due: new Date() } },
        'order.due is a Date, which cannot be stored: store its getTime() or toISOString()',
      ],
      [[1, { price: Number.NaN }], '[1].price is NaN, not a finite number'],
      [{ lines: [{}, { total: 5n }] }, 'lines[1].total is 5n, which cannot be stored: store a string'],
      [{ 'first name': new Map() }, '["first name"] is a Map, which cannot be stored: store Object.fromEntries(map)'],
      [{ order: new Order() }, 'order is an instance of a class, which cannot be stored'],
      [{ onClick: () => 1 }, 'onClick is a function, which cannot be stored'],
      [JSON.parse('{"a":{"__proto__":1}}'), 'a has a field called __proto__, which cannot be stored'],
    ];
    for (const [value, message] of cases) expect(refusal(() => toValue(value))).toBe(message);
    const circle: Record<string, unknown> = {};
    circle['self'] = circle;
    expect(refusal(() => toValue(circle))).toMatch(/^self\.self\.self.*… is nested deeper than 64 levels/);
  });

  it('names the field of a map and the member of a presence, in the store and in the client', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const wrong = { deep: [undefined] };
    const message = (error: Error): string => error.message;
    const here = node.store;
    for (const [one, other] of [
      [() => here.map('m').set('due', wrong), db.map('m').set('due', wrong)],
      [() => here.map('m').assign({ ok: 1, due: wrong }), db.map('m').assign({ ok: 1, due: wrong })],
      [() => here.presence('p').join('due', wrong), db.presence('p').join('due', wrong)],
    ] as const) {
      const expected = 'due.deep[0] is undefined, which cannot be stored: leave the field out, or store null';
      expect([refusal(one), await other.then(() => 'stored', message)]).toEqual([expected, expected]);
    }
  });
});

describe('values from another realm, such as a test runner, a frame or a worker', () => {
  const made: unknown = runInNewContext(`({
    text: 'a', list: [1, { deep: new Uint8Array([1, 2, 3]) }], none: null, bare: Object.assign(Object.create(null), { x: 1 }),
  })`);
  const kept = { text: 'a', list: [1, { deep: new Uint8Array([1, 2, 3]) }], none: null, bare: { x: 1 } };
  const bytes = runInNewContext('new Uint8Array([9, 8])') as Uint8Array;
  const plain = (source: string): never => runInNewContext(`(${source})`) as never;

  it('are stored as those of this one', () => {
    const store = new Engine({ node: 'us', incarnation: 1, clock: () => 1_700_000_000_000 });
    store.register('r').set(made);
    store.register('b').set(bytes);
    store.log('l', plain('{ cap: 5 }')).append(made, plain('{ at: 5 }'));
    store.map('m').assign(plain('{ a: 1, b: [2] }'));
    store.presence('p').join('ann', made);
    expect([store.register('r').get(), store.presence('p').get('ann')]).toEqual([kept, kept]);
    expect(store.register('b').get()).toEqual(new Uint8Array([9, 8]));
    expect(store.log('l').last(1)).toEqual([{ at: 5, value: kept }]);
    expect(store.map('m').value()).toEqual({ a: 1, b: [2] });
    expect(store.presence('p').members(plain('{ limit: 1 }'))).toHaveLength(1);
    expect(refusal(() => store.register('r').set(plain('{ at: new Date() }')))).toContain('at is a Date');
    expect(refusal(() => store.register('r').set(plain('new (class Foo {})()')))).toContain('an instance of a class');
  });

  it('are sent by a client like values of this realm', async () => {
    const node = await aNode(plain('{ region: "us" }'));
    const db = await aClient(plain(`["${urlOf(node)}"]`), plain('{ timeout: 5000 }'));
    await db.register('r').set(made, plain('{ timeout: 5000 }'));
    await db.register('b').set(bytes);
    await db.log('l', plain('{ cap: 5 }')).append(made, plain('{ at: 5 }'));
    await db.map('m').assign(plain('{ a: 1 }'));
    await db.quantiles('q').add(5);
    await db.doc('d').apply(plain('new Uint8Array([0, 0])'));
    expect([await db.register('r').get(), await db.register('b').get()]).toEqual([kept, new Uint8Array([9, 8])]);
    expect(await db.log('l').last(1)).toEqual([{ at: 5, value: kept }]);
    expect(await db.quantiles('q').quantiles(plain('[0.5]'))).toHaveLength(1);
    expect(await db.doc('d').update(plain('new Uint8Array([0])'))).toEqual(new Uint8Array([0, 0]));
  });
});

it('a value is stored as it is if one of its getters stores another value', () => {
  const value = {
    first: 'a',
    get second() {
      return toValue({ other: [1, 2] });
    },
  };
  expect(toValue(value)).toEqual({ first: 'a', second: { other: [1, 2] } });
});
