/** The console with what surrounds it in production: TLS, a reverse proxy, another browser, and a real S3 server. */
import { readFile } from 'node:fs/promises';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { expect, it } from 'vitest';
import { aToken, SECRET } from '../node/access/credentials.js';
import { aFolder, atTheEnd } from '../node/nodes.js';
import { CREDENTIALS, startS3 } from '../objects/minio.js';
import { freePort } from '../processes/free-port.js';
import { aServerWith } from '../cli/run.js';
import { aBuiltNode, sharedBrowser } from './console.js';
import { aFirefox } from './firefox.js';
import { nginxBefore } from './nginx.js';

// wall.test.ts has the browser's warning about a certificate.
const open = sharedBrowser(['--ignore-certificate-errors']);

const tokenOf = ({ url }, rule) => aToken({ url: url.replace('https', 'http') }, 'a', [rule]);

it('the console edits a key and runs a command over TLS', async () => {
  const node = await aBuiltNode({ secret: SECRET, tls: true });
  node.store.register('greeting').set('old');
  const tab = await open(`${node.url}/#/data?key=greeting`);
  await tab.signIn(await tokenOf(node, 'admin'));
  await tab.click('Edit');
  await tab.fill('Value', 'new');
  await tab.save();
  await tab.page.getByRole('link', { name: 'Prompt' }).click();
  expect([new URL(tab.page.url()).protocol, await tab.command('get greeting')]).toEqual(['https:', 'new']);
});

/** Returns a reader of the wall's tile. Only the second node can confirm that its new figure is complete. */
async function failOver(first, second, address) {
  first.store.register('boards/wall').set({ tiles: [{ key: 'waiting', alert: { above: 1000 } }] });
  first.store.register('waiting').set(417);
  const token = await tokenOf(first, 'read:*');
  const tab = await open(`${address}/#/board?key=boards/wall&wall=1`);
  await tab.signIn(token);
  await expect.poll(tab.tile('waiting')).toMatch('417✓ on target');
  await first.close();
  second.store.register('waiting').set(862);
  return tab.tile('waiting');
}

it('a wall continues at another node over HTTPS, with the verdict of that node', async () => {
  const options = { secret: SECRET, tls: true, stopMs: 5000 };
  const first = await aBuiltNode(options);
  const tile = await failOver(first, await aBuiltNode({ ...options, stopMs: 0, join: [first.url] }), first.url);
  await expect.poll(tile).toMatch('862✓ on target');
});

it('a wall continues at another node if both are behind reverse proxies', async () => {
  const behindProxy = async (options) => {
    const listen = `127.0.0.1:${await freePort(new Set())}`;
    const site = `127.0.0.1:${await nginxBefore(`http://${listen}`, 'return 404;')}/db`;
    const node = await aBuiltNode({ ...options, secret: SECRET, listen, advertise: [`ws://${site}/peer`] });
    return { node, site };
  };
  const first = await behindProxy({ stopMs: 5000 });
  const second = await behindProxy({ join: [first.node.url] });
  const tile = await failOver(first.node, second.node, `http://${first.site}`);
  await expect.poll(tile).toMatch('862✓ on target');
});

it('Firefox downloads an object and an exported table', async () => {
  const { url, store } = await aBuiltNode();
  store.collection('calls').set('a', { n: 1 });
  const { id } = await (await fetch(`${url}/v1/blobs`, { method: 'POST', body: 'recorded' })).json();
  const firefox = await aFirefox();
  const downloaded = async (page, button, name) => {
    await firefox.open(`${url}/#/${page}`);
    await expect.poll(() => firefox.click(button)).toBe(true);
    return () => readFile(`${firefox.downloads}/${name}`, 'utf8');
  };
  await expect.poll(await downloaded('objects', 'Download', id)).toBe('recorded');
  await expect.poll(await downloaded('collections', 'Export CSV', 'calls.csv')).toBe('\uFEFFid,n\r\na,1\r\n');
});

it('the page Objects lists and downloads what only MinIO has', async () => {
  const minio = await startS3(await aFolder(), ['box']);
  atTheEnd(() => minio.stop());
  const names = Array.from({ length: 51 }, (_, i) => `call ${10 + i} é+.txt`);
  await Promise.all(
    names.map((name) => minio.client.send(new PutObjectCommand({ Bucket: 'box', Key: `2026/${name}`, Body: name }))),
  );
  const { url } = await aServerWith(CREDENTIALS, '--objects', `s3://box?endpoint=${minio.endpoint}&write=through`);
  const tab = await open(`${url}/#/objects`);
  const shown = () => tab.page.locator('.browser td:first-child').allTextContents();
  await tab.page.getByRole('link', { name: '2026/' }).click();
  await expect.poll(shown).toEqual(names.slice(0, 50));
  await tab.click('Next');
  await expect.poll(shown).toEqual(names.slice(50));
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.click('Download')]);
  expect(await readFile(await download.path(), 'utf8')).toBe(names[50]);
});
