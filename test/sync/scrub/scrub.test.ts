/** Damages the memory of one replica. Comparisons must find, name and repair the damage without harm to other writes. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MAX_RESERVED_KEY_BYTES } from '../../../src/base/limits.js';
import { newEntry } from '../../../src/crdt/log/log-entry.js';
import { editEntries } from '../../crdt/log-edits.js';
import type { LogState } from '../../../src/crdt/log/log-state.js';
import * as Y from 'yjs';
import type { Engine } from '../../../src/store/engine.js';
import type { Member } from '../../../src/sync/membership/member.js';
import { Requester } from '../../../src/sync/scrub/requester.js';
import { Corruption } from '../corruption.js';
import { EPOCH_MS, Lab, type LabNode, pair } from '../lab.js';
import { setNumber } from '../../../src/crdt/log/by-actor.js';

interface World {
  readonly lab: Lab;
  readonly a: LabNode;
  readonly b: LabNode;
  readonly bad: Corruption;
}

/** Returns two nodes with equal data of every type. */
function world(scrubMs = Number.POSITIVE_INFINITY): World {
  const lab = new Lab();
  const [a, b] = [lab.start('a', { scrubMs }), lab.start('b', { scrubMs })];
  lab.link(a, b);
  lab.run(50);
  for (const { store } of [a, b]) {
    for (let i = 0; i < 50; i++) store.increment(`k${i}`, i + 1);
    store.gauge('g').add(3);
    store.set('s').add('both');
    store.log('l').append(`entry of ${store.replica.node}`);
    store.window('w').add(5, 1_700_000_000_000);
    store.sorted('z').increment('m', 4);
    store.map('fields').add('tags', store.replica.node);
    store.doc('page').transact((page) => page.getText('body').insert(0, store.replica.node));
    store.unique('callers').add(store.replica.node);
    store.quantiles('waits').add(5);
    store.top('agents').add(store.replica.node);
    store.presence('room').join(store.replica.node, 'here');
  }
  a.store.register('r').set('right');
  a.store.sorted('z').set('n', 7);
  a.store.set('s').add('x');
  b.store.set('s').add('y');
  a.store.increment('reset', 7);
  lab.run(100);
  b.store.counter('reset').reset();
  b.store.set('s').delete('y');
  lab.run(100);
  expect(a.store.digest()).toBe(b.store.digest());
  return { lab, a, b, bad: new Corruption(b.store) };
}

/** Compares `asker` with its only peer. Returns whether that was possible, the number of differences, and the reason. */
function compare(lab: Lab, asker: LabNode, repair: boolean): { compared: boolean; differing: number; reason: string } {
  const [member] = asker.replicator.membership.members.others();
  if (member === undefined) throw new Error('the node has no peer');
  const inquiry = asker.replicator.scrub.request(member, repair);
  for (let i = 0; i < 200 && inquiry.outcome === undefined; i++) lab.run(10);
  const { outcome } = inquiry;
  if (outcome === undefined) throw new Error('the comparison did not end');
  lab.run(30);
  return { compared: outcome.compared, differing: outcome.differing.length, reason: outcome.reason };
}

/** A Yjs update that no editor made. */
const WRONG = ((): Uint8Array => {
  const page = new Y.Doc();
  page.clientID = 1;
  page.getText('body').insert(0, 'wrong');
  return Y.encodeStateAsUpdate(page);
})();

