/** A small change of a long value takes few bytes, and a receiver without the base gets the whole value. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { seeds } from '../../../property-tests/runs.js';
import { ANY_STRING } from '../../../src/base/bytes.js';
import { register } from '../../../src/crdt/register/register.js';
import { StoredValue } from '../../../src/crdt/register/revision.js';
import { CellEncoder } from '../../../src/sync/wire/cell-encoder.js';
import { FRAME, NACK } from '../../../src/sync/wire/message.js';
import { Random } from '../../../src/testing/random.js';
import { aCluster, run } from './string-cluster.js';

const write = Reflect.get(CellEncoder.prototype, 'write');

const stateOf = ({ store }, key = 'k') => [store.register(key).get(), store.ttl(key)];
/** Does not compress. */
const textOf = (random, length) => Array.from({ length }, () => random.below(36).toString(36)).join('');
const LONG = textOf(Random.seeded(1), 16_380);

it.each([
  ['a new expiry', ([us]) => us.store.expire('k', '2h')],
  ['a new expiry in another region', ([, eu]) => eu.store.expire('k', '2h')],
  ['the end of an expiry', ([us]) => us.store.persist('k')],
  ['APPEND', ([us]) => run(us, 'append', 'k', 'long enough for a longer header')],
  ['SETRANGE', ([us]) => (run(us, 'setrange', 'k', 5, 'é'), run(us, 'setrange', 'k', 16_400, 'beyond'))],
  ['SETBIT', ([us]) => (run(us, 'setbit', 'k', 800, 1), run(us, 'setbit', 'k', 8 * 16_390, 0))],
  ['BITFIELD', ([us]) => run(us, 'bitfield', 'k', 'incrby', 'u13', '1005', 77)],
  ['an edit and an expiry', ([us]) => (run(us, 'append', 'k', 'x'), us.store.expire('k', '2h'))],
])('%s does not send the value', (_, change) => {
  const { nodes, messages, bytesOf } = aCluster();
  expect(bytesOf(() => nodes[0].store.register('k').set(LONG, { ttl: '1h' }))).toBeGreaterThan(8000);
  // A node's first frame has whole values.
  bytesOf(() => nodes[1].store.expire('k', '1h'));
  for (let round = 0; round < 2; round++) {
    expect(bytesOf(() => change(nodes))).toBeLessThan(1000);
    expect(stateOf(nodes[1])).toEqual(stateOf(nodes[0]));
    expect([messages(NACK).length, round > 0 || messages(FRAME).length > 0]).toEqual([0, true]);
  }
});

/** The memory in which a node has the value. */
function memoryAt({ store: { replica } }) {
  const { cells, slots } = replica;
  return StoredValue.in(slots, cells.head(cells.findKey(register.tag, 'k'))).body.buffer;
}

it.each([
  ['a new expiry of a value that is read', (us) => (us.store.register('k').lazyGet(), us.store.expire('k', '2h'))],
  ['APPEND', (us) => run(us, 'append', 'k', 'é')],
  ['SETRANGE after GETRANGE', (us) => (run(us, 'getrange', 'k', 0, 9), run(us, 'setrange', 'k', 5, 'é'))],
  ['SETBIT', (us, i) => run(us, 'setbit', 'k', 800, i % 2)],
  ['BITFIELD', (us) => run(us, 'bitfield', 'k', 'incrby', 'u13', '1005', 77)],
  ['a transaction with an edit', (us) => us.store.atomically(() => run(us, 'append', 'k', 'é'))],
])('%s copies the value at neither node', (_, change) => {
  const { nodes, bytesOf } = aCluster();
  bytesOf(() => nodes[0].store.register('k').set(Buffer.from(LONG)));
  const memories = new Set(nodes.map(memoryAt));
  for (let i = 0; i < 10; i++) {
    bytesOf(() => change(nodes[0], i));
    for (const node of nodes) memories.add(memoryAt(node));
  }
  expect([memories.size, stateOf(nodes[1])]).toEqual([2, stateOf(nodes[0])]);
});

it('edits of more values than may be in flight remain patches', () => {
  const { nodes, bytesOf } = aCluster(2, { us: { maxInFlightBytes: 40_000 } });
  const [us, eu] = nodes;
  const keys = Array.from({ length: 10 }, (_, i) => `k${i}`);
  for (const key of keys) bytesOf(() => us.store.register(key).set(LONG));
  expect(bytesOf(() => keys.forEach((key) => run(us, 'append', key, 'x')))).toBeLessThan(2000);
  expect(stateOf(eu, 'k9')[0]).toBe(`${LONG}x`);
});

