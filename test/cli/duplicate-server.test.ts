/** A deployment starts the replacement of a node before it stops the old process. */
import { expect, it, vi } from 'vitest';
import { aNode, urlOf } from '../node/nodes.js';
import { testFolder } from '../objects/an-object-store.js';
import { run } from './run.js';

it('a server whose name is taken ends, and its refusal leaves the status once a successor has joined', async () => {
  const us = await aNode({ region: 'us' });
  const options = { region: 'eu', node: 'eu-1', join: [urlOf(us)] };
  const old = await aNode(options);
  const { code, out, err } = await run(
    `start --data none --listen 127.0.0.1:0 --region eu --node eu-1 --join ${urlOf(us)}`.split(' '),
  );
  expect([code, out + err]).toEqual([1, expect.stringMatching(/another process runs as eu-1.*This process ends/)]);
  expect(us.status().problems.join()).toContain('DUPLICATE_NODE');

  await old.close();
  await aNode(options);
  await vi.waitFor(() => expect(us.status().peers).toMatchObject([{ state: 'live' }]));
  expect(us.status().problems.join()).not.toContain('DUPLICATE_NODE');
});

it('a misnamed server does not get the name while its owner restarts', async () => {
  const us = await aNode({ region: 'us' });
  const options = { region: 'eu', node: 'eu-1', join: [urlOf(us)], data: await testFolder() };
  const owner = await aNode(options);
  const misnamed = `start --data none --listen 127.0.0.1:0 --region eu --node eu-1 --join ${urlOf(us)}`.split(' ');
  expect((await run(misnamed)).code).toBe(1);

  await owner.close();
  const again = aNode({ region: 'eu', node: 'eu-1', join: [urlOf(us)] });
  await expect(again).rejects.toMatchObject({
    code: 'DUPLICATE_NODE',
    message: expect.stringContaining('left to return'),
  });
  expect((await aNode(options)).isReady).toBe(true);
});
