import { describe, expect, it } from 'vitest';
import { blocksOf, run } from './example-code.js';

describe.each([
  'docs/build/tutorial-new-type.md',
  'docs/build/testing.md',
  'docs/build/backing-stores.md',
  'docs/build/expiry.md',
])('%s', (page) => {
  it('prints the output that it shows', () => {
    expect(run(blocksOf(page, 'js').join('\n'))).toBe(blocksOf(page, 'text').join(''));
  }, 300_000);
});

it('the page of presences shows who is logged in', () => {
  const page = 'docs/reference/types/presence.md';
  expect(run(blocksOf(page, 'ts').join('\n'))).toBe(blocksOf(page, 'text')[1]);
});
