import { expect, it } from 'vitest';
import { brief } from '../../src/console/format.js';

it('the console shows bytes as bytes, not as an object with numbers', () => {
  expect(brief({ voice: Uint8Array.of(255, 1) })).toBe('{"voice":"<bytes (2): ff 01>"}');
});
