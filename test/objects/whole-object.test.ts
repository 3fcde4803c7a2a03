import { expect, it } from 'vitest';
import type { BackingStore } from '../../src/objects/backing/backing-store.js';
import { readWhole } from '../../src/objects/backing/whole-object.js';

it('reads a whole object from a backing store that reuses its buffer', async () => {
  async function* body(): AsyncGenerator<Uint8Array> {
    const buffer = Buffer.alloc(1);
    for (const letter of 'abc') yield buffer.fill(letter);
  }
  const store = { read: async () => ({ info: { size: 3, headers: {} }, body: body() }) } as unknown as BackingStore;
  const object = await readWhole(store, 'key', 10, new AbortController().signal);
  expect(object?.bytes.toString()).toBe('abc');
});
