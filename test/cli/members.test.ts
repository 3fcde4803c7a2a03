import { expect, it, vi } from 'vitest';
import { leave } from '../../src/cli/members.js';
import { DelayedLink } from '../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../node/nodes.js';

it('leave does not take a node that falls silent for one that has left', async () => {
  const [toPeer, toNode] = [new DelayedLink({ oneWayMs: 0 }), new DelayedLink({ oneWayMs: 0 })];
  for (const link of [toPeer, toNode]) atTheEnd(() => link.close());
  const through = async (link: DelayedLink, url: string): Promise<string> =>
    `127.0.0.1:${await link.portTo(Number(new URL(url).port))}`;
  // The nodes know no address of each other, except that of the link.
  const peer = await aNode({ advertise: ['127.0.0.1:1'] });
  const node = await aNode({ node: 'eu-1', advertise: ['127.0.0.1:2'], join: [await through(toPeer, urlOf(peer))] });
  toPeer.cut();
  node.store.increment('calls');
  const outcome = leave({ at: await through(toNode, urlOf(node)), yes: true }).catch((error: unknown) => error);
  await vi.waitFor(() => expect(node.status().stopping).toBeDefined());
  await toNode.close();
  expect(await outcome).toMatchObject({
    code: 'CONNECT_FAILED',
    message: expect.stringContaining('it is unknown whether eu-1 has left') as string,
  });
  toPeer.heal();
});
