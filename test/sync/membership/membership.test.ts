import { describe, expect, it } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { TABLE, writeGoodbye } from '../../../src/sync/wire/message.js';
import { PROTOCOL } from '../../../src/base/protocol-version.js';
import { withMark, type MemberRow } from '../../../src/sync/membership/member-table.js';
import { writeTable } from '../../../src/sync/membership/table-message.js';
import { Replicator } from '../../../src/sync/replicator.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { store } from '../../store/a-store.js';
import { EPOCH_MS, Lab, type LabNode, pair } from '../lab.js';
import { connect, hello } from '../liar.js';

const HOUR = 3_600_000;

function row({ replicator }: LabNode, node: string): MemberRow | undefined {
  return replicator.membership.table.get(node);
}

function hashes(...nodes: readonly LabNode[]): Set<number> {
  return new Set(nodes.map(({ replicator }) => replicator.membership.table.hash));
}

/** Returns a - b - c: the two ends know each other only through b. */
function line(): { lab: Lab; a: LabNode; b: LabNode; c: LabNode } {
  const { lab, a, b } = pair();
  const c = lab.start('c', { addresses: ['ws://c/peer'] });
  lab.link(b, c);
  lab.run(100);
  return { lab, a, b, c };
}

describe('nodes that started while their clocks were wrong', () => {
  it.each([8 * HOUR, 365 * 24 * HOUR])('by %i ms link again after the clocks were corrected', (ahead) => {
    const lab = new Lab();
    const [a, b] = [
      lab.start('a', { ahead, incarnation: EPOCH_MS + ahead }),
      lab.start('b', { ahead, incarnation: EPOCH_MS + ahead }),
    ];
    lab.link(a, b);
    lab.run(1000);
    a.ahead = b.ahead = 0;
    lab.run(1000);
    lab.cut(a, b);
    lab.run(1000);
    lab.link(a, b);
    a.store.increment('calls');
    lab.run(1000);
    expect(b.store.counter('calls').value()).toBe(1);
  });

  it.each([8 * HOUR, 30 * 365 * 24 * HOUR])('by %i ms are admitted, and can be restarted', (ahead) => {
    const lab = new Lab();
    const [a, b] = [lab.start('a'), lab.start('b', { incarnation: EPOCH_MS + ahead })];
    lab.link(b, a);
    b.store.increment('calls');
    lab.run(1000);
    expect(a.store.counter('calls').value()).toBe(1);
    lab.kill(b);
    const again = lab.start('b', { incarnation: EPOCH_MS, joining: true });
    // The first attempt tells the node which number to take.
    lab.link(again, a);
    lab.run(1000);
    lab.link(again, a);
    a.store.increment('calls');
    lab.run(1000);
    expect(again.store.counter('calls').value()).toBe(2);
  });
});

describe('the member table', () => {
  it('collects the rows of third nodes for `gossipMs`, but sends its own at once', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c', { gossipMs: 2000 });
    const d = lab.start('d');
    lab.link(b, c);
    lab.link(c, d);
    lab.run(100);
    a.replicator.membership.announceStopping(lab.now);
    lab.run(100);
    expect(row(c, 'a')?.announced).toBe('stopping');
    expect(row(d, 'a')?.announced).not.toBe('stopping');
    lab.run(2000);
    expect(row(d, 'a')?.announced).toBe('stopping');
    c.replicator.membership.announceStopping(lab.now);
    lab.run(100);
    expect(row(d, 'c')?.announced).toBe('stopping');
  });

  it('spreads to nodes without a direct connection, and then causes no traffic', () => {
    const { lab, a, b, c } = line();
    expect(row(a, 'c')).toMatchObject({ state: 'alive', addresses: ['ws://c/peer'], region: 'region of c' });
    expect(hashes(a, b, c).size).toBe(1);
    expect(a.replicator.peers(lab.now)).toMatchObject([{ node: 'b' }, { node: 'c', state: 'remote' }]);
    lab.run(10_000);
    lab.sent.length = 0;
    lab.run(20_000);
    expect(lab.sent.filter((bytes) => bytes[0] === TABLE)).toEqual([]);
  });

  it('keeps removals for a node that was never connected, until it is evicted', () => {
    const { lab, a, b, c } = line();
    lab.hold(b, c, true);
    a.store.set('agents').add('ann');
    lab.run(50);
    a.store.set('agents').delete('ann');
    lab.run(3000);
    expect(a.store.replica.ghosts.count).toBe(1);
    lab.kill(c);
    lab.run(4000);
    expect(row(a, 'c')?.state).toBe('suspect');
    a.replicator.membership.evict('c', false, lab.now);
    lab.run(3000);
    expect([a, b].map(({ store }) => store.replica.ghosts.count)).toEqual([0, 0]);
  });

  it('spreads although messages are lost', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    a.replicator.membership.announceLeaving(lab.now);
    lab.run(10);
    lab.waiting(a, b).splice(0);
    lab.hold(a, b, false);
    lab.run(4000);
    expect([row(b, 'a')?.state, hashes(a, b).size]).toEqual(['leaving', 1]);
  });

  it('is accepted only from admitted peers and if it is well-formed', () => {
    const { lab, a } = pair();
    a.replicator.receive(1, Uint8Array.of(TABLE, 1), lab.now);
    lab.deliver();
    expect(a.closed).toMatchObject([{ code: 'MALFORMED_MESSAGE' }]);
  });
});

