import { expect, it } from 'vitest';
import { prefixesIn } from '../../src/console/data/prefixes.js';
import { typedOf, valueOf } from '../../src/console/ui/typed-value.js';

it('a value keeps its kind in the editor', () => {
  const values = ['12', 12, '', 'true', '{"a":1', 'a\r\nb', null, undefined, { a: Uint8Array.of(1) }, { $bytes: 'x' }];
  expect(values.map((value) => valueOf(typedOf(value)))).toEqual(values);
});

it('the console refuses empty and damaged JSON, and an integer that would be rounded', () => {
  for (const text of ['', '{"a":1', ' [1,', '12,5'])
    expect(() => valueOf({ kind: 'JSON', text })).toThrow('valid JSON');
  for (const text of ['9007199254740993', '{"n":9007199254740993}'])
    expect(() => valueOf({ kind: 'JSON', text })).toThrow(expect.objectContaining({ code: 'BAD_VALUE' }));
  expect(valueOf({ kind: 'JSON', text: '9007199254740992' })).toBe(9_007_199_254_740_992);
});

it('the tree skips the keys within a prefix', async () => {
  const all = [...Array.from({ length: 5000 }, (_, i) => `a:${i}`), 'b', 'c/d/e'].sort();
  const list = async (_, { after, limit }) => all.filter((key) => key > after).slice(0, limit);
  const { found, isComplete } = await prefixesIn(list, '', /[:/]/, 2);
  expect([...found.keys(), isComplete]).toEqual(['a:', 'c/', true]);
});
