/** The cluster chooses its voters and its decider, and replaces them. */
import { expect, it, vi } from 'vitest';
import { Requester } from '../../../src/node/decisions/requester.js';
import { engineOf } from '../../../src/store/engine.js';
import { chooseVoters } from '../../../src/sync/decisions/voters.js';
import { run } from '../../cli/run.js';
import { Wire } from '../../client/wire.js';
import { freePort } from '../../processes/free-port.js';
import { aClient, aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';
import { claim, outcomeOf, regions } from './cluster.js';

const ALL = ['ap', 'eu', 'us'] as const;

it.each([
  [['eu-1'], ['eu-1']],
  [['us-1', 'eu-1'], ['us-1']],
  [
    ['eu-2', 'eu-1', 'us-1'],
    ['eu-1', 'eu-2', 'us-1'],
  ],
  [
    ['eu-2', 'eu-1', 'us-1', 'ap-1'],
    ['ap-1', 'eu-1', 'us-1'],
  ],
])('the servers %j, oldest first, have the voters %j', (names, voters) => {
  expect(chooseVoters(names.map((node, incarnation) => ({ node, incarnation, region: node.slice(0, 2) })))).toEqual(
    voters,
  );
});

it('a cluster writes nothing for decisions before the first one, and between them', async () => {
  const cluster = await regions(ALL);
  const records = () => engineOf(cluster.node('us').store).reservedNames('decisions/');
  await cluster.client('eu').register('plain').set(1);
  await cluster.converged();
  expect(records()).toEqual([]);
  await claim(cluster.client('eu'), 'a');
  const board = () =>
    engineOf(cluster.node('us').store).reservedRegister<{ entries: unknown[] }>('decisions/board').get();
  await expect.poll(() => board()?.entries).toEqual([]);
  await cluster.converged();
  const before = board();
  await cluster.client('eu').register('plain').set(2);
  await cluster.converged();
  expect(board()).toEqual(before);
  expect(cluster.node('us').status().decisions).toEqual({ voters: ALL, decider: 'eu' });
});

it('an idle decider answers a request although its status is read just as that arrives', async () => {
  const cluster = await regions(ALL);
  await claim(cluster.client('eu'), 'a');
  const decider = cluster.node('eu');
  const { decisions, engine } = decider.parts;
  await expect.poll(() => decisions.isBusy).toBe(false);
  await cluster.converged();
  engine.watchReservedNames('dec', () => void decider.status());
  expect(await outcomeOf(claim(cluster.client('us'), 'b'))).toBe('done');
  expect(decider.status().decisions?.decider).toBe('eu');
});

it('the majority goes on without its decider, which then votes again', async () => {
  const cluster = await regions(ALL);
  await claim(cluster.client('eu'), 'a');
  await cluster.converged();
  await cluster.kill('eu');
  expect([
    await outcomeOf(claim(cluster.client('us'), 'a')),
    await outcomeOf(claim(cluster.client('us'), 'b')),
  ]).toEqual(['VERSION_CHANGED', 'done']);
  await cluster.restart('eu');
  await claim(cluster.client('eu'), 'c');
  await cluster.converged();
  await cluster.kill('us');
  await claim(cluster.client('ap'), 'd');
});

/** Runs `cut` when the origin `ap` has learnt of its grant, so that no other node gets its write. */
function cutAtGrant(cut: () => void) {
  const step = Object.getOwnPropertyDescriptor(Requester.prototype, 'step')?.value;
  const spy = vi.spyOn(Requester.prototype, 'step').mockImplementation(function (
    this: Requester<unknown>,
    chosen,
    ...rest
  ) {
    // The origin may still see the grant of an earlier write of another node.
    if (this.isBusy && chosen.some(({ id, state }) => id.startsWith('ap') && state === 'granted')) {
      spy.mockRestore();
      cut();
    }
    step.call(this, chosen, ...rest);
  });
  atTheEnd(() => spy.mockRestore());
}

it.each(['overwritten', 'deleted'])(
  'a write whose node is lost is taken over, counts once, and stays %s',
  async (fate) => {
    const cluster = await regions(ALL);
    const [ap, eu] = [cluster.client('ap'), cluster.client('eu')];
    await claim(eu, 'first');
    cutAtGrant(() => cluster.cut('ap'));
    await ap.transaction((tx) => void [tx.register('a').set('ap'), tx.counter('n').increment()], { if: { a: '0' } });
    expect(await outcomeOf(claim(eu, 'a'))).toBe('VERSION_CHANGED');
    expect([await eu.register('a').get(), await eu.counter('n').value()]).toEqual(['ap', 1]);
    await eu.transaction((tx) => (fate === 'deleted' ? tx.delete('a') : tx.register('a').set('eu')), {
      if: { a: await eu.version('a') },
    });
    cluster.heal();
    await cluster.converged();
    await expect.poll(() => ap.register('a').get()).toBe(fate === 'deleted' ? undefined : 'eu');
    expect(await ap.counter('n').value()).toBe(1);
  },
);

it('a write is taken over although its node has restarted without it', async () => {
  const cluster = await regions(ALL);
  await claim(cluster.client('eu'), 'first');
  cutAtGrant(() => cluster.cut('ap'));
  await claim(cluster.client('ap'), 'a', 'ap');
  await cluster.kill('ap');
  cluster.heal();
  await cluster.restart('ap');
  expect(await outcomeOf(claim(cluster.client('eu'), 'a'))).toBe('VERSION_CHANGED');
  expect(await cluster.client('eu').register('a').get()).toBe('ap');
});

it('a take whose node is lost keeps its counter from other takes until that node returns', async () => {
  const cluster = await regions(ALL);
  const [ap, eu] = [cluster.client('ap').counter('due'), cluster.client('eu').counter('due')];
  await eu.increment(5);
  await claim(cluster.client('eu'), 'first');
  cutAtGrant(() => cluster.cut('ap'));
  await expect(ap.take()).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', mayBeDone: true, result: 5 });
  await eu.increment(2);
  await expect(eu.take()).rejects.toMatchObject({
    code: 'NO_DECIDER',
    message: expect.stringContaining('only ap can finish'),
  });
  cluster.heal();
  await cluster.converged();
  expect(await eu.take()).toBe(2);
});

it('a retry with its id learns an unknown outcome', async () => {
  const cluster = await regions(ALL, { oneWayMs: 50 });
  await claim(cluster.client('eu'), 'first');
  const write = outcomeOf(claim(cluster.client('ap'), 'a', 'ap', { id: 7 }));
  await vi.waitUntil(() => engineOf(cluster.node('eu').store).reservedNames('decisions/request/ap').length > 0, {
    interval: 1,
  });
  cluster.cut('ap');
  expect(await write).toBe('OUTCOME_UNKNOWN?');
  expect(await claim(cluster.client('us'), 'a', 'ap', { id: 7 })).toEqual({ duplicate: true });
});

async function twoServers() {
  const options = await Promise.all(
    ['eu-1', 'eu-2'].map(async (node) => ({
      node,
      region: 'eu',
      data: await aFolder(),
      listen: `127.0.0.1:${await freePort(new Set())}`,
    })),
  );
  const one = await aNode(options[0]);
  const two = await aNode({ ...options[1], join: [urlOf(one)] });
  await two.ready();
  return { one, two, restartOne: () => aNode(options[0]) };
}

it.each([true, false])('of two servers, the one that stops hands over (after a decision: %s)', async (hasDecided) => {
  const { one, two, restartOne } = await twoServers();
  const db = await aClient(urlOf(two));
  await expect.poll(() => two.status().decisions?.voters).toEqual(['eu-1']);
  if (hasDecided) await claim(db, 'a');
  await one.close();
  await claim(db, 'b');
  const again = await restartOne();
  await again.ready();
  expect(await outcomeOf(claim(await aClient(urlOf(again)), 'b'))).toBe('VERSION_CHANGED');
  expect(again.status().decisions).toEqual({ voters: ['eu-2'], decider: 'eu-2' });
});

it('the crash of the one voter needs merganser failover', async () => {
  const cluster = await regions(['eu', 'us']);
  await claim(cluster.client('us'), 'a');
  await cluster.converged();
  const lost = cluster.node('us').status().decisions!.decider as 'eu' | 'us';
  const left = lost === 'eu' ? 'us' : 'eu';
  const failover = () => run(['failover', '--yes', '--at', cluster.url(left)]);
  expect((await failover()).err).toContain('gets its decisions already');
  await cluster.kill(lost);
  await expect(claim(cluster.client(left), 'b')).rejects.toMatchObject({
    code: 'NO_DECIDER',
    message: expect.stringContaining('merganser failover'),
  });
  expect((await failover()).out).toBe(`${left} decides conditions\n`);
  await claim(cluster.client(left), 'b');
});

it('the voters follow joins and departures', async () => {
  const { one, two } = await twoServers();
  const db = await aClient(urlOf(two));
  await claim(db, 'a');
  const three = await aNode({ node: 'eu-3', region: 'eu', listen: '127.0.0.1:0', join: [urlOf(one)] });
  await expect.poll(() => two.status().decisions?.voters).toEqual(['eu-1', 'eu-2', 'eu-3']);
  await one.leave();
  await claim(db, 'b');
  await three.leave();
  await claim(db, 'c');
  expect(two.status().decisions).toMatchObject({ voters: ['eu-2'] });
});

it('a node without data that has not reached its seed does not decide', async () => {
  const node = await aNode({
    listen: '127.0.0.1:0',
    join: [`ws://127.0.0.1:${await freePort(new Set())}`],
    joinMs: 50,
  });
  await node.ready();
  await expect(claim(await aClient(urlOf(node)), 'a')).rejects.toMatchObject({
    code: 'NO_DECIDER',
    message: expect.stringContaining('has not reached its seed'),
  });
});

it('a client that has moved deletes the document that the decider writes for its lost node', async () => {
  const cluster = await regions(ALL);
  const wire = await Wire.to(cluster.url('ap'));
  const spare = await Wire.to(cluster.url('eu'));
  spare.refusing = true;
  const users = (await aClient([wire.url, spare.url])).collection('users', { unique: ['email'] });
  await claim(cluster.client('eu'), 'first');
  await cluster.converged();
  cutAtGrant(() => cluster.cut('ap'));
  await users.set('ann', { email: 'a' });
  [wire.refusing, spare.refusing] = [true, false];
  wire.cut();
  await users.delete('ann');
  expect(await outcomeOf(claim(cluster.client('eu'), 'users:ann', 'free'))).toBe('done');
});

it('a write that waits is not confirmed by a reconnect, although later ones were', async () => {
  const cluster = await regions(ALL, { oneWayMs: 300 });
  const wire = await Wire.to(cluster.url('ap'));
  const db = await aClient(wire.url);
  const waiting = outcomeOf(claim(db, 'a'));
  await db.register('b').set(1);
  await db.register('b').set(2);
  wire.cut();
  expect(await waiting).toBe('OUTCOME_UNKNOWN?');
});

it('the first decision does not wait for a dead server, although its replacement has joined', async () => {
  const { one, two } = await twoServers();
  const three = await aNode({ node: 'eu-3', region: 'eu', join: [urlOf(one)] });
  await expect.poll(() => [one, two].map((node) => node.status().decisions?.voters.length)).toEqual([3, 3]);
  await Promise.all([one.fresh(), two.fresh()]);
  await three.close();
  await aNode({ node: 'eu-4', region: 'eu', join: [urlOf(one), urlOf(two)], joinMs: 50 });
  await claim(await aClient(urlOf(two)), 'a');
});