const PLANTED: Record<string, (bad: Corruption) => void> = {
  'a counter of which a slot has another value': (bad) => bad.setValue(bad.cell('counter', 'k7'), 'a', 99),
  'a counter that lost a slot': (bad) => bad.dropSlot(bad.cell('counter', 'k7'), 'a'),
  'a counter whose slot went back': (bad) => bad.setDot(bad.cell('counter', 'k7'), 'a', 1),
  'a counter with a dot that was never given out': (bad) => bad.setDot(bad.cell('counter', 'k7'), 'a', 1_000_000),
  'a counter that lost everything': (bad) => bad.dropState(bad.cell('counter', 'k7')),
  'a gauge with another share': (bad) => bad.setValue(bad.cell('gauge', 'g'), 'a', 4),
  'a set that lost an element': (bad) => bad.setValue(bad.cell('set', 's', 'x'), 'a', 0),
  'a set that lost the slot of an element': (bad) => bad.dropSlot(bad.cell('set', 's', 'x'), 'a'),
  'a register with another value': (bad) => bad.flip(bad.cell('register', 'r')),
  'a register that lost its value': (bad) => bad.dropState(bad.cell('register', 'r')),
  'a member that lost its score': (bad) => bad.setPair(bad.cell('sorted', 'z', 'n'), 'a', 7, -1),
  'a member with another score': (bad) => bad.setPair(bad.cell('sorted', 'z', 'n'), 'a', 700, 1),
  'a member to which less was added': (bad) => bad.setValue(bad.cell('sorted', 'z', 'm'), 'a', 1),
  'a member that lost a slot': (bad) => bad.dropSlot(bad.cell('sorted', 'z', 'm'), 'a'),
  'a field that lost an element': (bad) => bad.setValue(bad.below(bad.field('fields', 'set', 'tags'), 'a'), 'a', 0),
  'a log that lost an entry': (bad) =>
    bad.change(bad.cell('log', 'l'), (log: LogState) => editEntries(log, (all) => all.slice(1))),
  'a log with another entry': (bad) =>
    bad.change(bad.cell('log', 'l'), (log: LogState) =>
      editEntries(log, (all) => all.map((entry) => newEntry(entry, entry.lift, entry.arrival, 'wrong'))),
    ),
  'a window that lost its sums': (bad) =>
    bad.change(bad.cell('window', 'w'), (w: object) => ({ ...w, contributions: new Map() })),
  'a document that lost what was written': (bad) => bad.change(bad.cell('doc', 'page'), () => new Map()),
  'a document that lost what one node wrote': (bad) =>
    bad.change(bad.cell('doc', 'page'), (logs: Map<number, unknown>) => new Map([...logs].slice(1))),
  'a document with other content': (bad) =>
    bad.change(
      bad.cell('doc', 'page'),
      (logs: Map<number, object[]>) =>
        new Map([...logs].map(([actor, log]) => [actor, log.map((one) => ({ ...one, bytes: WRONG }))])),
    ),
  'a sketch that lost what was added': (bad) =>
    bad.change(bad.cell('quantiles', 'waits'), (state: object) => ({ ...state, parts: new Map() })),
  'a presence that lost a member': (bad) => bad.setValue(bad.cell('presence', 'room', 'a'), 'a', 0),
  'a member of which something else is said': (bad) =>
    bad.change(bad.cell('presence', 'room', 'a'), (one: object) => ({ ...one, meta: 'gone' })),
  'a table of what is frequent that was lost': (bad) =>
    bad.change(bad.cell('top', 'agents'), (state: object) => ({ ...state, parts: new Map() })),
};

