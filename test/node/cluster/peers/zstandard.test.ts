import { createHash, randomBytes } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { Zstandard } from '../../../../src/node/cluster/peers/zstandard.js';
import { aNode, urlOf } from '../../nodes.js';
import { engineOf } from '../../../../src/store/engine.js';

const text = new TextEncoder().encode('{"agent":"Müller","state":"free"}'.repeat(40));

describe('compression', () => {
  it('can be reversed', () => {
    const zstandard = new Zstandard(true);
    const packed = zstandard.packer()(text)!;
    expect(packed.length).toBeLessThan(text.length / 5);
    expect(zstandard.unpack(packed, text.length)).toEqual(Buffer.from(text));
  });

  it('is reversible at any length, and refuses bombs and damage', () => {
    const unpack = (packed, length) => Buffer.from(new Zstandard(true).unpack(packed, length));
    const pack = (message) => new Zstandard(true).packer()(message);
    const noise = createHash('shake256', { outputLength: 2 << 20 }).digest('hex');
    for (const length of [...Array.from({ length: 600 }, (_, i) => 512 + i), 64 << 10, 128 << 10, 4 << 20]) {
      const message = Buffer.from(noise.slice(0, length));
      expect(unpack(pack(message), length).equals(message)).toBe(true);
    }
    const packed = pack(text);
    expect(Buffer.from(packed).readUInt32LE()).toBe(0xfd2fb528);
    expect(() => unpack(pack(new Uint8Array(4 << 20)), 1000)).toThrow('longer than the announced');
    for (const damaged of [packed.subarray(0, -4), new Uint8Array(20).fill(0xff)])
      expect(() => unpack(damaged, text.length)).toThrow('a compressed message');
  });

  it('skips short messages, and those that do not become smaller', () => {
    const pack = new Zstandard(true).packer();
    expect(pack(text.subarray(0, 500))).toBeUndefined();
    expect(pack(randomBytes(2000))).toBeUndefined();
    expect(pack(text)).toBeDefined();
  });

  it('pauses after it had no effect, and then tries again', () => {
    const pack = new Zstandard(true).packer();
    for (let i = 0; i < 8; i++) pack(randomBytes(2000));
    let skipped = 0;
    while (pack(text) === undefined) skipped++;
    expect(skipped).toBe(256);
    expect(pack(text)).toBeDefined();
  });

  it('uses no more than its share of a turn', async () => {
    const pack = new Zstandard(true).packer();
    const large = new Uint8Array(1_200_000);
    expect([1, 2, 3, 4, 5].map(() => pack(large) === undefined)).toEqual([false, false, false, true, true]);
    await new Promise((resolve) => setImmediate(resolve));
    expect(pack(large)).toBeDefined();
  });
});

describe('nodes of two regions', () => {
  it('exchange fewer bytes, report the ratio, and become equal with messages of any size', async () => {
    const us = await aNode({ region: 'us' });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    const plain = await aNode({ region: 'ap', join: [urlOf(us)], compress: false });
    for (let i = 0; i < 3_000; i++) us.store.register(`agent:${i}`).set({ name: `agent ${i}`, state: 'free' });
    eu.store.register('large').set('x'.repeat(200_000));
    plain.store.register('also large').set('x'.repeat(200_000));
    await vi.waitFor(
      () => {
        const digests = [us, eu, plain].map((node) => engineOf(node.store).digest());
        expect([us.store.size, ...digests]).toEqual([3_002, digests[0], digests[0], digests[0]]);
      },
      { timeout: 100_000 },
    );
    const saved = (node: typeof us, region: string): boolean => {
      const peer = node.status().peers.find((one) => one.region === region)!;
      return peer.sentPlainBytes > 2 * peer.sentBytes;
    };
    expect([saved(us, 'eu'), saved(us, 'ap'), saved(eu, 'us')]).toEqual([true, true, true]);
    expect(plain.status().peers.map(({ sentBytes, sentPlainBytes }) => sentPlainBytes - sentBytes)).toEqual([0, 0]);
  });
});
