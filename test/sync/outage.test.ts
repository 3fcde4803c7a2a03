import { describe, expect, it, vi } from 'vitest';
import { replicate } from '../../property-tests/store/exchange.js';
import type { Engine } from '../../src/store/engine.js';
import type { StagingArea } from '../../src/store/replica/frames/staging-area.js';
import { COMMIT } from '../../src/sync/wire/message.js';
import { cellsOf, Lab, type LabNode } from './lab.js';

type Options = Parameters<Lab['start']>[1];

const BRIEF = { ttl: 500 };
const HOUR = 3_600_000;
const NOT_BOOTSTRAPPED = { isFirst: () => false };

/** Nodes beyond `count` are undefined. */
function mesh(count: number, options: Options = {}): { lab: Lab } & Record<'a' | 'b' | 'c' | 'd', LabNode> {
  const lab = new Lab();
  const nodes = ['a', 'b', 'c', 'd'].slice(0, count).map((name) => lab.start(name, options));
  nodes.forEach((node, i) => nodes.slice(0, i).forEach((earlier) => lab.link(node, earlier)));
  lab.wait(1500);
  const [a, b, c, d] = nodes as [LabNode, LabNode, LabNode, LabNode];
  return { lab, a, b, c, d };
}

/** Kills a node, and starts it with its data and its members. */
function restart(lab: Lab, node: LabNode, options: Options = {}): LabNode {
  const { replica } = node.store;
  lab.kill(node);
  const again = lab.start(replica.node, {
    incarnation: replica.incarnation + 1,
    joining: true,
    ...NOT_BOOTSTRAPPED,
    ...options,
  });
  replicate(node.store, again.store);
  again.replicator.membership.savedMembers.load(node.replicator.membership.savedMembers.tableToSave);
  return again;
}

function serve(lab: Lab, ...nodes: LabNode[]): void {
  lab.wait(1000);
  for (const { replicator } of nodes) replicator.membership.announceServing(lab.now);
  lab.wait(4000);
}

function expectEqual(first: LabNode, ...others: LabNode[]): void {
  for (const { store } of others)
    expect([store.vv(), store.digest()]).toEqual([first.store.vv(), first.store.digest()]);
}

/** Creates keys of all kinds at `writer`, which expire, or which `remover` deletes. */
function churn(lab: Lab, { store }: LabNode, { store: remover }: { store: Engine } = { store }): void {
  const names = Array.from({ length: 100 }, (_, i) => `${lab.now}/${i}`);
  for (const name of names) {
    store.register(`register${name}`).set('x', BRIEF);
    store.map(`map${name}`).set('user', 'ann', BRIEF);
    store.collection('pages').set(name, { title: 'Home' }, BRIEF);
    store.increment(`counter${name}`, 1, BRIEF);
    store.set(`set${name}`).add('x', BRIEF);
    store.log(`log${name}`).append('x', BRIEF);
    store.unique(`unique${name}`).add('x', BRIEF);
    store.increment(name);
    store.sorted('jobs').set(name, 1);
    store.list('queue').append(name);
    store.stream('events').add(name);
  }
  lab.wait(400);
  for (const name of [...names, 'jobs', 'queue', 'events']) remover.delete(name);
  lab.wait(5000);
}

