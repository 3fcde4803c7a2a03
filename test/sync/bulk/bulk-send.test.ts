import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { MAX_CELLS } from '../../../src/base/limits.js';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { readChunkStart, readResume, writeBegin, writeResume } from '../../../src/sync/bulk/bulk-message.js';
import { BEGIN, CHUNK, COMMIT, FRAGMENT, FRAME, NACK, RESUME } from '../../../src/sync/wire/message.js';
import { ActorNumbers } from '../../../src/sync/wire/actor-numbers.js';
import { itAtSize } from '../../at-size.js';
import { Lab, type LabNode } from '../lab.js';
import { connect } from '../liar.js';

const SMALL = { sliceCells: 10, fragmentBytes: 400, lateAfterMs: 100 };

/** Returns two nodes; the first one has this number of counters. */
function apart(keys: number, options: object = SMALL): { lab: Lab; a: LabNode; b: LabNode } {
  const lab = new Lab();
  const [a, b] = [lab.start('a', options), lab.start('b', options)];
  for (let i = 0; i < keys; i++) a.store.increment(`k${i}`, i);
  return { lab, a, b };
}

function kinds(lab: Lab): number[] {
  return lab.sent.map((bytes) => bytes[0] as number);
}

function count(lab: Lab, kind: number): number {
  return kinds(lab).filter((each) => each === kind).length;
}

function dots({ store }: LabNode): string[] {
  return Object.entries(store.vv())
    .map(([actor, n]) => `${actor}:${n}`)
    .toSorted();
}

function same(...nodes: readonly LabNode[]): boolean {
  return new Set(nodes.map((node) => JSON.stringify([dots(node), node.store.digest(), node.store.size]))).size === 1;
}

/** Runs until this number of messages of a kind was sent. */
function until(lab: Lab, kind: number, times: number): void {
  for (let i = 0; count(lab, kind) < times; i++) {
    if (i > 1000) throw new Error(`kind ${kind} was sent ${count(lab, kind)} times only`);
    lab.run(10);
  }
}

