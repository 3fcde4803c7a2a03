import { describe, expect, it } from 'vitest';
import { VersionVector } from '../../../../src/crdt/version-vector.js';
import { DigestRun } from '../../../../src/store/replica/digests/exact-digest.js';
import { store } from '../../a-store.js';

describe('a digest that is computed in slices', () => {
  it('equals that of the final state, despite writes meanwhile', () => {
    const a = store();
    for (let i = 0; i < 500; i++) a.counter(`c${i}`).increment(i + 1);
    const run = new DigestRun(a.replica);
    let turns = 0;
    for (; run.result === undefined; turns++) {
      if (turns < 40) {
        a.counter(`c${(turns * 7) % 500}`).increment();
        a.register(`r${turns}`).set(turns);
        a.set('s').add(`e${turns}`);
        if (turns % 3 === 0) a.set('s').delete(`e${turns - 1}`);
        if (turns % 5 === 0) a.delete(`c${turns}`);
      }
      run.step(20);
    }
    expect(turns).toBeGreaterThan(20);
    expect(run.result).toBe(a.digest());
  });

  it('is correct although cells are dropped and their numbers reused', () => {
    const a = store();
    for (let i = 0; i < 100; i++) a.set('s').add(`e${i}`);
    const run = new DigestRun(a.replica);
    run.step(60);
    for (let i = 0; i < 50; i++) a.set('s').delete(`e${i}`);
    a.replica.ghosts.collect(a.replica.vv, new VersionVector(), 1000);
    expect(a.replica.ghosts.count).toBe(0);
    for (let i = 0; i < 20; i++) a.register(`r${i}`).set(i);
    while (run.result === undefined) run.step(10);
    expect(run.result).toBe(a.digest());
  });

  it('reads a long log in many slices, and notices a difference in any of its entries', () => {
    const digestWith = (changed: number): string => {
      const a = store();
      for (let i = 0; i < 300; i++)
        a.log('l', { cap: 300 }).append(new Uint8Array(10_000).fill(Number(i === changed)), { at: i });
      const run = new DigestRun(a.replica);
      let slices = 0;
      for (; run.result === undefined; slices++) run.step(10);
      expect([slices > 2, run.result]).toEqual([true, a.digest()]);
      return run.result;
    };
    expect(new Set([-1, -1, 0, 150, 299].map(digestWith)).size).toBe(4);
  });

  it('is completed despite constant writes', () => {
    const a = store();
    for (let i = 0; i < 100; i++) a.counter(`c${i}`).increment();
    const run = new DigestRun(a.replica);
    for (let turn = 0; run.result === undefined; turn++) {
      if (turn > 1000) throw new Error('it does not end');
      for (let i = 0; i < 20; i++) a.counter(`c${(turn * 20 + i) % 100}`).increment();
      run.step(10);
    }
    expect(run.result).toBe(a.digest());
  });
});
