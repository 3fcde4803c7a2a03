import { expect, it } from 'vitest';
import { cellObject } from '../../src/crdt/memory/cell-object.js';
import { add, clear, expiredBefore, NO_EXPIRY, window } from '../../src/crdt/window/window.js';
import { applyDrop, type WindowState } from '../../src/crdt/window/window-state.js';
import { Cell } from './bytes.js';

const DAY = 86_400_000;

function aWindow() {
  const cell = new Cell(window);
  let dot = 0;
  return {
    add(actor: number, day: number, limits = NO_EXPIRY) {
      cell.head = add(cell.slots, cell.head, actor, ++dot, { start: day * DAY, n: 1, keep: DAY, bucket: DAY, limits });
    },
    clear: (actor: number) => (cell.head = clear(cell.slots, cell.head, actor, ++dot)),
    first: () => cellObject<WindowState>(cell.slots, cell.head)!.contributions.get(0)!,
    expiredBefore: () => expiredBefore(cell.slots, cell.head),
  };
}

it('a backfill, newest first, leaves one drop record', () => {
  const days = aWindow();
  for (let day = 50; day > 0; day--) days.add(0, day, { ...NO_EXPIRY, own: 40 * DAY });
  expect([days.first().drops.length, days.expiredBefore()]).toEqual([1, 39 * DAY + 1]);
});

it('a clear forgets the expiry of an actor that has no sums left', () => {
  const days = aWindow();
  days.add(0, 1);
  days.add(1, 50, { ...NO_EXPIRY, others: 40 * DAY });
  expect(days.expiredBefore()).toBe(DAY + 1);
  days.clear(1);
  days.add(1, 1);
  expect(days.expiredBefore()).toBe(-Infinity);
});

it('a drop record of an older release, which ends at the limit, proves no loss', () => {
  const days = aWindow();
  for (const day of [1, 50]) days.add(0, day);
  applyDrop(days.first(), { below: 40 * DAY, dot: 2 });
  expect(days.expiredBefore()).toBe(-Infinity);
});