describe('a bulk transfer', () => {
  it('transfers all cells, in chunks of one message each', () => {
    const { lab, a, b } = apart(500);
    lab.link(a, b);
    lab.run(2000);
    expect([same(a, b), count(lab, BEGIN), count(lab, COMMIT), count(lab, FRAME)]).toEqual([true, 1, 1, 0]);
    expect(count(lab, CHUNK)).toBeGreaterThan(20);
    // One cell is the mark of the version gate.
    expect(b.replicator.peers(lab.now)).toMatchObject([{ receivedFrames: 1, receivedCells: 501 }]);
    expect(Math.max(...lab.sent.map(({ length }) => length))).toBeLessThan(500);
  });

  it('ends after two rounds if overwrites outpace a slow link', () => {
    const { lab, a, b } = apart(0, { ...SMALL, maxInFlightBytes: 4000 });
    const write = (i: number): void => a.store.register(`r${i % 1000}`).set(`${i}`.padEnd(100));
    for (let i = 0; i < 1000; i++) write(i);
    lab.link(a, b);
    // The link delivers twice a second, and each key is overwritten every five seconds.
    for (let i = 0; count(lab, COMMIT) === 0; i += 100) {
      for (let j = i; j < i + 100; j++) write(j * 7);
      lab.hold(b, a, true);
      lab.run(490);
      lab.hold(b, a, false);
      lab.run(10);
    }
    const sentBytes = lab.sent.reduce((sum, { length }) => sum + length, 0);
    expect(sentBytes).toBeLessThan(3 * 1000 * 110);
    lab.run(3000);
    expect(same(a, b)).toBe(true);
  });

  it('is not used for a frame that fits into one step', () => {
    const { lab, a, b } = apart(5);
    lab.link(a, b);
    lab.run(500);
    expect([same(a, b), count(lab, BEGIN), count(lab, FRAME)]).toEqual([true, 0, 1]);
  });

  it.each([
    ['is not used for eight slices of short values that the peer knows', 80, 'r', 'short', 0],
    ['is used for more of them', 81, 'r', 'short', 1],
    ['is used for two slices of long values', 20, 'r', 'long'.repeat(400), 1],
    ['is used for three slices of medium values', 30, 'r', 'long'.repeat(100), 1],
    ['is not used for four slices of new keys', 40, 'new', 'short', 0],
    ['is used for more new keys', 41, 'new', 'short', 1],
  ])('%s', (_, keys, prefix, value, transfers) => {
    const { lab, a, b } = apart(0);
    for (let i = 0; i < 90; i++) a.store.register(`r${i}`).set('');
    lab.link(a, b);
    lab.run(500);
    const before = count(lab, BEGIN);
    for (let i = 0; i < keys; i++) a.store.register(`${prefix}${i}`).set(value);
    lab.run(500);
    expect([same(a, b), count(lab, BEGIN) - before]).toEqual([true, transfers]);
  });

  describe.each([
    ['registers', ({ store }: LabNode, key: string) => store.register(key).set(new Uint8Array(10_000))],
    ['logs', ({ store }: LabNode, key: string) => store.log(key).append(new Uint8Array(10_000))],
  ])('of a few long %s', (_, write) => {
    it.each([0, 2100])('after %i counters has short messages, and few of them in transit', (keys) => {
      const { lab, a, b } = apart(keys, { maxInFlightBytes: 100_000 });
      for (let i = 0; i < 50; i++) write(a, `long${i}`);
      lab.link(a, b);
      lab.run(2000);
      // A message of more than 32 kB is sent in fragments.
      expect([same(a, b), count(lab, BEGIN), count(lab, FRAGMENT)]).toEqual([true, 1, 0]);
      expect(kinds(lab).indexOf(RESUME)).toBeLessThan(kinds(lab).indexOf(COMMIT));
      // The peer has not received the definitions of the frame that was given up.
      write(a, 'long0');
      lab.run(100);
      expect([same(a, b), count(lab, NACK)]).toEqual([true, 0]);
    });
  });

  it('has less in transit while the sender is short of memory, and still ends', () => {
    const memory = { share: 0.95, isFull: true, hasRoomFor: (bytes: number) => bytes < 10_000 };
    const lab = new Lab();
    const [a, b] = [lab.start('a', { maxInFlightBytes: 200_000, memory }), lab.start('b')];
    for (let i = 0; i < 30; i++) a.store.register(`long${i}`).set(new Uint8Array(30_000));
    lab.link(a, b);
    until(lab, BEGIN, 1);
    lab.hold(b, a, true);
    lab.run(500);
    expect(count(lab, CHUNK)).toBeLessThanOrEqual(4);
    lab.hold(b, a, false);
    lab.run(3000);
    expect(same(a, b)).toBe(true);
  });

  it('shows no data before it is complete', () => {
    const { lab, a, b } = apart(500);
    lab.link(a, b);
    until(lab, CHUNK, 20);
    expect([b.store.size, b.store.vv().a]).toEqual([0, undefined]);
  });

  it('includes writes made meanwhile, to cells that were and were not sent yet', () => {
    const { lab, a, b } = apart(500);
    const set = a.store.set('agents');
    for (let i = 0; i < 100; i++) set.add(`e${i}`);
    lab.link(a, b);
    until(lab, CHUNK, 10);
    for (let i = 0; i < 500; i += 7) a.store.increment(`k${i}`);
    for (let i = 0; i < 100; i += 3) set.delete(`e${i}`);
    b.store.increment('k3', 1000);
    b.store.set('agents').add('e3');
    lab.run(3000);
    expect([same(a, b), b.store.counter('k7').value(), a.store.counter('k3').value()]).toEqual([true, 8, 1003]);
    expect(a.store.set('agents').has('e3')).toBe(true);
  });

  it('keeps a write to a cell that was removed when the transfer sent it', () => {
    const options = { ...SMALL, maxInFlightBytes: 2000, heartbeatMs: 50 };
    const { lab, a, b } = apart(0, options);
    const c = lab.start('c', options);
    lab.link(a, b);
    lab.link(a, c);
    lab.link(b, c);
    lab.run(500);
    // The transfer to `b` stalls after its first chunks. `c` forwards the removal, so all members have it.
    lab.hold(a, b, true);
    a.store.set('agents').add('ann');
    a.store.set('agents').delete('ann');
    for (let i = 0; i < 500; i++) a.store.increment(`k${i}`);
    lab.run(2000);
    // If `a` had dropped the two cells, these would take their numbers.
    b.store.set('guests').add('bob');
    b.store.set('agents').add('ann');
    lab.run(200);
    lab.hold(a, b, false);
    lab.run(3000);
    expect([a, b, c].map(({ store }) => store.set('agents').has('ann'))).toEqual([true, true, true]);
    a.store.set('agents').delete('ann');
    lab.run(1000);
    expect([same(a, b, c), a.store.replica.ghosts.count]).toEqual([true, 0]);
  });

  it('ends under a continuous write load', () => {
    const { lab, a, b } = apart(500);
    lab.link(a, b);
    for (let step = 0; b.store.size === 0; step++) {
      if (step > 400) throw new Error('it does not end');
      for (let i = 0; i < 60; i++) a.store.increment(`k${(step * 60 + i) % 500}`);
      lab.run(10);
    }
    expect(b.store.size).toBe(500);
  });

  it('continues after its connection was lost', () => {
    const { lab, a, b } = apart(1000);
    lab.link(a, b);
    until(lab, CHUNK, 40);
    lab.run(50);
    const before = count(lab, CHUNK);
    lab.cut(a, b);
    a.store.increment('k0', 5);
    lab.run(200);
    lab.link(a, b);
    lab.run(4000);
    const begins = lab.sent.filter((bytes) => bytes[0] === BEGIN);
    expect([same(a, b), begins.length, b.store.counter('k0').value()]).toEqual([true, 2, 5]);
    const resumed = lab.sent
      .filter((bytes) => bytes[0] === RESUME)
      .map((bytes) => readResume(new Reader(bytes.subarray(1))));
    expect(resumed.some(({ chunks }) => chunks > 30)).toBe(true);
    const whole = apart(1000);
    whole.lab.link(whole.a, whole.b);
    whole.lab.run(4000);
    expect(count(lab, CHUNK) - before).toBeLessThan(count(whole.lab, CHUNK) - 20);
  });

  it('continues after its connection was lost with all chunks in transit', () => {
    const { lab, a, b } = apart(1000);
    lab.link(a, b);
    until(lab, CHUNK, 40);
    lab.hold(a, b, true);
    until(lab, COMMIT, 1);
    const before = count(lab, CHUNK);
    lab.cut(a, b);
    a.store.increment('k0', 5);
    lab.run(200);
    lab.link(a, b);
    lab.run(4000);
    expect([same(a, b), b.store.counter('k0').value(), count(lab, BEGIN)]).toEqual([true, 5, 2]);
    expect(count(lab, CHUNK) - before).toBeLessThan(before - 30);
  });

  it('waits for a smaller one in the opposite direction, so that no cell is sent back', () => {
    const { lab, a, b } = apart(1000);
    for (let i = 0; i < 1300; i++) b.store.increment(`k${i}`, i);
    lab.link(a, b);
    until(lab, COMMIT, 1);
    expect(b.store.counter('k7').value()).toBe(7);
    lab.run(4000);
    expect([same(a, b), b.store.counter('k7').value()]).toEqual([true, 14]);
    const chunks = lab.sent.filter((bytes) => bytes[0] === CHUNK || bytes[0] === COMMIT);
    expect(chunks.reduce((sum, { length }) => sum + length, 0)).toBeLessThan(40_000);
  });

  it('is refused if it exceeds the memory for one peer', () => {
    const lab = new Lab();
    const [a, b] = [lab.start('a', SMALL), lab.start('b', { ...SMALL, maxStagedBytes: 8_000 })];
    for (let i = 0; i < 1000; i++) a.store.increment(`k${i}`);
    lab.link(a, b);
    lab.run(2000);
    expect(b.closed).toMatchObject([{ code: 'MESSAGE_TOO_LARGE' }]);
    expect([b.store.size, b.store.replica.ghosts.count]).toEqual([0, 0]);
  });

  it('starts again if the receiver was restarted', () => {
    const { lab, a, b } = apart(1000);
    lab.link(a, b);
    until(lab, CHUNK, 40);
    lab.kill(b);
    const again = lab.start('b', { ...SMALL, incarnation: 2 });
    lab.link(a, again);
    lab.run(4000);
    expect([same(a, again), again.store.size]).toEqual([true, 1000]);
  });

  it('leaves no data behind if it is abandoned', () => {
    const { lab, a, b } = apart(500, { ...SMALL, keepMs: 100 });
    lab.link(a, b);
    until(lab, CHUNK, 20);
    lab.kill(a);
    lab.run(5000);
    expect([b.store.size, b.store.replica.ghosts.count, b.store.keys()]).toEqual([0, 0, []]);
  });

  it('keeps key definitions: each key is sent once per connection', () => {
    const { lab, a, b } = apart(5);
    lab.link(a, b);
    lab.run(500);
    for (let i = 10; i < 100; i++) a.store.increment(`k${i}`);
    lab.run(500);
    expect(count(lab, COMMIT)).toBe(1);
    const before = lab.sent.length;
    for (const key of ['k3', 'k50']) a.store.increment(key);
    lab.run(500);
    const frames = lab.sent.slice(before).filter(([kind]) => kind === FRAME);
    expect(frames.map((bytes) => /k\d/.test(Buffer.from(bytes).toString('latin1')))).toEqual([false]);
    expect(same(a, b)).toBe(true);
  });

  it('works in both directions between an empty node and others', () => {
    const { lab, a, b } = apart(500);
    for (let i = 0; i < 300; i++) b.store.increment(`own${i}`);
    lab.link(a, b);
    lab.run(4000);
    expect([same(a, b), a.store.size]).toEqual([true, 800]);
  });
});

