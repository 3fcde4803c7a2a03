import { expect, it } from 'vitest';
import { rightsOf } from '../../src/crdt/bounded/bounded-rights.js';
import { updateRow } from '../../src/crdt/bounded/bounded.js';
import { withChange, withGift, withLoss, withTakeover } from '../../src/crdt/bounded/escrow.js';
import { NO_SLOT } from '../../src/crdt/memory/slots.js';
import { Engine } from '../../src/store/engine.js';

it('a gift that an evicted node had not sent does not count beside the rights of its heir', () => {
  const { actors, slots } = new Engine({ node: 'n', incarnation: 1, clock: () => 0 }).replica;
  const [evicted, heir, receiver] = ['eu', 'ap', 'us'].map((node) => actors.intern(node, 1));
  const bounds = { min: 0, max: undefined, initial: 0 };
  let head = updateRow(slots, NO_SLOT, evicted, 1, bounds, (row) => withChange(row, 1000));
  head = updateRow(slots, head, evicted, 2, bounds, (row) => withGift(row, 'down', receiver, 600, 0));
  expect(rightsOf(slots, head, receiver, 'down')).toBe(600);
  head = updateRow(slots, head, heir, 1, bounds, (row) => withTakeover(row, 'down', evicted, 750));
  expect([heir, receiver].map((actor) => rightsOf(slots, head, actor, 'down'))).toEqual([750, 250]);
});

it('a void gift is deducted only once, although the evicted node had two receivers', () => {
  const store = new Engine({ node: 'us', incarnation: 1, clock: () => 0 });
  const { actors, cells, self, slots } = store.replica;
  const [evicted, heir] = ['eu', 'ap'].map((node) => actors.intern(node, 1));
  const bounds = { min: 0, max: undefined, initial: 0 };
  store.bounded('balance', { min: 0 }).increment(1);
  const [cell] = cells.cellsOfKey('balance');
  const write = (actor, dot, change) =>
    cells.setHead(cell, updateRow(slots, cells.head(cell), actor, dot, bounds, change));
  write(evicted, 1, (row) => withGift(withChange(row, 1000), 'down', heir, 200, 0));
  write(evicted, 2, (row) => withGift(row, 'down', self, 600, -200));
  write(heir, 1, (row) => withTakeover(row, 'down', evicted, 300));
  const rights = () => [heir, self].map((actor) => rightsOf(slots, cells.head(cell), actor, 'down'));
  expect(rights()).toEqual([400, 500]);
  store.rights.rebalanceNow(cell);
  expect(rights()).toEqual([500, 500]);
});

it.each([
  ['a recovery of lost rights voids no gift', 12, 88],
  ['lost rights pay for no unsent gift', 5, 83],
])('%s', (_, taken, received) => {
  const store = new Engine({ node: 'us', incarnation: 1, clock: () => 0 });
  const { actors, cells, self, slots } = store.replica;
  const [former, heir] = ['eu', 'ap'].map((node) => actors.intern(node, 1));
  store.bounded('balance', { min: 0 }).increment(1);
  const [cell] = cells.cellsOfKey('balance');
  const write = (actor, change) =>
    cells.setHead(cell, updateRow(slots, cells.head(cell), actor, 1, { min: 0, max: undefined, initial: 0 }, change));
  write(former, (row) => withGift(withLoss(withChange(row, 100), 'down', 12), 'down', self, 88, -12));
  write(heir, (row) => withTakeover(row, 'down', former, taken));
  expect(rightsOf(slots, cells.head(cell), self, 'down')).toBe(received);
});
