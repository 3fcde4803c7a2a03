/** Three regions get calls again and again while links come and go, and one region takes the total. */
import { expect, it } from 'vitest';
import { FIXED_ONE } from '../../src/base/fixed-point.js';
import { Random } from '../../src/testing/random.js';
import { Lab } from '../../test/sync/lab.js';
import { extent, seeds } from '../runs.js';

function book(store, id, mayHaveDecimals) {
  const amount = mayHaveDecimals && id % 5 === 0 ? 0.5 : id + 1;
  const work = () => {
    const before = (BigInt(store.counter('usage').value() * 2) * FIXED_ONE) / 2n;
    if (amount === 0.5 || store.type('usage') === 'register')
      store.numbers.add('usage', undefined, before, (BigInt(amount * 2) * FIXED_ONE) / 2n);
    else store.increment('usage', amount);
    store.log('all').append(id);
    store.log('last', { cap: 4 }).append(id);
    store.window('rate').add(1);
  };
  store.transaction(work, { id });
  return amount;
}

function expectEachOnce(seed, mayHaveDecimals) {
  const [random, lab] = [Random.seeded(seed), new Lab()];
  const nodes = ['a', 'b', 'c'].map((name) => lab.start(name));
  const links = nodes.map((from, i) => ({ from, to: nodes[(i + 1) % 3], isUp: false }));
  const toggle = (link) => {
    lab[link.isUp ? 'cut' : 'link'](link.from, link.to);
    link.isUp = !link.isUp;
  };
  links.forEach(toggle);
  lab.run(1000, 50);
  const amounts = new Map();
  let taken = 0;
  for (let step = 0; step < 60; step++) {
    const id = (step >> 2) + random.below(3);
    if (random.chance(15)) toggle(random.pick(links));
    else if (random.chance(16)) taken += nodes[0].store.counter('usage').take();
    else amounts.set(id, book(random.pick(nodes).store, id, mayHaveDecimals));
    lab.run(random.pick([0, 0, 50, 50, 600]), 50);
  }
  links.filter(({ isUp }) => !isUp).forEach(toggle);
  lab.run(3000, 50);
  for (const { store } of nodes) {
    const [all, last] = ['all', 'last'].map((key) =>
      store
        .log(key)
        .last(100)
        .map(({ value }) => value),
    );
    expect({ seed, sum: taken + store.counter('usage').value() }).toEqual({
      seed,
      sum: [...amounts.values()].reduce((a, b) => a + b),
    });
    expect([seed, all.length, store.window('rate').sum(0, 2e12)]).toEqual([seed, amounts.size, amounts.size]);
    expect([seed, new Set(all), new Set(last).size]).toEqual([seed, new Set(amounts.keys()), last.length]);
    expect([seed, store.digest()]).toEqual([seed, nodes[0].store.digest()]);
  }
}

it.each([
  ['integers', false],
  ['integers and decimals', true],
])('counts each call once, with %s', (_, mayHaveDecimals) => {
  expect.hasAssertions();
  for (const seed of seeds(extent(5, 40))) expectEachOnce(seed, mayHaveDecimals);
});
