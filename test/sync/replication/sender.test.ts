import { describe, expect, it } from 'vitest';
import { BEGIN, NACK } from '../../../src/sync/wire/message.js';
import { Lab, type LabNode } from '../lab.js';

function mesh(): { lab: Lab; a: LabNode; b: LabNode; c: LabNode } {
  const lab = new Lab();
  const start = (node: string): LabNode => lab.start(node, { sliceCells: 100 });
  const [a, b, c] = [start('a'), start('b'), start('c')];
  lab.link(a, b);
  lab.link(a, c);
  lab.link(b, c);
  lab.run(500);
  return { lab, a, b, c };
}

function writeKeys({ store }: LabNode, prefix: string, keys: number): void {
  for (let i = 0; i < keys; i++) store.increment(`${prefix}${i}`);
}

describe('the first write of a node after many writes of others', () => {
  it('leaves at once, in a usual frame', () => {
    const { lab, a, b, c } = mesh();
    writeKeys(a, 'k', 1000);
    lab.run(1000);
    lab.sent.length = 0;
    b.store.increment('calls');
    lab.run(10);
    expect([c.store.counter('calls').value(), lab.sent.some(([kind]) => kind === BEGIN)]).toEqual([1, false]);
  });

  it('defines a key again that the peer has dropped meanwhile', () => {
    const { lab, a, b, c } = mesh();
    b.store.set('agents').add('ann');
    lab.run(100);
    // Only the peers of b drop the ghost.
    b.replicator.collectGhosts = () => undefined;
    a.store.set('agents').delete('ann');
    writeKeys(a, 'k', 1000);
    lab.run(3000);
    b.store.set('agents').add('bob');
    lab.run(200);
    expect([c.store.set('agents').has('bob'), lab.sent.some(([kind]) => kind === NACK)]).toEqual([true, false]);
  });
});

it('a node sends its writes between the bulk transfers that it merges', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a', { sliceCells: 1000, lightCells: 1 }), lab.start('b')];
  lab.link(a, b);
  lab.run(100);
  lab.hold(a, b, true);
  for (const prefix of ['k', 'l', 'm', 'n']) {
    writeKeys(a, prefix, 1500);
    lab.run(50);
  }
  lab.hold(a, b, false);
  lab.run(10);
  b.store.increment('calls');
  lab.run(20);
  expect([a.store.counter('calls').value(), b.store.counter('n0').value()]).toEqual([1, 0]);
  // The driver must apply the next transfer after a step, although no message arrives.
  b.store.replica.finishMerging();
  b.replicator.tick(lab.now);
  expect(b.replicator.canAdvance).toBe(true);
  lab.run(100);
  expect(b.store.digest()).toBe(a.store.digest());
});
