import { expect, it } from 'vitest';
import { SpilledBytes } from '../../src/crdt/memory/spilled-bytes.js';

it('a buffer smaller than a page keeps strings of all lengths, also while the disk fails', () => {
  const disk = new Uint8Array(8 << 20);
  let isWorking = true;
  const write = (bytes: Uint8Array, position: number): boolean => {
    if (isWorking) disk.set(bytes, position);
    return isWorking;
  };
  const spilled = new SpilledBytes(
    { write, read: (target, at) => target.set(disk.subarray(at, at + target.length)) },
    20_000,
  );
  for (const length of [30_000, 100]) spilled.release(spilled.add(new Uint8Array(length), 1));
  const strings = Array.from({ length: 400 }, (_, i) => Buffer.alloc(64 + ((i * 7919) % 30_000), i));
  const references = strings.map((bytes, i) => {
    isWorking = i < 100 || i > 150;
    return spilled.add(bytes, i);
  });
  const areIntact = (): boolean => strings.every((bytes, i) => bytes.equals(spilled.read(references[i]!)));
  expect([areIntact(), spilled.retryWrites(), areIntact()]).toEqual([true, true, true]);
  expect(spilled.memoryBytes).toBeLessThanOrEqual(20_000);
});
