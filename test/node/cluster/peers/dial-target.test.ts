import { expect, it } from 'vitest';
import { DialTarget } from '../../../../src/node/cluster/peers/dial-target.js';

it.each([
  ['DUPLICATE_LINK', true],
  ['SELF_LINK', false],
])('after %s and a failed attempt, a seed counts as met: %s', (code, isMet) => {
  const seed = new DialTarget('ws://127.0.0.1:1/peer');
  seed.noteRefusal(code, 'refused');
  seed.noteFailedAttempt(undefined);
  expect(seed.isMet).toBe(isMet);
});
