/** From a file of calls to its totals, queries and export. */
import { readFile, writeFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { blocksOf, root } from '../../example-code.js';
import { aFolder, aNode, urlOf } from '../../node/nodes.js';
import { run } from '../run.js';

it('the page on imports gets revenue per account in two commands', async () => {
  const at = ['--at', urlOf(await aNode())];
  const commands = blocksOf('docs/start/import.md', 'sh').find((block) => block.includes('merganser totals'));
  let last;
  for (const line of commands.replaceAll('node_modules/merganser/', '').trim().split('\n'))
    last = await run([...line.split(' ').slice(2), ...at], {}, root);
  expect(blocksOf('docs/start/import.md', 'text')).toContain(last.out);
});

it('a report that has grown is found by a column with a space, and exported with its empty column', async () => {
  const [node, folder] = [await aNode(), await aFolder()];
  const merganser = async (...words) => (await run([...words, '--at', urlOf(node)], {}, folder)).out;
  const header = 'Caller ID,Note,Cost ($)';
  for (const rows of ['1001,,2\n', '1001,,2\nanonymous,,3\n1001,,2\n']) {
    await writeFile(`${folder}/calls.csv`, `${header}\n${rows}`);
    await merganser('import', 'calls.csv', '--collection', 'calls');
  }
  expect(node.store.collection('calls').count({ 'Caller ID': 1001 })).toBe(2);
  expect(await merganser('find', 'calls', 'Caller ID=1001', 'Cost ($)=2', '--count')).toBe('2\n');
  await merganser('export', 'out.csv', '--collection', 'calls');
  expect(await readFile(`${folder}/out.csv`, 'utf8')).toContain(`id,${header}\r\n`);
  node.store.increment('up/a', 3);
  expect(JSON.parse(await merganser('totals', 'up/', '--top', '0', '--json'))).toEqual({ count: 1, sum: 3, top: [] });
});

it('prints the table of a spreadsheet, also as CSV, and says what it has skipped', async () => {
  const [node, folder] = [await aNode(), await aFolder()];
  const merganser = (...words) => run([...words, '--at', urlOf(node)], {}, folder);
  await writeFile(
    `${folder}/calls.csv`,
    'Date,Queue,Talk,Price\n03/04/2026,=sales,00:02:23,"$1,250.00"\n03/04/2026,=sales,00:00:07,free\n',
  );
  await merganser('import', 'calls.csv', '--collection', 'calls');
  expect(await merganser('totals', 'calls', '--sum', 'Price')).toMatchObject({
    out: 'count: 2\nsum: 1250\nskipped: 1\n',
    err: expect.stringContaining('"Price" has 1 value'),
  });
  const table = ['totals', 'calls', '--by', 'Date:day,Queue', '--value', 'talk=avg:Talk'];
  expect((await merganser(...table)).err).toContain('--dates');
  expect((await merganser(...table, '--dates', 'dmy')).out).toMatch(/talk: 75\n.*\n {2}2026-04-03 +=sales +2 +75\n$/);
  expect((await merganser(...table, '--dates', 'mdy', '--csv')).out).toBe(
    "Date:day,Queue,count,talk\r\n2026-03-04,'=sales,2,75\r\n",
  );
});

it('a list that is cut says so, and Prometheus gets all groups unless top is given', async () => {
  const node = await aNode();
  for (let queue = 0; queue < 14; queue++) node.store.collection('calls').set(`${queue}`, { queue });
  expect((await run(['totals', 'calls', '--by', 'queue', '--at', urlOf(node)])).err).toContain('10 of 14 groups');
  const scrape = async (more) =>
    (await fetch(`${urlOf(node)}/v1/totals/calls?by=queue&format=prometheus${more}`)).text();
  expect([await scrape(''), await scrape('&top=3')].map((text) => text.match(/queue=/g).length)).toEqual([14, 3]);
});

it('a condition can name a field like an option', async () => {
  const node = await aNode();
  node.store.collection('calls').set('a', { span: 3, format: 'a,b' });
  node.store.collection('calls').set('b', { span: 3, format: 'a' });
  const { out } = await run(['totals', 'calls', 'span=3', 'format=a,b', '--json', '--at', urlOf(node)]);
  expect(JSON.parse(out).count).toBe(1);
});