it('an edit of most of a value travels whole, and so needs no base', () => {
  const { nodes, messages, bytesOf } = aCluster();
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  bytesOf(() => (eu.store.delete('k'), run(us, 'setrange', 'k', 0, LONG.slice(9))));
  expect([stateOf(eu), messages(NACK)]).toEqual([stateOf(us), []]);
});

it('a long series of edits never sends the value', () => {
  const { lab, nodes, bytesOf } = aCluster();
  const [us] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  const fields = Array.from({ length: 1000 }, () => ['incrby', 'u8', '0', 1]).flat();
  const bytes = bytesOf(() => {
    for (let i = 0; i < 36; i++) {
      run(us, 'bitfield', 'k', ...fields);
      lab.run(10);
    }
  });
  expect(bytes).toBeLessThan(8000);
});

it('a patch that would make a text invalid is refused', () => {
  const { lab, nodes, bytesOf } = aCluster();
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  lab.hold(us, eu, true);
  bytesOf(() => run(us, 'append', 'k', Buffer.of(0xff)));
  const frame = lab.waiting(us, eu).find(([kind]) => kind === FRAME);
  // The kind of the value precedes its length, 16,381.
  frame[Buffer.from(frame).lastIndexOf(Buffer.of(0xfd, 0x7f)) - 1] = ANY_STRING;
  lab.hold(us, eu, false);
  lab.run(300);
  expect([eu.closed.map(({ code }) => code), stateOf(eu)[0]]).toEqual([['MALFORMED_MESSAGE'], LONG]);
});

it('a bitmap that another node has created gets patches from the second edit on', () => {
  const { nodes, messages, bytesOf } = aCluster();
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  bytesOf(() => run(eu, 'setbit', 'k', 8, 1));
  expect(bytesOf(() => run(eu, 'setbit', 'k', 800, 1))).toBeLessThan(1000);
  expect([stateOf(us), messages(NACK)]).toEqual([stateOf(eu), []]);
});

it('no patch builds on a version that the peer has not acknowledged, or on an object', () => {
  const { lab, nodes, messages, bytesOf } = aCluster();
  const [us, eu] = nodes;
  lab.hold(eu, us, true);
  bytesOf(() => us.store.register('k').set({ text: LONG }));
  expect(bytesOf(() => us.store.expire('k', '1h'))).toBeGreaterThan(8000);
  lab.hold(eu, us, false);
  lab.run(300);
  bytesOf(() => run(us, 'append', 'k', 'x'));
  expect([stateOf(eu), messages(NACK)]).toEqual([stateOf(us), []]);
});

it('patches count with their whole values towards the bytes in flight', () => {
  const { lab, nodes, bytesOf } = aCluster(2, { us: { maxInFlightBytes: 40_000 } });
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  lab.hold(us, eu, true);
  for (let i = 0; i < 10; i++) {
    us.store.expire('k', 60_000 + i);
    lab.run(20);
  }
  expect(lab.waiting(us, eu).filter(([kind]) => kind === FRAME)).toHaveLength(3);
});

it('one missing base does not end the patches, but two in a row do for a while', () => {
  const { lab, nodes, bytesOf } = aCluster();
  const [us, eu] = nodes;
  const isPatched = () => bytesOf(() => run(us, 'append', 'k', 'x')) < 1000;
  const isPatchedAfterRace = () => {
    bytesOf(() => (eu.store.delete('k'), run(us, 'append', 'k', 'x')));
    return isPatched();
  };
  bytesOf(() => us.store.register('k').set(LONG));
  expect([isPatchedAfterRace(), isPatchedAfterRace()]).toEqual([true, false]);
  lab.wait(10_000);
  expect(isPatched()).toBe(true);
});

it('an object keeps its value when only its expiry travels', () => {
  const { nodes, bytesOf } = aCluster();
  bytesOf(() => nodes[0].store.register('k').set({ cart: [LONG] }));
  expect(bytesOf(() => nodes[0].store.expire('k', '2h'))).toBeLessThan(1000);
  expect(stateOf(nodes[1])).toEqual([{ cart: [LONG] }, nodes[0].store.ttl('k')]);
});

it.each([
  ['an edit survives', (us) => run(us, 'append', 'k', '!'), `${LONG}!`],
  ['a new expiry does not survive', (us) => us.store.expire('k', '2h'), undefined],
])('%s a concurrent deletion, and its frame is applied as a whole or not at all', (_, change, value) => {
  const { lab, nodes, messages, bytesOf } = aCluster();
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  lab.hold(eu, us, true);
  eu.store.delete('k');
  us.store.increment('before');
  change(us);
  us.store.increment('after');
  lab.run(100);
  expect([messages(NACK).length, eu.store.keys()]).toEqual([1, []]);
  lab.hold(eu, us, false);
  lab.run(500);
  for (const { store } of nodes)
    expect([store.register('k').get(), store.counter('after').value()]).toEqual([value, 1]);
});

