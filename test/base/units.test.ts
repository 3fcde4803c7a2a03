import { expect, test } from 'vitest';
import { formatBytes, formatSeconds, parseBytes, parseDuration } from '../../src/base/units.js';

test('sizes are decimal, and binary with an i', () => {
  const sizes = ['2G', '2Gi', '2GiB', '512 MB', '512m', '1.1kb', '100'];
  expect(sizes.map(parseBytes)).toEqual([2e9, 2 ** 31, 2 ** 31, 512e6, 512e6, 1100, 100]);
  for (const text of ['', 'G', '2i', '1,5G', '-1', '10 Mbit']) expect(parseBytes(text)).toBeUndefined();
});

test('each number of a duration needs a unit', () => {
  const times = ['1h30m', '1 h 30 min', '1.1H', '2 days', '5ms', '0s'];
  expect(times.map(parseDuration)).toEqual([5_400_000, 5_400_000, 3_960_000, 172_800_000, 5, 0]);
  for (const text of ['', '60', '1h30', '1m1h', '1 month', '-1s']) expect(parseDuration(text)).toBeUndefined();
});

test('sizes and times are shown in their largest units', () => {
  expect([0, 511.6, 1500, 15e7, 2e12].map(formatBytes)).toEqual(['0 B', '512 B', '1.5 kB', '150.0 MB', '2.0 TB']);
  expect([0, 725, 11_100, 187_200].map(formatSeconds)).toEqual(['0 s', '12 min 5 s', '3 h 5 min', '2 d 4 h']);
});
