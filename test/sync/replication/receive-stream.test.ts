import { describe, expect, it } from 'vitest';
import { ActorTable } from '../../../src/base/actor.js';
import { Reader } from '../../../src/base/bytes.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import { ReceiveStream } from '../../../src/sync/replication/receive-stream.js';
import { ActorNumbers } from '../../../src/sync/wire/actor-numbers.js';
import { type Fragment, readFragment } from '../../../src/sync/wire/fragment-message.js';
import { Fragmenter } from '../../../src/sync/wire/fragmenter.js';

function receiving(): ReceiveStream {
  return new ReceiveStream(new ActorNumbers({ actors: new ActorTable(), node: 'own', vv: new VersionVector() }));
}

/** A frame of so many bytes, in fragments. */
function fragments(length: number, size: number): Fragment[] {
  const frame = Uint8Array.from({ length }, (_, i) => i % 251);
  const sent: Uint8Array[] = [];
  new Fragmenter(size).send(frame, 5, 7, { compress: (plain) => plain, send: (bytes) => sent.push(bytes) });
  return sent.map((bytes) => {
    const r = new Reader(bytes);
    r.byte();
    return readFragment(r);
  });
}

describe('a receive stream', () => {
  it('excludes a stall of this process from the waiting time of frames', () => {
    const limits = { parkMs: 100, maxInFlight: 9, maxInFlightBytes: 999 };
    const vv = new VersionVector();
    const entries = [{ actor: 0, base: 1, top: 2 }];
    const body = new Uint8Array(0);
    for (const isExcused of [false, true]) {
      const stream = receiving();
      stream.park({ entries, top: vv, ghostFloor: vv, seq: 0, hlc: 0, full: false, bytes: 0, body, parkedAt: 50 });
      expect(stream.isStuck(vv, 150, limits)).toBe(false);
      if (isExcused) stream.excludeStall(500);
      expect(stream.isStuck(vv, 650, limits)).toBe(!isExcused);
      expect(stream.isStuck(vv, 651, limits)).toBe(true);
    }
  });

  it('assembles a frame from any number of fragments', () => {
    for (const size of [1, 7, 99]) {
      const stream = receiving();
      const results = fragments(100, size).map((fragment) => stream.fragments.add(fragment));
      expect(results.slice(0, -1).every((result) => result === 'more')).toBe(true);
      expect(results.at(-1)).toEqual(Uint8Array.from({ length: 100 }, (_, i) => i % 251));
    }
  });

  it('refuses a fragment that is missing, repeated, or of another frame', () => {
    const [first, second, third] = fragments(100, 40) as [Fragment, Fragment, Fragment];
    for (const sequence of [
      [first, third],
      [second],
      [first, second, second],
      [first, { ...second, messageId: 8 }],
      [first, { ...second, epoch: 6 }],
    ]) {
      const stream = receiving();
      expect(sequence.map((fragment) => stream.fragments.add(fragment)).at(-1)).toBe('gap');
    }
  });

  it('rejects fragments that do not have the announced length', () => {
    const [first] = fragments(100, 40) as [Fragment];
    for (const wrong of [
      { ...first, length: 30 },
      { ...first, bytes: new Uint8Array(0) },
    ])
      expect(() => receiving().fragments.add(wrong)).toThrow('do not have the announced length');
  });
});
