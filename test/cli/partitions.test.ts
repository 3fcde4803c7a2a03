import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { aFolder, urlOf } from '../node/nodes.js';
import { aHolder, aKeyAt, settled } from '../node/partitions/region.js';
import { run } from './run.js';

it('shows, pauses and resets partitions', async () => {
  const a = await aHolder('a');
  const b = await aHolder('b', a, { data: await aFolder() });
  await settled([a, b]);
  const atA = (...args: string[]) => run([...args, '--at', urlOf(a)]);
  expect((await atA('status')).out).toMatch(/0 keys in 6 partitions with 1 copy, .*; balanced\n.*\n +a +up +1 +3 /);
  expect(JSON.parse((await atA('partitions', '--key', aKeyAt(b), '--json')).out)).toMatchObject({
    nodes: [{ node: 'b', state: 'serving' }],
  });
  expect((await atA('upgrade-check')).out).toMatch(/only a serves partitions .*drain first/);
  await atA('partitions', 'pause');
  await b.close();
  a.evict('b', { force: true });
  await expect.poll(() => a.status().partitions?.lost).toHaveLength(3);
  expect((await atA('partitions')).out).toMatch(/LOST.*moves are paused; 3 lost/s);
  expect((await atA('partitions', 'reset')).err).toContain('Confirm it with --yes');
  expect((await atA('partitions', 'reset', '--yes')).out).toMatch(/^reset partitions \d, \d, \d;/);
});

it('passes the partitions and copies on to an invited machine', async () => {
  const { out } = await run(['invite', '--at', urlOf(await aHolder('a'))]);
  const folder = await aFolder();
  await run([...out.trim().split(' ').slice(1), '--region', 'eu'], {}, folder);
  expect(await readFile(join(folder, 'merganser.toml'), 'utf8')).toMatch(/^copies = "?1\b.*^partitions = "?6\b/ms);
});