describe('a comparison', () => {
  it('of equal replicas finds no difference, and takes two hundred bytes', () => {
    const { lab, a } = world();
    const before = lab.sent.length;
    expect(compare(lab, a, false)).toEqual({ compared: true, differing: 0, reason: '' });
    const bytes = lab.sent.slice(before).reduce((sum, message) => sum + message.length, 0);
    expect(bytes).toBeLessThan(200);
    expect(a.replicator.peers(lab.now)[0]?.agreement).toMatchObject({
      state: 'equal',
      comparedShare: 1,
      differing: [],
    });
  });

  for (const [what, plant] of Object.entries(PLANTED)) {
    for (const asks of ['a', 'b'] as const) {
      it(`finds ${what}, names and repairs it, requested by ${asks}`, () => {
        const { lab, a, b, bad } = world();
        const right = a.store.digest();
        plant(bad);
        expect(b.store.digest()).not.toBe(right);
        const asker = asks === 'a' ? a : b;
        expect(compare(lab, asker, false)).toMatchObject({ compared: true, differing: 1 });
        for (const node of [a, b]) {
          const [peer] = node.replicator.peers(lab.now);
          expect(peer?.agreement.state).toBe('DIFFERENT');
          expect(peer?.agreement.differing).toHaveLength(1);
          expect(node.events.map(({ event }) => event)).toContain('different');
        }
        compare(lab, asker, true);
        expect(compare(lab, asker, false)).toMatchObject({ compared: true, differing: 0 });
        expect(a.store.digest()).toBe(b.store.digest());
        // Lost data can be repaired with certainty, and different content with that of its author. The authors of log
        // entries and of document content are not recorded.
        expect(/^a (log with another|document with other)/.test(what) || b.store.digest() === right).toBe(true);
        expect(a.replicator.peers(lab.now)[0]?.agreement).toMatchObject({ state: 'equal', differing: [] });
        expect([a.closed, b.closed]).toEqual([[], []]);
      });
    }
  }

  it('names an element of a reserved key of the greatest length', () => {
    const { lab, a, b, bad } = world();
    const name = 'doc/'.padEnd(MAX_RESERVED_KEY_BYTES - 1, 'k');
    a.store.reservedPresence(name).join('x', 'here');
    lab.run(100);
    bad.setValue(bad.cell('presence', `\0${name}`, 'x'), 'a', 0);
    expect(compare(lab, a, false)).toMatchObject({ compared: true, differing: 1 });
    expect([a.closed, b.closed]).toEqual([[], []]);
  });

  it.each([100, 400])('reports on both sides that it names only some of %i differing cells', (count) => {
    const { lab, a, b, bad } = world();
    for (let i = 0; i < count; i++) a.store.increment(`many${i}`, 1);
    lab.run(100);
    for (let i = 0; i < count; i++) bad.setValue(bad.cell('counter', `many${i}`), 'a', 99);
    compare(lab, a, false);
    expect([a, b].map((node) => node.replicator.peers(lab.now)[0]?.agreement.more)).toEqual([true, true]);
  });

  it('names elements and types', () => {
    const { lab, a, bad } = world();
    PLANTED['a set that lost an element']?.(bad);
    PLANTED['a counter that lost a slot']?.(bad);
    compare(lab, a, false);
    const differing = a.replicator.peers(lab.now)[0]?.agreement.differing ?? [];
    expect([...differing].sort((x, y) => (x.key < y.key ? -1 : 1))).toEqual([
      { type: 'counter', key: 'k7' },
      { type: 'set', key: 's', element: 'x' },
    ]);
  });

  it('in the background finds and repairs lost cells', () => {
    const { lab, a, b, bad } = world(1000);
    const right = a.store.digest();
    PLANTED['a counter that lost a slot']?.(bad);
    PLANTED['a set that lost an element']?.(bad);
    lab.run(15_000);
    expect(b.store.digest()).toBe(right);
    expect(a.events.some(({ event }) => event === 'different')).toBe(true);
    expect(a.replicator.peers(lab.now)[0]?.agreement.state).toBe('equal');
  });

  it('in the background does not guess: the alarm remains', () => {
    const { lab, a, bad } = world(1000);
    PLANTED['a counter of which a slot has another value']?.(bad);
    lab.run(15_000);
    expect(a.replicator.peers(lab.now)[0]?.agreement).toMatchObject({
      state: 'DIFFERENT',
      differing: [{ type: 'counter', key: 'k7' }],
    });
  });

  it('raises no false alarm under writes, and still finds differences in unchanged cells', () => {
    const { lab, a, b, bad } = world(200);
    const plantAt = lab.now + 3000;
    const early: unknown[] = [];
    for (let i = 0; i < 800; i++) {
      const { store } = i % 2 === 0 ? a : b;
      store.increment(`k${20 + (i % 30)}`);
      store.set('s').add(`e${i % 10}`);
      if (i % 3 === 0) store.set('s').delete(`e${(i * 7) % 10}`);
      if (i % 50 === 0) store.counter('reset').reset();
      lab.run(10);
      if (lab.now <= plantAt) early.push(...a.events.filter(({ event }) => event === 'different'));
      if (lab.now === plantAt) bad.dropSlot(bad.cell('counter', 'k7'), 'a');
    }
    expect(early).toEqual([]);
    const found = a.events.filter(({ event }) => event === 'different');
    expect(found.length).toBeGreaterThan(0);
    for (const { message } of found) expect(message).toBe('b has different data: counter "k7"');
    expect(b.store.counter('k7').value()).toBe(16);
    lab.run(500);
    expect(a.store.digest()).toBe(b.store.digest());
  });

  it('loses no write that is made during a repair', () => {
    for (let when = 0; when < 12; when++) {
      const { lab, a, b, bad } = world();
      PLANTED['a set that lost an element']?.(bad);
      PLANTED['a counter that lost a slot']?.(bad);
      const [member] = a.replicator.membership.members.others();
      const inquiry = a.replicator.scrub.request(member as never, true);
      lab.run(when * 10);
      // Valid changes: a removal of an element that only one side still has, and increments on both.
      a.store.set('s').delete('x');
      a.store.increment('k7');
      b.store.increment('k7');
      lab.run(500);
      expect(inquiry.outcome).toBeDefined();
      compare(lab, a, true);
      lab.run(100);
      for (const { store } of [a, b]) {
        expect(store.set('s').has('x')).toBe(false);
        expect(store.counter('k7').value()).toBe(18);
      }
      expect(a.store.digest()).toBe(b.store.digest());
    }
  });

  it('that was withdrawn repairs nothing, whether it has started or not', () => {
    for (const ms of [0, 10]) {
      const { lab, a, b, bad } = world();
      PLANTED['a counter of which a slot has another value']?.(bad);
      const request = a.replicator.scrub.request(a.replicator.membership.members.get('b') as Member, true);
      lab.run(ms);
      a.replicator.scrub.withdraw(request);
      lab.run(500);
      expect(a.store.digest()).not.toBe(b.store.digest());
      expect(compare(lab, a, false)).toMatchObject({ compared: true, differing: 1 });
    }
  });

  it('without a connection reports the reason', () => {
    const { lab, a, b } = world();
    lab.cut(a, b);
    expect(compare(lab, a, false)).toEqual({ compared: false, differing: 0, reason: 'there is no connection' });
    expect(a.replicator.peers(lab.now)[0]?.agreement.state).toBe('unknown');
  });
});