describe('while a member is away', () => {
  it.each([2, 3])('the others of %i keep nothing of data that has come and gone, and it revives nothing', (count) => {
    const { lab, a, b: away, c = a } = mesh(count) as { lab: Lab; a: LabNode; b: LabNode; c?: LabNode };
    const survivors = [...new Set([a, c])];
    for (const { store } of [a, away]) store.increment('old', 5);
    lab.wait(500);
    for (const node of survivors) lab.cut(node, away);
    lab.wait(1000);
    a.store.delete('old');
    away.store.increment('old');
    for (let round = 0; round < 2; round++) {
      churn(lab, a, c);
      churn(lab, away);
      expect([a, c, away].map(cellsOf)).toEqual([1, 1, 1]);
    }
    for (const node of survivors) lab.link(away, node);
    lab.wait(8000);
    expectEqual(a, c, away);
    expect([a.store.keys(), a.store.counter('old').value()]).toEqual([['old'], 1]);
  });

  it('both sides can create a name, and only the expired content ends', () => {
    const { lab, a, b } = mesh(2, { maxGhosts: 0 });
    lab.cut(a, b);
    lab.wait(200);
    a.store.map('session').set('a', 1, BRIEF);
    a.store.increment('hits', 5, BRIEF);
    b.store.map('session').set('b', 2, { ttl: HOUR });
    b.store.increment('hits', 2, { ttl: HOUR });
    lab.wait(6000);
    expect(cellsOf(a)).toBe(0);
    lab.link(b, a);
    lab.wait(2000);
    expectEqual(a, b);
    expect([a.store.map('session').value(), a.store.counter('hits').value()]).toEqual([{ b: 2 }, 2]);
  });

  it('a key that it knows waits for it, even if all its cells were written since', () => {
    const { lab, a, b } = mesh(2);
    a.store.map('session').set('user', 'ann', { ttl: 9000 });
    lab.wait(500);
    lab.cut(a, b);
    lab.wait(5000);
    a.store.map('session').set('user', 'bob', BRIEF);
    b.store.expire('session', HOUR);
    lab.wait(20_000);
    lab.link(b, a);
    lab.wait(2000);
    expect(a.store.map('session').value()).toEqual({ user: 'bob' });
  });

  it('a key that a third node has passed on to it waits for it', () => {
    const { lab, a, b } = mesh(2);
    const c = lab.start('c');
    for (const node of [a, b]) lab.link(c, node);
    lab.wait(1500);
    lab.cut(a, b);
    lab.hold(b, c, true);
    lab.wait(500);
    a.store.map('session').set('user', 'ann', { ttl: 6000 });
    lab.wait(3000);
    expect(b.store.expire('session', HOUR)).toBe(true);
    lab.wait(20_000);
    lab.link(b, a);
    lab.wait(2000);
    expect(a.store.map('session').value()).toEqual({ user: 'ann' });
  });

  it.each(['stays up', 'restarts too'])(
    'a key that a third node shared with it before a restart waits for it at a node that %s',
    (fate) => {
      const { lab, a: first, b, c } = mesh(3);
      for (const node of [b, c]) lab.cut(first, node);
      const a = fate === 'stays up' ? first : restart(lab, first);
      serve(lab, a);
      c.store.map('session').set('user', 'ann', { ttl: 3000 });
      lab.wait(500);
      const again = restart(lab, c);
      expect(b.store.expire('session', HOUR)).toBe(true);
      lab.link(again, a);
      serve(lab, again);
      lab.wait(20_000);
      for (const node of [a, again]) lab.link(b, node);
      lab.wait(2000);
      expect(a.store.map('session').value()).toEqual({ user: 'ann' });
    },
  );

  it.each([
    ['a', 'has restarted'],
    ['a', 'has stayed up'],
    ['d', 'has restarted'],
    ['d', 'has stayed up'],
  ])('a key that arrives expired waits for it, if its writer returns to %s and %s', (first, fate) => {
    const { lab, a, b, c } = mesh(3);
    for (const node of [b, c]) lab.cut(a, node);
    lab.wait(5000);
    // It knows only from `a` what the others may have.
    const d = lab.start('d', { joining: true, ...NOT_BOOTSTRAPPED });
    lab.link(d, a);
    serve(lab, d);
    c.store.map('session').set('user', 'ann', { ttl: 3000 });
    lab.wait(500);
    lab.cut(b, c);
    expect(b.store.expire('session', HOUR)).toBe(true);
    lab.wait(90_000);
    const again = fate === 'has restarted' ? restart(lab, c) : c;
    lab.link(again, first === 'a' ? a : d);
    if (again !== c) serve(lab, again);
    lab.wait(20_000);
    for (const node of [a, again, d]) lab.link(b, node);
    lab.wait(2000);
    expect(a.store.map('session').value()).toEqual({ user: 'ann' });
  });

  it('so it does at a node that has not linked to that writer again', () => {
    const { lab, a, b, c, d } = mesh(4);
    for (const near of [a, d]) for (const far of [b, c]) lab.cut(near, far);
    lab.wait(5000);
    c.store.map('session').set('user', 'ann', { ttl: 3000 });
    lab.wait(500);
    lab.cut(b, c);
    expect(b.store.expire('session', HOUR)).toBe(true);
    lab.wait(90_000);
    lab.link(c, a);
    lab.wait(20_000);
    expect(d.store.replica.cluster.horizon('present')).toBeUndefined();
    for (const node of [a, c, d]) lab.link(b, node);
    lab.wait(2000);
    expect(d.store.map('session').value()).toEqual({ user: 'ann' });
  });

  it('a node removes its own keys although a full peer refuses them', () => {
    const { lab, a, b } = mesh(2, { maxGhosts: 0, sliceCells: 20 });
    const memory = { share: 0.7, isFull: false, hasRoomFor: () => !memory.isFull };
    const full = lab.start('full', { memory, sliceCells: 20 });
    for (const node of [a, b]) lab.link(full, node);
    lab.wait(2000);
    lab.kill(b);
    lab.wait(10_000);
    Object.assign(memory, { share: 1, isFull: true });
    for (let i = 0; i < 200; i++) a.store.register(`r${i}`).set('x'.repeat(100), { ttl: 2000 });
    lab.wait(1000);
    expect(full.store.keys()).toEqual([]);
    lab.wait(20_000);
    expect(a.store.replica.expiryIndex.unremoved).toBe(0);
  });

  it('keys are still removed after the node that created them has restarted', () => {
    const { lab, a, b, c } = mesh(3, { maxGhosts: 0 });
    lab.kill(c);
    lab.wait(4000);
    a.store.map('session').set('user', 'ann', { ttl: 9000 });
    lab.wait(500);
    const again = restart(lab, a, { maxGhosts: 0 });
    lab.link(again, b);
    serve(lab, again);
    lab.wait(20_000);
    expect([again, b].map(cellsOf)).toEqual([0, 0]);
  });

  it('keys are still removed after two nodes have restarted together', () => {
    const { lab, a, b, c, d } = mesh(4, { maxGhosts: 0 });
    lab.kill(d);
    lab.wait(4000);
    b.store.map('session').set('user', 'ann', { ttl: 9000 });
    lab.wait(500);
    const [newA, newB] = [a, b].map((node) => restart(lab, node, { maxGhosts: 0 }));
    lab.link(newA, newB);
    for (const node of [newA, newB]) lab.link(node, c);
    serve(lab, newA, newB);
    lab.wait(20_000);
    expect([newA, newB, c].map(cellsOf)).toEqual([0, 0, 0]);
  });

  it.each(['counter', 'sorted'])(
    'the removal of a %s reaches it through a node that has merged a later write',
    (type) => {
      const { lab, a, b, c, d } = mesh(4, { newcomerMs: 0, maxGhosts: 0 });
      const add = ({ store }: LabNode, n: number): void =>
        type === 'counter' ? store.increment('k', n) : store.sorted('k').increment('x', n);
      b.replicator.collectGhosts = () => undefined;
      // `c` has dropped a sum before, so it sends new ones as whole states.
      c.store.replica.slots.hasDroppedSums = true;
      add(a, 5);
      lab.wait(500);
      for (const near of [a, b]) for (const far of [c, d]) lab.cut(near, far);
      a.store.delete('k');
      add(c, 1);
      lab.wait(5000);
      expect(cellsOf(a)).toBe(0);
      lab.cut(c, d);
      lab.link(c, a);
      lab.wait(4000);
      lab.link(d, b);
      lab.wait(4000);
      expectEqual(a, b, c, d);
    },
  );

  it('many waiting keys are rarely examined, and are freed soon after it is declared off', () => {
    const { lab, a, b } = mesh(2);
    const { expiryIndex } = a.store.replica;
    a.store.increment('hits', 1, BRIEF);
    lab.kill(b);
    expiryIndex.unremoved += 1_000_000;
    lab.run(600_000, 1000);
    const retries = vi.spyOn(expiryIndex, 'retryAfter');
    lab.run(300_000, 1000);
    expect(retries.mock.calls.length).toBeLessThan(20);
    a.replicator.membership.evict('b', false, lab.now);
    a.store.rights.evicted.declareOff();
    lab.wait(2000);
    // The declaration stays.
    expect(cellsOf(a)).toBe(1);
  });
});

