import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { browser, COMMAND, running, type Running } from './running.js';

let folder: string;
let node: Running;
let chromium: Awaited<ReturnType<typeof browser>>;

function merganser(...argv: readonly string[]): string {
  const at = ['--at', node.urls[0] as string, '--secret-file', join(folder, 'secret')];
  return execFileSync(process.execPath, [COMMAND, ...argv, ...at], { encoding: 'utf8' }).trim();
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'merganser-tokens-'));
  writeFileSync(join(folder, 'secret'), execFileSync(process.execPath, [COMMAND, 'secret']), { mode: 0o600 });
  writeFileSync(
    join(folder, 'keys'),
    '{"key":"cart/1","type":"counter","value":3}\n{"key":"price/1","type":"counter","value":9}\n',
  );
  chromium = await browser();
  node = await running(
    ['start', '--listen', '127.0.0.1:0', '--region', 'us', '--secret-file', join(folder, 'secret')],
    1,
  );
  merganser('import', join(folder, 'keys'));
});

afterAll(async () => {
  await chromium?.stop();
  await node?.stop();
  rmSync(folder, { recursive: true, force: true });
});

it('shows what the access token permits: keys that it may read, or everything', async () => {
  const reader = merganser('token', 'create', 'reader', '--allow', 'read:cart/*').split('\n').at(-1) as string;
  const admin = merganser('token', 'create', 'console', '--allow', 'admin').split('\n').at(-1) as string;
  const page = await chromium.context.newPage();
  await page.goto(node.urls[0] as string);
  const enter = async (token: string): Promise<void> => {
    await page.locator('input[type=password]').fill(token);
    await page.getByText('Open', { exact: true }).click();
  };
  await enter('wrong');
  await page.getByText('The node does not accept this token.').waitFor();
  await enter(reader);
  await page.locator('[data-key="cart/1"]').waitFor();
  expect(await page.locator('[data-key]').count()).toBe(1);
  expect(await page.getByText(/New key|Cluster/).count()).toBe(0);
  await page.locator('[data-key="cart/1"] a').click();
  await page.getByText('never expires').waitFor();
  expect(await page.locator('[data-view=key] button').count()).toBe(0);
  await page.getByRole('link', { name: 'Data' }).click();
  await page.getByText('Use another token').click();
  const monitor = merganser('token', 'create', 'monitor', '--allow', 'monitor').split('\n').at(-1) as string;
  await enter(monitor);
  await page.locator('[role=status][data-mood=good]').waitFor();
  await page.getByText('the permission read:*').waitFor();
  expect(await page.locator('[data-key]').count()).toBe(0);
  await page.evaluate(() => sessionStorage.clear());
  await page.reload();
  await enter(admin);
  await page.locator('[data-key="price/1"]').waitFor();
  await page.locator('[role=status][data-mood=good]').waitFor();
});
