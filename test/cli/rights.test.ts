import { once } from 'node:events';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { createNode, type NodeStatus } from '../../src/node/index.js';
import { aClient, aFolder, atTheEnd, urlOf } from '../node/nodes.js';
import { aServerWith, run } from './run.js';

const KEYS = ['account/a', 'account/b', 'account/c', 'stock'];

it.each(['1', '2'])(
  'with %s partitions, a kill freezes only rights without a proof, and a command recovers them',
  async (partitions) => {
    const data = await aFolder();
    const start = () => aServerWith({}, '--node', 'us', '--data', data, '--partitions', partitions);
    let server = await start();
    await fetch(`${server.url}/v1/admin/bootstrap`, { method: 'POST' });
    for (const keepsProof of [true, false]) {
      const db = await aClient(server.url, { durable: 'disk' });
      for (const key of KEYS) {
        const account = db.bounded(key, { min: 0 });
        if (keepsProof) await account.increment(1002);
        await expect.poll(() => account.available()).toBe(await account.value());
        await account.decrement(1);
      }
      await db.close();
      server.child.kill('SIGKILL');
      await once(server.child, 'exit');
      for (const file of keepsProof ? [] : await readdir(data, { recursive: true }))
        if (file.endsWith('.spending')) await rm(join(data, file));
      server = await start();
    }
    const problems = async () => ((await (await fetch(`${server.url}/status`)).json()) as NodeStatus).problems;
    const rights = async (...flags: string[]) => (await run(['rights', ...flags, '--at', server.url])).out;
    await expect
      .poll(problems)
      .toEqual([expect.stringMatching(/1000 rights of 4 bounded counters .*merganser rights --recover/)]);
    expect(await rights('--prefix', 'account/', '--recover', '--yes')).toContain('recovered the rights of 3 counters');
    expect(await rights()).toMatch(/"stock" +1000 +250 +0\nthe rights of 1 counter are frozen/);
    await expect.poll(problems).toEqual([expect.stringContaining('250 rights of 1 bounded counter ')]);
    await (await aClient(server.url)).bounded('account/a').decrement(1000);
  },
);

it('init and status say when bootstrap is still needed', async () => {
  expect((await run(['init', '--region', 'us'], {}, await aFolder())).out).toContain('merganser bootstrap');
  const node = await createNode({ listen: '127.0.0.1:0' });
  atTheEnd(() => node.close());
  const status = () => run(['status', '--at', urlOf(node)]);
  expect(await status()).toMatchObject({ code: 0, out: expect.stringContaining('merganser bootstrap') });
  node.bootstrap();
  expect((await status()).out).not.toContain('bootstrap');
});
