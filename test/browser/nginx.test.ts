import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { blocksOf } from '../example-code.js';
import { aNode, urlOf } from '../node/nodes.js';
import { browser } from './running.js';
import { nginxBefore } from './nginx.js';

const siteOf = async (node) =>
  `http://127.0.0.1:${await nginxBefore(urlOf(node), 'default_type text/html; return 200 page;')}`;

it('keys and queries pass the nginx of the manual unchanged', async () => {
  const node = await aNode({ insecure: true });
  const site = await siteOf(node);
  const keys = ['user/8', 'a//b', 'a/../b', '100% é+?#', '%2F'];
  for (const key of keys) {
    const url = `${site}/db/v1/maps/${encodeURIComponent(key)}`;
    await fetch(`${url}/name`, { method: 'PUT', body: '"Ann"' });
    expect([node.store.map(key).get('name'), await (await fetch(`${url}?size`)).json()]).toEqual(['Ann', 1]);
  }
  expect(node.store.keys().toSorted()).toEqual(keys.toSorted());
});

it('a large body passes it', async () => {
  const node = await aNode({ insecure: true });
  const value = 'x'.repeat(3e6);
  const { status } = await fetch(`${await siteOf(node)}/db/v1/registers/r`, {
    method: 'PUT',
    body: JSON.stringify(value),
  });
  expect([status, node.store.register('r').get() === value]).toEqual([204, true]);
});

it('the EventSource of the manual continues behind it after the node was away, while other requests fail', async () => {
  const options = { listen: `127.0.0.1:${await freePort(new Set())}`, stopMs: 0, returnMs: 0, insecure: true };
  const node = await aNode(options);
  node.store.increment('views');
  const site = await siteOf(node);
  const chromium = await browser();
  onTestFinished(() => chromium.stop());
  const tab = await chromium.context.newPage();
  const shown: string[] = [];
  tab.on('console', (message) => shown.push(message.text()));
  await tab.goto(site);
  const code = blocksOf('docs/build/http.md', 'js').find((text) => text.includes('EventSource'))!;
  await tab.addScriptTag({ content: code.replace('http://127.0.0.1:7400', '/db') });
  await expect.poll(() => shown).toContain('1');

  await node.close();
  await tab.waitForResponse(/watch/);
  for (const method of ['GET', 'POST'])
    expect((await fetch(`${site}/db/v1/counters/views`, { method })).status).toBe(502);
  (await aNode(options)).store.increment('views', 7);
  await expect.poll(() => shown).toContain('7');
});
