import { describe, expect, it } from 'vitest';
import { EncodedFrame } from '../../../../property-tests/store/exchange.js';
import { finish, LATER } from '../../../../src/base/steps.js';
import { SpilledBytes } from '../../../../src/crdt/memory/spilled-bytes.js';
import { VersionVector } from '../../../../src/crdt/version-vector.js';
import type { DecodedFrame } from '../../../../src/store/replica/frames/decoded-frame.js';
import type { Engine } from '../../../../src/store/engine.js';
import { Random } from '../../../../src/testing/random.js';
import { MemoryFile } from '../../../crdt/memory-file.js';
import { store } from '../../a-store.js';

const NOTHING = new VersionVector();

/** Everything that `from` has, as a large frame. */
function large(from: Engine, to: Engine, full = false): DecodedFrame {
  const parts = new EncodedFrame(from, undefined, full).decodeInSteps(to, Random.seeded(1));
  for (;;) {
    const part = parts.next();
    if (part.done === true) return part.value;
  }
}

function counters(node: string, count: number): Engine {
  const db = store(node);
  for (let i = 0; i < count; i++) db.increment(`k${i}`, i + 1);
  return db;
}

describe('a large frame', () => {
  it('is visible at once and merged in the background', () => {
    const [a, b] = [counters('a', 100), store('b')];
    b.replica.apply([large(a, b)]);
    expect([b.vv(), b.replica.unmergedCells, b.replica.keyCounts.total]).toEqual([{ 'a@1': 100 }, 100, 0]);
    expect([b.counter('k7').value(), b.replica.unmergedCells, b.replica.keyCounts.total]).toEqual([8, 99, 1]);
    expect([b.replica.runDeferredWork(40), b.replica.unmergedCells]).toEqual([true, 59]);
    expect([
      b.replica.runDeferredWork(1000),
      b.replica.unmergedCells,
      b.replica.hasDeferredWork,
      b.replica.keyCounts.total,
    ]).toEqual([false, 0, false, 100]);
    expect(b.digest()).toBe(a.digest());
  });

  it('is awaited by the query of a snapshot that is listing its collection', () => {
    const [a, b] = [counters('a', 100), counters('b', 40_000)];
    b.map('calls:c1').set('state', 'up');
    const steps = b.snapshot().collection('calls').findInSteps();
    steps.next();
    b.replica.apply([large(a, b)]);
    expect([steps.next().value, b.replica.unmergedCells]).toEqual([LATER, 100]);
    b.replica.finishMerging();
    expect(finish(steps)).toEqual([{ id: 'c1', doc: { state: 'up' } }]);
  });

  it('is merged before the whole store is looked at', () => {
    for (const look of [(db: Engine) => db.size, (db: Engine) => db.keys().length]) {
      const [a, b] = [counters('a', 100), store('b')];
      b.replica.apply([large(a, b)]);
      expect([look(b), b.replica.unmergedCells]).toEqual([100, 0]);
    }
  });

  it('changes a watched key although the transaction that has merged it fails', () => {
    const [a, b] = [counters('a', 100), counters('b', 100)];
    const watch = b.keyWatches.add('k7');
    b.replica.apply([large(a, b)]);
    const fail = (): void => {
      b.increment('k7', 1);
      throw new Error('rolled back');
    };
    expect(() => b.transaction(fail)).toThrow('rolled back');
    expect(watch.hasChanged()).toBe(true);
  });

  it('is merged before the next one', () => {
    const [a, b, c] = [counters('a', 10), counters('b', 20), store('c')];
    c.replica.apply([large(a, c)]);
    c.replica.apply([large(b, c)]);
    expect(c.replica.unmergedCells).toBe(20);
    expect([c.counter('k3').value(), c.size]).toEqual([8, 20]);
  });

  it('is combined with what was written here while it arrived', () => {
    const [a, b] = [store('a'), store('b')];
    a.increment('calls', 3);
    a.set('agents').add('x');
    const frame = large(a, b);
    b.increment('calls', 4);
    b.set('agents').add('x');
    expect([b.counter('calls').value(), b.set('agents').values()]).toEqual([4, ['x']]);
    b.replica.apply([frame]);
    expect(b.counter('calls').value()).toBe(7);
    b.replica.finishMerging();
    a.replica.apply([new EncodedFrame(b).decodeFor(a)]);
    expect(b.digest()).toBe(a.digest());
  });

  it('does not let a sum that it brings leave the safe integers', () => {
    const [a, b] = [store('a'), store('b')];
    a.increment('calls', Number.MAX_SAFE_INTEGER);
    b.replica.apply([large(a, b)]);
    expect(() => b.increment('calls')).toThrow('would leave the safe integers');
  });

  it('that is full removes unlisted data when it is read', () => {
    const [a, b] = [store('a'), store('b')];
    a.register('gone').set(1);
    a.register('kept').set(2);
    b.register('own').set(3);
    b.replica.apply([new EncodedFrame(a).decodeFor(b)]);
    a.register('gone').delete();
    a.replica.ghosts.collect(a.replica.vv, NOTHING);
    b.replica.apply([large(a, b, true)]);
    expect(b.replica.ghostFloor.get(b.replica.actors.intern('a', 1))).toBe(3);
    expect([b.register('gone').get(), b.register('own').get(), b.register('kept').get()]).toEqual([undefined, 3, 2]);
    expect([b.replica.unmergedCells > 0, b.keys(), b.replica.unmergedCells]).toEqual([true, ['kept', 'own'], 0]);
  });

  it('does not notify a new watcher of earlier changes', () => {
    const [a, b] = [counters('a', 10), store('b')];
    b.replica.apply([large(a, b)]);
    let told = 0;
    b.watch('counter', 'k3', () => told++);
    b.notifyWatchers();
    expect([told, b.counter('k3').value()]).toEqual([0, 4]);
  });

  it('notifies existing watchers when a cell is merged', () => {
    const [a, b] = [counters('a', 10), store('b')];
    const told = new Set<string>();
    for (const key of ['k3', 'k4', 'other']) b.watch('counter', key, () => told.add(key));
    b.replica.apply([large(a, b)]);
    b.counter('k4').value();
    b.notifyWatchers();
    expect([...told]).toEqual(['k4']);
    b.replica.finishMerging();
    b.notifyWatchers();
    expect([...told]).toEqual(['k4', 'k3']);
  });

  it('keeps its cells and their parents during the transfer, even if they are removed here', () => {
    const [a, b] = [store('a'), store('b')];
    a.set('s').add('x');
    b.replica.apply([new EncodedFrame(a).decodeFor(b)]);
    b.set('s').delete('x');
    const frame = large(a, b);
    expect([b.replica.ghosts.count, b.replica.ghosts.collect(b.replica.vv, NOTHING)]).toEqual([1, 0]);
    b.replica.apply([frame]);
    expect([b.set('s').values(), b.replica.ghosts.collect(b.replica.vv, NOTHING), b.replica.ghosts.count]).toEqual([
      [],
      2,
      0,
    ]);
  });

  it('keeps a set that it has named before any element has arrived', () => {
    const b = store('b');
    b.set('s').add('x');
    b.set('s').delete('x');
    const staging = b.replica.merger.openStagingArea();
    const root = b.replica.findOrCreate(4, b.replica.cells.encode('s', 0), 0);
    staging.pin(root);
    expect([b.replica.ghosts.collect(b.replica.vv, NOTHING), b.replica.cells.exists(root)]).toEqual([1, true]);
    b.replica.merger.abandon(staging);
    b.replica.runDeferredWork(1000);
    expect([b.replica.ghosts.collect(b.replica.vv, NOTHING), b.replica.cells.exists(root)]).toEqual([1, false]);
  });

  it('does not restore data that another frame, for which it waited, has removed and forgotten', () => {
    for (const reversed of [false, true]) {
      const [a, b, receiver] = [store('a'), store('b'), store('receiver')];
      a.register('r').set('of a');
      b.replica.apply([new EncodedFrame(a).decodeFor(b)]);
      b.register('r').delete();
      b.replica.ghosts.collect(b.replica.vv, NOTHING);
      b.register('r').set('of b');
      const frames = [large(b, receiver), new EncodedFrame(a).decodeFor(receiver)];
      receiver.replica.apply(reversed ? frames.toReversed() : frames);
      expect(receiver.register('r').values()).toEqual(['of b']);
    }
  });

  it('keeps no values on disk when it is abandoned', () => {
    const [a, b] = [store('a'), store('b')];
    const disk = new SpilledBytes(new MemoryFile());
    disk.isMemoryShort = true;
    b.useDisk(disk);
    for (let i = 0; i < 10; i++) a.register(`r${i}`).set('x'.repeat(1000));
    new EncodedFrame(a).abandonAt(b, Random.seeded(3));
    expect(b.replica.diskBytes).toBeGreaterThan(5000);
    b.replica.runDeferredWork(1000);
    expect(b.replica.diskBytes).toBe(0);
  });

  it('leaves no data behind when it is abandoned', () => {
    const [a, b] = [store('a'), store('b')];
    a.increment('k');
    a.set('s').add('x');
    new EncodedFrame(a).abandonAt(b, Random.seeded(3));
    b.replica.merger.abandon([b.replica.findOrCreate(1, b.replica.cells.encode('of a small frame', 0), 0)]);
    expect([b.replica.hasDeferredWork, b.replica.runDeferredWork(1000), b.replica.hasDeferredWork]).toEqual([
      true,
      false,
      false,
    ]);
    b.replica.ghosts.collect(NOTHING, NOTHING);
    const left: string[] = [];
    b.replica.cells.forEach((cell) => left.push(b.replica.cells.name(cell)));
    expect([left, b.replica.ghosts.count]).toEqual([[], 0]);
  });
});
