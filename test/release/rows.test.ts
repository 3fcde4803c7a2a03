/** Releases 0.6 and 0.7 meet data with rows (src/crdt/row/row.ts). */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { buildOf, commandOf, RELEASE_0_6 } from '../../scripts/previous.js';
import { aFolder, aNode } from '../node/nodes.js';

it.each([
  ['release 0.6 refuses a folder with rows', commandOf(buildOf(RELEASE_0_6)), {}],
  ['release 0.7 refuses a folder with updated rows', commandOf(buildOf('0917b831')), { b: 5 }],
])('%s, and does not take them for damage', async (_, program, changes) => {
  const data = await aFolder();
  const first = await aNode({ data });
  await first.ready();
  for (let i = 0; i < 1010; i++) first.store.collection('calls').set(`${i}`, { a: i, b: 2, c: 3, d: 4 });
  first.store.collection('calls').update('1009', changes);
  await first.close();
  const words = [program, 'start', '--listen', '127.0.0.1:0', '--data', data, '--accept-damage'];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words, { timeout: 120_000 }).catch(
    (error) => error,
  );
  expect(stdout + stderr).toContain('Start the release that wrote it');
  expect((await aNode({ data })).store.collection('calls').get('1009')).toEqual({
    a: 1009,
    b: 2,
    c: 3,
    d: 4,
    ...changes,
  });
});
