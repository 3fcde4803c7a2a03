import { describe, expect, it, vi } from 'vitest';
import { extent } from '../../property-tests/runs.js';
import { HELLO, FRAME, FRAGMENT, NACK, writeGoodbye, writeNack } from '../../src/sync/wire/message.js';
import { writeFragment } from '../../src/sync/wire/fragment-message.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { testIdentity } from '../../src/testing/identity.js';
import { Random } from '../../src/testing/random.js';
import { Lab, type LabNode, pair } from './lab.js';

describe('two nodes', () => {
  it('send only heartbeats once both have everything', () => {
    const { lab, a, b } = pair();
    a.store.increment('calls');
    b.store.set('agents').add('ann');
    lab.run(200);
    lab.sent.length = 0;
    lab.run(3000);
    expect(lab.sent).toEqual([]);
    expect([a.replicator.isQuiet, a.store.digest()]).toEqual([true, b.store.digest()]);
  });

  it('send a counter once for any number of increments', () => {
    const { lab, a, b } = pair();
    a.store.increment('first');
    lab.run(100);
    lab.sent.length = 0;
    for (let i = 0; i < 10_000; i++) a.store.increment('calls');
    lab.run(10);
    const frames = lab.sent.filter((bytes) => bytes[0] === FRAME);
    expect([frames.length, (frames[0] as Uint8Array).length < 50]).toEqual([1, true]);
    expect(b.store.counter('calls').value()).toBe(10_000);
  });

  it('apply a transaction in one step', () => {
    const { lab, a, b } = pair();
    const seen: number[] = [];
    b.store.watch('counter', 'total', () => {
      seen.push(b.store.counter('one').value() + b.store.counter('two').value() - b.store.counter('total').value());
    });
    for (let i = 0; i < 5; i++) {
      a.store.transaction((tx) => {
        tx.increment('one', 2);
        tx.increment('two', 3);
        tx.increment('total', 5);
      });
      lab.run(20);
    }
    expect(seen).toEqual([0, 0, 0, 0, 0]);
  });

  it('know how many other regions have a write', () => {
    const { lab, a, b } = pair();
    lab.hold(b, a, true);
    a.store.increment('calls');
    lab.run(50);
    expect(a.replicator.countRegionsCovering(a.store.dot)).toBe(0);
    lab.hold(b, a, false);
    lab.run(50);
    expect(a.replicator.countRegionsCovering(a.store.dot)).toBe(1);
  });

  // Found by the simulator: the version vector of a NACK was ignored, so a write never counted as acknowledged.
  it('start again from the version vector of a peer that refuses a frame', () => {
    const { lab, a, b } = pair();
    lab.hold(a, b, true);
    a.store.increment('calls');
    lab.run(50);
    const { actors } = b.store.replica;
    const vv = new VersionVector();
    vv.set(actors.intern('a', 1), a.store.dot);
    a.replicator.receive(1, writeNack({ epoch: 0, vv }, actors, 0), lab.now);
    expect(a.replicator.countRegionsCovering(a.store.dot)).toBe(1);
  });

  it('encode no frame for a slow peer, and one with all changes when it accepts more', () => {
    const { lab, a, b } = pair();
    const [link] = [1];
    a.replicator.writable(link, false);
    lab.sent.length = 0;
    for (let i = 0; i < 5; i++) {
      a.store.increment(`key ${i}`);
      lab.run(20);
    }
    expect(lab.sent).toEqual([]);
    a.replicator.writable(link, true);
    lab.run(20);
    expect(lab.sent.filter((bytes) => bytes[0] === FRAME)).toHaveLength(1);
    expect(b.store.size).toBe(5);
  });

  it('send a frame in fragments if it exceeds the message limit', () => {
    const { lab, a, b } = pair();
    const large = new Uint8Array(900_000).fill(7);
    for (let i = 0; i < 8; i++) a.store.register(`blob ${i}`).set(large);
    lab.run(10);
    expect(lab.sent.filter((bytes) => bytes[0] === FRAGMENT).length).toBeGreaterThan(2);
    expect([b.store.size, b.store.digest()]).toEqual([8, a.store.digest()]);
  });

  it('send no message that would take too long on a slow connection', () => {
    const { lab, a, b } = pair();
    a.store.register('blob').set(new Uint8Array(900_000).fill(7));
    lab.run(10);
    expect(b.store.size).toBe(1);
    expect(Math.max(...lab.sent.map((bytes) => bytes.length))).toBeLessThan(40_000);
  });

  it('start again when a fragment is lost, and apply nothing of the rest', () => {
    const { lab, a, b } = pair();
    const large = new Uint8Array(900_000).fill(7);
    for (let i = 0; i < 8; i++) a.store.register(`blob ${i}`).set(large);
    lab.hold(a, b, true);
    lab.run(10);
    lab.waiting(a, b).splice(1, 1);
    lab.hold(a, b, false);
    lab.deliver();
    expect(b.store.size).toBe(0);
    lab.run(50);
    expect([b.store.size, a.closed, b.closed]).toEqual([8, [], []]);
  });

  // Found by the simulator: the NACK named the epoch before, and the sender waited for ever.
  it('start again when a fragment is repeated in the first frame of an epoch', () => {
    const lab = new Lab();
    const [a, b] = [lab.start('a', { fragmentBytes: 30 }), lab.start('b')];
    lab.link(a, b);
    lab.run(100);
    lab.hold(a, b, true);
    for (let i = 0; i < 10; i++) a.store.increment(`key ${i}`);
    lab.run(10);
    lab.waiting(a, b).splice(1, 1);
    lab.hold(a, b, false);
    lab.deliver();
    lab.hold(a, b, true);
    lab.run(20);
    const fragments = lab.waiting(a, b).filter((bytes) => bytes[0] === FRAGMENT);
    lab.waiting(a, b).splice(0, Infinity, ...fragments.slice(0, 2), ...fragments.slice(1));
    lab.hold(a, b, false);
    lab.run(100);
    expect([fragments.length > 2, b.store.size, a.replicator.isQuiet]).toEqual([true, 10, true]);
  });

  it('notify each other when they stop', () => {
    const { lab, a, b } = pair();
    a.store.increment('calls');
    a.replicator.stop(lab.now);
    lab.deliver();
    lab.deliver();
    expect(b.store.counter('calls').value()).toBe(1);
    expect(b.events).toContainEqual(expect.objectContaining({ event: 'down', node: 'a', message: 'a stops' }));
    expect(b.replicator.peers(lab.now)).toMatchObject([{ node: 'a', state: 'down' }]);
  });

  it('close a silent connection', () => {
    const { lab, a, b } = pair();
    lab.hold(b, a, true);
    lab.run(6000);
    expect(a.closed).toMatchObject([{ code: 'PEER_SILENT' }]);
    expect(b.events).toContainEqual(expect.objectContaining({ event: 'refused', code: 'PEER_SILENT' }));
  });

  it('do not count a stall of their own process as silence of the peer', () => {
    const { lab, a, b } = pair();
    lab.now += 60_000;
    lab.run(2000);
    expect([a.closed, b.closed]).toEqual([[], []]);
  });
});