describe('a suspicion', () => {
  it('is refuted by a node that another member is connected to', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(a, c);
    lab.link(b, c);
    lab.run(100);
    lab.cut(a, c);
    lab.run(10_000);
    expect(row(a, 'c')).toMatchObject({ state: 'alive', version: 3 });
    expect(a.events.filter(({ event }) => event === 'down')).toEqual([]);
    expect(a.replicator.peers(lab.now)).toMatchObject([{ node: 'b' }, { node: 'c', state: 'connecting' }]);
    lab.kill(c);
    lab.run(20_000);
    expect([a, b].map((node) => node.events.filter(({ event }) => event === 'down').length)).toEqual([1, 1]);
  });

  it('that was refuted in time does not delay the detection of a later crash', () => {
    const { lab, a, b, c } = line();
    for (let incarnation = 1; incarnation <= 3; incarnation++) {
      const other = lab.start('other', { incarnation });
      lab.link(other, a);
      lab.run(100);
      other.replicator.stop(lab.now);
      lab.deliver();
      lab.kill(other);
      lab.run(7000);
    }
    lab.cut(b, c);
    lab.run(3100);
    expect(a.replicator.membership.members.get('c')?.down).toBe(true);
  });

  it('arises if the only member that was connected to a node has left', () => {
    const { lab, a, b } = line();
    lab.run(4000);
    b.replicator.membership.announceClosed(lab.now);
    b.replicator.stop(lab.now);
    lab.deliver();
    lab.kill(b);
    lab.run(3100);
    expect(a.replicator.membership.members.get('c')?.down).toBe(true);
  });

  it('from a faulty peer has no effect', () => {
    const { lab, a, b } = pair();
    const own = row(b, 'b') as MemberRow;
    const rows = [withMark(own, 'suspect')];
    for (const [node, link] of [
      [a, 1],
      [b, 2],
    ] as const)
      node.replicator.receive(link, writeTable({ senderHash: 1, receiverHash: 1, rows }), lab.now);
    lab.run(100);
    expect(row(a, 'b')).toMatchObject({ state: 'alive', version: own.version + 1 });
    a.store.increment('calls');
    lab.run(50);
    expect([a.replicator.countRegionsCovering(1), b.store.counter('calls').value()]).toEqual([1, 1]);
  });
});