it.each([0, 300, 20_000])('an edit that outlives a deletion gets a concurrent expiry, %i ms late', (delay) => {
  const { lab, nodes, bytesOf } = aCluster(3);
  const [us, eu, ap] = nodes;
  bytesOf(() => us.store.register('k').set('abc'));
  for (const other of [eu, ap]) lab.cut(us, other);
  run(us, 'setrange', 'k', 1, 'x');
  eu.store.delete('k');
  ap.store.expire('k', '1h');
  lab.run(delay);
  for (const other of [eu, ap]) lab.link(us, other);
  lab.wait(11_000);
  for (const node of nodes) expect(stateOf(node)).toEqual(['axc', expect.closeTo(3_580_000, -5)]);
});

it('a new expiry that has met a deletion leaves nothing, once all nodes have both', () => {
  const { lab, nodes, bytesOf } = aCluster(3);
  const [us, eu, ap] = nodes;
  bytesOf(() => us.store.register('k').set('abc'));
  eu.store.delete('k');
  ap.store.expire('k', '1h');
  lab.wait(20_000);
  expect(nodes.map(({ store }) => store.replica.cells.cellsOfKey('k'))).toEqual([[], [], []]);
});

it('an edit that was rolled back does not describe the write that gets its dot', () => {
  const { nodes, messages, bytesOf } = aCluster();
  const [us, eu] = nodes;
  bytesOf(() => us.store.register('k').set(LONG));
  bytesOf(() => {
    expect(() => us.store.atomically(() => (run(us, 'append', 'k', 'undone'), JSON.parse('undo')))).toThrow(
      SyntaxError,
    );
    us.store.register('k').set(LONG.slice(9));
  });
  expect([stateOf(eu)[0], messages(NACK).length]).toEqual([LONG.slice(9), 0]);
});

it('a damaged patch is refused, or sent again whole', () => {
  // The end of the frame has the length, the range and the checksum.
  for (let fromEnd = 1; fromEnd <= 13; fromEnd++) {
    const { lab, nodes, bytesOf } = aCluster();
    const [us, eu] = nodes;
    bytesOf(() => us.store.register('k').set(LONG));
    lab.hold(us, eu, true);
    bytesOf(() => run(us, 'append', 'k', 'abc'));
    const frame = lab.waiting(us, eu).find(([kind]) => kind === FRAME);
    frame[frame.length - fromEnd] ^= 0x21;
    lab.hold(us, eu, false);
    lab.run(300);
    const codes = eu.closed.map(({ code }) => code);
    expect([codes, stateOf(eu)[0]]).toEqual(codes.length > 0 ? [['MALFORMED_MESSAGE'], LONG] : [[], `${LONG}abc`]);
  }
});

it.each(seeds(6))('three regions end as they do without patches (seed %i)', (seed) => {
  const hasOneWriter = seed % 2 === 0;
  const [patched, whole] = [true, false].map((hasPatches) => {
    const [random, { lab, nodes, messages }] = [Random.seeded(seed), aCluster(3)];
    const writes = vi.spyOn(CellEncoder.prototype, 'write').mockImplementation(function (...rest) {
      this.mayPatch &&= hasPatches;
      return write.apply(this, rest);
    });
    onTestFinished(() => writes.mockRestore());
    const states = [];
    for (let round = 0; round < 12; round++) {
      // The writes of a round are concurrent, so its result does not depend on how they travel.
      for (let i = random.between(1, 8); i > 0; i--) {
        const [node, key] = [hasOneWriter ? nodes[0] : random.pick(nodes), random.pick(['k', 'l'])];
        const set = () => node.store.register(key).set(textOf(random, 1500), random.chance(50) ? { ttl: '1h' } : {});
        const edits = [
          () => run(node, 'append', key, textOf(random, 9)),
          () => run(node, 'setrange', key, random.below(1600), 'é'),
          () => run(node, 'setbit', key, random.below(13_000), random.below(2)),
        ];
        const touches = [() => node.store.expire(key, 3_600_000 + random.below(1000)), () => node.store.persist(key)];
        const removals = [set, () => node.store.delete(key)];
        random.pick(node.store.type(key) ? [...edits, ...touches, ...removals] : [set])();
      }
      lab.wait(11_000);
      const [first, ...others] = nodes.map((node) => [stateOf(node, 'k'), stateOf(node, 'l')]);
      expect(others).toEqual([first, first]);
      states.push(first);
    }
    expect(hasOneWriter ? messages(NACK) : []).toEqual([]);
    return states;
  });
  expect(patched).toEqual(whole);
});
