import { expect, it, vi } from 'vitest';
import { DelayedLink, type MerganserNode } from '../../../../src/node/index.js';
import { newSecret } from '../../../../src/node/access/secret.js';
import { type NodeLog, silentLog } from '../../../../src/node/runtime/log.js';
import { REPORT_DIAL_FAILURE_AFTER_MS } from '../../../../src/node/cluster/status.js';
import { run } from '../../../cli/run.js';
import { aClosedNode } from '../../access/credentials.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';

/** Nothing listens here. */
const NOWHERE = 'ws://127.0.0.1:9/peer';
const REASON = `connect ECONNREFUSED 127.0.0.1:9 (${NOWHERE})`;

function states(node: MerganserNode): Record<string, string> {
  return Object.fromEntries(node.status().peers.map((peer) => [peer.node, peer.state]));
}

it('a node without seeds reports why it has no link to a peer that others reach', async () => {
  const link = new DelayedLink({ oneWayMs: 0 });
  atTheEnd(() => link.close());
  // The only way between the two is the link.
  const warn = vi.fn<NodeLog['warn']>();
  const eu = await aNode({ region: 'eu', node: 'eu', advertise: [], log: { ...silentLog, warn } });
  const ap = await aNode({ region: 'ap', node: 'ap', join: [urlOf(eu)] });
  const door = await link.portTo(Number(new URL(urlOf(eu)).port));
  await aNode({ region: 'us', node: 'us', advertise: [NOWHERE], join: [`127.0.0.1:${door}`, urlOf(ap)] });
  await vi.waitFor(() => expect(states(eu)).toEqual({ ap: 'live', us: 'live' }));
  expect(eu.status().problems).toEqual([]);
  link.cut();
  await vi.waitFor(() => expect(eu.status().problems).toEqual([`peer us in us has no link to this node: ${REASON}`]));
  const logged = { url: NOWHERE, trouble: 'connect ECONNREFUSED 127.0.0.1:9' };
  await vi.waitFor(() => expect(warn).toHaveBeenCalledWith(logged, 'cannot connect to another node'));
  const metrics = await (await fetch(`${urlOf(eu)}/metrics`)).text();
  expect(metrics).toContain('merganser_peer_dial_failed{peer="us",region="us",code="CONNECT_FAILED"} 1');
  link.heal();
  await vi.waitFor(() => expect(eu.status().problems).toEqual([]));
});

it('a peer that was never linked is no problem, and the status still has the reason', async () => {
  const eu = await aNode({ region: 'eu', node: 'eu', advertise: [] });
  const ap = await aNode({ region: 'ap', node: 'ap', join: [urlOf(eu)] });
  await aNode({ region: 'us', node: 'us', advertise: [NOWHERE], join: [urlOf(ap)] });
  await vi.waitFor(() =>
    expect(eu.status().peers).toContainEqual(expect.objectContaining({ node: 'us', state: 'remote' })),
  );
  const forMs = (): number => eu.status().peers.find(({ node }) => node === 'us')?.dialFailure?.forMs ?? 0;
  await vi.waitFor(() => expect(forMs()).toBeGreaterThan(REPORT_DIAL_FAILURE_AFTER_MS));
  expect(await run(['status', '--at', urlOf(eu)])).toMatchObject({
    code: 0,
    out: expect.stringContaining(`us is reached through other nodes: ${REASON}\n`) as string,
  });
});

it('a node without seeds reports that a peer has returned with another secret', async () => {
  const eu = await aClosedNode({ region: 'eu', node: 'eu' });
  const us = await aClosedNode({ region: 'us', node: 'us', join: [urlOf(eu)] });
  const { host, port } = new URL(urlOf(us));
  await vi.waitFor(() => expect(states(eu)).toEqual({ us: 'live' }));
  await us.close();
  await aNode({ region: 'us', node: 'us', listen: `127.0.0.1:${port}`, secret: newSecret() });
  const reason = `WRONG_SECRET: the other node does not accept the secret of this one (ws://${host}/peer)`;
  await vi.waitFor(() => expect(eu.status().problems).toContain(`peer us in us is down: ${reason}`));
});

it('a node names the secret if a peer that required TLS has returned without it', async () => {
  const us = await aClosedNode({ node: 'us' });
  const eu = await aClosedNode({ node: 'eu', join: [urlOf(us)] });
  const listen = new URL(urlOf(us)).host;
  await us.close();
  await aNode({ node: 'us', listen });
  await vi.waitFor(() => expect(eu.status().seeds[0]?.trouble).toContain('start it with the secret of the cluster'));
});

it('a node without TLS stops requiring it of a peer only after a link without TLS from that address', async () => {
  const us = await aClosedNode({ node: 'us' });
  const eu = await aClosedNode({ node: 'eu', tls: false, advertise: [], join: [urlOf(us)] });
  const listen = new URL(urlOf(us)).host;
  await us.close();
  const unproven = await aClosedNode({ node: 'us', listen, tls: false });
  await expect(aNode({ secret: newSecret(), join: [urlOf(eu)] })).rejects.toMatchObject({ code: 'WRONG_SECRET' });
  await vi.waitFor(() => expect(eu.status().seeds[0]?.trouble).toContain('restart this node'));
  expect(unproven.members()).toHaveLength(1);
  await unproven.close();
  await aClosedNode({ node: 'us', listen, tls: false, join: [urlOf(eu)] });
  await vi.waitFor(() => expect(eu.status().problems).toEqual([]));
});
