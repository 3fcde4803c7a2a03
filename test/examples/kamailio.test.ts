/** Real Kamailio and SIPp with the configuration of examples/kamailio. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { beforeEach, expect, it, vi } from 'vitest';
// @ts-expect-error The example is JavaScript.
import { startSwitch } from '../../examples/kamailio/telephony.mjs';
import { Cluster } from '../processes/cluster.js';
import { freePort } from '../processes/free-port.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';

// The programs complain about each restart and cut, so their errors are printed only for a test that fails.
const errors: string[] = [];
const log = (line: string) => void errors.push(line);
beforeEach(({ onTestFailed }) => {
  errors.length = 0;
  onTestFailed(() => console.error(errors.slice(-40).join('\n')));
});

it("a subscriber has SIPp's figures through a restart and a cut, and a killed switch's calls end", async () => {
  const died = vi.fn();
  const cluster = await Cluster.start({ name: `sip-${process.pid}`, regions: ['us', 'eu'], oneWayMs: () => 5, died });
  atTheEnd(() => cluster.stop());
  const [us, eu] = [cluster.region('us'), cluster.region('eu')];
  const db = await aClient(eu.clientUrl);
  const board: Record<string, number> = {};
  for (const key of ['switches', 'agents', 'queue', 'calls/acme', 'calls/globex'])
    db.presence(key).subscribeCount((count) => (board[key] = count));
  db.counter('balance/acme').subscribe((cents) => (board.balance = cents));
  // Unlike "today", the last hours include a midnight.
  db.window('revenue', { scale: 0 }).subscribe(
    ({ sums }) => (board.cents = sums.reduce((a, b) => a + b)),
    7_200_000,
    3_600_000,
  );
  const shows = async (figures: object) => await expect.poll(() => board).toMatchObject(figures);
  const switches = [
    await startSwitch({ id: 1, region: 'us', near: us.port, far: eu.port, leaseMs: 10_000, log }),
    await startSwitch({ id: 2, region: 'eu', near: eu.port, far: us.port, leaseMs: 10_000, log }),
  ];
  atTheEnd(() => switches.forEach((one) => one.kill()));
  const call = (calls: number) =>
    Promise.all(switches.map((one) => one.call({ account: 'acme', calls, perSecond: 10, talkMs: 1500 })));
  await shows({ switches: 2 });
  expect(await Promise.all(switches.map((one) => one.register(5)))).toEqual([5, 5]);
  void switches[0].call({ account: 'globex', calls: 3, perSecond: 10, talkMs: 600_000 });
  await shows({ agents: 10, 'calls/globex': 3 });

  const duringRestart = call(50);
  await expect.poll(() => board['calls/acme']).toBeGreaterThan(10);
  await us.stop();
  await us.start();
  expect(await duringRestart).toEqual([50, 50]);
  await shows({ agents: 10, queue: 0, 'calls/acme': 0, 'calls/globex': 3, cents: 700, balance: -700 });

  cluster.mesh.link('us-eu').cut();
  expect(await call(20)).toEqual([20, 20]);
  await shows({ switches: 1, agents: 5, 'calls/globex': 0, cents: 840 });
  cluster.mesh.link('us-eu').heal();
  await shows({ agents: 10, queue: 0, 'calls/acme': 0, 'calls/globex': 3, cents: 980, balance: -980 });

  switches[0].kill();
  await shows({ switches: 1, agents: 5, 'calls/globex': 0, cents: 980 });
  expect(died).not.toHaveBeenCalled();
}, 240_000);

it('calls that end while no node runs leave afterwards, and those that go on outlast their lease', async () => {
  const options = { node: 'us-1', data: await aFolder() };
  const node = await aNode(options);
  const port = Number(new URL(urlOf(node)).port);
  const pbx = await startSwitch({ id: 1, region: 'us', near: port, far: port, leaseMs: 3000, log });
  atTheEnd(() => pbx.kill());
  const counts = ({ store }) => ['calls/acme', 'calls/globex'].map((key) => store.presence(key).count());
  await expect.poll(() => node.store.presence('switches').count()).toBe(1);
  await pbx.register(5);
  void pbx.call({ account: 'globex', calls: 2, perSecond: 10, talkMs: 600_000 });
  const ending = pbx.call({ account: 'acme', calls: 3, perSecond: 10, talkMs: 6000 });
  await expect.poll(() => counts(node)).toEqual([3, 2]);
  await node.close();
  await ending;
  const again = await aNode({ ...options, listen: `127.0.0.1:${port}` });
  await expect.poll(() => counts(again)).toEqual([0, 2]);
});

it('a switch that starts while its far node is down writes at the near one', async () => {
  const node = await aNode();
  const near = Number(new URL(urlOf(node)).port);
  const pbx = await startSwitch({ id: 1, region: 'us', near, far: await freePort(new Set()), log });
  atTheEnd(() => pbx.kill());
  await expect.poll(() => node.store.presence('switches').count()).toBe(1);
});

it('a switch counts although it has missed the reply that its lease is new', async () => {
  const node = await aNode();
  const port = Number(new URL(urlOf(node)).port);
  let isLost = false;
  const proxy = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    for (const socket of [client, server]) socket.on('error', () => {});
    client.pipe(server);
    server.on('data', (reply) => {
      if (isLost || node.store.leases('').length === 0) return void client.write(reply);
      isLost = true;
      client.end();
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  atTheEnd(() => void proxy.close());
  const pbx = await startSwitch({ id: 1, region: 'us', near: proxy.address().port, far: port, log });
  atTheEnd(() => pbx.kill());
  await expect.poll(() => node.store.presence('switches').count()).toBe(1);
  expect(isLost).toBe(true);
});