describe('a member that only a third one reaches', () => {
  it.each([true, false])('holds nothing back (it once had a link: %s)', (hadLink) => {
    const { lab, a, b } = mesh(2);
    const c = lab.start('c');
    for (const node of hadLink ? [a, b] : [b]) lab.link(c, node);
    lab.wait(1500);
    lab.cut(a, c);
    lab.wait(4000);
    churn(lab, a, c);
    lab.wait(3000);
    expect([a, b, c].map(cellsOf)).toEqual([0, 0, 0]);
  });
});

describe('a lone survivor', () => {
  it('removes the cache entries of the absent member at their time, even if its own clock is set', () => {
    const { lab, a, b } = mesh(2, { maxGhosts: 0 });
    for (const { store } of [a, b]) store.cachePrefixes = [''];
    b.store.register('brief').set('x', { ttl: 5000 });
    for (const { store } of [a, b]) store.register(store.replica.node).set('x', { ttl: HOUR });
    lab.wait(500);
    lab.kill(b);
    a.ahead = 2 * HOUR;
    lab.run(700_000, 1000);
    expect([a.store.keys(), cellsOf(a)]).toEqual([[], 2]);
  });

  it.each([true, false])(
    'cleans up after a restart with a wrong clock, and keeps older keys (bootstrapped: %s)',
    (is) => {
      const { lab, a, b } = mesh(2, { isFirst: () => is });
      for (const { store } of [a, b]) store.register(store.replica.node).set('x', { ttl: HOUR });
      lab.wait(500);
      lab.kill(b);
      const again = restart(lab, a, { ahead: 2 * HOUR });
      serve(lab, again);
      churn(lab, again);
      expect([cellsOf(again), again.store.replica.ghosts.count]).toEqual([2, 0]);
    },
  );
});