describe('three nodes', () => {
  function three(): { lab: Lab; a: Node; b: Node; c: Node } {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(a, c);
    lab.link(b, c);
    lab.run(100);
    return { lab, a, b, c };
  }

  it('forward changes of a node to a peer that it cannot reach', () => {
    const { lab, a, b, c } = three();
    lab.cut(a, b);
    a.store.increment('calls', 4);
    lab.run(100);
    expect([b, c].map(({ store }) => store.counter('calls').value())).toEqual([4, 4]);
  });

  it('return the writes of a node that was restarted without data', () => {
    const { lab, a, b, c } = three();
    c.store.increment('calls', 4);
    lab.run(100);
    lab.kill(c);
    const again = lab.start('c', { incarnation: 2 });
    lab.link(again, a);
    lab.run(100);
    again.store.increment('calls', 1);
    lab.run(100);
    expect([a, b, again].map(({ store }) => store.counter('calls').value())).toEqual([5, 5, 5]);
    expect(a.events.some(({ event, node }) => event === 'restarted' && node === 'c')).toBe(true);
  });

  // Found by the simulator: the value of a gauge changed, and no watcher was notified.
  it('notify watchers of a gauge when an incarnation ends, even if a third node reports that', () => {
    const { lab, a, b, c } = three();
    c.store.gauge('busy').set(3);
    lab.run(100);
    let told = 0;
    b.store.watch('gauge', 'busy', () => {
      told++;
    });
    lab.hold(b, c, true);
    lab.hold(c, b, true);
    lab.cut(a, c);
    const again = lab.start('c', { incarnation: 2 });
    lab.link(again, a);
    again.store.increment('calls');
    // As long as its link to the earlier process exists, b does not accept another one.
    lab.run(10_000);
    expect([b.store.gauge('busy').value(), told > 0]).toEqual([0, true]);
  });

  // Found by the simulator: the first node referred to the element by a number that the third one had dropped.
  it('refuse no frame when one adds an element again that another has removed', () => {
    const lab = new Lab();
    const nodes = [lab.start('a'), lab.start('b'), lab.start('c')] as const;
    for (const [i, node] of nodes.entries()) lab.link(node, nodes[(i + 1) % 3] as LabNode);
    lab.run(500);
    const random = Random.seeded(1);
    for (let i = 0; i < extent(600, 3000, 3000); i++) {
      const [free, agent] = [random.pick(nodes).store.set(`skill ${random.below(50)}`), `agent ${random.below(20)}`];
      if (free.has(agent)) free.delete(agent);
      else free.add(agent);
      if (i % 5 === 0) lab.run(20);
    }
    expect(lab.sent.filter(([kind]) => kind === NACK)).toHaveLength(0);
  });

  // Found by the simulator: an element that vanished with a full frame was taken away silently.
  it('notify watchers of a set about elements that a full frame removed', () => {
    const lab = new Lab();
    const [a, b, c] = [lab.start('a'), lab.start('b'), lab.start('c')];
    lab.link(a, b);
    lab.link(b, c);
    for (const name of ['ann', 'bob']) a.store.set('agents').add(name);
    lab.run(100);
    lab.cut(b, c);
    b.store.set('agents').delete('ann');
    lab.run(3000);
    let told = 0;
    c.store.watch('set', 'agents', () => {
      told++;
    });
    lab.link(a, c);
    lab.run(100);
    expect([c.store.set('agents').values(), told]).toEqual([['bob'], 1]);
  });
});

