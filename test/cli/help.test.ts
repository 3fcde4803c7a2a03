import { expect, it } from 'vitest';
import { run } from './run.js';

it('the help of start has each setting in a group, times with units, and an example', async () => {
  const { out } = await run(['start', '--help']);
  const flagsUnder = (heading: string): unknown =>
    out
      .split('\n\n')
      .find((part) => part.startsWith(heading))
      ?.match(/(?<=^ {2})--[\w-]+/gm);
  expect(flagsUnder('Logs:')).toContain('--log-level');
  expect(flagsUnder('Options:'), 'name a new option in GROUPS of src/cli/help.ts').toEqual(['--config']);
  expect(out.replaceAll(/\s+/g, ' ')).toMatch(/--drop-after <time> [^(]*\(default: 1h\)/);
  expect(out).toMatch(/Times take .*\nSizes take .*\n\nExamples:\n {2}merganser start /);
});
