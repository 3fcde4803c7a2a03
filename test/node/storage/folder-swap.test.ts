import { link, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Folder } from '../../../src/node/storage/disk.js';
import { finishSwap } from '../../../src/node/storage/folder-swap.js';

const JOURNAL = '000001.journal';

/** A folder in a state of the swap, with journals at the given places. */
async function interrupted(state: string, journals: Record<string, string>) {
  const path = await mkdtemp(join(tmpdir(), 'merganser-'));
  await mkdir(join(path, state, 'new'), { recursive: true });
  for (const [content, place] of Object.entries(journals)) await writeFile(join(path, place, JOURNAL), content);
  const folder = await Folder.open(path);
  onTestFinished(async () => {
    await folder.close();
    await rm(path, { recursive: true });
  });
  return folder;
}

// A loss of power between the syncs of the two folders leaves a moved file in both.
it.each([
  ['an old', 'split.written', { old: '', new: 'split.written/new' }, '', 'split.written'],
  ['a new', 'split.swapping', { old: 'split.swapping', new: 'split.swapping/new' }, 'split.swapping/new', ''],
])('a swap ends although %s journal has both its names', async (_, state, journals, from, to) => {
  const folder = await interrupted(state, journals);
  await link(join(folder.path, from, JOURNAL), join(folder.path, to, JOURNAL));
  const aside = (await finishSwap(folder))!;
  expect(await readFile(join(folder.path, JOURNAL), 'utf8')).toBe('new');
  expect([await readdir(aside), await readFile(join(aside, JOURNAL), 'utf8')]).toEqual([[JOURNAL], 'old']);
});

it('a swap moves no journal over another one', async () => {
  const folder = await interrupted('split.written', { old: '', other: 'split.written' });
  await expect(finishSwap(folder)).rejects.toMatchObject({ code: 'BAD_DATA_FOLDER' });
  expect(await readFile(join(folder.path, 'split.written', JOURNAL), 'utf8')).toBe('other');
});