type Node = ReturnType<typeof pair>['a'];

describe('a node refuses', () => {
  function refusal(first: Parameters<Lab['start']>, second: Parameters<Lab['start']>): unknown {
    const lab = new Lab();
    const [a, b] = [lab.start(...first), lab.start(...second)];
    a.store.increment('calls');
    lab.link(a, b);
    lab.run(50);
    expect(b.store.size).toBe(0);
    return [...a.closed, ...b.closed].find(({ code }) => code !== 'PEER_LEFT');
  }

  it('another cluster', () => {
    expect(refusal(['a'], ['b', { cluster: 'other' }])).toMatchObject({
      code: 'WRONG_CLUSTER',
      message: expect.stringContaining('"other"'),
    });
  });

  it('itself', () => {
    const identity = testIdentity('a');
    expect(refusal(['a', { identity }], ['a', { identity }])).toMatchObject({ code: 'SELF_LINK' });
  });

  it('an unknown node at the address of a member, which another cluster may have been given', () => {
    const lab = new Lab();
    const [a, b] = [lab.start('a'), lab.start('b')];
    a.store.increment('calls');
    const isConfigured = false;
    lab.link(a, b, isConfigured);
    lab.run(50);
    expect([a, b].map(({ replicator }) => replicator.membership.table.size)).toEqual([1, 1]);
    expect([b.store.size, a.closed]).toMatchObject([0, [{ code: 'NOT_A_MEMBER' }]]);
  });

  it('another node with its name', () => {
    expect(refusal(['a'], ['a', { incarnation: 2 }])).toMatchObject({ code: 'DUPLICATE_NODE' });
  });

  it('a peer whose clock differs too much, and names both times', () => {
    expect(refusal(['a'], ['b', { ahead: 60_000 }])).toMatchObject({
      code: 'CLOCK_SKEW',
      message: expect.stringMatching(/b .*a /),
    });
  });

  it('an earlier incarnation of a known node', () => {
    const { lab, a, b } = pair();
    lab.kill(b);
    const later = lab.start('b', { incarnation: 7 });
    lab.link(a, later);
    lab.run(50);
    const earlier = lab.start('b', { incarnation: 3 });
    lab.link(a, earlier);
    lab.run(50);
    expect(a.closed).toMatchObject([{ code: 'STALE_INCARNATION' }]);
    expect(a.replicator.peers(lab.now)).toMatchObject([{ node: 'b', incarnation: 7, state: 'live' }]);
  });

  it('one of two connections to the same peer, the same one on both sides', () => {
    const lab = new Lab();
    const [a, b] = [lab.start('a'), lab.start('b')];
    lab.link(a, b);
    lab.link(b, a);
    lab.run(100);
    const closed = [...a.closed, ...b.closed].filter(({ code }) => code === 'DUPLICATE_LINK');
    expect(closed.length).toBeGreaterThan(0);
    a.store.increment('calls');
    lab.run(50);
    expect(b.store.counter('calls').value()).toBe(1);
    expect([a, b].map(({ replicator }) => replicator.peers(lab.now)[0]?.state)).toEqual(['live', 'live']);
  });

  it('a message that exceeds the limit', () => {
    const { lab, a, b } = pair();
    b.replicator.receive(2, new Uint8Array((4 << 20) + 1).fill(FRAME), lab.now);
    lab.deliver();
    expect(b.closed).toMatchObject([{ code: 'MESSAGE_TOO_LARGE' }]);
    lab.deliver();
    expect(a.events).toContainEqual(expect.objectContaining({ event: 'refused', code: 'MESSAGE_TOO_LARGE' }));
  });

  it('fragments of a frame that exceeds the limit', () => {
    const { lab, b } = pair();
    const fragment = writeFragment({ epoch: 0, messageId: 0, index: 0, length: 2 ** 31, bytes: new Uint8Array(10) });
    b.replicator.receive(2, fragment, lab.now);
    lab.deliver();
    expect(b.closed).toMatchObject([{ code: 'MESSAGE_TOO_LARGE' }]);
  });

  it('any message before HELLO except GOODBYE', () => {
    const lab = new Lab();
    const a = lab.start('a');
    a.replicator.open(1, false, 0);
    a.replicator.open(2, false, 0);
    a.replicator.receive(1, Uint8Array.of(FRAME), 0);
    a.replicator.receive(2, writeGoodbye({ code: 'NOT_READY', message: 'wait', newestIncarnation: 0 }), 0);
    lab.deliver();
    expect(a.closed.map(({ code }) => code)).toEqual(['MALFORMED_MESSAGE', 'PEER_LEFT']);
  });

  it('a peer that uses another protocol', () => {
    const lab = new Lab();
    const a = lab.start('a');
    for (const [link, first] of [
      Uint8Array.of(),
      Uint8Array.of(HELLO, 1, 2, 3),
      new TextEncoder().encode('GET / HTTP/1.1'),
    ].entries()) {
      a.replicator.open(link + 1, false, 0);
      a.replicator.receive(link + 1, first, 0);
    }
    lab.deliver();
    expect(a.closed.map(({ code }) => code)).toEqual(['MALFORMED_MESSAGE', 'MALFORMED_MESSAGE', 'MALFORMED_MESSAGE']);
  });
});

describe('an unexpected error while processing the input of a peer', () => {
  it('closes the connection to that peer only', () => {
    const { lab, a, b } = pair();
    const c = lab.start('c');
    lab.link(c, a);
    lab.run(100);
    vi.spyOn(a.replicator.barriers, 'receive').mockImplementationOnce(() => {
      throw new RangeError('Invalid array length');
    });
    b.replicator.barriers.begin();
    lab.run(50);
    expect(a.closed).toMatchObject([{ code: 'INTERNAL_ERROR', message: expect.stringContaining('RangeError') }]);
    c.store.increment('calls');
    lab.run(50);
    expect(a.store.counter('calls').value()).toBe(1);
  });

  it('is thrown if it interrupted a repair', () => {
    const { lab, a, b } = pair();
    vi.spyOn(a.replicator.barriers, 'receive').mockImplementationOnce(() => {
      a.store.replica.repair(() => {
        throw new RangeError('Invalid array length');
      });
    });
    b.replicator.barriers.begin();
    expect(() => lab.deliver()).toThrow(RangeError);
  });
});
