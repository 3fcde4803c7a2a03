import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { CONTROL_KEY } from '../../src/cli/demo/demo-state.js';
import { connect, type Database } from '../../src/client/index.js';
import { browser, PATIENT, running, type Running } from './running.js';

let node: Running;
let chromium: Awaited<ReturnType<typeof browser>>;
let db: Database;

beforeAll(async () => {
  chromium = await browser();
  node = await running(['start', '--listen', '127.0.0.1:0', '--region', 'north'], 1);
  db = await connect(node.urls[0] as string, PATIENT);
});

afterAll(async () => {
  await db?.close();
  await chromium?.stop();
  await node?.stop();
});

/** Returns an update of a Yjs document with a text. */
function written(text: string): Uint8Array {
  const doc = new Y.Doc();
  doc.getText('body').insert(0, text);
  return Y.encodeStateAsUpdate(doc);
}

describe('the page of a node with data of its own', () => {
  it('lists keys of every type with their values, live', async () => {
    const shown: Readonly<Record<string, readonly [write: Promise<unknown>, value: string | RegExp]>> = {
      counter: [db.counter('counter').increment(1234), '1,234'],
      gauge: [db.gauge('gauge').set(42), '42'],
      register: [db.register('register').set({ dark: true }), '{"dark":true}'],
      set: [db.set('set').add('alpha'), 'alpha'],
      log: [db.log('log').append('<b>started</b>'), '<b>started</b>'],
      window: [db.window('window').add(17, { at: Date.now() - 5 * 3_600_000 }), '17 in all buckets'],
      flag: [db.flag('flag').enable(), 'on'],
      map: [db.map('map').set('a', 1), '{"a":1}'],
      sorted: [db.sorted('sorted').increment('ann', 3), 'ann 3'],
      bounded: [db.bounded('bounded', { max: 9 }).decrement(), /^-1; here .* more$/],
      presence: [db.presence('presence').join('ann'), '1: ann'],
      doc: [db.doc('doc').apply(written('hello')), '{"body":"hello"}'],
      unique: [db.unique('unique').add('x'), 'about 1 distinct elements'],
      quantiles: [db.quantiles('quantiles').add(0), 'median 0, 99 % below 0'],
      top: [db.top('top').add('x', 2), 'x: 2'],
    };
    await Promise.all(Object.values(shown).map(([write]) => write));
    const page = await chromium.context.newPage();
    await page.goto(`${node.urls[0]}/#/data`);
    const value = (key: string): Promise<string | null> => page.locator(`[data-key=${key}] td`).nth(2).textContent();
    for (const [type, [, expected]] of Object.entries(shown)) {
      await expect.poll(() => value(type), { message: type }).toMatch(expected);
      expect(await page.locator(`[data-key=${type}] td`).nth(1).textContent()).toBe(type);
    }
    for (const type of Object.keys(shown)) {
      await page.locator(`[data-key=${type}] a`).click();
      await page.locator('[data-view=key] .tag', { hasText: type }).waitFor();
      expect(await page.getByText('Delete key').count()).toBe(['gauge', 'presence'].includes(type) ? 0 : 1);
      await page.goBack();
    }
    await db.counter('counter').increment();
    await expect.poll(() => value('counter')).toBe('1,235');
    await page.locator('input').fill('t');
    await expect.poll(() => page.locator('[data-list=keys] tbody tr').count()).toBe(1);
    await expect.poll(() => page.locator('h1').textContent()).toBe('north');
  });

  it('lists members that are not dialled any more', async () => {
    const url = node.urls[0] as string;
    const other = await running(
      [
        'start',
        '--listen',
        '127.0.0.1:0',
        '--region',
        'south',
        '--node',
        'south-1',
        '--join',
        url.replace('http', 'ws'),
      ],
      1,
    );
    const page = await chromium.context.newPage();
    await page.goto(`${url}/#/cluster`);
    await page.locator('[data-peer=south-1] .live').waitFor();
    expect(await page.locator('[data-list=others]').textContent()).toBe('');
    await fetch(`${other.urls[0]}/v1/admin/leave`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"force":false}',
    });
    await expect.poll(() => page.locator('[data-list=others]').textContent()).toMatch(/^south-1 in south: closed/);
    await other.stop();
  });

  it('says that the cluster is not healthy, and links each problem to its remedy', async () => {
    const join = (node.urls[0] as string).replace('http', 'ws');
    const west = ['--region', 'west', '--node', 'west-1'];
    const other = await running(['start', '--listen', '127.0.0.1:0', ...west, '--join', join], 1);
    const page = await chromium.context.newPage();
    await page.goto(`${node.urls[0]}/#/cluster`);
    await page.locator('[data-peer=west-1] .live').waitFor();
    await expect
      .poll(() => page.locator('[role=status] p').textContent())
      .toMatch(/^The cluster is healthy: both nodes/);
    await page.getByRole('link', { name: 'Overview' }).click();
    // All regions are on one page, with a chart each for lag, memory and traffic.
    await page.locator('[data-list=history] tbody tr').first().waitFor();
    await expect.poll(() => page.locator('[data-chart] canvas').count()).toBe(3);
    other.child.kill('SIGKILL');
    await page.locator('[data-problem^="peer west-1 in west is down: connect ECONNREFUSED"] a').click();
    await page.waitForURL('**/docs/operate/runbook.html#a-region-is-down');
    expect(await page.locator(':target').textContent()).toBe('A region is down');
    await page.locator('nav a').first().click();
    await page.locator('[data-node=west-1]').waitFor();
  });
});

it('refuses what a page of another site embeds, and serves links from there', async () => {
  const url = `${node.urls[0]}/v1/keys`;
  const site = createServer((_, response) =>
    response.setHeader('content-type', 'text/html').end(`<img src="${url}"><a href="${url}">link</a>`),
  );
  await once(site.listen(0, '127.0.0.1'), 'listening');
  let log = '';
  node.child.stderr?.on('data', (text: string) => (log += text));
  const page = await chromium.context.newPage();
  // For browsers, this name of the machine is another site than its address.
  await page.goto(`http://localhost:${(site.address() as AddressInfo).port}`);
  await expect.poll(() => log).toContain('ORIGIN_REFUSED');
  await page.getByText('link').click();
  await page.getByText('"counter"').waitFor();
  site.close();
});

it('links only to this machine, whatever the server in the register of the demo names', async () => {
  const urls = { near: 'http://127.0.0.1:7401', far: 'https://example.com', script: 'javascript:alert(1)' };
  const regions = Object.entries(urls).map(([region, url]) => ({ region, url, running: true }));
  const links = [{ name: 'near-far', ends: ['near', 'far'], cut: false, roundTripMs: 1 }];
  const server = createServer((_, response) =>
    response.setHeader('access-control-allow-origin', '*').end(JSON.stringify({ regions, links })),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await db.register(CONTROL_KEY).set({ port: (server.address() as AddressInfo).port });
  const page = await chromium.context.newPage();
  await page.goto(node.urls[0] as string);
  await page.locator('tr[data-region=script]').waitFor();
  expect(await page.locator('tr[data-region] a[target]').allTextContents()).toEqual(['near']);
  await db.register(CONTROL_KEY).delete();
  await page.close();
  server.close();
});