describe('a former member', () => {
  it.each(['left', 'was evicted'])(
    'that %s holds back at most its own counters after all nodes have restarted',
    (how) => {
      const { lab, a, b, c } = mesh(3, NOT_BOOTSTRAPPED);
      c.store.increment('hits', 1, { ttl: 5000 });
      lab.wait(500);
      if (how === 'left') c.replicator.membership.announceClosed(lab.now);
      else a.replicator.membership.evict('c', true, lab.now);
      lab.wait(500);
      lab.kill(c);
      const [a2, b2] = [restart(lab, a), restart(lab, b)];
      lab.link(a2, b2);
      serve(lab, a2, b2);
      churn(lab, a2, b2);
      // The record of the eviction, and its counter with the expiry.
      const kept = how === 'left' ? 0 : 3;
      expect([a2, b2].map(cellsOf)).toEqual([kept, kept]);
      a2.store.rights.evicted.declareOff();
      lab.wait(20_000);
      for (const { store } of [a2, b2])
        expect([store.replica.ghosts.count, store.replica.expiryIndex.unremoved]).toEqual([0, 0]);
    },
  );
});

describe('a member that returns', () => {
  it.each(['a', 'c'])('from its disk to %s keeps a key that it had extended, although its data is late', (first) => {
    const { lab, a, b, c } = mesh(3);
    a.store.map('session').set('user', 'ann', { ttl: 2000 });
    lab.wait(500);
    for (const node of [a, c]) lab.cut(node, b);
    b.store.expire('session', HOUR);
    lab.wait(70_000);
    const again = restart(lab, b);
    lab.link(again, first === 'a' ? a : c);
    // Holds back its frames, but not its heartbeats and its row.
    const unmerged = vi.spyOn(again.store.replica, 'unmergedCells', 'get').mockReturnValue(1);
    lab.wait(8000);
    unmerged.mockRestore();
    lab.wait(4000);
    expect(a.store.map('session').value()).toEqual({ user: 'ann' });
  });

  it('needs no memory for the values of a full frame that it already has', () => {
    const { lab, a, b } = mesh(2, { sliceCells: 10 });
    for (let i = 0; i < 100; i++) a.store.register(`kept${i}`).set('x'.repeat(20_000));
    lab.wait(5000);
    lab.cut(a, b);
    lab.wait(200);
    churn(lab, a);
    const open = vi.spyOn(b.store.replica.merger, 'openStagingArea');
    let stagedBytes = Number.NaN;
    lab.onMessage = (to, [kind]) => {
      if (to === b && kind === COMMIT) stagedBytes = (open.mock.results[0]!.value as StagingArea).slots.bytes;
    };
    lab.link(b, a);
    lab.wait(5000);
    expectEqual(a, b);
    expect(stagedBytes).toBeLessThan(200_000);
  });
});