describe('a repair between a node that has dropped a ghost and one that has not', () => {
  /** For each type: a write, and damage to what `b` has written. */
  const TYPES: Record<string, [write: (db: Engine) => unknown, plant: (bad: Corruption) => void]> = {
    counter: [(db) => db.increment('k', 3), (bad) => bad.setValue(bad.cell('counter', 'k'), 'b', 1)],
    gauge: [(db) => db.gauge('k').set(3), (bad) => bad.setValue(bad.cell('gauge', 'k'), 'b', 1)],
    set: [(db) => db.set('k').add('x'), (bad) => bad.setValue(bad.cell('set', 'k', 'x'), 'b', 0)],
    register: [(db) => db.register('k').set('x'), (bad) => bad.setValue(bad.cell('register', 'k'), 'b', 0)],
    map: [
      (db) => db.map('k').add('tags', 'x'),
      (bad) => bad.setValue(bad.below(bad.field('k', 'set', 'tags'), 'x'), 'b', 0),
    ],
    sorted: [(db) => db.sorted('k').increment('x', 3), (bad) => bad.setValue(bad.cell('sorted', 'k', 'x'), 'b', 1)],
    window: [(db) => db.window('k').add(3, EPOCH_MS), losing('window', { contributions: new Map() })],
    log: [
      (db) => db.log('k').append('x'),
      (bad) => bad.change(bad.cell('log', 'k'), (log: LogState) => editEntries(log, () => [])),
    ],
    unique: [(db) => db.unique('k').add('x'), losing('unique', { parts: new Map() })],
    quantiles: [(db) => db.quantiles('k').add(3), losing('quantiles', { parts: new Map() })],
    top: [(db) => db.top('k').add('x'), losing('top', { parts: new Map() })],
  };

  function losing(type: string, empty: object): (bad: Corruption) => void {
    return (bad) => bad.change(bad.cell(type, 'k'), (state: object) => ({ ...state, ...empty }));
  }

  /** Two nodes that compare their data in the background. */
  function scrubbing(): Omit<World, 'bad'> {
    const lab = new Lab();
    const [a, b] = [lab.start('a', { scrubMs: 1000 }), lab.start('b', { scrubMs: 1000 })];
    lab.link(a, b);
    lab.run(50);
    return { lab, a, b };
  }

  /** `a` keeps the ghost of a removal, and has damaged a later write of `b`. `right` is the digest before the damage. */
  function withDamageBesideGhost(type: string): Omit<World, 'bad'> & { readonly right: string } {
    const [write, plant] = TYPES[type]!;
    const { lab, a, b } = scrubbing();
    vi.spyOn(a.store.replica.ghosts, 'collect').mockReturnValue(0);
    write(a.store);
    lab.run(100);
    if (type === 'gauge') a.store.gauge('k').set(0);
    else a.store.delete('k');
    lab.run(3000);
    expect(b.store.replica.cells.cellsOfKey('k')).toEqual([]);
    write(b.store);
    lab.run(100);
    const right = b.store.digest();
    plant(new Corruption(a.store));
    return { lab, a, b, right };
  }

  it.each(Object.keys(TYPES))('does not copy the damage of a %s in the background', (type) => {
    const { lab, a, b, right } = withDamageBesideGhost(type);
    lab.run(15_000);
    expect(b.store.digest()).toBe(right);
    expect(a.replicator.peers(lab.now)[0]?.agreement.state).toBe('DIFFERENT');
  });

  // In the other types the damage looks like the effect of a removal that `b` has lost, so no repair can be sure.
  it.each(['counter', 'gauge', 'sorted'])('heals both nodes of a damaged %s on request', (type) => {
    const { lab, a, b, right } = withDamageBesideGhost(type);
    expect(compare(lab, a, true).differing).toBe(1);
    expect([a.store.digest(), b.store.digest()]).toEqual([right, right]);
  });

  /** `a` has removed an element and keeps its ghost. `b` has lost the removal, and shows the element again. */
  function withLostRemoval(): Omit<World, 'bad'> {
    const { lab, a, b } = scrubbing();
    for (const { store } of [a, b]) vi.spyOn(store.replica.ghosts, 'collect').mockReturnValue(0);
    b.store.set('k').add('x');
    lab.run(100);
    a.store.set('k').delete('x');
    lab.run(100);
    const bad = new Corruption(b.store);
    bad.dropSlot(bad.cell('set', 'k', 'x'), 'a');
    bad.setValue(bad.cell('set', 'k', 'x'), 'b', 1);
    return { lab, a, b };
  }

  it('brings back no removed value that the other node has revived, and removes it when it may guess', () => {
    const { lab, a, b } = withLostRemoval();
    // The ghost of `k` stays, but the ghost floor covers its removal.
    for (const { store } of [a, b]) store.replica.ghostFloor.join(store.replica.vv);
    lab.run(15_000);
    expect(a.store.set('k').has('x')).toBe(false);
    expect(compare(lab, a, true).differing).toBe(1);
    expect([a, b].map(({ store }) => store.set('k').has('x'))).toEqual([false, false]);
  });

  it('repeats a removal that a node has lost, if that node cannot have dropped its ghost', () => {
    const { lab, a, b } = withLostRemoval();
    lab.run(15_000);
    expect([a, b].map(({ store }) => store.set('k').has('x'))).toEqual([false, false]);
  });
});