describe('an evicted node', () => {
  function evicted(): { lab: Lab; a: LabNode; b: LabNode; c: LabNode } {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    for (const node of [a, b]) lab.link(node, c);
    c.store.gauge('busy').set(3);
    c.store.increment('calls');
    lab.run(100);
    lab.cut(a, c);
    lab.cut(b, c);
    c.store.increment('calls');
    lab.run(4000);
    a.replicator.membership.evict('c', false, lab.now);
    lab.run(50);
    return { lab, a, b, c };
  }

  it('is no member any more, and its writes remain', () => {
    const { lab, a, b } = evicted();
    expect([row(b, 'c')?.state, b.store.gauge('busy').value(), b.store.counter('calls').value()]).toEqual([
      'evicted',
      0,
      1,
    ]);
    expect(a.replicator.peers(lab.now).map(({ node }) => node)).toEqual(['b']);
  });

  it('learns of it from any peer, refuses writes, and reports how many of its own are not replicated', () => {
    const { lab, b, c } = evicted();
    lab.link(c, b);
    lab.run(50);
    expect(b.closed).toMatchObject([{ code: 'EVICTED' }]);
    expect(c.events).toContainEqual(expect.objectContaining({ event: 'fenced', node: 'c' }));
    expect([c.replicator.membership.unsynced, b.store.counter('calls').value()]).toEqual([1, 1]);
    for (const write of [
      (): void => c.store.increment('calls'),
      (): void => c.store.increment('new'),
      (): void => c.store.counter('calls').reset(),
      (): void => c.store.set('agents').add('ann'),
      (): void => c.store.transaction((tx) => tx.register('r').set(1)),
    ])
      expect(write).toThrow(expect.objectContaining({ code: 'EVICTED' }));
    expect([c.store.size, c.store.counter('calls').value()]).toEqual([2, 2]);
  });

  it('is evicted everywhere, including nodes that were unreachable at that time', () => {
    const { lab, a, b } = pair();
    const [c, d] = [lab.start('c'), lab.start('d')];
    for (const node of [a, b]) lab.link(node, c);
    lab.link(a, d);
    lab.run(100);
    lab.hold(a, d, true);
    lab.kill(c);
    a.replicator.membership.evict('c', true, lab.now);
    lab.run(1000);
    expect([a, b, d].map((node) => row(node, 'c')?.state)).toEqual(['evicted', 'evicted', 'alive']);
    lab.hold(a, d, false);
    lab.run(3000);
    expect([row(d, 'c')?.state, hashes(a, b, d).size]).toEqual(['evicted', 1]);
  });

  it.each([
    ['announceStopping', 'evicted'],
    ['announceClosed', 'closed'],
  ] as const)('has the same row everywhere if only one member has seen its %s', (announce, state) => {
    const { lab, a, b, c } = line();
    lab.cut(a, b);
    c.replicator.membership[announce](lab.now);
    lab.run(100);
    lab.kill(c);
    a.replicator.membership.evict('c', true, lab.now);
    lab.link(a, b, false);
    lab.run(3000);
    expect([row(a, 'c')?.state, hashes(a, b).size]).toEqual([state, 1]);
  });

  it('continues if it has evicted the other node as well, and so does that one', () => {
    const { lab, a, b } = pair();
    for (const node of [a, b]) node.store.increment('calls');
    lab.run(50);
    lab.cut(a, b);
    a.replicator.membership.evict('b', true, lab.now);
    b.replicator.membership.evict('a', true, lab.now);
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      lab.link(from, to);
      lab.run(100);
    }
    expect([a, b].map(({ events }) => events.some(({ event }) => event === 'fenced'))).toEqual([false, false]);
  });

  it('learns of it at once over an open connection', () => {
    const { lab, a, b } = pair();
    expect(() => a.replicator.membership.evict('b', false, lab.now)).toThrow(
      expect.objectContaining({ code: 'MEMBER_ALIVE' }),
    );
    a.replicator.membership.evict('b', true, lab.now);
    lab.deliver();
    expect(b.events).toContainEqual(expect.objectContaining({ event: 'fenced' }));
    expect(() => b.store.increment('x')).toThrow(MerganserError);
  });

  it('can join again as a new incarnation and receives all data', () => {
    const { lab, a, b } = evicted();
    const again = lab.start('c', { incarnation: 2 });
    lab.link(again, b);
    lab.run(100);
    expect([again.store.counter('calls').value(), row(a, 'c')?.state]).toEqual([1, 'alive']);
    again.store.increment('calls');
    lab.run(3000);
    expect(a.store.counter('calls').value()).toBe(2);
  });

  it.each([
    ['nobody', 'NOT_FOUND'],
    ['a', 'BAD_ARGUMENT'],
    ['c', 'BAD_ARGUMENT'],
  ])('cannot be evicted: %s', (node, code) => {
    const { lab, a } = evicted();
    expect(() => a.replicator.membership.evict(node, true, lab.now)).toThrow(expect.objectContaining({ code }));
  });
});

