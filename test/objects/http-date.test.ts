import { expect, it, onTestFinished, vi } from 'vitest';
import { parseHttpDate } from '../../src/objects/buckets/http-date.js';

it.each([
  'Sun, 06 Nov 1994 08:49:37 GMT',
  'Sunday, 06-Nov-94 08:49:37 GMT',
  'Sun Nov  6 08:49:37 1994',
  'Sun, 06 Nov 1994 08:49:37',
  'Sun, 06 Nov 1994 09:49:37 +0100',
  '1994-11-06T08:49:37.000',
])('reads %s regardless of the time zone of the node', (text) => {
  vi.stubEnv('TZ', 'Asia/Tokyo');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(parseHttpDate(text)).toBe(Date.UTC(1994, 10, 6, 8, 49, 37));
});

it.each([undefined, 'yesterday'])('returns NaN for %s', (text) => {
  expect(parseHttpDate(text)).toBeNaN();
});