describe('a long log', () => {
  const OPTIONS = { fragmentBytes: 1000, maxInFlightBytes: 20_000 };
  const ENTRY = 'x'.repeat(90);
  /** Of a log with 500 entries. */
  const LOG_BYTES = 500 * (ENTRY.length + 14);

  function withLogs(logs: number): ReturnType<typeof apart> & { append: (entries: number) => void } {
    const { lab, a, b } = apart(0, OPTIONS);
    const append = (entries: number): void => {
      for (let i = 0; i < logs * entries; i++) a.store.log(`log${i % logs}`, { cap: 500 }).append(ENTRY);
    };
    append(500);
    lab.link(a, b);
    return { lab, a, b, append };
  }

  const sentBytes = (lab: Lab): number => lab.sent.reduce((sum, { length }) => sum + length, 0);

  it('is sent in short parts, over many steps', () => {
    const { lab, a, b } = withLogs(1);
    until(lab, CHUNK, 1);
    expect(sentBytes(lab)).toBeLessThan(LOG_BYTES / 10);
    lab.run(2000);
    expect([same(a, b), count(lab, FRAGMENT)]).toEqual([true, 0]);
  });

  itAtSize('is sent once and over many steps, although it and many others change all the time', () => {
    const logs = 12;
    const { lab, a, b, append } = withLogs(logs);
    for (let step = 0; b.store.size === 0; step++) {
      if (step > 2000) throw new Error('it does not end');
      const before = sentBytes(lab);
      if (step % 10 === 0) append(1);
      lab.run(10);
      expect(sentBytes(lab) - before).toBeLessThan(LOG_BYTES);
    }
    expect(sentBytes(lab)).toBeLessThan(1.5 * logs * LOG_BYTES);
    lab.run(500);
    expect(same(a, b)).toBe(true);
  });

  it('loses the entries that were cleared between two parts', () => {
    const { lab, a, b, append } = withLogs(1);
    until(lab, CHUNK, 10);
    a.store.log('log0').clear();
    append(3);
    lab.run(2000);
    expect([same(a, b), b.store.log('log0').last(10).length]).toEqual([true, 3]);
  });

  it.each([
    ['between two parts', 0],
    ['with some parts', 50],
    ['with the last parts', 1000],
  ])('is complete after its connection was lost %s', (_, lostMs) => {
    const { lab, a, b } = withLogs(1);
    until(lab, CHUNK, 45);
    lab.hold(a, b, true);
    lab.run(lostMs);
    lab.cut(a, b);
    lab.link(a, b);
    lab.run(3000);
    expect([same(a, b), count(lab, NACK)]).toEqual([true, 0]);
  });
});

