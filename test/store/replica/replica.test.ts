import { describe, expect, it } from 'vitest';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { Engine } from '../../../src/store/engine.js';
import { stage } from '../../../property-tests/store/exchange.js';
import { store } from '../a-store.js';

const NOTHING = new VersionVector();

describe('a replica', () => {
  it('counts existing keys after any changes', () => {
    const db = store();
    db.increment('a');
    db.set('b').add('x');
    db.set('b').add('y');
    db.register('c').set(1);
    expect(db.size).toBe(3);
    db.delete('a');
    db.set('b').delete('x');
    db.register('c').delete();
    expect([db.size, db.keys()]).toEqual([1, ['b']]);
  });

  it('takes no more keys than it can tell apart, and takes them again when others are forgotten', () => {
    const db = new Engine({ node: 'a', incarnation: 1, clock: () => 1, maxCells: 4 });
    const { replica } = db;
    db.increment('a');
    db.set('s').add('x');
    const full = expect.objectContaining({ code: 'TOO_MANY_KEYS' });
    expect(() => db.increment('b')).toThrow(full);
    db.set('s').add('y');
    expect(() => db.set('s').add('z')).toThrow(full);
    db.increment('a');
    expect([db.keys(), db.set('s').size(), db.counter('a').value(), db.dot]).toEqual([['a', 's'], 2, 2, 4]);
    db.delete('s');
    replica.ghosts.collect(replica.vv, replica.vv);
    db.increment('b');
    expect(db.keys()).toEqual(['a', 'b']);
  });

  it('forgets a removal once all nodes have seen it, and raises the ghost floor', () => {
    const db = store();
    const { replica } = db;
    db.set('s').add('x');
    db.set('s').add('y');
    db.set('s').delete('x');
    expect([replica.ghosts.count, replica.ghosts.collect(NOTHING, NOTHING), replica.ghosts.count]).toEqual([1, 0, 1]);
    expect([replica.ghosts.collect(replica.vv, NOTHING), replica.ghosts.count]).toEqual([1, 0]);
    expect(replica.ghostFloor.dots).toEqual([3]);
    db.set('s').delete('y');
    replica.ghosts.collect(replica.vv, NOTHING);
    expect([replica.ghostFloor.dots, db.size, db.type('s')]).toEqual([[4], 0, undefined]);
  });

  it('forgets acknowledged removals although newer ones keep coming', () => {
    const db = store();
    const { replica } = db;
    const remove = (key: string): void => {
      db.register(key).set(1);
      db.delete(key);
    };
    remove('old');
    const acknowledged = replica.vv.clone();
    remove('new');
    expect(replica.ghosts.collect(acknowledged, NOTHING, 1)).toBe(1);
  });

  it('forgets a counter only when no node can remain that has not seen its reset', () => {
    const db = store();
    const { replica } = db;
    db.increment('k');
    db.delete('k');
    expect([replica.ghosts.collect(replica.vv, NOTHING), replica.ghosts.collect(NOTHING, replica.vv)]).toEqual([0, 1]);
  });

  it('does not forget keys that exist again or are watched', () => {
    const db = store();
    const { replica } = db;
    db.increment('k');
    db.delete('k');
    db.increment('k', 5);
    expect([replica.ghosts.collect(replica.vv, replica.vv), db.counter('k').value()]).toEqual([0, 5]);
    const end = db.watch('counter', 'k', () => {});
    db.delete('k');
    expect(replica.ghosts.collect(replica.vv, replica.vv)).toBe(0);
    end();
    expect(replica.ghosts.collect(replica.vv, replica.vv)).toBe(1);
  });

  it('takes no memory for keys that are created and deleted', () => {
    const db = store();
    const { replica } = db;
    const cycle = (): void => {
      for (let i = 0; i < 500; i++) {
        db.increment(`k${i}`);
        db.set(`s${i}`).add('x');
        db.register(`r${i}`).set({ i });
      }
      for (const key of db.keys()) db.delete(key);
      replica.ghosts.collect(replica.vv, replica.vv);
      replica.changes.seal();
    };
    cycle();
    const before = db.bytes;
    for (let i = 0; i < 20; i++) cycle();
    expect([db.bytes <= before * 1.2, db.size, replica.ghosts.count]).toEqual([true, 0, 0]);
  });
});

describe('frames that are applied in one step', () => {
  it('keep data that only one of them contains', () => {
    const [a, b, receiver] = [store('a'), store('b'), store('receiver')];
    a.increment('k');
    a.set('s').add('of a');
    b.replica.apply([stage(a, b)]);
    b.set('s').add('of b');
    a.replica.apply([stage(b, a)]);
    a.increment('k');
    // b omits the writes of a, and a omits those of b.
    const [fromB, fromA] = [new VersionVector([0, 2]), new VersionVector([0, 1])];
    receiver.replica.apply([stage(b, receiver, fromB), stage(a, receiver, fromA)]);
    expect(receiver.set('s').values().toSorted()).toEqual(['of a', 'of b']);
    expect([receiver.counter('k').value(), receiver.digest()]).toEqual([2, a.digest()]);
  });

  it('do not restore data that one of them has removed and forgotten, in any order', () => {
    for (const reversed of [false, true]) {
      const [a, b, receiver] = [store('a'), store('b'), store('receiver')];
      a.register('r').set('of a');
      b.replica.apply([stage(a, b)]);
      b.register('r').delete();
      b.replica.ghosts.collect(b.replica.vv, NOTHING);
      b.register('r').set('of b');
      const frames = [stage(b, receiver), stage(a, receiver)];
      receiver.replica.apply(reversed ? frames.toReversed() : frames);
      expect(receiver.register('r').values()).toEqual(['of b']);
    }
  });
});
