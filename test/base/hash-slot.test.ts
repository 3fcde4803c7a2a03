/** Keys map to the same hash slots as in Redis Cluster, and the partitions divide these slots. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runs } from '../../property-tests/runs.js';
import {
  HASH_SLOTS,
  hashSlotOfBytes,
  hashSlotsOf,
  partitionOfHashSlot,
  partitionOfKey,
} from '../../src/base/hash-slot.js';

const slotOf = (key: string): number => partitionOfKey(key, HASH_SLOTS);

describe('hash slots', () => {
  // The expected values come from the checksum in the standard library of Python.
  it.each([
    ['123456789', 12739, '123456789'],
    ['', 0, ''],
    ['säger🦆', 2164, 'säger🦆'],
    ['a{b}c{d}', 3300, 'b'],
    ['a{}{b}', 15033, 'a{}{b}'],
    ['a{{b}}', 6215, '{b'],
    ['a{b', 13340, 'a{b'],
    ['}a{b}', 3300, 'b'],
  ])('of "%s" is %i, that of "%s"', (key, slot) => {
    expect(slotOf(key)).toBe(slot);
  });

  it('ignore the bytes around a key', () => {
    expect(hashSlotOfBytes(Buffer.from('{x}a{bc}'), 3, 7)).toBe(slotOf('a{bc'));
  });

  it.each([1, 6, 64, 1000])('form %i ranges without gaps', (count) => {
    let next = 0;
    for (let partition = 0; partition < count; partition++) {
      const [first, last] = hashSlotsOf(partition, count);
      expect([first, partitionOfHashSlot(first, count), partitionOfHashSlot(last, count)]).toEqual([
        next,
        partition,
        partition,
      ]);
      next = last + 1;
    }
    expect(next).toBe(HASH_SLOTS);
  });
});

it('computes the same hash slot for a text, and for its bytes within a message', async () => {
  const keys = fc.string({ unit: fc.constantFrom('a', 'z', ':', '{', '|', '}', 'é', '😀') });
  await fc.assert(
    fc.property(keys, (key) => {
      const message = Buffer.from(`{${key}}`);
      expect(hashSlotOfBytes(message, 1, message.length - 1)).toBe(slotOf(key));
    }),
    runs(100),
  );
});
