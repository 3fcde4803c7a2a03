import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { HOLD_MS, LazyPush } from '../../../src/sync/replication/lazy-push.js';

const LAG = 100;

/** The actors are 0 (this node), 1 (`x`) and 2 (the peer). */
function lazyPush(hasOtherSources = true): LazyPush {
  const actors = new ActorTable();
  for (const node of ['own', 'x', 'peer']) actors.intern(node, 1);
  return new LazyPush(actors, { node: 'peer', incarnation: 1 }, hasOtherSources, 0);
}

/** For each actor, whether its changes are sent at once. */
function eagerly(of: LazyPush): boolean[] {
  return [0, 1, 2].map(of.eagerActors());
}

describe('the changes that a peer is sent', () => {
  it('are none before its first WANT, and all if there is none', () => {
    const out = lazyPush();
    expect([out.isOnHold(LAG - 1, LAG), out.isOnHold(LAG, LAG), eagerly(out)]).toEqual([
      true,
      false,
      [true, true, true],
    ]);
  });

  it('are all of them before its first WANT if there is no third node', () => {
    const out = lazyPush(false);
    expect([out.isOnHold(0, LAG), eagerly(out)]).toEqual([false, [true, true, true]]);
  });

  it('exclude its own writes, and those of nodes that it receives elsewhere', () => {
    const out = lazyPush();
    out.receive({ version: 1, hold: false, lazy: new Set(['x']) }, 0);
    expect(eagerly(out)).toEqual([true, false, false]);
    out.receive({ version: 2, hold: false, lazy: new Set() }, 0);
    expect(eagerly(out)).toEqual([true, true, false]);
    out.receive({ version: 1, hold: false, lazy: new Set(['x']) }, 0);
    expect(eagerly(out)).toEqual([true, true, false]);
  });

  it('are none during a hold, which ends by itself', () => {
    const out = lazyPush();
    out.receive({ version: 1, hold: true, lazy: new Set() }, 10);
    expect([out.isOnHold(HOLD_MS + 9, LAG), out.isOnHold(HOLD_MS + 10, LAG)]).toEqual([true, false]);
  });

  it('include those that it has lacked for long', () => {
    const out = lazyPush();
    out.receive({ version: 1, hold: false, lazy: new Set(['x']) }, 0);
    const row = new VersionVector([0, 3]);
    out.findLate(new VersionVector([0, 4]), row, LAG, LAG);
    out.findLate(new VersionVector([0, 5]), row, 2 * LAG, LAG);
    expect(eagerly(out)).toEqual([true, true, false]);
    out.findLate(new VersionVector([0, 5]), new VersionVector([0, 5]), 3 * LAG, LAG);
    expect(eagerly(out)).toEqual([true, false, false]);
  });

  it('exclude those that it may have acknowledged during a stall of this process', () => {
    for (const excused of [false, true]) {
      const out = lazyPush();
      out.receive({ version: 1, hold: false, lazy: new Set(['x']) }, 0);
      const row = new VersionVector([0, 3]);
      const vv = new VersionVector([0, 4]);
      out.findLate(vv, row, LAG, LAG);
      if (excused) out.excludeStall(5 * LAG);
      out.findLate(vv, row, 6 * LAG, LAG);
      expect(eagerly(out)).toEqual([true, !excused, false]);
      // They are included once this process has listened for as long.
      out.findLate(vv, row, 7 * LAG, LAG);
      expect(eagerly(out)).toEqual([true, true, false]);
    }
  });
});

it('a peer does not count on this node as a source while it asks it to send nothing', () => {
  const out = lazyPush();
  const isSource = (hold: boolean): boolean => {
    out.receive({ version: hold ? 1 : 2, hold, lazy: new Set() }, 0);
    return out.isSourceOf('x');
  };
  expect([isSource(true), isSource(false)]).toEqual([false, true]);
});
