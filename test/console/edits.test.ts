import { expect, it } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { editsOf } from '../../src/console/edits.js';

it('the console refuses an integer that would be rounded', async () => {
  const stored: unknown[] = [];
  const db = { register: () => ({ set: async (value: unknown) => stored.push(value) }) } as unknown as Database;
  const replace = async (text: string): Promise<unknown> => editsOf('register')[0]?.apply(db, 'key', text);
  for (const text of ['9007199254740993', '{"n":9007199254740993}'])
    await expect(replace(text)).rejects.toMatchObject({ code: 'BAD_VALUE' });
  for (const text of ['9007199254740992', 'order 9007199254740993']) await replace(text);
  expect(stored).toEqual([9_007_199_254_740_992, 'order 9007199254740993']);
});