describe('a second process of a node', () => {
  it('links with that of another node after one wait, if each knows the earlier process of the other', () => {
    const lab = new Lab();
    const [earlierA, earlierB] = [lab.start('a'), lab.start('b')];
    const [a, b] = [lab.start('a', { incarnation: 2 }), lab.start('b', { incarnation: 2 })];
    lab.link(a, earlierB);
    lab.link(b, earlierA);
    lab.run(100);
    lab.kill(earlierA);
    lab.kill(earlierB);
    lab.link(a, b);
    const known = (): unknown => [row(a, 'b')?.incarnation, row(b, 'a')?.incarnation];
    lab.run(1000);
    expect(known()).toEqual([1, 1]);
    lab.run(1000);
    expect(known()).toEqual([2, 2]);
  });

  it('is not refused for a process that has died during its own handshake', () => {
    const { lab, a, b } = pair();
    lab.kill(a);
    const second = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
    lab.link(b, second);
    lab.run(500);
    // It loses its power, so its link stays open.
    lab.stall(second, 60_000);
    const third = lab.start('a', { incarnation: 3, joining: true, isEarly: true });
    lab.link(third, b);
    lab.run(2000);
    expect(row(b, 'a')?.incarnation).toBe(2);
    expect(third.replicator.membership.ownIncarnation.duplicate).toBeUndefined();
    lab.run(8000);
    lab.link(third, b);
    lab.run(100);
    expect(row(b, 'a')?.incarnation).toBe(3);
  });

  it.each([800, 3200])('is not refused if the last messages of a dead process arrive after %i ms', (ms) => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    a.store.increment('calls');
    lab.run(50);
    // It loses its power, so its link stays open.
    lab.stall(a, 60_000);
    const again = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
    lab.link(again, b);
    lab.run(ms);
    lab.hold(a, b, false);
    lab.run(8000);
    expect(again.replicator.membership.ownIncarnation.duplicate).toBeUndefined();
    lab.link(again, b);
    lab.run(100);
    expect([row(b, 'a')?.incarnation, again.store.counter('calls').value()]).toEqual([2, 1]);
  });

  it('is admitted although a slow link delivers the last messages of the first one for seconds', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    for (let i = 0; i < 10; i++) {
      a.store.increment('calls');
      lab.run(50);
    }
    lab.stall(a, 60_000);
    const late = lab.waiting(a, b).splice(0);
    lab.hold(a, b, false);
    const again = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
    lab.link(again, b);
    for (const message of late) {
      lab.run(300);
      lab.waiting(a, b).push(message);
    }
    lab.run(8000);
    expect(again.replicator.membership.ownIncarnation.duplicate).toBeUndefined();
    lab.link(again, b);
    lab.run(100);
    expect([row(b, 'a')?.incarnation, again.store.counter('calls').value()]).toEqual([2, 10]);
  });

  it('is admitted although a last row of the first one arrives through another node', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(c, a);
    lab.link(c, b);
    lab.run(3000);
    for (const from of [a, c]) lab.hold(from, b, true);
    a.replicator.membership.announceComplete(!a.replicator.membership.own.complete, lab.now);
    lab.run(1500);
    lab.stall(a, 60_000);
    const again = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
    lab.link(again, b);
    lab.run(100);
    lab.hold(c, b, false);
    lab.run(8000);
    expect(again.replicator.membership.ownIncarnation.duplicate).toBeUndefined();
  });

  it('is refused while the first one runs, and accepts no writes', () => {
    const { lab, a, b } = pair();
    a.store.increment('calls');
    lab.run(50);
    const again = lab.start('a', { incarnation: 2, joining: true });
    lab.link(again, b);
    lab.run(4000);
    expect(again.events).toContainEqual(expect.objectContaining({ event: 'duplicate' }));
    expect(again.replicator.membership.ownIncarnation.duplicate).toContain(
      'another process runs as a in region region of a',
    );
    expect(() => again.store.increment('calls')).toThrow(expect.objectContaining({ code: 'DUPLICATE_NODE' }));
    // It does not take over later either.
    lab.cut(a, b);
    lab.link(again, b);
    lab.run(4000);
    expect(row(b, 'a')?.incarnation).toBe(1);
    lab.link(a, b);
    lab.run(100);
    a.store.increment('calls');
    lab.run(50);
    expect(b.store.counter('calls').value()).toBe(2);
  });

  it('is refused even if only third nodes are connected to the first one', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(b, c);
    lab.run(100);
    const again = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
    lab.link(again, c);
    lab.run(6000);
    expect(again.replicator.membership.ownIncarnation.duplicate).toBeDefined();
    expect([b, c].map((node) => row(node, 'a')?.incarnation)).toEqual([1, 1]);
    expect(a.closed).toEqual([]);
  });

  it('is admitted soon after a crash of the first one, and at once after its orderly stop', () => {
    for (const [isCrash, ms] of [
      [true, 1700],
      [false, 50],
    ] as const) {
      const { lab, a, b } = pair();
      if (!isCrash) a.replicator.stop(lab.now);
      lab.deliver();
      lab.kill(a);
      const again = lab.start('a', { incarnation: 2, joining: true, isEarly: true });
      lab.link(again, b);
      lab.run(ms);
      expect(row(b, 'a')?.incarnation).toBe(2);
    }
  });

  it('that was admitted while the first one was isolated stops the writes of the first one', () => {
    const { lab, a, b } = pair();
    a.store.increment('calls');
    lab.run(50);
    lab.cut(a, b);
    lab.run(4000);
    const again = lab.start('a', { incarnation: 2 });
    lab.link(again, b);
    lab.run(100);
    lab.link(a, b);
    lab.run(4000);
    expect(() => a.store.increment('calls')).toThrow(expect.objectContaining({ code: 'STALE_INCARNATION' }));
    expect(a.events.filter(({ event }) => event === 'rejected')).toHaveLength(1);
    again.store.increment('calls');
    lab.run(50);
    expect([b, again].map(({ store }) => store.counter('calls').value())).toEqual([2, 2]);
  });
});

