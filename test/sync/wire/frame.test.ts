import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { TABLE } from '../../../src/sync/wire/message.js';
import { testIdentity } from '../../../src/testing/identity.js';
import { code } from '../../error-code.js';
import { Lab, type LabNode } from '../lab.js';
import { extent, runs } from '../../../property-tests/runs.js';

const PEER_LINK = 2;

/** With a constant challenge, a recorded proof of identity is valid for other processes. */
const identity = { ...testIdentity('b'), challenge: () => 'always the same' };

/** Returns the handshake of a node, and its messages while it writes. */
function recorded(): { greeting: Uint8Array[]; messages: Uint8Array[] } {
  const lab = new Lab();
  const [a, b] = [lab.start('a'), lab.start('b', { identity })];
  const work = [
    (): void => a.store.increment('calls', 5),
    (): void => a.store.set('agents').add('ann'),
    (): void => a.store.log('last', { cap: 3 }).append({ from: '+49' }, { at: 7 }),
    (): void => a.store.window('hours', { bucket: 1000, keep: 9000 }).add(2, 5000),
    (): void => a.store.register('état').set(['é', null, 1.5]),
    (): void => a.store.gauge('busy').set(-3),
    (): void => a.store.map('case').add('tags', 'new'),
    (): void => a.store.sorted('best').set('ann', 2.5),
    (): void => a.store.map('case').increment('calls'),
    (): void => a.store.sorted('best').increment('ann'),
    (): void => a.store.set('agents').delete('ann'),
    (): void => a.store.counter('calls').reset(),
  ];
  const heard: Uint8Array[] = [];
  lab.onMessage = (to, bytes) => to === b && void heard.push(bytes.slice());
  lab.link(a, b);
  lab.run(50);
  lab.hold(a, b, true);
  for (const write of work) {
    write();
    lab.run(10);
  }
  const rest = [...heard.slice(2), ...lab.waiting(a, b)];
  return { greeting: heard.slice(0, 2), messages: rest.filter(([kind]) => kind !== TABLE) };
}

const { greeting, messages } = recorded();

/** Returns a node that knows the writer and has data of its own. */
function receiver(): { lab: Lab; node: LabNode } {
  const lab = new Lab();
  const node = lab.start('b', { identity });
  node.store.increment('own', 3);
  node.store.set('own set').add('x');
  node.replicator.open(PEER_LINK, false, 0);
  for (const bytes of greeting) node.replicator.receive(PEER_LINK, bytes, 0);
  lab.deliver();
  return { lab, node };
}

function everything({ store }: LabNode): unknown {
  return [store.vv(), store.digest(), store.keys(), store.size];
}

function sameAs(one: LabNode, other: LabNode): boolean {
  return JSON.stringify(everything(one)) === JSON.stringify(everything(other));
}

/** Returns the codes with which the receiver closed the link after these messages. */
function receive(list: readonly Uint8Array[]): { node: LabNode; codes: string[] } {
  const { lab, node } = receiver();
  for (const bytes of list) node.replicator.receive(PEER_LINK, bytes, 0);
  lab.deliver();
  return { node, codes: node.closed.map(({ code }) => code) };
}

const CODES = new Set([
  'MALFORMED_MESSAGE',
  'UNKNOWN_TYPE',
  'MESSAGE_TOO_LARGE',
  'DUPLICATE_NODE',
  'PEER_LEFT',
  // Damaged rows of the member table can have these consequences for the peer.
  'STALE_INCARNATION',
  'EVICTED',
]);
const anyMessage = fc.nat({ max: messages.length - 1 });
const STRIDE = extent(4, 1, 1);
const settings = runs(extent(30, 400));

describe('a frame', () => {
  it('contains cells of every type', () => {
    const { node, codes } = receive(messages);
    expect(codes).toEqual([]);
    expect(node.store.keys()).toEqual(['best', 'busy', 'case', 'hours', 'last', 'own', 'own set', 'état']);
    expect(node.store.register('état').get()).toEqual(['é', null, 1.5]);
  });

  it('that arrives twice is applied once', () => {
    const once = receive(messages);
    const twice = receive(messages.flatMap((bytes) => [bytes, bytes]));
    expect([twice.codes, everything(twice.node)]).toEqual([[], everything(once.node)]);
  });

  it('that is truncated anywhere changes nothing and closes the connection, or is a complete message', () => {
    for (const [i, bytes] of messages.entries()) {
      const before = receive(messages.slice(0, i));
      for (let length = i % STRIDE; length < bytes.length; length += STRIDE) {
        const { node, codes } = receive([...messages.slice(0, i), bytes.subarray(0, length)]);
        const taken = codes.length === 0;
        expect(codes.length).toBeLessThan(2);
        expect(taken || sameAs(node, before.node)).toBe(true);
      }
    }
  });

  it('with flipped bits is refused with a code or applied, but never throws', async () => {
    const survives = fc.property(anyMessage, fc.nat(), fc.integer({ min: 1, max: 255 }), (which, at, flip) => {
      const bytes = (messages[which] as Uint8Array).slice();
      bytes[at % bytes.length] = (bytes[at % bytes.length] as number) ^ flip;
      const { node, codes } = receive([...messages.slice(0, which), bytes, ...messages.slice(which + 1)]);
      expect(codes.every((code) => CODES.has(code))).toBe(true);
      node.store.keys();
      node.store.digest();
      // A damaged row can mark this node as evicted, which it must accept.
      const evicted = node.replicator.membership.own.state === 'evicted';
      expect(code(() => node.store.increment('own'))).toBe(evicted ? 'EVICTED' : undefined);
    });
    await fc.assert(survives, settings);
  });

  it('of random bytes is refused without changing the data', async () => {
    const survives = fc.property(
      fc.constantFrom(1, 2, 3, 4, 5, 6, 7, 8, 200),
      fc.uint8Array({ maxLength: 60 }),
      (kind, rest) => {
        const { node, codes } = receive([Uint8Array.of(kind, ...rest)]);
        expect(codes.every((code) => CODES.has(code))).toBe(true);
        expect(codes.length === 0 || sameAs(node, receive([]).node)).toBe(true);
      },
    );
    await fc.assert(survives, settings);
  });

  it('that is refused does not affect other connections', () => {
    const lab = new Lab();
    const [a, b, c] = [lab.start('a'), lab.start('b'), lab.start('c')];
    lab.link(a, b);
    lab.link(a, c);
    lab.run(50);
    a.replicator.receive(1, Uint8Array.of(2, 0, 0, 0, 0, 0, 0, 9), lab.now);
    c.store.increment('calls', 4);
    lab.run(50);
    expect(a.closed).toMatchObject([{ link: 1, code: 'MALFORMED_MESSAGE' }]);
    expect(a.store.counter('calls').value()).toBe(4);
  });
});
