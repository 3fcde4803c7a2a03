/** The prompt has the commands and options of the command line, and prints what that prints. */
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { run } from '../cli/run.js';
import { aFolder } from '../node/nodes.js';
import { aBuiltNode, aProcess, sharedBrowser } from './console.js';

const open = sharedBrowser();

async function aPrompt() {
  const { url, store } = await aBuiltNode();
  return { url, store, tab: await open(`${url}/#/prompt`) };
}

it('prints what the command line prints, and refuses the same options', async () => {
  const { url, store, tab } = await aPrompt();
  store.collection('calls').set('1', { queue: 'sales', cost: 5 });
  for (const line of [
    'get calls:1 --json',
    'find calls --limit=1',
    'totals calls --by queue --sum cost',
    'call flag',
    'get calls:1 --ttl 1h',
    'totals calls --csv --json',
    'get calls:1 cost more',
    'kyes',
  ]) {
    const { out, err } = await run([...line.split(' '), '--at', url]);
    expect(await tab.command(line)).toBe((out + err).replace(/, --at, .*|^See merganser .*/gm, '').trimEnd());
  }
  expect(await tab.command('help delete')).toContain('--dry-run');
});

it('watches a key until it is stopped, also during a visit to another page', async () => {
  const { store, tab } = await aPrompt();
  store.increment('calls');
  const answer = () => tab.page.locator('samp').last().textContent();
  await tab.fill('Command', 'watch calls');
  await tab.click('Run');
  await expect.poll(answer).toBe('1');
  await tab.page.getByRole('link', { name: 'Data' }).click();
  store.increment('calls');
  await tab.page.getByRole('link', { name: 'Prompt' }).click();
  await expect.poll(answer).toBe('1\n2');
  await tab.click('Stop');
  expect(await tab.command('incr calls')).toBe('ok');
  expect(await tab.page.locator('samp').nth(1).textContent()).toBe('1\n2');
});

it('deletes a prefix only with --yes, and lists a hundred keys unless it is told otherwise', async () => {
  const { store, tab } = await aPrompt();
  for (let i = 0; i < 101; i++) store.map(`t:${i}`).set('n', i);
  for (const line of ['keys t:', 'find t']) expect(await tab.command(line)).toMatch(/--limit shows more$/);
  expect((await tab.command('keys --limit 200')).split('\n')).toHaveLength(101);
  expect(await tab.command('delete --prefix t:')).toMatch(/101 keys begin with "t:".*--yes/);
  expect(store.keys()).toHaveLength(101);
  expect(await tab.command('delete --prefix t: --yes')).toBe('deleted 101 keys');
  expect(store.keys()).toEqual([]);
});

it('saves a document to a backing store, and loads it', async () => {
  const { url } = await aProcess('--objects', `${pathToFileURL(await aFolder()).href}/files`);
  const tab = await open(`${url}/#/prompt`);
  await tab.command('set orders:1 state paid');
  expect(await tab.command('save orders 1 --to files')).toBe('ok');
  expect(await tab.command('load orders 1')).toBe('state: paid');
});
