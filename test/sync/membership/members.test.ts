import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { FeedCheckpoints } from '../../../src/sync/replication/feed-checkpoints.js';
import { isLinked, type Member } from '../../../src/sync/membership/member.js';
import { Members } from '../../../src/sync/membership/members.js';
import { MemberTable, type MemberRow } from '../../../src/sync/membership/member-table.js';

const ROW: MemberRow = {
  node: 'b',
  incarnation: 1,
  version: 1,
  key: 'key',
  announced: 'alive',
  signature: 'signature',
  state: 'alive',
  region: 'eu',
  addresses: [],
  protocol: 1,
  complete: false,
  temporary: false,
  searching: false,
  forgotten: 0,
};

/** The table of a node called own, and the members that it feeds. */
function members(): { members: Members; actors: ActorTable; table: MemberTable } {
  const actors = new ActorTable();
  actors.intern('own', 1);
  const table = new MemberTable();
  const known = new Members(actors, table);
  table.onChange = (row, _before, now) => void known.update(row, now);
  return { members: known, actors, table };
}

function member({ members: known, table }: ReturnType<typeof members>, row: Partial<MemberRow> = {}): Member {
  table.put({ ...ROW, ...row }, 0);
  return known.get(row.node ?? 'b') as Member;
}

describe('members', () => {
  it('are suspected after half of the time without a connection, down after all of it, and up again after a message', () => {
    const world = members();
    const { members: known, actors, table } = world;
    const b = member(world);
    const actor = actors.intern('b', 1);
    expect(known.checkSilence(1499, 3000)).toEqual([]);
    expect(table.get('b')?.state).toBe('alive');
    expect(known.checkSilence(1500, 3000)).toEqual([]);
    expect(table.get('b')?.state).toBe('suspect');
    expect(known.checkSilence(2999, 3000)).toEqual([]);
    expect(known.checkSilence(3000, 3000)).toEqual([b]);
    expect(actors.isHidden(actor)).toBe(true);
    known.noteMessage(b, 4000);
    expect([b.down, actors.isHidden(actor)]).toEqual([false, false]);
  });

  it('that refute a suspicion are up, and are not suspected again without a new reason', () => {
    const world = members();
    const { members: known, table } = world;
    const b = member(world);
    known.checkSilence(1500, 3000);
    known.checkSilence(3000, 3000);
    table.put({ ...ROW, version: 2 }, 0);
    expect(b.down).toBe(false);
    expect(known.checkSilence(1e6, 3000)).toEqual([]);
    expect(table.get('b')?.state).toBe('alive');
  });

  it('that announce their departure are up', () => {
    const world = members();
    const { members: known, actors, table } = world;
    const b = member(world);
    known.checkSilence(1500, 3000);
    known.checkSilence(3000, 3000);
    table.put({ ...ROW, version: 2, state: 'leaving' }, 0);
    expect([b.down, b.suspectedAt, actors.isHidden(actors.intern('b', 1))]).toEqual([false, undefined, false]);
    expect(known.checkSilence(1e6, 3000)).toEqual([]);
  });

  it('that become silent while they leave are suspected, and can refute that', () => {
    const world = members();
    const { members: known, table } = world;
    const b = member(world, { version: 2, state: 'leaving' });
    known.checkSilence(1500, 3000);
    expect(table.get('b')).toMatchObject({ version: 2, state: 'suspect' });
    expect(known.checkSilence(3000, 3000)).toEqual([b]);
    table.put({ ...ROW, version: 3, state: 'leaving' }, 0);
    expect([b.down, b.suspectedAt]).toEqual([false, undefined]);
  });

  it('are observed again when another member is down, which may have been connected to them', () => {
    const world = members();
    const { members: known, table } = world;
    member(world);
    member(world, { node: 'c' });
    known.checkSilence(1500, 3000);
    for (const node of ['b', 'c']) table.put({ ...ROW, node, version: 2 }, 0);
    table.put({ ...ROW, version: 2, state: 'suspect' }, 0);
    expect(known.checkSilence(9000, 3000).map(({ node }) => node)).toEqual(['b']);
    known.checkSilence(10_499, 3000);
    expect(table.get('c')?.state).toBe('alive');
    known.checkSilence(10_500, 3000);
    expect(table.get('c')?.state).toBe('suspect');
  });

  it('that refute too late get twice the time for the next refutation, up to a limit', () => {
    const world = members();
    const b = member(world);
    let now = 3000;
    const waits = [2, 3, 4, 5, 6].map((version) => {
      const suspectedAt = now;
      world.members.probe(b, now);
      while (!b.down) world.members.checkSilence((now += 500), 3000);
      world.table.put({ ...ROW, version }, now);
      return now - suspectedAt;
    });
    expect(waits).toEqual([1500, 3000, 6000, 12_000, 12_000]);
  });

  it('with a connection are never down', () => {
    const world = members();
    member(world).linkId = 7;
    expect(world.members.checkSilence(1e9, 3000)).toEqual([]);
  });

  it.each(['closed', 'evicted'] as const)(
    'that are %s delay no other member, and their gauge shares disappear',
    (state) => {
      const world = members();
      const { members: known, actors, table } = world;
      const b = member(world);
      b.linkId = 7;
      const actor = actors.intern('b', 1);
      expect(known.seenByAll(new VersionVector([9])).get(0)).toBe(0);
      const link = known.update({ ...ROW, version: 2, state }, 0);
      table.put({ ...ROW, version: 2, state }, 0);
      expect([link, known.get('b'), actors.isHidden(actor)]).toEqual([
        state === 'evicted' ? 7 : undefined,
        undefined,
        true,
      ]);
      const vv = new VersionVector([9, 4]);
      expect([known.seenByAll(vv).get(0), known.stableVector(vv, 'own').get(0)]).toEqual([9, 9]);
      member(world, { incarnation: 2 });
      expect([known.get('b')?.linkId, known.stableVector(vv, 'own').get(0)]).toEqual([undefined, 0]);
    },
  );

  it('that return as a new incarnation have an empty version vector', () => {
    const world = members();
    const { actors } = world;
    const first = actors.intern('b', 1);
    member(world).acknowledged.set(0, 5);
    const again = member(world, { incarnation: 2 });
    expect([again.acknowledged.get(0), again.incarnation, actors.isHidden(first)]).toEqual([0, 2, true]);
  });

  it('have all seen only the writes that the slowest of them has', () => {
    const world = members();
    const { members: known } = world;
    member(world).acknowledged.set(0, 5);
    member(world, { node: 'c' }).acknowledged.set(0, 3);
    const all = new VersionVector([9]);
    expect(known.seenByAll(all).get(0)).toBe(3);
    (known.get('b') as { linkId: number | undefined }).linkId = 1;
    expect(known.seenByAll(all, isLinked).get(0)).toBe(5);
  });

  it('have no stable writes while a writer is disconnected or ahead of this node', () => {
    const world = members();
    const { members: known, actors } = world;
    const b = member(world);
    const actor = actors.intern('b', 1);
    b.acknowledged.set(0, 5);
    b.acknowledged.set(actor, 2);
    expect(known.stableVector(new VersionVector([9, 2]), 'own').get(0)).toBe(5);
    expect(known.stableVector(new VersionVector([9, 1]), 'own').get(0)).toBe(0);
    actors.intern('stranger', 1);
    expect(known.stableVector(new VersionVector([9, 2]), 'own').get(0)).toBe(0);
  });

  it('cover a dot per other region, not per node', () => {
    const world = members();
    const { members: known } = world;
    for (const [node, region] of [
      ['b', 'eu'],
      ['c', 'eu'],
      ['d', 'us'],
    ] as const)
      member(world, { node, region }).acknowledged.set(0, 4);
    expect([known.countRegionsCovering(0, 4, 'us'), known.countRegionsCovering(0, 5, 'us')]).toEqual([1, 0]);
  });
});

describe('feed checkpoints', () => {
  it('return a position before every change that a peer lacks', () => {
    const points = new FeedCheckpoints();
    for (let n = 1; n <= 1000; n++) points.note(n, new VersionVector([n]));
    for (const n of [0, 1, 17, 500, 999, 1000]) {
      const from = points.positionFor(new VersionVector([n]));
      expect(from).toBeLessThanOrEqual(n);
      expect(n - from).toBeLessThan(150);
    }
  });

  it('stay close for a peer that lacks little, however long the node has run', () => {
    const points = new FeedCheckpoints();
    const end = 20_000;
    for (let n = 1; n <= end; n++) points.note(n, new VersionVector([n]));
    for (const lacked of [0, 1, 10, 100, 1000])
      expect(end - points.positionFor(new VersionVector([end - lacked]))).toBeLessThanOrEqual(2 * lacked);
  });

  it('return the beginning for a peer that covers none of them', () => {
    const points = new FeedCheckpoints();
    points.note(5, new VersionVector([1, 1]));
    expect(points.positionFor(new VersionVector([9, 0]))).toBe(0);
  });
});
