import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.js';
import { browser, PATIENT, running } from './running.js';

it('deletes all keys with a prefix, once it has shown their number and the prefix was typed', async () => {
  const chromium = await browser();
  onTestFinished(() => chromium.stop());
  const node = await running(['start', '--listen', '127.0.0.1:0'], 1);
  onTestFinished(() => void node.child.kill('SIGKILL'));
  const db = await connect(node.urls[0] as string, PATIENT);
  onTestFinished(() => db.close());
  await Promise.all(['t/acme/a', 't/acme/b', 't/acme2/a'].map((key) => db.counter(key).increment()));
  const page = await chromium.context.newPage();
  await page.goto(`${node.urls[0]}/#/data?prefix=t/acme/`);
  await page.getByRole('button', { name: 'Delete all' }).click();
  const dialog = page.getByRole('dialog', { name: 'Delete 2 keys' });
  const confirm = () => dialog.getByRole('button', { name: 'Delete', exact: true }).click();
  await confirm();
  await dialog.getByText('nothing was deleted').waitFor();
  await dialog.getByLabel('Type the prefix to confirm').fill('t/acme/');
  await confirm();
  await dialog.waitFor({ state: 'detached' });
  expect(await db.keys()).toEqual(['t/acme2/a']);
});
