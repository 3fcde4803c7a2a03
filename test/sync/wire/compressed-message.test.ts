import { randomBytes } from 'node:crypto';
import { zstdCompressSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { Writer } from '../../../src/base/bytes.js';
import { MAX_PEER_MESSAGE_BYTES } from '../../../src/base/limits.js';
import { Zstandard } from '../../../src/node/cluster/peers/zstandard.js';
import { HEARTBEAT, ZSTD } from '../../../src/sync/wire/message.js';
import { writeHeartbeat } from '../../../src/sync/wire/heartbeat-message.js';
import type { ReplicatorOptions } from '../../../src/sync/options.js';
import { EPOCH_MS, Lab, type LabNode } from '../lab.js';
import { connect } from '../liar.js';

/** Returns two linked nodes after one has written 500 counters. */
function written(
  one: Partial<ReplicatorOptions>,
  other: Partial<ReplicatorOptions> = one,
): { lab: Lab; a: LabNode; b: LabNode } {
  const lab = new Lab();
  const a = lab.start('a', one);
  const b = lab.start('b', other);
  lab.link(a, b);
  lab.run(100);
  for (let i = 0; i < 500; i++) a.store.increment(`counter:${i}`);
  lab.run(100);
  expect(b.store.size).toBe(500);
  expect(b.store.digest()).toBe(a.store.digest());
  return { lab, a, b };
}

const compressed = ({ lab }: { lab: Lab }): number => lab.sent.filter(([kind]) => kind === ZSTD).length;

describe('messages to another region', () => {
  it('are compressed, and both ends count the bytes before and after compression', () => {
    const { lab, a, b } = written({ compression: new Zstandard(true) });
    expect(compressed({ lab })).toBeGreaterThan(0);
    const [sent] = a.replicator.peers(lab.now);
    const [received] = b.replicator.peers(lab.now);
    expect(sent!.sentPlainBytes).toBeGreaterThan(2 * sent!.sentBytes);
    expect(received!.receivedBytes).toBe(sent!.sentBytes);
    expect(received!.receivedPlainBytes).toBe(sent!.sentPlainBytes);
  });

  it('have longer fragments while they compress well, but stay short on the link', () => {
    const { lab, a, b } = written({ compression: new Zstandard(true), fragmentBytes: 4000 });
    const before = compressed({ lab });
    a.store.register('text').set('some text '.repeat(12_000));
    lab.run(100);
    expect(compressed({ lab }) - before).toBeLessThanOrEqual(5);
    a.store.register('noise').set(new Uint8Array(randomBytes(50_000)));
    lab.run(100);
    expect(Math.max(...lab.sent.map(({ length }) => length))).toBeLessThan(4020);
    expect(b.store.digest()).toBe(a.store.digest());
  });

  it('are sent plain to a near peer, unless they are long', () => {
    const { lab, a } = written({ compression: new Zstandard(true) });
    lab.run(3000);
    const counts = [200, 2000].map((repeats) => {
      const before = compressed({ lab });
      a.store.register('text').set('some text '.repeat(repeats));
      lab.run(100);
      return compressed({ lab }) - before;
    });
    expect(counts).toEqual([0, 1]);
  });

  it('remain counted when the connection is lost', () => {
    const { lab, a, b } = written({ compression: new Zstandard(true) });
    const before = a.replicator.peers(lab.now)[0]!;
    lab.cut(a, b);
    expect(a.replicator.peers(lab.now)[0]).toMatchObject({
      sentBytes: before.sentBytes,
      sentPlainBytes: before.sentPlainBytes,
    });
  });

  it('are sent plain within a region or if compression is off, and compressed ones are still accepted', () => {
    const region = 'the same';
    expect(compressed(written({ compression: new Zstandard(true), region }))).toBe(0);
    expect(compressed(written({ compression: new Zstandard(false) }))).toBe(0);
    expect(compressed(written({ compression: new Zstandard(true) }, { compression: new Zstandard(false) }))).toBe(1);
  });
});

describe('a compressed message', () => {
  /** Returns the code with which a node ends a link after these messages. */
  function told(
    bytes: Uint8Array,
    options: Partial<ReplicatorOptions> = { compression: new Zstandard(true) },
  ): string | undefined {
    const lab = new Lab();
    const node = lab.start('b', options);
    const { replicator } = node;
    connect(lab, node, 1);
    replicator.receive(1, bytes, 1);
    lab.deliver();
    expect(node.store.size).toBe(0);
    const [closed] = node.closed;
    return closed === undefined ? undefined : `${closed.code}: ${closed.message}`;
  }

  function zstdMessage(length: number, packed: Uint8Array): Uint8Array {
    const w = new Writer();
    w.byte(ZSTD);
    w.uint(length);
    w.rest(packed);
    return w.finish();
  }

  const report = { dot: 0, wall: EPOCH_MS, lackedKeys: 0, memory: { share: 0, isFull: false } };
  const beat = writeHeartbeat({ sentAt: 5, echo: 0, heldMs: 0, report });

  it('is processed like the original', () => {
    expect(beat[0]).toBe(HEARTBEAT);
    expect(told(zstdMessage(beat.length, zstdCompressSync(beat)))).toBeUndefined();
  });

  it('that is a decompression bomb closes the connection, at the latest at the length that it names', () => {
    const bomb = zstdCompressSync(new Uint8Array(64 << 20));
    expect(bomb.length).toBeLessThan(100_000);
    expect(told(zstdMessage(64 << 20, bomb))).toMatch(
      /^MESSAGE_TOO_LARGE: liar: a compressed message of 67108864 bytes/,
    );
    expect(told(zstdMessage(MAX_PEER_MESSAGE_BYTES, bomb))).toMatch(
      /^MALFORMED_MESSAGE: .*longer than the announced 4194304 bytes/,
    );
    expect(told(zstdMessage(0, bomb))).toMatch(/^MALFORMED_MESSAGE: .*longer/);
  });

  it('closes the connection if it is too short, truncated, empty, malformed or compressed twice', () => {
    const packed = zstdCompressSync(beat);
    expect(told(zstdMessage(beat.length + 1, packed))).toBe(
      `MALFORMED_MESSAGE: liar: a compressed message has ${beat.length} of ${beat.length + 1} bytes`,
    );
    expect(told(zstdMessage(beat.length, packed.subarray(0, 3)))).toMatch(/^MALFORMED_MESSAGE: .*cannot be read/);
    expect(told(zstdMessage(beat.length, Uint8Array.of(0xff, 0xff, 0xff)))).toMatch(
      /^MALFORMED_MESSAGE: .*cannot be read/,
    );
    expect(told(zstdMessage(0, new Uint8Array()))).toMatch(/^MALFORMED_MESSAGE/);
    expect(told(Uint8Array.of(ZSTD))).toMatch(/^MALFORMED_MESSAGE/);
    const once = zstdMessage(beat.length, packed);
    expect(told(zstdMessage(once.length, zstdCompressSync(once)))).toBe(
      'MALFORMED_MESSAGE: liar: a message is compressed twice',
    );
  });

  it('is refused by a node without compression', () => {
    const message = zstdMessage(beat.length, zstdCompressSync(beat));
    expect(told(message, {})).toBe('MALFORMED_MESSAGE: liar: unknown message kind 21');
  });
});
