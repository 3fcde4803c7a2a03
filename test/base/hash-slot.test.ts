import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { hashSlotOfBytes, hashSlotOfKey } from '../../src/base/hash-slot.js';

describe('the hash slot of a key', () => {
  it('is the check value of CRC-16/XMODEM for its test text, also within a hash tag', () => {
    expect(['123456789', 'a{123456789}b'].map(hashSlotOfKey)).toEqual([0x31c3, 0x31c3]);
  });

  it('is the same for a text, and for its bytes within a message', () => {
    const keys = fc.string({ unit: fc.constantFrom('a', 'z', ':', '{', '|', '}', 'é', '😀') });
    fc.assert(
      fc.property(keys, (key) => {
        const message = Buffer.from(`{${key}}`);
        expect(hashSlotOfBytes(message, 1, message.length - 1)).toBe(hashSlotOfKey(key));
      }),
    );
  });
});
