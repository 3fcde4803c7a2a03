import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Database } from '../../src/client/index.js';
import type { NodeStatus } from '../../src/node/cluster/status.js';
import { browser, PATIENT, running, type Running } from './running.js';

let nodes: Running[];
let chromium: Awaited<ReturnType<typeof browser>>;
let db: Database;
let page: Page;

beforeAll(async () => {
  chromium = await browser();
  const us = ['start', '--listen', '127.0.0.1:0', '--region', 'us', '--node', 'us-1', '--slow-ms', '0'];
  const first = await running(us, 1);
  nodes = [first];
  const address = (first.urls[0] as string).replace('http', 'ws');
  for (const region of ['eu', 'ap'])
    nodes.push(
      await running(
        ['start', '--listen', '127.0.0.1:0', '--region', region, '--node', `${region}-1`, '--join', address],
        1,
      ),
    );
  db = await connect(address, PATIENT);
  await Promise.all(Array.from({ length: 60 }, (_, i) => db.counter(`calls/${100 + i}`).increment(i)));
  await db.register('settings').set({ dark: true });
  await db.counter('revenue', { scale: 2 }).increment(12.34);
  page = await chromium.context.newPage();
  await page.setViewportSize({ width: 390, height: 844 });
  await page.goto(`${first.urls[0]}/#/data`);
});

afterAll(async () => {
  await db?.close();
  await chromium?.stop();
  for (const { child } of nodes) child.kill('SIGKILL');
});

async function result(): Promise<string | null> {
  return page.locator('[data-result]').textContent();
}

async function stateOf(node: string): Promise<string | undefined> {
  const { members } = (await (await fetch(`${nodes[0]?.urls[0]}/status`)).json()) as NodeStatus;
  return members.find((member) => member.node === node)?.state;
}

