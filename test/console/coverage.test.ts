/** The verdict of a node on what its figures may lack. */
import { expect, it } from 'vitest';
import { aServerWith } from '../cli/run.js';
import { aClosedNode } from '../node/access/credentials.js';
import { aNode, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';

const COMPLETE = { missing: [], unserved: 0, isStarting: false };
const coverageAt = (node) => async () => (await (await fetch(`${urlOf(node)}/console/cluster`)).json()).coverage;

it('a node of the own region is missed while it hangs, but not after an orderly stop', async () => {
  const node = await aNode({ region: 'us' });
  const { child } = await aServerWith({}, '--region', 'us', '--node', 'us-2', '--join', urlOf(node));
  await expect.poll(() => node.status().members.map(({ state }) => state)).toEqual(['alive', 'alive']);
  await expect.poll(coverageAt(node)).toEqual(COMPLETE);
  child.kill('SIGSTOP');
  await expect.poll(coverageAt(node)).toEqual({ ...COMPLETE, missing: ['us-2'] });
  child.kill('SIGCONT');
  await expect.poll(coverageAt(node)).toEqual(COMPLETE);
  child.kill('SIGTERM');
  await expect.poll(() => node.status().peers.filter(({ state }) => state !== 'down')).toEqual([]);
  expect(await coverageAt(node)()).toEqual(COMPLETE);
});

it('a member without a link counts once a peer has relayed its progress', async () => {
  const hub = await aNode({ region: 'ap' });
  const join = [urlOf(hub)];
  const node = await aNode({ region: 'us', join, advertise: [] });
  await aNode({ region: 'eu', join, listen: undefined });
  await expect
    .poll(() =>
      node
        .status()
        .peers.map(({ state }) => state)
        .toSorted(),
    )
    .toEqual(['live', 'remote']);
  expect(await coverageAt(node)()).toEqual({ ...COMPLETE, missing: ['eu'] });
  await expect.poll(coverageAt(node)).toEqual(COMPLETE);
});

it('a node without data that cannot reach its cluster does not know what it lacks', async () => {
  const listen = `127.0.0.1:${await freePort(new Set())}`;
  const node = await aNode({ region: 'us', join: [listen] });
  expect(await coverageAt(node)()).toEqual({ ...COMPLETE, isStarting: true });
  await aNode({ region: 'eu', listen });
  await expect.poll(coverageAt(node)).toEqual(COMPLETE);
});

it('a node has reached its cluster for good, also if its seed has dialled it and then left', async () => {
  const listen = `127.0.0.1:${await freePort(new Set())}`;
  // Of two links, the one that the lower name has dialled stays.
  const node = await aNode({ region: 'us', node: 'us-1', join: [listen] });
  const seed = await aNode({ region: 'eu', node: 'eu-1', listen, join: [urlOf(node)] });
  await expect.poll(() => node.status().seeds[0].code).toBe('DUPLICATE_LINK');
  await seed.leave();
  await expect.poll(() => node.status().seeds[0].code).not.toBe('DUPLICATE_LINK');
  expect(await coverageAt(node)()).toEqual({ ...COMPLETE, missing: ['eu'] });
});

it('only an allowed page may ask another member, and only with a token', async () => {
  const url = urlOf(await aClosedNode({ allowOrigins: ['https://wall.example'] }));
  const ask = async (method, path, origin) => {
    const { status, headers } = await fetch(`${url}/console/${path}`, { method, headers: { origin } });
    return [status, headers.get('access-control-allow-origin')];
  };
  expect(await ask('OPTIONS', 'cluster', 'https://wall.example')).toEqual([204, 'https://wall.example']);
  expect(await ask('GET', 'cluster', 'https://wall.example')).toEqual([401, 'https://wall.example']);
  expect(await ask('OPTIONS', 'cluster', 'https://other.example')).toEqual([401, null]);
  expect(await ask('OPTIONS', 'permissions', 'https://wall.example')).toEqual([401, null]);
});
