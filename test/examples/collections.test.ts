/** Runs the programs in examples/collections, which docs/build/collections.md recommends. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { root } from '../example-code.js';

it.each([
  [
    'scheduler.mjs',
    `archive blocked
report running large
web running small
database running large
pending before: 4
lost: report database
`,
  ],
  [
    'next-call.mjs',
    `cut off: the other region has the rest
healed: no call waits
calls with an agent: 40
`,
  ],
])('%s prints what it should', async (name, expected) => {
  const { stdout } = await promisify(execFile)(process.execPath, [join(root, 'examples', 'collections', name)]);
  expect(stdout.replaceAll(/ +$/gmu, '')).toBe(expected);
});
