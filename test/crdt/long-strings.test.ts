import { expect, it, vi } from 'vitest';
import { LongStrings } from '../../src/crdt/memory/long-strings.js';

it('moves only strings that exist after it was cleared', () => {
  const strings = new LongStrings();
  const [relocate, move] = [vi.fn(() => true), vi.fn()];
  for (const owner of [1, 2]) strings.add(Uint8Array.of(0), owner);
  strings.moveNext(relocate, move);
  strings.clear();
  const reference = strings.add(Uint8Array.of(0), 3);
  strings.moveNext(relocate, move);
  expect(relocate).toHaveBeenLastCalledWith(3, reference, move);
});
