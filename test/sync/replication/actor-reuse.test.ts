/** Tests that a restarted node reuses the actor of an earlier incarnation. */
import { describe, expect, it } from 'vitest';
import { replicate } from '../../../property-tests/store/exchange.js';
import { Engine } from '../../../src/store/engine.js';
import { makeHello } from '../../../src/sync/membership/admission.js';
import { FRAME } from '../../../src/sync/wire/message.js';
import { writeHello } from '../../../src/sync/wire/handshake.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { EPOCH_MS, Lab, type LabNode } from '../lab.js';
import { extent } from '../../../property-tests/runs.js';

const NAMES = ['a', 'b', 'c'];
const identity = { ...testIdentity('a'), challenge: () => 'a' };

/** Three fully linked nodes with equal data. */
class Trio {
  readonly lab = new Lab();
  readonly nodes = new Map<string, LabNode>();
  #incarnation = 1;
  readonly #beats: ReadonlyMap<string, number>;

  /** @param beats for each node, the interval of its heartbeats and garbage collection */
  constructor(beats: ReadonlyMap<string, number> = new Map()) {
    this.#beats = beats;
    for (const name of NAMES) this.start(name);
    this.lab.run(100);
  }

  get(name: string): LabNode {
    return this.nodes.get(name) as LabNode;
  }

