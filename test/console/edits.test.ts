import { expect, it } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { editsOf } from '../../src/console/edits.js';

/** A register with so many milliseconds left, which records the values and the options of its writes. */
function aRegister(ttl?: number): {
  stored: unknown[];
  options: unknown[];
  replace: (text: string) => Promise<unknown>;
} {
  const stored: unknown[] = [];
  const options: unknown[] = [];
  const set = async (value: unknown, given: unknown): Promise<unknown> => [stored.push(value), options.push(given)];
  const db = { ttl: async () => ttl, register: () => ({ set }) } as unknown as Database;
  return { stored, options, replace: async (text) => editsOf('register')[0]?.apply(db, 'key', text) };
}

it.each([600_000, Number.POSITIVE_INFINITY])('the console keeps the expiry of a register: %d', async (ttl) => {
  const { options, replace } = aRegister(ttl);
  await replace('new');
  expect(options).toEqual([{ ttl }]);
});

it('the console refuses an empty value and damaged JSON, but takes both as texts in quotes', async () => {
  const { stored, replace } = aRegister();
  for (const text of ['', '{"a":1', ' [1,']) await expect(replace(text)).rejects.toThrow('quotes');
  for (const text of ['""', '"[warn] late"']) await replace(text);
  expect(stored).toEqual(['', '[warn] late']);
});

it('the console refuses an integer that would be rounded', async () => {
  const { stored, replace } = aRegister();
  for (const text of ['9007199254740993', '{"n":9007199254740993}'])
    await expect(replace(text)).rejects.toMatchObject({ code: 'BAD_VALUE' });
  for (const text of ['9007199254740992', 'order 9007199254740993']) await replace(text);
  expect(stored).toEqual([9_007_199_254_740_992, 'order 9007199254740993']);
});