describe.each<[string, (store: LabNode['store'], text: string) => void]>([
  ['doc', (store, text) => store.doc('key').apply(updateWith(text))],
  ['top', (store, text) => store.top('key', { items: 80 }).add(text)],
])('a large %s', (_, write) => {
  const TEXT_BYTES = 4000;
  let texts = 0;

  function transferring(chunks: number): ReturnType<typeof apart> & { add: (count: number) => void } {
    const { lab, a, b } = apart(0, { fragmentBytes: 32_000, maxInFlightBytes: 64_000 });
    const add = (count: number): void => {
      for (let i = 0; i < count; i++) write(a.store, `${texts++}`.padEnd(TEXT_BYTES));
    };
    add(100);
    lab.link(a, b);
    until(lab, CHUNK, chunks);
    return { lab, a, b, add };
  }

  it.each<[string, (transfer: ReturnType<typeof transferring>) => void]>([
    ['stays the same', () => undefined],
    ['changes', ({ add }) => add(10)],
    [
      'is deleted and written again',
      ({ a, add }) => {
        a.store.delete('key');
        add(3);
      },
    ],
    [
      'loses some parts with the connection',
      ({ lab, a, b }) => {
        lab.hold(a, b, true);
        lab.run(50);
        lab.cut(a, b);
        lab.link(a, b);
      },
    ],
  ])('arrives in parts while it %s', (__, meanwhile) => {
    const transfer = transferring(5);
    const { lab, a, b } = transfer;
    expect(b.store.size).toBe(0);
    meanwhile(transfer);
    lab.run(3000);
    expect([same(a, b), a.store.version('key'), count(lab, NACK)]).toEqual([true, b.store.version('key'), 0]);
  });
});