  /** Starts a new incarnation of a node, linked with all running ones. It serves as soon as it has nothing to wait for. */
  start(name: string, besides: readonly string[] = []): LabNode {
    const heartbeatMs = this.#beats.get(name) ?? 1000;
    const node = this.lab.start(name, { incarnation: this.#incarnation++, joining: true, heartbeatMs });
    for (const [other, peer] of this.nodes) if (other !== name && !besides.includes(other)) this.lab.link(node, peer);
    this.nodes.set(name, node);
    return node;
  }

  kill(name: string): void {
    this.lab.kill(this.get(name));
    this.nodes.delete(name);
  }

  /** Lets the node join like a real one that finds no other source of data. */
  join(node: LabNode): void {
    const { actorReuse, membership } = node.replicator;
    this.lab.run(50);
    for (let i = 0; i < 1000 && actorReuse.shouldWait(this.lab.now); i++) this.lab.run(10);
    membership.announceServing(this.lab.now);
  }

  restart(name: string): LabNode {
    this.kill(name);
    this.lab.run(50);
    const node = this.start(name);
    this.join(node);
    return node;
  }
}

describe('a restarted node', () => {
  it('writes as a new actor while a member that only its disk names may have its lost writes', () => {
    const trio = new Trio();
    trio.get('b').store.increment('calls');
    trio.lab.run(100);
    const saved = trio.get('b').replicator.membership.savedMembers.tableToSave;
    const lab = new Lab();
    const a = lab.start('a', { incarnation: 10, isFirst: () => false });
    const b = lab.start('b', { incarnation: 11, isFirst: () => false, joining: true });
    replicate(trio.get('a').store, a.store);
    b.replicator.membership.savedMembers.load(saved);
    lab.link(a, b);
    lab.run(500);
    b.store.increment('calls');
    expect(b.store.vv()).toEqual({ 'b@2': 1, 'b@11': 1 });
  });

  it('continues with the dots of its earlier incarnation', () => {
    const trio = new Trio();
    for (const name of NAMES) trio.get(name).store.increment('calls');
    trio.lab.run(100);
    const again = trio.restart('b');
    expect(again.store.dot).toBe(1);
    again.store.increment('calls', 5);
    trio.lab.run(100);
    for (const { store } of trio.nodes.values()) {
      expect(store.vv()).toEqual({ 'a@1': 1, 'b@2': 2, 'c@3': 1 });
      expect(store.counter('calls').value()).toBe(8);
    }
  });

  it('adds no actors, however often it restarts', () => {
    const trio = new Trio();
    const held: unknown[] = [];
    const said: number[] = [];
    for (const name of NAMES) trio.get(name).store.increment('calls');
    trio.lab.run(100);
    const lives = extent(30, 500);
    for (let life = 1; life <= lives; life++) {
      const { store } = trio.restart('b');
      store.increment('calls');
      store.set('lives').add('b');
      store.register('newest').set(life);
      store.gauge('up').set(1);
      trio.lab.run(30);
      const { replica } = trio.get('a').store;
      trio.lab.sent.length = 0;
      store.increment('calls');
      trio.lab.run(20);
      const frames = trio.lab.sent.filter((bytes) => bytes[0] === FRAME);
      const hello = writeHello(makeHello(replica, { identity, cluster: 'lab', wall: () => 0, maxSkewMs: 0 }));
      held.push([replica.vv.dots.length, replica.actors.size, replica.slots.bytes]);
      said.push([hello, ...frames].reduce((sum, { length }) => sum + length, 0));
    }
    const { store } = trio.get('a');
    expect([store.counter('calls').value(), store.gauge('up').value(), store.register('newest').get()]).toEqual([
      2 * lives + 3,
      1,
      lives,
    ]);
    expect(held.at(-1)).toEqual(held[2]);
    expect((held.at(-1) as number[]).slice(0, 2)).toEqual([3, 3]);
    // Numbers become longer, but lists do not.
    expect((said.at(-1) as number) - (said[10] as number)).toBeLessThan(10);
  });

  it('receives acknowledgements from every member without delay after a rolling restart', () => {
    const trio = new Trio();
    for (const name of NAMES) trio.get(name).store.set('agents').add(name);
    trio.lab.run(100);
    // A forgotten removal makes the restarted nodes receive everything in a full frame.
    trio.get('c').store.set('agents').delete('c');
    trio.lab.run(3000);
    for (const name of NAMES) trio.restart(name);
    trio.lab.run(3000);
    for (const { store, replicator } of trio.nodes.values()) {
      // Complete acknowledgements are rare: only the first of several consecutive writes may wait for one.
      for (let i = 0; i < 3; i++) {
        store.increment('calls');
        trio.lab.run(40);
        expect(replicator.countRegionsCovering(store.dot)).toBe(2);
      }
    }
  });

  it('uses a new actor while a member is away, and reuses that one later', () => {
    const trio = new Trio();
    for (const name of NAMES) trio.get(name).store.increment('calls');
    trio.lab.run(100);
    trio.kill('c');
    for (let i = 0; i < 3; i++) {
      trio.restart('b').store.increment('calls');
      trio.lab.run(100);
    }
    expect(Object.keys(trio.get('a').store.vv())).toHaveLength(6);
    trio.join(trio.start('c'));
    trio.lab.run(1000);
    for (let i = 0; i < 3; i++) {
      trio.restart('b').store.increment('calls');
      trio.lab.run(100);
    }
    expect(Object.keys(trio.get('a').store.vv())).toHaveLength(6);
    expect(trio.get('a').store.counter('calls').value()).toBe(9);
  });

  it('does not wait for a node that has written and is unknown to all others, as after an outage of all nodes', () => {
    const trio = new Trio();
    const missing = new Engine({ node: 'd', incarnation: 1, clock: () => EPOCH_MS });
    missing.increment('calls');
    replicate(missing, trio.get('a').store);
    trio.get('b').store.increment('calls');
    trio.lab.run(100);
    trio.kill('b');
    const again = trio.start('b');
    trio.lab.run(10_000);
    expect(again.store.counter('calls').value()).toBe(2);
    expect(again.replicator.actorReuse.shouldWait(trio.lab.now)).toBe(false);
  });

  it('uses a new actor if it writes before it is ready', () => {
    const trio = new Trio();
    for (const name of NAMES) trio.get(name).store.increment('calls');
    trio.lab.run(100);
    trio.kill('b');
    const again = trio.start('b');
    again.store.increment('calls');
    trio.join(again);
    trio.lab.run(100);
    expect(trio.get('a').store.vv()).toMatchObject({ 'b@2': 1, 'b@4': 1 });
  });

  it('does not restore the gauge share of its earlier incarnation, and has its own', () => {
    const trio = new Trio();
    trio.get('b').store.gauge('up').set(7);
    trio.lab.run(100);
    const { store } = trio.restart('b');
    const shown = (): number[] => [...trio.nodes.values()].map((node) => node.store.gauge('up').value());
    let told = 0;
    trio.get('a').store.watch('gauge', 'up', () => told++);
    store.increment('calls');
    trio.lab.run(100);
    expect([store.gauge('up').share(), ...shown()]).toEqual([0, 0, 0, 0]);
    store.gauge('up').add(2);
    trio.lab.run(100);
    expect(shown()).toEqual([2, 2, 2]);
    expect(told).toBeGreaterThan(0);
  });

  it('counts correctly after a reset that some members have already dropped', () => {
    const trio = new Trio(new Map([['c', 4500]]));
    trio.get('b').store.increment('calls', 7);
    trio.lab.run(100);
    trio.get('a').store.counter('calls').reset();
    trio.lab.run(2500);
    const ghosts = ['a', 'c'].map((name) => trio.get(name).store.replica.ghosts.count);
    expect(ghosts).toEqual([0, 1]);
    trio.kill('b');
    trio.lab.run(50);
    const again = trio.start('b', ['c']);
    trio.lab.run(50);
    trio.lab.link(again, trio.get('c'));
    trio.join(again);
    expect(again.store.replica.hasNoWrites).toBe(false);
    again.store.increment('calls');
    trio.lab.run(100);
    expect([...trio.nodes.values()].map(({ store }) => store.counter('calls').value())).toEqual([1, 1, 1]);
  });
});

/** b crashes with two writes that no other node has; as a paused process, it still has them. */
function forked(): { trio: Trio; zombie: LabNode; lost: string } {
  const trio = new Trio();
  for (const name of NAMES) trio.get(name).store.increment('calls');
  trio.lab.run(100);
  const zombie = trio.get('b');
  for (const name of ['a', 'c']) trio.lab.cut(zombie, trio.get(name));
  zombie.store.increment('calls', 100);
  zombie.store.increment('calls', 100);
  const lost = zombie.store.token();
  trio.nodes.delete('b');
  return { trio, zombie, lost };
}

describe('a lost write', () => {
  it('is reported as lost at once, and others are present', () => {
    const { trio, lost } = forked();
    const kept = trio.get('a').store.token();
    const again = trio.start('b');
    trio.join(again);
    again.store.increment('calls');
    again.store.increment('calls');
    again.store.increment('calls');
    trio.lab.run(100);
    const { store } = trio.get('a');
    expect([
      store.coverageOf(lost).check(),
      store.coverageOf(kept).check(),
      store.coverageOf(again.store.token()).check(),
    ]).toEqual(['lost', 'yes', 'yes']);
  });

  it('is refused from the old process, and from a third node that did not know the new one', () => {
    const { trio, zombie } = forked();
    const again = trio.start('b');
    trio.join(again);
    for (let i = 0; i < 5; i++) again.store.increment('calls');
    trio.lab.run(100);
    const d = trio.lab.start('d', { incarnation: 50 });
    trio.lab.link(zombie, d);
    trio.lab.run(100);
    expect(d.store.counter('calls').value()).toBe(203);
    const { lab } = trio;
    const a = trio.get('a');
    lab.link(zombie, a);
    lab.link(d, a);
    lab.run(100);
    expect(a.store.counter('calls').value()).toBe(8);
    expect(a.closed.map(({ code }) => code)).toContain('STALE_INCARNATION');
    expect([...a.closed, ...d.closed].map(({ code }) => code)).toContain('DIVERGED_WRITES');
    expect([...a.events, ...d.events]).toContainEqual(expect.objectContaining({ event: 'diverged', node: 'd' }));
    expect(a.store.digest()).toBe(trio.get('c').store.digest());
  });

  it('is refused by members that know of the pending reuse, which waits for all of them', () => {
    const { trio, zombie } = forked();
    const { lab } = trio;
    const d = lab.start('d', { incarnation: 50 });
    lab.link(zombie, d);
    lab.run(100);
    const again = trio.start('b');
    const [a, c] = [trio.get('a'), trio.get('c')];
    for (let i = 0; i < 100 && again.replicator.membership.own.reuses === undefined; i++) lab.run(10);
    lab.hold(c, again, true);
    lab.run(500);
    expect(again.store.replica.hasNoWrites).toBe(true);
    lab.link(d, a);
    // It sends a the writes of b when they are late there.
    lab.run(2000);
    expect(a.store.counter('calls').value()).toBe(3);
    expect(a.closed.map(({ code }) => code)).toContain('DIVERGED_WRITES');
  });

  it('is refused after the reuse was announced; the reuse continues after writes that arrived before', () => {
    const { trio, zombie } = forked();
    // A third node, which is still unknown, has one of the two writes.
    const d = trio.lab.start('d', { incarnation: 50 });
    trio.lab.link(zombie, d);
    trio.lab.run(100);
    const again = trio.start('b');
    // The write arrives before all nodes have answered.
    trio.lab.run(30);
    trio.lab.link(d, trio.get('a'));
    trio.lab.run(10);
    trio.lab.link(again, d);
    trio.join(again);
    trio.lab.run(100);
    again.store.increment('calls');
    trio.lab.run(3000);
    const values = [...trio.nodes.values()].map(({ store }) => store.counter('calls').value());
    expect(new Set(values).size).toBe(1);
    expect([4, 204]).toContain(values[0]);
  });
});

describe('a crash during actor reuse', () => {
  /** Runs until the node has announced which actor it will reuse. */
  function said(trio: Trio): LabNode {
    const node = trio.start('b');
    for (let i = 0; i < 100 && node.replicator.membership.own.reuses === undefined; i++) trio.lab.run(10);
    expect([node.replicator.membership.own.reuses, node.store.replica.hasNoWrites]).toEqual([
      { actorIncarnation: 2, since: 1 },
      true,
    ]);
    return node;
  }

  function begun(): Trio {
    const trio = new Trio();
    for (const name of NAMES) trio.get(name).store.increment('calls');
    trio.lab.run(100);
    trio.kill('b');
    return trio;
  }

  it.each<[string, (trio: Trio) => void, number]>([
    ['after the announcement', (trio) => void said(trio), 4],
    ['after the start of the reuse', (trio) => trio.join(trio.start('b')), 4],
    [
      'after the first write, which no other node received',
      (trio) => {
        const node = trio.start('b');
        trio.join(node);
        for (const name of ['a', 'c']) trio.lab.cut(node, trio.get(name));
        node.store.increment('calls', 1000);
      },
      4,
    ],
    [
      'after the first write, which one node received',
      (trio) => {
        const node = trio.start('b');
        trio.join(node);
        trio.lab.cut(node, trio.get('c'));
        trio.lab.cut(trio.get('a'), trio.get('c'));
        node.store.increment('calls', 1000);
        trio.lab.run(50);
        trio.lab.link(trio.get('a'), trio.get('c'));
      },
      1004,
    ],
  ])('%s', (_, happens, value) => {
    const trio = begun();
    happens(trio);
    trio.restart('b').store.increment('calls');
    trio.lab.run(1000);
    for (const { store } of trio.nodes.values()) {
      expect(store.counter('calls').value()).toBe(value);
      expect(Object.keys(store.vv())).toHaveLength(3);
    }
  });
});
