/** Frames that claim more than their sender can have received. */
import { describe, expect, it } from 'vitest';
import { MAX_DOT } from '../../src/base/limits.js';
import * as wire from '../../src/sync/wire/message.js';
import { Lab, type LabNode } from './lab.js';
import {
  counter,
  frame,
  connect,
  hello,
  HONEST,
  LIAR,
  LINK,
  message,
  NOBODY,
  removesAll,
  Scene,
  VICTIM,
} from './liar.js';

const MALFORMED = 'MALFORMED_MESSAGE';

function hears(lab: Lab, node: LabNode, bytes: Uint8Array): string[] {
  connect(lab, node, LINK);
  node.replicator.receive(LINK, bytes, lab.now);
  lab.deliver();
  return node.closed.map(({ code }) => code);
}

describe('writes that no other node has received', () => {
  /** `victim` has made two writes that `honest` has, and two more since the link between them was cut. */
  function away(): { lab: Lab; victim: LabNode; honest: LabNode } {
    const lab = new Lab();
    const [victim, honest] = [lab.start('victim'), lab.start('honest')];
    lab.link(victim, honest);
    victim.store.increment('a');
    victim.store.increment('b');
    lab.run(500);
    lab.cut(victim, honest);
    victim.store.increment('c');
    victim.store.increment('d');
    lab.run(500);
    return { lab, victim, honest };
  }

  it.each<[string, Uint8Array]>([
    ['a full frame removes', removesAll([LIAR, 1], [VICTIM, 4])],
    ['a frame claims', frame([{ actor: VICTIM, top: 4 }])],
    ['an ACK claims', message(wire.ACK, null, 0, 0, 0, 1, VICTIM, 4)],
    ['a NACK claims', message(wire.NACK, null, 0, 1, VICTIM, 3)],
  ])('stay when %s them, and reach the others', (_, bytes) => {
    const { lab, victim, honest } = away();
    expect(hears(lab, victim, bytes)).toEqual([MALFORMED]);
    expect(victim.store.size).toBe(4);
    lab.link(victim, honest);
    lab.run(500);
    expect([victim.store.size, honest.store.size]).toEqual([4, 4]);
  });
});

describe('a frame of a peer that no other member confirms', () => {
  it.each<[string, Uint8Array]>([
    ['a huge dot of a member', frame([{ actor: HONEST, top: MAX_DOT }])],
    ['writes that a member never made', frame([{ actor: HONEST, top: 100_000 }], counter(HONEST, 0, 7))],
    ['that everything was removed', removesAll([LIAR, 1], [VICTIM, 2], [HONEST, 2])],
    ['that the writes of another member were removed', removesAll([LIAR, 1], [HONEST, 2])],
  ])('changes nothing and ends the link if it claims %s', (_, bytes) => {
    const scene = new Scene();
    const before = scene.state;
    scene.receive(hello(), bytes);
    scene.lab.run(4000);
    expect([scene.codes, scene.state]).toEqual([[MALFORMED], before]);
    expect(scene.victim.closed[0]?.message).toMatch(/^liar: /);
    scene.checkReplication();
  });

  it('ends the link if the second of two members denies its writes', () => {
    const scene = new Scene();
    const { lab, victim, honest } = scene;
    lab.link(lab.start('nobody'), victim);
    lab.run(100);
    // The first member does not answer, so the claim about it is believed.
    lab.hold(honest, victim, true);
    scene.receive(hello(), frame([HONEST, NOBODY].map((actor) => ({ actor, top: 100_000 }))));
    lab.run(3000);
    expect(victim.closed).toMatchObject([{ code: MALFORMED, message: expect.stringContaining('of nobody') }]);
  });
});

it('an old member cannot remove writes that a linked member has not made yet', () => {
  const scene = new Scene({ newcomerMs: 0 });
  const before = scene.state;
  scene.receive(hello(), removesAll([HONEST, 3]));
  scene.lab.run(100);
  expect([scene.codes, scene.state]).toEqual([[MALFORMED], before]);
  scene.checkReplication();
});

it('a full frame waits only briefly for a member that keeps writing and does not answer', () => {
  const scene = new Scene({ newcomerMs: 0 });
  const { lab, victim, honest } = scene;
  lab.hold(honest, victim, true);
  honest.store.increment('calls');
  const before = scene.state;
  scene.receive(hello(), removesAll([HONEST, 3]));
  expect(scene.state).toEqual(before);
  for (let i = 0; i < 6; i++) {
    honest.store.increment('calls');
    lab.run(50);
  }
  expect(scene.codes).toEqual([]);
  expect(scene.state).not.toEqual(before);
});

it('a huge dot of an earlier process of a joining node does not keep that node from writing', () => {
  const { lab, victim, honest } = new Scene();
  lab.kill(victim);
  expect(hears(lab, honest, frame([{ actor: VICTIM, top: MAX_DOT }]))).toEqual([]);
  honest.replicator.membership.evict('liar', true, lab.now);
  const again = lab.start('victim', { incarnation: 2, joining: true });
  lab.link(again, honest);
  lab.run(3000);
  again.replicator.membership.announceServing(lab.now);
  again.store.increment('calls');
  lab.run(500);
  expect([again.store.dot, honest.store.counter('calls').value()]).toEqual([1, 6]);
});

describe('a peer that never proves its identity', () => {
  it.each<[string, Partial<wire.Goodbye>]>([
    ['another process runs under its name', { code: 'DUPLICATE_NODE' }],
    ['it was evicted', { code: 'EVICTED' }],
    [
      'a process that starts in a thousand years has taken its place',
      { code: 'STALE_INCARNATION', newestIncarnation: 2 ** 45 },
    ],
  ])('cannot tell a joining node that %s', (_, goodbye) => {
    const lab = new Lab();
    const node = lab.start('new', { joining: true });
    node.replicator.open(LINK, false, lab.now);
    const before = [node.store.isFenced, node.store.replica.incarnation];
    node.replicator.receive(
      LINK,
      wire.writeGoodbye({ code: '', message: 'go', newestIncarnation: 0, ...goodbye }),
      lab.now,
    );
    lab.run(10_000);
    expect([node.store.isFenced, node.store.replica.incarnation]).toEqual(before);
  });
});