describe('a node that a peer refuses because it was replaced', () => {
  const refused = writeGoodbye({ code: 'STALE_INCARNATION', message: 'a later one is known', newestIncarnation: 9 });

  it('continues as long as another peer is connected to it', () => {
    const { lab, a, b } = pair();
    a.replicator.open(99, true, lab.now);
    a.replicator.receive(99, refused, lab.now);
    lab.run(10_000);
    a.store.increment('calls');
    lab.run(50);
    expect(b.store.counter('calls').value()).toBe(1);
  });

  it('accepts writes again after a peer has connected', () => {
    const { lab, a, b } = pair();
    lab.cut(a, b);
    a.replicator.open(99, true, lab.now);
    a.replicator.receive(99, refused, lab.now);
    lab.run(4000);
    expect(() => a.store.increment('calls')).toThrow(expect.objectContaining({ code: 'STALE_INCARNATION' }));
    lab.link(a, b);
    lab.run(100);
    a.store.increment('calls');
    lab.run(50);
    expect(b.store.counter('calls').value()).toBe(1);
  });
});

it.each(['before', 'after'])('a node that closes %s all peers refuse it accepts no writes after a new link', (when) => {
  const { lab, a, b } = pair();
  const close = (): void => a.store.fence(new MerganserError('SHUTTING_DOWN', 'the node is closed'));
  lab.cut(a, b);
  a.replicator.open(99, true, lab.now);
  a.replicator.receive(99, writeGoodbye({ code: 'EVICTED', message: 'evicted', newestIncarnation: 0 }), lab.now);
  if (when === 'before') close();
  lab.run(4000);
  if (when === 'after') close();
  lab.link(a, b);
  lab.run(100);
  expect(() => a.store.increment('calls')).toThrow(expect.objectContaining({ code: 'SHUTTING_DOWN' }));
});

