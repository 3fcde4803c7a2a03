import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import type { Candidate } from '../../../src/sync/replication/catch-up.js';
import { type Selection, SourceSelection } from '../../../src/sync/replication/source-selection.js';

const LAG = 1000;

interface World {
  readonly actors: ActorTable;
  readonly routes: SourceSelection;
  readonly source: (node: string, row?: readonly number[], bytes?: number) => Candidate;
}

/** Nodes are named by region and number: a1 is in region a. */
function world(own: string, nodes: readonly string[]): World {
  const actors = new ActorTable();
  for (const node of [own, ...nodes]) actors.intern(node, 1);
  const regionOf = (node: string): string => node[0] as string;
  const hasServed = (): boolean => true;
  return {
    actors,
    routes: new SourceSelection(own, regionOf(own), actors, regionOf, () => false, hasServed),
    source: (node, row = [], bytes = 0) => ({
      node,
      region: regionOf(node),
      acknowledged: new VersionVector([...row]),
      bytes,
      dataAt: 0,
    }),
  };
}

function lazyOf(asked: readonly Selection[]): string[] {
  return asked.map(({ hold, lazy }) => (hold ? 'hold' : [...lazy].sort().join(' ')));
}

describe('the selected source', () => {
  it('is each node itself in a mesh with one node per region', () => {
    const { routes, source } = world('a1', ['b1', 'c1', 'd1']);
    const sources = ['b1', 'c1', 'd1'].map((node) => source(node));
    expect(lazyOf(routes.select(sources, new VersionVector(), 0, LAG))).toEqual(['c1 d1', 'b1 d1', 'b1 c1']);
  });

  it('is one relay per remote node and region, on which all nodes of the region agree', () => {
    const nodes = ['a1', 'a2', 'a3', 'b1', 'b2', 'b3'];
    for (const remote of ['b1', 'b2', 'b3']) {
      const direct = ['a1', 'a2', 'a3'].filter((own) => {
        const others = nodes.filter((node) => node !== own);
        const { routes, source } = world(own, others);
        const asked = routes.select(
          others.map((node) => source(node)),
          new VersionVector(),
          0,
          LAG,
        );
        return !(asked[others.indexOf(remote)] as Selection).lazy.has(remote);
      });
      expect(direct).toHaveLength(1);
    }
  });

  it('is a peer with its changes for a node without a connection, until a connection changes', () => {
    const { routes, source } = world('a1', ['b1', 'c1', 'z1']);
    const vv = new VersionVector();
    const asked = routes.select([source('b1', [0, 0, 0, 3]), source('c1', [0, 0, 0, 7])], vv, 0, LAG);
    expect(lazyOf(asked)).toEqual(['c1 z1', 'b1']);
    const later = routes.select([source('b1', [0, 0, 0, 9]), source('c1', [0, 0, 0, 7])], vv, 10, LAG);
    expect(lazyOf(later)).toEqual(['c1 z1', 'b1']);
    routes.noteLinkChange();
    const anew = routes.select([source('b1', [0, 0, 0, 9]), source('c1', [0, 0, 0, 7])], vv, 20, LAG);
    expect(lazyOf(anew)).toEqual(['c1', 'b1 z1']);
  });

  it('changes if the changes that a peer has do not arrive for long', () => {
    const { routes, source } = world('a1', ['b1', 'c1']);
    const sources = [source('b1', [0, 0, 0]), source('c1', [0, 4, 0])];
    const vv = new VersionVector();
    expect(lazyOf(routes.select(sources, vv, 0, LAG))).toEqual(['c1', 'b1']);
    expect(lazyOf(routes.select(sources, vv, LAG, LAG))).toEqual(['b1 c1', '']);
  });

  it('does not change while nothing is written, so that an idle cluster causes no traffic', () => {
    const { routes, source } = world('a1', ['b1', 'c1']);
    const sources = [source('b1', [0, 0, 0]), source('c1', [0, 4, 0])];
    for (const now of [0, LAG]) routes.select(sources, new VersionVector(), now, LAG);
    const arrived = new VersionVector([0, 4, 0]);
    const choose = (now: number, vv = arrived): string[] => lazyOf(routes.select(sources, vv, now, LAG));
    expect(choose(2 * LAG)).toEqual(['b1 c1', '']);
    expect(choose(100 * LAG)).toEqual(['b1 c1', '']);
    expect(choose(101 * LAG, new VersionVector([1, 4, 0]))).toEqual(['c1', 'b1']);
  });

  it('sends everything for a while if its frames have to wait', () => {
    const { routes, source } = world('a1', ['b1', 'c1', 'd1']);
    const sources = ['b1', 'c1', 'd1'].map((node) => source(node));
    const vv = new VersionVector();
    routes.requestAll('c1', 0, LAG);
    routes.requestAll('d1', 1, LAG);
    expect(lazyOf(routes.select(sources, vv, 1, LAG))).toEqual(['c1 d1', '', 'b1 c1']);
    routes.requestAll('d1', LAG, LAG);
    expect(lazyOf(routes.select(sources, vv, LAG, LAG))).toEqual(['c1 d1', 'b1 d1', '']);
    expect(lazyOf(routes.select(sources, vv, 9 * LAG, LAG))).toEqual(['c1 d1', 'b1 d1', 'b1 c1']);
  });

  it('does so for longer each time that frames soon wait again, and briefly after a long pause', () => {
    const { routes, source } = world('a1', ['b1', 'c1']);
    const sources = [source('b1'), source('c1')];
    const lasts = (at: number): number => {
      routes.requestAll('c1', at, LAG);
      for (let now = at; ; now += LAG / 4) {
        if (lazyOf(routes.select(sources, new VersionVector(), now, LAG))[1] !== '') return (now - at) / LAG;
      }
    };
    let now = 0;
    const all = Array.from({ length: 6 }, () => {
      const lasted = lasts(now);
      now += (lasted + 1) * LAG;
      return lasted;
    });
    expect(all).toEqual([1, 2, 4, 8, 8, 8]);
    expect(lasts(now + 100 * LAG)).toBe(1);
  });
});