function updateWith(text: string): Uint8Array {
  const editor = new Y.Doc();
  editor.getText(text.trim()).insert(0, text);
  return Y.encodeStateAsUpdate(editor);
}

describe('a faulty peer in a bulk transfer', () => {
  /** The receiver's reaction to these messages of a known peer. */
  function told(...messages: readonly Uint8Array[]): { codes: string[]; size: number; sent: number[] } {
    const lab = new Lab();
    const node = lab.start('b');
    connect(lab, node, 1);
    lab.deliver();
    lab.sent.length = 0;
    for (const bytes of messages) node.replicator.receive(1, bytes, 1);
    lab.deliver();
    return { codes: node.closed.map(({ code }) => code), size: node.store.size, sent: kinds(lab) };
  }

  const actors = (w: Writer): void => {
    for (const n of [0, 1, 1, 0, 0]) w.uint(n);
    w.string('liar');
    w.uint(1);
    w.uint(0);
  };
  const begin = (keptChunks = 0, expectedCells = MAX_CELLS): Uint8Array =>
    writeBegin({ epoch: 0, seq: 0, full: false, id: 1, keptChunks, expectedCells }, actors);

  function chunk(index: number, ...rest: readonly number[]): Uint8Array {
    const w = new Writer();
    for (const n of [CHUNK, 0, 0, index]) w.uint(n);
    actors(w);
    for (const n of rest) w.uint(n);
    return w.finish();
  }

  it('is refused, and no data changes', () => {
    const nack = 4;
    const commit = Uint8Array.of(COMMIT, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0);
    expect(told(commit)).toEqual({ codes: [], size: 0, sent: [nack] });
    expect(told(chunk(0, 0))).toEqual({ codes: [], size: 0, sent: [nack] });
    expect(told(begin(), chunk(1, 0))).toEqual({ codes: [], size: 0, sent: [nack] });
    expect(told(begin(5))).toEqual({ codes: [], size: 0, sent: [nack] });
    expect(told(begin(), commit)).toEqual({ codes: [], size: 0, sent: [nack] });
    expect(told(begin(), chunk(0, 1, 0, 2 ** 47)).codes).toEqual([]);
    expect(told(begin(), chunk(0, 1, 0, 2 ** 48)).codes).toEqual(['MALFORMED_MESSAGE']);
    expect(told(begin(), chunk(0, 1, 9, 1)).codes).toEqual(['MALFORMED_MESSAGE']);
    expect(told(begin(), chunk(0, 0, 2 ** 40)).codes).toEqual(['MALFORMED_MESSAGE']);
    expect(told(writeResume({ id: 7, chunks: 2 ** 50 }))).toEqual({ codes: [], size: 0, sent: [] });
  });

  it('cannot cause allocations by announcing many cells', () => {
    expect(told(begin(0, MAX_CELLS + 1)).codes).toEqual(['MALFORMED_MESSAGE']);
    const start = readChunkStart(
      new Reader(chunk(3, 0).subarray(1)),
      new ActorNumbers(new Lab().start('x').store.replica),
    );
    expect(start).toEqual({ epoch: 0, seq: 0, index: 3 });
  });
});