describe('a leaving node', () => {
  it('knows which members lack its writes, and delays no member after it has left', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    b.store.set('agents').add('ann');
    a.store.increment('calls');
    a.replicator.membership.announceLeaving(lab.now);
    const { members } = a.replicator.membership;
    expect(members.membersLacking(a.store.replica.vv)).toEqual([{ node: 'b', dots: 1, linked: true }]);
    lab.hold(a, b, false);
    lab.run(100);
    expect(members.membersLacking(a.store.replica.vv)).toEqual([]);
    a.replicator.membership.announceClosed(lab.now);
    a.replicator.stop(lab.now);
    lab.deliver();
    lab.kill(a);
    b.store.set('agents').delete('ann');
    lab.run(3000);
    expect([row(b, 'a')?.state, b.store.replica.ghosts.count, b.replicator.peers(lab.now)]).toEqual(['closed', 0, []]);
    expect(b.events.map(({ event }) => event)).toContain('left');
  });

  it('needs another member that keeps its data', () => {
    const lab = new Lab();
    const a = lab.start('a');
    expect(() => a.replicator.membership.announceLeaving(0)).toThrow(expect.objectContaining({ code: 'BAD_ARGUMENT' }));
  });
});

describe('a node whose clock is behind its last start', () => {
  function behind(joining: boolean): { lab: Lab; a: LabNode; late: LabNode } {
    const { lab, a, b } = pair();
    b.store.increment('calls');
    lab.run(100);
    lab.kill(b);
    const later = lab.start('b', { incarnation: 7 });
    lab.link(a, later);
    lab.run(100);
    lab.kill(later);
    const late = lab.start('b', { incarnation: 3, joining });
    return { lab, a, late };
  }

  it('takes a later incarnation if it has neither written nor served', () => {
    const { lab, a, late } = behind(true);
    lab.link(a, late);
    lab.run(100);
    expect(late.events).toContainEqual(expect.objectContaining({ event: 'renumbered' }));
    lab.link(late, a);
    lab.run(300);
    expect([late.store.replica.incarnation, late.store.counter('calls').value()]).toEqual([8, 1]);
    late.store.increment('calls');
    lab.run(100);
    expect(a.store.vv()).toMatchObject({ 'b@1': 2 });
    expect([late.store.digest(), row(a, 'b')?.incarnation]).toEqual([a.store.digest(), 8]);
  });

  it('is refused if it has written or serves clients', () => {
    for (const joining of [true, false]) {
      const { lab, a, late } = behind(joining);
      if (joining) late.store.increment('calls');
      lab.link(a, late);
      lab.run(100);
      expect(late.store.replica.incarnation).toBe(3);
      expect(a.closed.at(-1)).toMatchObject({ code: 'STALE_INCARNATION' });
    }
  });

  it('takes a later incarnation as well if a third node reports the last start', () => {
    const { lab, a, late } = behind(true);
    const d = lab.start('d');
    lab.link(d, late);
    lab.run(100);
    lab.link(d, a);
    lab.run(100);
    expect(late.store.replica.incarnation).toBe(8);
    lab.link(late, d);
    lab.run(100);
    expect([row(d, 'b')?.incarnation, late.store.counter('calls').value()]).toEqual([8, 1]);
  });
});

describe('the protocol of a later release', () => {
  it('is known to members without a direct connection', () => {
    const { lab, a, b } = pair();
    connect(lab, b, 99, hello({ node: 'later', protocol: PROTOCOL + 1 }));
    lab.run(100);
    expect([row(b, 'later')?.protocol, row(a, 'later')?.protocol]).toEqual([PROTOCOL + 1, PROTOCOL + 1]);
    expect(a.replicator.membership.table.hash).toBe(b.replicator.membership.table.hash);
  });
});

it.each([
  { hasBecomeReady: false, state: 'joining' },
  { hasBecomeReady: true, state: 'alive' },
])('a joining node that withdraws its stop is $state if ready is $hasBecomeReady', ({ hasBecomeReady, state }) => {
  const options = { identity: testIdentity('a'), cluster: 'c', region: 'r', wall: () => EPOCH_MS, joining: true };
  const { membership } = new Replicator(store('a'), options);
  membership.announceSearching(false, 0);
  membership.announceStopping(0);
  if (hasBecomeReady) membership.announceServing(0);
  expect(membership.own.state).toBe('stopping');
  membership.announceStaying(0);
  expect(membership.own).toMatchObject({ state, searching: false });
});