describe('a node that is far behind', () => {
  const rows = [0, 9000, 9000, 0];

  it('receives everything from one peer, preferably of its own region, until it has caught up', () => {
    const { routes, source } = world('a1', ['b1', 'a2', 'c1']);
    const sources = [source('b1', rows), source('a2', rows), source('c1', [])];
    for (const { node } of sources) routes.noteLinkChange(node);
    expect(lazyOf(routes.select(sources, new VersionVector(), 0, LAG))).toEqual(['hold', '', 'hold']);
    const caught = new VersionVector(rows.slice());
    expect(lazyOf(routes.select(sources, caught, 10, LAG)).includes('hold')).toBe(false);
  });

  it('is one that has just connected: changes in transit do not count', () => {
    const { routes, source } = world('a1', ['b1', 'c1']);
    const asked = routes.select([source('b1', rows), source('c1', rows)], new VersionVector(), 0, LAG);
    expect(lazyOf(asked)).toEqual(['c1', 'b1']);
  });

  it('selects another peer when nothing arrives, and none after all were tried', () => {
    const { routes, source } = world('a1', ['b1', 'c1']);
    const vv = new VersionVector();
    const silent = [source('b1', rows), source('c1', rows)];
    for (const { node } of silent) routes.noteLinkChange(node);
    expect(lazyOf(routes.select(silent, vv, 0, LAG))).toEqual(['', 'hold']);
    expect(lazyOf(routes.select([source('b1', rows, 50), source('c1', rows)], vv, LAG, LAG))).toEqual(['', 'hold']);
    expect(lazyOf(routes.select(silent, vv, 2 * LAG, LAG))).toEqual(['', 'hold']);
    expect(lazyOf(routes.select(silent, vv, 4 * LAG, LAG))).toEqual(['hold', '']);
    expect(lazyOf(routes.select(silent, vv, 6 * LAG, LAG)).includes('hold')).toBe(false);
  });

  it('repeats the selection after relevant changes, while it catches up, and at intervals', () => {
    const { actors, routes, source } = world('a1', ['b1', 'c1']);
    const vv = new VersionVector();
    const choose = (now: number, rows: readonly [number[], number[]] = [[], []]): unknown =>
      routes.select([source('b1', rows[0]), source('c1', rows[1])], vv, now, LAG);
    const due = (now: number): boolean => routes.isDue(now, LAG);
    expect(due(0)).toBe(true);
    choose(0);
    expect([due(1), due(LAG / 4 - 1), due(LAG / 4)]).toEqual([false, false, true]);
    routes.noteLinkChange();
    expect(due(1)).toBe(true);
    choose(1);
    routes.requestAll('c1', 2, LAG);
    expect(due(2)).toBe(true);
    choose(2);
    actors.intern('z1', 1);
    expect(due(3)).toBe(true);
    choose(3);
    expect(due(4)).toBe(false);
    routes.noteLinkChange('b1');
    choose(5, [[0, 10_000], []]);
    expect(due(6)).toBe(true);
  });
});