describe('the console of an operator, on a phone', () => {
  it('shows keys page by page', async () => {
    await page.locator('[data-key="calls/100"]').waitFor();
    expect(await page.locator('[data-key="calls/150"]').count()).toBe(0);
    await page.locator('[data-page=next]').click();
    await page.locator('[data-key="calls/150"]').waitFor();
    expect(await page.locator('[data-page=next]').isVisible()).toBe(false);
    await page.locator('[data-page=previous]').click();
    await page.locator('[data-key="calls/100"]').waitFor();
  });

  it('changes and deletes a key', async () => {
    await page.locator('input[type=search]').fill('set');
    await page.locator('[data-key=settings] a').click();
    await expect.poll(() => page.locator('pre').textContent()).toBe('{\n  "dark": true\n}');
    await page.getByText('Edit').click();
    await page.locator('textarea').fill('{"dark":false}');
    await page.getByText('Save').click();
    await expect.poll(() => page.locator('pre').textContent()).toBe('{\n  "dark": false\n}');
    expect(await db.register('settings').get()).toEqual({ dark: false });
    await page.getByText('Delete key').click();
    await page.getByRole('dialog', { name: 'Delete settings' }).getByText('Delete', { exact: true }).click();
    await expect.poll(() => db.version('settings')).toBe('0');
    await expect.poll(() => page.locator('dialog').count()).toBe(0);
  });

  it('counts money with the decimal places of the counter', async () => {
    await page.locator('input[type=search]').fill('revenue');
    await page.locator('[data-key=revenue] a').click();
    await expect.poll(() => page.locator('output').textContent()).toBe('12.34');
    await page.getByText('Add', { exact: true }).click();
    await page.getByLabel('Amount').fill('1.5');
    await page.getByText('Save').click();
    await expect.poll(() => page.locator('output').textContent()).toBe('13.84');
  });

  it('changes neither a value that was not touched, nor a key that was deleted meanwhile', async () => {
    await db.register('lock').set('old');
    await page.goto(`${nodes[0]?.urls[0]}/#/data?key=lock`);
    await page.getByRole('button', { name: 'Edit' }).click();
    await db.register('lock').set('new');
    await page.getByText('Save').click();
    await page.getByRole('button', { name: 'Edit' }).click();
    expect(await db.register('lock').get()).toBe('new');
    await db.delete('lock');
    await page.locator('textarea').fill('mine');
    await page.getByText('Save').click();
    await page.getByText('deleted meanwhile').waitFor();
    await page.getByText('Cancel').click();
  });

  it('lists slow commands, without its own reads', async () => {
    await page.getByRole('link', { name: 'Overview' }).click();
    await db.flag('open').enabled();
    await expect.poll(() => page.locator('[data-list=slow]').textContent()).toContain('flag.enabled');
    expect(await (await fetch(`${nodes[0]?.urls[0]}/v1/admin/slowlog`)).text()).not.toMatch(/"(?:value|keys|ttl)"/);
  });

  it('shows the objects of the node once there are any', async () => {
    await fetch(`${nodes[0]?.urls[0]}/v1/blobs`, { method: 'POST', body: 'hello' });
    await page.getByRole('link', { name: 'Objects' }).click();
    const saved = page.waitForEvent('download');
    await page.getByText('Download').click();
    expect(readFileSync(await (await saved).path(), 'utf8')).toBe('hello');
    await expect.poll(() => page.getByText('5 B in memory, 0 B on disk').isVisible()).toBe(true);
  });

  it('compares all data', async () => {
    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.locator('[data-action=verify]').click();
    await expect.poll(result).toMatch(/eu-1 holds the same data/);
  });

  it('lists a lease while it is valid', async () => {
    await db.lease('pbx-7', '1h');
    await page.getByText('pbx-7').waitFor();
    await db.lease('pbx-7', 0);
    await expect.poll(() => page.getByText('pbx-7').count()).toBe(0);
  });

  it('saves a backup', async () => {
    await page.locator('[data-action=backup]').click();
    const saved = page.waitForEvent('download');
    await page.getByRole('dialog').getByText('Save', { exact: true }).click();
    const file = await saved;
    expect(file.suggestedFilename()).toBe('merganser.backup');
    expect(readFileSync(await file.path()).length).toBeGreaterThan(100);
  });

  it('shows for how long a peer that is down has been silent', async () => {
    nodes[2]?.child.kill('SIGKILL');
    const state = page.locator('[data-peer=ap-1] [data-cell=state]');
    await expect.poll(() => state.textContent()).toMatch(/^downsilent for [1-9][\d.]*\ss$/);
    expect(await page.locator('[data-peer=eu-1] [data-cell=state]').textContent()).not.toContain('silent');
  });

  it('evicts a member that is down, but only after a confirmation', async () => {
    const evict = page.locator('[data-action="evict ap-1"]');
    await evict.click();
    const dialog = page.getByRole('dialog');
    expect(await dialog.textContent()).toContain('Writes that no other node has are missing');
    await dialog.getByText('Cancel').click();
    expect(await stateOf('ap-1')).toBe('down');
    await evict.click();
    await dialog.getByText('Evict', { exact: true }).click();
    await expect.poll(result).toMatch(/^ap-1 is evicted/);
    expect(await stateOf('ap-1')).toBe('evicted');
    await page.locator('[role=status][data-mood=good]').waitFor();
  });

  it('drains the node that it shows', async () => {
    await page.locator('[data-action=drain]').click();
    const sent = page.waitForRequest(/drain$/);
    await page.getByRole('dialog').getByText('Drain', { exact: true }).click();
    const { incarnation } = (await (await fetch(`${nodes[0]?.urls[0]}/status`)).json()) as NodeStatus;
    expect((await sent).postDataJSON()).toEqual({ recipient: { node: 'us-1', incarnation } });
    await expect.poll(result).toMatch(/^us-1 is drained/);
    await expect.poll(() => page.locator('.health p').textContent()).toMatch(/^This node is drained/);
  });
});
