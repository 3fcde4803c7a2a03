import { expect, it } from 'vitest';
import * as flags from '../../../src/crdt/scalars/flag.js';
import { registerType } from '../../../src/protocol/register-type.js';
import { Handle } from '../../../src/store/data-types/handles/handle.js';
import { Lab, type LabNode } from '../lab.js';

const TAG = 64;

class Lamp extends Handle {
  enable(): void {
    const { slots, self } = this.access.replica;
    this.access.mutate(this.writableCell(), (head, dot) => flags.enable(slots, head, self, dot));
  }
}

registerType({
  crdt: { ...flags.flag, name: 'lamp', tag: TAG },
  open: (access, key) => new Lamp(access, key, TAG),
  remove: () => undefined,
});

function enable({ store }: LabNode, key = 'hall'): void {
  store.open<Lamp>('lamp', key).enable();
}

const refused = (node: string): unknown =>
  expect.objectContaining({
    code: 'UNKNOWN_TYPE',
    message: expect.stringContaining(`${node} does not know`) as string,
  });

it('a type that a member lacks is not written anywhere, and everything else replicates', () => {
  const lab = new Lab();
  const [a, b, c] = [lab.start('a'), lab.start('b'), lab.start('c', { types: [] })];
  lab.link(a, b);
  lab.link(b, c);
  lab.run(100);
  // `a` has no link to `c`. A watcher creates the key's cell before it is written.
  a.store.open('lamp', 'watched');
  a.store.watch('lamp', 'watched', () => undefined);
  for (const key of ['hall', 'watched']) expect(() => enable(a, key)).toThrow(refused('c'));
  a.store.increment('calls');
  lab.run(3000);
  expect([c.store.counter('calls').value(), a.store.keys()]).toEqual([1, ['calls']]);

  lab.kill(c);
  const again = lab.start('c', { incarnation: 2 });
  lab.link(b, again);
  lab.run(3000);
  enable(a);
  lab.run(3000);
  expect(again.store.keys()).toEqual(['calls', 'hall']);
});

it('a type that was registered after the start of the node is refused', () => {
  const alone = new Lab().start('a', { types: [] });
  expect(() => enable(alone)).toThrow(refused('a'));
});

it('a node that lacks a type with keys cannot join', () => {
  const lab = new Lab();
  const a = lab.start('a');
  enable(a);
  const b = lab.start('b', { joining: true, types: [] });
  lab.link(b, a);
  lab.run(100);
  expect(a.closed).toMatchObject([{ code: 'UNKNOWN_TYPE' }]);
  expect(b.events).toContainEqual(expect.objectContaining({ event: 'refused', code: 'UNKNOWN_TYPE' }));
  expect(() => enable(a, 'stairs')).not.toThrow();
});

it('a running node that lacks a type with keys sends its writes, and receives the others after a restart', () => {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b', { types: [] })];
  enable(a);
  a.store.increment('calls', 2);
  b.store.increment('calls', 3);
  lab.link(b, a);
  lab.run(5000);
  b.store.increment('calls', 5);
  lab.run(5000);
  expect([a, b].map(({ store }) => store.counter('calls').value())).toEqual([10, 8]);
  expect([a.closed, b.closed]).toEqual([[], []]);
  expect(a.replicator.peers(lab.now)).toMatchObject([{ node: 'b', unknownType: 'lamp' }]);
  expect(b.replicator.peers(lab.now)).toMatchObject([{ node: 'a', foreignTypes: [TAG] }]);

  lab.kill(b);
  const again = lab.start('b', { incarnation: 2, joining: true });
  lab.link(again, a);
  lab.run(5000);
  expect([again.store.counter('calls').value(), again.store.keys()]).toEqual([10, ['calls', 'hall']]);
  expect(again.store.digest()).toEqual(a.store.digest());
});
