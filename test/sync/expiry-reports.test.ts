/** Repeats faults of expiring keys that users of similar databases have reported. */
import { describe, expect, it } from 'vitest';
import { Engine } from '../../src/store/engine.js';
import { cellsOf, EPOCH_MS, type Lab, type LabNode, pair } from './lab.js';

const MINUTE = 60_000;
const YEAR = 365 * 24 * 60 * MINUTE;

/** Writes a register and a map with the same expiry. */
function write({ store }: LabNode, ttl: number): void {
  store.register('r').set('old', { ttl });
  store.map('m').set('old', 1, { ttl });
}

function shown(store: Engine): unknown {
  return [store.register('r').get(), store.map('m').value(), store.keys(), store.size];
}

const GONE = [undefined, {}, [], 0];

describe('a key that has expired but is still in memory', () => {
  /** Nodes whose third member is unreachable, so that expired maps cannot be removed yet. */
  function waiting(): { lab: Lab; a: LabNode; b: LabNode } {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(a, c);
    lab.link(b, c);
    lab.run(500);
    lab.kill(c);
    write(a, MINUTE);
    lab.run(MINUTE + 500);
    expect(
      a.store.replica.containers.live(a.store.replica.cells.find(8, a.store.replica.cells.encode('m', 0), 0)),
    ).toBe(1);
    return { lab, a, b };
  }

  it('is shown by no region, and has no negative time left', () => {
    const { a, b } = waiting();
    for (const { store } of [a, b])
      expect([shown(store), store.ttl('m'), store.ttl('r')]).toEqual([GONE, undefined, undefined]);
  });

  it('is not revived by a new expiry', () => {
    const { lab, a, b } = waiting();
    for (const { store } of [a, b]) {
      expect([store.expire('m', MINUTE), store.expire('r', MINUTE), store.persist('m')]).toEqual([false, false, false]);
    }
    lab.run(500);
    for (const { store } of [a, b]) expect(shown(store)).toEqual(GONE);
  });

  it('is replaced by a write in any region, without its old content', () => {
    const { lab, a, b } = waiting();
    b.store.map('m').set('new', 2);
    b.store.register('r').set('new');
    lab.run(500);
    for (const { store } of [a, b]) expect(shown(store)).toEqual(['new', { new: 2 }, ['m', 'r'], 2]);
  });

  it('counts as blocked only if it waits for a member, and not in a mere backlog', () => {
    const { lab, a } = waiting();
    lab.run(MINUTE);
    expect(a.store.blockedExpiredKeys).toBeGreaterThan(0);

    let now = EPOCH_MS;
    const store = new Engine({ node: 'a', incarnation: 1, clock: () => now });
    for (let i = 0; i < 5000; i++) store.map('large').set(`${i}`, 1);
    store.expire('large', MINUTE);
    now += 2 * MINUTE;
    store.removeExpiredKeys(2 * MINUTE, () => false);
    expect(store.replica.expiryIndex.unremoved).toBeGreaterThan(0);
    expect(store.blockedExpiredKeys).toBe(0);
  });

  it('is removed after the member has returned', () => {
    const { lab, a, b } = waiting();
    const c = lab.start('c', { incarnation: 2 });
    lab.link(a, c);
    lab.link(b, c);
    lab.run(MINUTE);
    expect([a, b, c].map(cellsOf)).toEqual([0, 0, 0]);
  });
});

describe('an expiry', () => {
  it('reaches other regions when it is changed, also without a write', () => {
    const { lab, a, b } = pair();
    write(a, MINUTE);
    lab.run(1000);
    for (const key of ['r', 'm']) b.store.expire(key, 5 * MINUTE);
    lab.wait(2 * MINUTE);
    expect(a.store.keys()).toEqual(['m', 'r']);
    for (const key of ['r', 'm']) a.store.persist(key);
    lab.wait(10 * MINUTE);
    expect(b.store.keys()).toEqual(['m', 'r']);
  });

  it('ends at the same time in a region that receives it late', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    write(a, 1500);
    lab.run(1000);
    lab.hold(a, b, false);
    lab.run(10);
    expect([b.store.ttl('r'), b.store.ttl('m')]).toEqual([490, 490]);
  });

  it.each([30 * YEAR, 300 * YEAR, Number.MAX_VALUE])('of %d ms does not overflow', (ttl) => {
    const { lab, a, b } = pair();
    write(a, ttl);
    lab.run(1000);
    for (const { store } of [a, b]) {
      expect(store.keys()).toEqual(['m', 'r']);
      expect(store.ttl('m')).toBeGreaterThan(29 * YEAR);
      expect(store.ttl('r')).toBeGreaterThan(29 * YEAR);
    }
  });

  it('that is shortened again and again neither keeps the key nor holds up other keys', () => {
    const { lab, a, b } = pair();
    for (let i = 0; i < 2000; i++) write(a, i % 2 === 0 ? 10 * MINUTE : MINUTE + i);
    a.store.increment('other', 1, { ttl: MINUTE });
    expect(a.store.replica.expiryIndex.bytes).toBeLessThan(100_000);
    lab.run(MINUTE + 3000);
    for (const { store } of [a, b]) expect(shown(store)).toEqual(GONE);
  });

  it('is counted correctly in a region that starts again and receives everything', () => {
    const { lab, a, b } = pair();
    write(a, MINUTE);
    lab.run(500);
    lab.kill(b);
    const again = lab.start('b', { incarnation: 2 });
    lab.link(a, again);
    lab.run(500);
    expect([a, again].map(({ store }) => store.replica.expiryIndex.count)).toEqual([2, 2]);
    lab.run(2 * MINUTE);
    expect([a, again].map(({ store }) => store.replica.expiryIndex.count)).toEqual([0, 0]);
  });

  it('can be renewed in another region while the one that set it is down', () => {
    const { lab, a, b } = pair();
    write(a, 2000);
    lab.run(500);
    lab.kill(a);
    for (let i = 0; i < 20; i++) {
      expect([b.store.expire('m', 2000), b.store.expire('r', 2000)]).toEqual([true, true]);
      lab.run(1000);
    }
    expect(b.store.keys()).toEqual(['m', 'r']);
  });
});
