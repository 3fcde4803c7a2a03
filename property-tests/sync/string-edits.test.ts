/** Strings that are edited in place, against plain byte arrays: no reader, snapshot or peer sees a wrong version. */
import { isUtf8 } from 'node:buffer';
import { expect, it } from 'vitest';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { SpilledBytes } from '../../src/crdt/memory/spilled-bytes.js';
import { NACK } from '../../src/sync/wire/message.js';
import { Random } from '../../src/testing/random.js';
import { MemoryFile } from '../../test/crdt/memory-file.js';
import { aCluster, run } from '../../test/sync/wire/string-cluster.js';
import { seeds } from '../runs.js';

const KEYS = ['k', 'l'];
const CHARACTERS = ['a', '\0', 'é', '€', '😀'];

/** Compares faster than the value, and tells a text from bytes. */
function describe(value) {
  if (EncodedValue.is(value)) return describe(value.decode());
  return value === undefined ? value : `${typeof value} ${Buffer.from(value).toString('latin1')}`;
}

const expectedOf = (bytes) => describe(isUtf8(bytes) ? bytes.toString() : bytes);
const textOf = (random, count) => Buffer.from(Array.from({ length: count }, () => random.pick(CHARACTERS)).join(''));

function written(before, at, bytes) {
  const after = Buffer.concat([before], Math.max(before.length, at + bytes.length));
  after.set(bytes, at);
  return after;
}

/** Changes a key at the node, and returns its new bytes. `first` is the string as it was set. */
function edit(random, node, key, before, first) {
  // Edits meet at a few places, so that they break and mend the same characters.
  const at = random.pick([0, 500, before.length - 8]) + random.below(12);
  const setRange = (start, bytes) => (run(node, 'setrange', key, start, bytes), written(before, start, bytes));
  const byte = before[at] ?? 0;
  return random.pick([
    () => setRange(at, textOf(random, random.pick([1, 3, 1000]))),
    () => setRange(at, Buffer.alloc(random.pick([1, 2, 40]), 0x80 + random.below(128))),
    () => setRange(0, first.subarray(0, 600)),
    () => setRange(0, Buffer.alloc(before.length, 'x')),
    () => {
      const bytes = textOf(random, 2).subarray(random.below(2));
      run(node, 'append', key, bytes);
      return written(before, before.length, bytes);
    },
    () => {
      const [offset, bit] = [random.below(3), random.below(2)];
      run(node, 'setbit', key, 8 * at + offset, bit);
      return written(before, at, [(byte & ~(0x80 >> offset)) | (bit << (7 - offset))]);
    },
    () => {
      run(node, 'bitfield', key, 'set', 'u8', `#${at + 5}`, 97, 'incrby', 'u8', `#${at}`, 128);
      return written(written(before, at + 5, [97]), at, [byte ^ 128]);
    },
    () => (node.store.expire(key, 3_600_000 + random.below(2 ** 30)), before),
    () => (node.store.persist(key), before),
  ])();
}

function spill({ store: { replica } }) {
  replica.slots.arena.excessBytes = Number.MAX_SAFE_INTEGER;
  while (replica.slots.arena.excessBytes > 0) replica.slots.compact();
}

it.each(seeds(8))('every reader keeps the version that it has got (seed %i)', (seed) => {
  const random = Random.seeded(seed);
  const hasDeletions = seed % 2 === 0;
  // With the low limit, whole values travel in bulk transfers.
  const { lab, nodes, messages } = aCluster(3, { us: seed % 4 < 2 ? {} : { maxInFlightBytes: 16_000 } });
  const [us, eu] = nodes;
  const [model, firsts] = [new Map(), new Map()];
  const versions = new Set([undefined]);
  /** Pairs of a function that reads again, and its first result. */
  const kept = [];
  const keep = (read) => kept.push([read, describe(read())]);
  const read = (source, key) => describe(source.register(key).get());
  const note = (key, bytes) => (model.set(key, bytes), versions.add(expectedOf(bytes)));
  const change = (key) => note(key, edit(random, us, key, model.get(key), firsts.get(key)));
  const set = (key) => {
    firsts.set(key, textOf(random, random.pick([500, 3690, 6000])));
    us.store.register(key).set(firsts.get(key).toString());
    note(key, firsts.get(key));
  };
  const settle = () => {
    for (const other of nodes.slice(1)) {
      lab.hold(us, other, false);
      lab.hold(other, us, false);
    }
    lab.wait(2000);
    for (const { store } of nodes) for (const key of KEYS) expect(read(store, key)).toBe(expectedOf(model.get(key)));
  };
  const steps = [
    ...Array.from({ length: 12 }, () => change),
    ...Array.from({ length: 5 }, () => () => lab.run(20)),
    (key) => random.chance(30) && set(key),
    (key) => us.store.atomically(() => [change(key), change(key)]),
    (key) => {
      const work = () => [
        edit(random, us, key, model.get(key), firsts.get(key)),
        run(us, 'append', key, '!'),
        JSON.parse(''),
      ];
      expect(() => us.store.atomically(work)).toThrow(SyntaxError);
    },
    (key, { store }) => {
      const value = store.register(key).lazyGet();
      keep(() => value);
    },
    (key, { store }) => {
      const [snapshot, expected] = [store.snapshot(), read(store, key)];
      if (random.chance(50)) snapshot.register(key).get();
      kept.push([() => snapshot.register(key).get(), expected, snapshot]);
    },
    (key, { store }) => expect(versions).toContain(read(store, key)),
    (key) => expect(read(us.store, key)).toBe(expectedOf(model.get(key))),
    (_, node) => random.chance(30) && spill(node),
    (_, node) => node !== us && lab.hold(...(random.chance(50) ? [us, node] : [node, us]), random.chance(50)),
    () => random.chance(30) && settle(),
    (key) => {
      if (!hasDeletions || !random.chance(30)) return;
      settle();
      eu.store.delete(key);
      run(us, 'append', key, 'survives');
      note(key, Buffer.concat([model.get(key), Buffer.from('survives')]));
      settle();
      lab.wait(10_000);
    },
  ];
  const checkOldest = () => {
    const [again, expected, snapshot] = kept.shift();
    expect(describe(again())).toBe(expected);
    snapshot?.close();
  };
  for (const { store } of nodes) store.useDisk(new SpilledBytes(new MemoryFile()));
  const watched = [];
  eu.store.watch('register', 'k', () => watched.push(read(eu.store, 'k')));
  for (const key of KEYS) set(key);
  for (let i = 0; i < 400; i++) {
    random.pick(steps)(random.pick(KEYS), random.pick(nodes));
    if (kept.length > 0 && random.chance(6)) checkOldest();
  }
  settle();
  while (kept.length > 0) checkOldest();
  expect([watched.at(-1) === read(us.store, 'k'), watched.every((value) => versions.has(value))]).toEqual([true, true]);
  // A wrong base or checksum would otherwise be hidden by the whole value that follows.
  expect(hasDeletions ? [] : messages(NACK)).toEqual([]);
});