it('a repair ignores a log that names a write which does not exist', () => {
  const { lab, a, b } = pair();
  for (let i = 0; i < 5; i++) a.store.log('k', { cap: 3 }).append(i);
  lab.run(200);
  const bad = new Corruption(a.store);
  bad.change(bad.cell('log', 'k'), (state: LogState) => {
    state.droppedByCap = setNumber(state.droppedByCap, a.store.replica.self, 1000);
    return editEntries(state, (all) => all.slice(1));
  });
  expect(compare(lab, a, true).differing).toBe(1);
  const log = b.store.log('k');
  expect(log.since(log.since().cursor).missed).toBe(false);
});

it('a large store rests longer between its comparisons', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a', { scrubMs: 1000 }), lab.start('b', { scrubMs: 1000 })];
  lab.link(a, b);
  const starts = vi.spyOn(Requester.prototype, 'step');
  onTestFinished(() => starts.mockRestore());
  // As many as a comparison of 600,000 cells reads.
  const work = vi.spyOn(Requester.prototype, 'work', 'get').mockReturnValue(600_000);
  onTestFinished(() => work.mockRestore());
  for (let second = 0; second < 25; second++) {
    a.store.increment('calls');
    lab.run(1000);
  }
  expect(new Set(starts.mock.contexts).size).toBe(3);
});

describe('with a store whose comparison in the background takes longer than the interval', () => {
  /** Returns `a`, which starts all comparisons in the background, and its peers. Each one takes half a second. */
  function busy(...names: readonly string[]): { lab: Lab; a: LabNode; peers: LabNode[] } {
    const lab = new Lab();
    const a = lab.start('a', { scrubMs: 20 });
    for (let i = 0; i < 5000; i++) a.store.increment(`k${i}`);
    const peers = names.map((name) => lab.start(name));
    for (const peer of peers) lab.link(peer, a);
    lab.run(200);
    return { lab, a, peers };
  }

  it('all peers take turns', () => {
    const { lab, a } = busy('b', 'c', 'd');
    lab.run(2000);
    expect(a.replicator.peers(lab.now).map(({ agreement }) => agreement.comparedShare)).toEqual([1, 1, 1]);
  });

  it.each(['a', 'c'])('a comparison that %s requests comes first', (name) => {
    const { lab, a, peers } = busy('b');
    const asker = name === 'a' ? a : lab.start(name);
    if (asker !== a) lab.link(asker, peers[0] as LabNode);
    lab.run(100);
    const request = asker.replicator.scrub.request(asker.replicator.membership.members.get('b') as Member, false);
    lab.run(100);
    expect(request.outcome).toMatchObject({ compared: true });
    expect([a, ...peers].flatMap(({ closed }) => closed)).toEqual([]);
  });
});
