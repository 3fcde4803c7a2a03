/** A deployment starts the replacement of a node before it stops the old process. */
import { expect, it, vi } from 'vitest';
import { aNode, urlOf } from '../node/nodes.js';
import { run } from './run.js';

it('a server whose name is taken ends, and its refusal leaves the status once a successor has joined', async () => {
  const us = await aNode({ region: 'us' });
  const options = { region: 'eu', node: 'eu-1', join: [urlOf(us)] };
  const old = await aNode(options);
  const { code, out, err } = await run(
    `start --listen 127.0.0.1:0 --region eu --node eu-1 --join ${urlOf(us)}`.split(' '),
  );
  expect([code, out + err]).toEqual([1, expect.stringMatching(/another process runs as eu-1.*This process ends/)]);
  expect(us.status().problems.join()).toContain('DUPLICATE_NODE');

  await old.close();
  await aNode(options);
  await vi.waitFor(() => expect(us.status().peers).toMatchObject([{ state: 'live' }]));
  expect(us.status().problems.join()).not.toContain('DUPLICATE_NODE');
});
