/** Members that come and go for good: the table of members keeps few of them, and none returns. */
import { describe, expect, it } from 'vitest';
import { MAX_MEMBERS } from '../../../src/base/limits.js';
import type { ReplicatorOptions } from '../../../src/sync/options.js';
import { writeTable } from '../../../src/sync/membership/table-message.js';
import { itAtSize } from '../../at-size.js';
import { Lab, type LabNode } from '../lab.js';
import { connect, LINK, row, table } from '../liar.js';

const KEPT = 2;

function states({ replicator }: LabNode): string[] {
  return [...replicator.membership.table.all()].map(({ node, state }) => `${node} ${state}`);
}

/** Two members that stay, and a node that joins them, writes, and ends. */
class Cluster {
  readonly lab: Lab;
  readonly a: LabNode;
  readonly b: LabNode;
  readonly #options: Partial<ReplicatorOptions>;
  #started: number;

  /** @param started the incarnation of both members */
  constructor(lab = new Lab(), names = ['a', 'b'], started = 1, first = true) {
    this.lab = lab;
    this.#options = { keptMembers: KEPT, isFirst: () => first };
    this.#started = started;
    const [a, b] = names.map((name) => lab.start(name, { ...this.#options, incarnation: started }));
    [this.a, this.b] = [a as LabNode, b as LabNode];
    lab.link(this.a, this.b);
    lab.run(100);
  }

  join(name: string, incarnation = ++this.#started): LabNode {
    const node = this.lab.start(name, { ...this.#options, incarnation });
    this.lab.link(node, this.a);
    // The handshake takes three rounds.
    this.lab.run(30);
    return node;
  }

  leave(node: LabNode): void {
    node.replicator.membership.announceClosed(this.lab.now);
    node.replicator.stop(this.lab.now);
    this.lab.deliver();
    this.lab.kill(node);
    this.lab.run(10);
  }

  evict(name: string): void {
    this.a.replicator.membership.evict(name, true, this.lab.now);
    this.lab.run(50);
  }

  /** Other nodes come and go until nothing is left of earlier ones. */
  churn(): void {
    for (let i = 0; i < 3 * KEPT + 2; i++) this.leave(this.join(`other ${this.#started}`));
  }
}

describe('a cluster', () => {
  itAtSize(
    'takes any number of members one after the other',
    () => {
      const cluster = new Cluster();
      const { a, b, lab } = cluster;
      for (let i = 0; i < MAX_MEMBERS + 100; i++) cluster.leave(cluster.join(`n${i}`));
      lab.run(1000);
      expect(a.replicator.membership.table.size).toBeLessThanOrEqual(2 + 2 * KEPT + 1);
      expect(states(a).sort()).toEqual(states(b).sort());
      expect(a.replicator.membership.table.hash).toBe(b.replicator.membership.table.hash);
    },
    120_000,
  );

  it.each(['evict', 'leave'] as const)(
    'forgets nothing while a member is away, and goes on once it has ended: %s',
    (end) => {
      const cluster = new Cluster();
      const away = cluster.join('away');
      cluster.lab.kill(away);
      cluster.churn();
      expect(states(cluster.a).length).toBeGreaterThan(2 * KEPT + 3);
      if (end === 'evict') cluster.evict('away');
      else cluster.leave(cluster.join('away'));
      cluster.churn();
      expect(states(cluster.a).length).toBeLessThanOrEqual(2 * KEPT + 3);
    },
  );

  itAtSize('admits a node although more than MAX_MEMBERS have left while a member is away', () => {
    const cluster = new Cluster();
    const { a, b, lab } = cluster;
    // `b` accepts this many rows only from a member that is no newcomer, such as its seed.
    lab.cut(a, b);
    lab.link(b, a);
    lab.kill(cluster.join('away'));
    const left = 2 * MAX_MEMBERS;
    for (let i = 0; i < left; i++)
      a.replicator.membership.table.put(row({ node: `n${i}`, announced: 'closed' }), lab.now);
    const nodes = [a, b, cluster.join('late')];
    lab.run(100);
    expect(nodes.map((node) => states(node).length)).toEqual(nodes.map(() => left + 4));
    cluster.evict('away');
    lab.run(200);
    for (const node of nodes) expect(states(node).length).toBeLessThanOrEqual(2 * KEPT + 3);
    expect(nodes.flatMap(({ closed }) => closed)).toEqual([]);
  });

  it('shows the gauges of a member that returns after it was down, evicted and forgotten', () => {
    const cluster = new Cluster();
    const { a, lab } = cluster;
    lab.kill(cluster.join('back'));
    lab.run(5000);
    cluster.evict('back');
    cluster.churn();
    expect(a.replicator.membership.table.get('back')).toBeUndefined();
    cluster.join('back').store.gauge('calls').set(5);
    lab.run(100);
    expect(a.store.gauge('calls').value()).toBe(5);
  });

  it('refuses the old process of an evicted member that all members have forgotten', () => {
    const cluster = new Cluster();
    const { lab, a, b } = cluster;
    const old = cluster.join('old');
    old.store.set('orders').add('first');
    lab.run(100);
    lab.cut(old, a);
    old.store.set('orders').add('late');
    a.store.set('orders').delete('first');
    cluster.evict('old');
    cluster.churn();
    expect(states(a).join()).not.toContain('old');

    lab.link(old, a);
    lab.run(6000);
    expect(states(a).join()).not.toContain('old');
    expect([a, b].map(({ store }) => store.set('orders').values())).toEqual([[], []]);
    expect(old.replicator.membership.rejection).toContain('STALE_INCARNATION');

    // A node that has met only the old process brings the old table with it.
    const stray = lab.start('stray', { keptMembers: KEPT, incarnation: 900 });
    lab.link(stray, old);
    lab.run(100);
    lab.link(stray, a);
    lab.run(1000);
    expect(states(a).join()).not.toContain('old');
    lab.kill(old);
    cluster.leave(stray);

    const again = cluster.join('old', 901);
    lab.run(100);
    expect(states(b)).toContain('old alive');
    expect(again.store.set('orders').has('first')).toBe(false);
  });

  it.each([
    ['ends a forgotten process that it has evicted', true],
    ['does not end an old process that it has never known', false],
  ])('%s, if a new node links to both', (_, wasMember) => {
    const cluster = new Cluster();
    const { lab, a } = cluster;
    const old = wasMember ? cluster.join('old') : lab.start('old');
    lab.cut(old, a);
    if (wasMember) cluster.evict('old');
    cluster.churn();
    const stray = lab.start('stray', { keptMembers: KEPT, incarnation: 900 });
    lab.link(old, stray);
    lab.run(100);
    lab.link(stray, a);
    lab.run(1000);
    expect(states(a).join()).not.toContain('old');
    expect(states(stray)).toContain(wasMember ? 'old evicted' : 'old alive');
    expect(old.store.isFenced).toBe(wasMember);
  });

  it('takes a node that started long ago and was alone, with its data', () => {
    const cluster = new Cluster();
    const { lab, a } = cluster;
    const alone = lab.start('alone', { keptMembers: KEPT, incarnation: 1 });
    alone.store.counter('calls').increment(3);
    lab.run(100);
    cluster.churn();
    lab.link(alone, a);
    lab.run(100);
    lab.link(alone, a);
    lab.run(200);
    expect(states(a)).toContain('alone alive');
    expect(a.store.counter('calls').value()).toBe(3);
    alone.store.counter('calls').increment();
    lab.run(100);
    expect(a.store.counter('calls').value()).toBe(4);
  });

  it.each([1, 3])(
    'takes a member back that wrote alone after a restart with its clock set back to %i',
    (incarnation) => {
      const cluster = new Cluster();
      const { lab, a } = cluster;
      const first = cluster.join('back', 2);
      cluster.churn();
      expect(a.replicator.membership.own.forgotten).toBeGreaterThan(incarnation);
      lab.kill(first);
      const again = lab.start('back', { keptMembers: KEPT, incarnation, home: 'home' });
      again.store.counter('calls').increment(3);
      lab.run(100);
      for (let attempt = 0; attempt < 2; attempt++) {
        lab.link(again, a);
        lab.run(200);
      }
      expect(a.store.counter('calls').value()).toBe(3);
    },
  );

  it('takes a member back that restarted and wrote alone while others came and went', () => {
    const cluster = new Cluster();
    const { lab, a, b } = cluster;
    lab.kill(cluster.join('back', 2));
    const again = lab.start('back', { keptMembers: KEPT, incarnation: 3 });
    again.store.counter('calls').increment(3);
    cluster.churn();
    expect(a.replicator.membership.own.forgetting?.upTo).toBeGreaterThan(3);

    lab.link(again, a);
    lab.run(6000);
    expect(states(b)).toContain('back alive');
    expect(b.store.counter('calls').value()).toBe(3);
    cluster.churn();
    expect(states(a).length).toBeLessThanOrEqual(2 * KEPT + 3);
  });

  it.each(['directly', 'through a member that started later'])(
    'takes new nodes that had forgotten others before they met it %s',
    (way) => {
      const cluster = new Cluster();
      const { lab, a, b } = cluster;
      a.store.presence('agents').join('ann');
      const away = new Cluster(lab, ['c', 'd'], 100, false);
      away.churn();
      expect(away.a.replicator.membership.own.forgotten).toBeGreaterThan(100);

      lab.link(away.a, way === 'directly' ? a : cluster.join('late', 900));
      lab.run(1000);
      lab.link(away.b, b);
      lab.run(1000);
      for (const node of [a, b, away.a, away.b]) {
        expect(states(node)).toEqual(expect.arrayContaining(['a alive', 'b alive', 'c alive', 'd alive']));
        expect(node.replicator.membership.table.hash).toBe(a.replicator.membership.table.hash);
        expect(node.store.presence('agents').members()).toHaveLength(1);
      }
    },
  );

  it.each(['directly', 'through a member that started later'])(
    'that is incomplete takes new nodes that had forgotten others before they met it %s',
    (way) => {
      const cluster = new Cluster(new Lab(), ['a', 'b'], 1, false);
      const { lab, a, b } = cluster;
      a.store.increment('calls');
      const away = new Cluster(lab, ['c', 'd'], 100, false);
      away.churn();
      if (way === 'directly') {
        for (let attempt = 0; attempt < 3; attempt++) {
          lab.link(away.a, a);
          lab.run(2000);
        }
      } else lab.link(away.a, cluster.join('late', 900));
      lab.wait(30_000);
      for (const node of [a, b, away.a, away.b]) {
        expect(states(node)).toEqual(expect.arrayContaining(['a alive', 'b alive', 'c alive', 'd alive']));
        expect(node.replicator.membership.table.hash).toBe(a.replicator.membership.table.hash);
        expect(node.store.counter('calls').value()).toBe(1);
      }
    },
  );

  it.each(['was evicted and runs', 'has left'])('that is incomplete does not take back a process that %s', (end) => {
    const cluster = new Cluster(new Lab(), ['a', 'b'], 1, false);
    const { lab, a } = cluster;
    const old = cluster.join('old');
    const stale = old.replicator.membership.own;
    if (end === 'has left') cluster.leave(old);
    else {
      lab.cut(old, a);
      cluster.evict('old');
    }
    cluster.churn();
    const stray = lab.start('stray', { keptMembers: KEPT, incarnation: 900, isFirst: () => false });
    stray.replicator.membership.table.put(stale, lab.now);
    lab.link(stray, a);
    for (let attempt = 0; attempt < 10; attempt++) {
      if (end !== 'has left') lab.link(old, a);
      lab.wait(2000);
    }
    expect(states(a).join()).not.toContain('old');
  });

  // Found by the simulator: one member refused the old node for ever, while the other one replicated with it.
  it('takes an old node that a new one introduces while the members are about to forget', () => {
    const lab = new Lab();
    const options = { keptMembers: 0, isFirst: () => false };
    const start = (name: string, incarnation: number): LabNode => lab.start(name, { ...options, incarnation });
    const [a, b, old, brief, late] = [
      start('a', 1),
      start('b', 1),
      start('old', 5),
      start('brief', 9),
      start('late', 20),
    ];
    lab.link(a, b);
    lab.link(brief, a);
    lab.link(late, old);
    lab.run(100);
    brief.replicator.membership.announceClosed(lab.now);
    while (a.replicator.membership.own.forgetting === undefined) lab.run(10);
    lab.hold(b, a, true);
    lab.run(100);
    expect([a, b].map(({ replicator }) => replicator.membership.own.forgotten)).toEqual([0, 9]);

    lab.link(late, a);
    lab.run(100);
    lab.hold(b, a, false);
    lab.run(5000);
    for (const node of [a, b, old, late])
      expect(states(node).sort()).toEqual(['a alive', 'b alive', 'late alive', 'old alive']);
  });

  it('gives a new node the row of an old member that has left since the last agreement', () => {
    const cluster = new Cluster();
    const { lab, a, b } = cluster;
    while (a.replicator.membership.own.forgotten === 0) cluster.leave(cluster.join(`brief ${lab.now}`));
    lab.run(100);
    cluster.leave(b);
    const late = cluster.join('late');
    lab.run(100);
    expect(late.replicator.membership.own.forgotten).toBe(a.replicator.membership.own.forgotten);
    expect(states(late)).toContain('b closed');
    expect(late.replicator.membership.table.hash).toBe(a.replicator.membership.table.hash);
  });

  it('has equal tables if an old member leaves while only some members have seen the agreement', () => {
    const cluster = new Cluster();
    const { lab, a, b } = cluster;
    const old = cluster.join('old');
    lab.link(old, b);
    for (let i = 0; i < 2 * KEPT; i++) cluster.leave(cluster.join(`brief ${i}`));
    const last = cluster.join('last');
    lab.run(100);
    // `b` proposes together with `a`, but learns of the proposal of `old` only after `old` has left.
    last.replicator.membership.announceClosed(lab.now);
    while (a.replicator.membership.own.forgetting === undefined) lab.run(10);
    for (const from of [a, old]) lab.hold(from, b, true);
    lab.run(100);
    expect([a, b].map(({ replicator }) => replicator.membership.own.forgotten > 0)).toEqual([true, false]);
    cluster.leave(old);
    lab.run(100);
    lab.hold(a, b, false);
    lab.run(3000);
    expect(states(b).sort()).toEqual(states(a).sort());
  });

  it('does not take over from a faulty peer that the processes of the future have ended', () => {
    const lab = new Lab();
    const a = lab.start('a');
    connect(lab, a, LINK);
    const { membership } = a.replicator;
    a.replicator.receive(LINK, table(row({ node: 'liar', version: 2, forgotten: 2 ** 50 })), lab.now);
    lab.run(100);
    const { hash } = membership.table;
    a.replicator.receive(LINK, writeTable({ senderHash: hash, receiverHash: hash, rows: [] }), lab.now);
    lab.run(100);
    lab.link(lab.start('new'), a);
    lab.run(100);
    expect(states(a)).toContain('new alive');
  });

  it('revokes its agreement to forget once one of its members knows all nodes', () => {
    const lab = new Lab();
    const away = new Cluster(lab, ['c', 'd'], 100, false);
    away.churn();
    const late = away.join('late', 900);
    lab.run(100);
    lab.cut(late, away.a);
    const first = lab.start('first');
    lab.run(10);
    lab.link(late, first);
    lab.run(500);
    away.leave(first);
    expect(states(late)).toContain('first closed');

    lab.link(late, away.a);
    lab.run(1000);
    expect(states(away.a).sort()).toEqual(states(late).sort());
    expect(away.b.replicator.membership.own.complete).toBe(true);
  });

  it('lets nodes that join later become complete', () => {
    const cluster = new Cluster();
    const writer = cluster.join('writer');
    writer.store.counter('calls').increment(2);
    cluster.lab.run(100);
    cluster.leave(writer);
    cluster.churn();
    const late = cluster.join('late');
    cluster.lab.link(late, cluster.b);
    cluster.lab.run(200);
    expect(late.store.counter('calls').value()).toBe(2);
    const seats = late.store.bounded('seats', { min: 0, max: 9 });
    expect(() => seats.increment()).toThrow(expect.objectContaining({ code: 'INSUFFICIENT_RIGHTS' }));
    cluster.lab.run(3000);
    seats.increment();
    expect(seats.value()).toBe(1);
  });
});

describe('a temporary member that does not answer', () => {
  it('is evicted in time, unless a permanent member is down that may have a link to it', () => {
    const lab = new Lab();
    const a = lab.start('a', { temporaryMs: 20_000 });
    const temporary = lab.start('temporary', { temporary: true });
    const lasting = lab.start('lasting');
    for (const node of [temporary, lasting]) lab.link(node, a);
    lab.run(100);
    for (const node of [temporary, lasting]) lab.kill(node);
    lab.run(30_000);
    expect(states(a)).toContain('temporary suspect');
    lab.link(lab.start('lasting', { incarnation: 2 }), a);
    lab.run(21_000);
    expect(states(a)).toEqual(expect.arrayContaining(['temporary evicted', 'lasting alive']));
  });

  /** Two temporary nodes that are linked to a server only, for longer than `temporaryMs`. */
  function star(): { lab: Lab; server: LabNode; two: LabNode } {
    const lab = new Lab();
    const start = (name: string): LabNode => lab.start(name, { temporaryMs: 10_000, temporary: name !== 'server' });
    const [server, one, two] = [start('server'), start('one'), start('two')];
    for (const node of [one, two]) lab.link(node, server);
    lab.run(11_000);
    return { lab, server, two };
  }

  it('is evicted only after it was down for the whole time, also by a node that never had a link to it', () => {
    const { lab, server, two } = star();
    lab.cut(two, server);
    lab.run(12_000);
    expect(states(server)).toContain('two suspect');
    lab.run(2000);
    expect(states(server)).toContain('two evicted');
  });

  it('is not evicted by a node that returns after it was isolated itself', () => {
    const lab = new Lab();
    const server = lab.start('server');
    const isolated = lab.start('isolated', { temporaryMs: 10_000 });
    for (const node of [isolated, lab.start('temporary', { temporary: true })]) lab.link(node, server);
    lab.run(100);
    lab.cut(isolated, server);
    lab.run(30_000);
    lab.link(isolated, server);
    lab.run(11_000);
    for (const node of [server, isolated]) expect(states(node)).toContain('temporary alive');
  });
});
