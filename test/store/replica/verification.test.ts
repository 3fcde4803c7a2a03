/** Two known bugs, which the verifying mode must find, and which are silent without it. */
import { describe, expect, it } from 'vitest';
import { counter } from '../../../src/crdt/scalars/counter.js';
import { map } from '../../../src/crdt/containers/map.js';
import { Engine } from '../../../src/store/engine.js';
import { EncodedFrame } from '../../../property-tests/store/exchange.js';

const aStore = (node: string, verifies: boolean): Engine =>
  new Engine({ node, incarnation: 1, clock: () => 1_700_000_000_000, verifies });

describe('a slot that is held across packIfDue', () => {
  /** Reads the second slot of a counter field before and after its page is packed and unpacked. */
  function readTwice(verifies: boolean): number[] {
    const [db, other] = [aStore('a', verifies), aStore('b', verifies)];
    for (let i = 0; i < 400; i++) for (const each of [db, other]) each.map('m').increment(`${i}`, i + 1);
    db.replica.apply([new EncodedFrame(other).decodeFor(db)]);
    const { cells, pager, slots } = db.replica;
    const parent = cells.findKey(map.tag, 'm');
    const cell = cells.find(counter.tag, cells.encode('100', parent), parent);
    const held = slots.next(cells.head(cell));
    const before = slots.value(held);
    pager.setLeastBudget(1);
    // The budget is exceeded, so safe points pack.
    cells.records.isPackingDue = true;
    for (let i = 0; i < 100; i++) cells.records.packIfDue();
    expect(cells.records.isPacked(cell)).toBe(true);
    pager.setLeastBudget(1000);
    for (let i = 0; i < 400; i++) db.map('m').get(`${(i + 200) % 400}`);
    return [before, slots.value(held)];
  }

  it('belongs to another cell without the mode', () => expect(new Set(readTwice(false)).size).toBe(2));
  it('is poisoned', () => expect(() => readTwice(true)).toThrow('no slot is held across a safe point'));
});

describe('a cell that the overlay has not resolved', () => {
  function withOverlay(verifies: boolean): Engine {
    const [db, other] = [aStore('a', verifies), aStore('b', verifies)];
    db.increment('calls', 1);
    other.increment('calls', 2);
    db.replica.apply([new EncodedFrame(other).decodeFor(db)], /* isLarge */ true);
    return db;
  }

  function readWithoutResolving({ replica: { cells, slots } }: Engine): number {
    return slots.value(cells.head(cells.findKey(counter.tag, 'calls')));
  }

  it('shows an old state without the mode', () => expect(readWithoutResolving(withOverlay(false))).toBe(1));

  it('cannot be read until it is resolved', () => {
    const db = withOverlay(true);
    expect(() => readWithoutResolving(db)).toThrow('a cell is resolved before its state is used');
    expect(db.counter('calls').value()).toBe(3);
    expect(() => readWithoutResolving(db)).not.toThrow();
  });

  it('cannot be changed, also in production', () => {
    const db = withOverlay(false);
    const { access } = db.elements(map.tag, 'm');
    const cell = db.replica.cells.findKey(counter.tag, 'calls');
    expect(() => access.mutate(cell, (head) => head)).toThrow('a cell is resolved before it is changed');
  });
});
