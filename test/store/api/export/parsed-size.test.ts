import { getHeapStatistics } from 'node:v8';
import { expect, it } from 'vitest';
import { toStorable } from '../../../../src/base/value.js';
import { fromJson, toJson } from '../../../../src/base/json/json-value.js';
import { parsedBytesOf } from '../../../../src/store/api/export/parsed-size.js';

const COUNT = 5000;

function listOf(item: (i: number) => string): string {
  return `[${Array.from({ length: COUNT }, (_, i) => item(i)).join(',')}]`;
}

it.each<[string, (i: number) => string, number, number]>([
  ['empty objects', () => '{}', 64, 100],
  ['strings that look like structures', () => `"${'{},:\\"'.repeat(100)}"`, 500, 700],
  ['strings with a wide character', () => `"${'x'.repeat(500)}\\u0416"`, 1000, 1100],
  ['records with the same names', (i) => `{"identifier":${i},"name":"Ann"}`, 48, 150],
  ['records with different names', (i) => `{"name ${i}":0}`, 200, 400],
  ['records with numbers as names', () => '{"1000":0}', 250, 400],
])('estimates the memory of %s', (_, item, least, most) => {
  const bytes = parsedBytesOf(listOf(item)) / COUNT;
  expect(bytes).toBeGreaterThan(least);
  expect(bytes).toBeLessThan(most);
});

it('a field with a number as its name takes little memory when a value is decoded or converted', () => {
  const text = listOf(() => '{"1000":0}');
  const before = getHeapStatistics().used_heap_size;
  const imported = fromJson(JSON.parse(text));
  const exported = toJson(toStorable(imported));
  // An array of 1,000 places for each object would take 60 MB in each form.
  expect(getHeapStatistics().used_heap_size - before).toBeLessThan(30e6);
  expect([JSON.stringify(imported), JSON.stringify(exported)]).toEqual([text, text]);
});
