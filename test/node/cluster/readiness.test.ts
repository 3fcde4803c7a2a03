import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { describe, expect, it, vi } from 'vitest';
import { Listener } from '../../../src/node/assembly/listener.js';
import { Readiness, type ReadinessOptions } from '../../../src/node/cluster/readiness.js';
import { describeTransfer } from '../../../src/node/cluster/transfer-progress.js';
import type { SeedStatus } from '../../../src/node/cluster/status.js';
import type { Objects } from '../../../src/objects/objects.js';
import { createNode, DelayedLink, type MerganserNode, type NodeOptions } from 'merganser';
import { newSecret } from '../../../src/node/access/secret.js';
import { administer, ask, SECRET } from '../access/credentials.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../nodes.js';

type Peers = Parameters<typeof describeTransfer>[0];

const JOIN_MS = 1;
const RETURN_MS = 2;

const SEED: SeedStatus = {
  url: 'ws://seed/peer',
  state: 'waiting',
  synced: false,
  failures: 1,
  code: undefined,
  trouble: undefined,
  isSilent: false,
};

/** The state that a joining node observes; tests modify it. */
interface Surroundings {
  seeds: SeedStatus[];
  peers: ReturnType<ReadinessOptions['peers']>;
  members: ReturnType<ReadinessOptions['members']>;
  refusal: ReturnType<ReadinessOptions['refusal']>;
  diallingMember: string | undefined;
  untriedMembers: readonly string[];
  hasOwnData: boolean;
  membersAhead: readonly string[];
  /** Other nodes that still search for data. */
  searching: readonly string[];
  buildsIndexes: boolean;
  memoryShortage: string | undefined;
  hasCaughtUpWith?: (node: string) => boolean;
}

/** Returns a joining node in these surroundings. `pass` advances the time once, by `ms`. */
function joining(
  given: Partial<Surroundings>,
  { begins = true } = {},
): {
  around: Surroundings;
  readiness: Readiness;
  log: ReturnType<typeof vi.fn>;
  /** Called with the missing seeds. */
  ready: ReturnType<typeof vi.fn>;
  pass: (ms: number) => void;
  /** Called with whether the node still searches. */
  search: ReturnType<typeof vi.fn>;
} {
  const around = {
    seeds: [],
    peers: [],
    members: [],
    refusal: undefined,
    diallingMember: undefined,
    untriedMembers: [],
    hasOwnData: false,
    membersAhead: [],
    searching: [],
    buildsIndexes: false,
    memoryShortage: undefined,
    ...given,
  };
  let due: { ms: number; run: () => void }[] = [];
  const [log, ready, search] = [vi.fn(), vi.fn(), vi.fn()];
  const after = (ms: number, run: () => void): (() => void) => {
    const timer = { ms, run };
    due.push(timer);
    return () => void (due = due.filter((other) => other !== timer));
  };
  const readiness = new Readiness({
    timers: { after },
    joinMs: JOIN_MS,
    returnMs: RETURN_MS,
    seeds: () => around.seeds,
    isDivergedSeed: () => false,
    peers: () => around.peers,
    members: () => around.members,
    refusal: () => around.refusal,
    diallingMember: () => around.diallingMember,
    untriedMembers: () => around.untriedMembers,
    hasCaughtUpWith: (node) => around.hasCaughtUpWith?.(node) ?? true,
    hasOwnData: () => around.hasOwnData,
    predatesData: () => true,
    membersAhead: () => around.membersAhead,
    searching: () => around.searching,
    announceSearch: search,
    awaitsActorReuse: () => false,
    buildsIndexes: () => around.buildsIndexes,
    soleMemoryShortage: () => around.memoryShortage,
    transfer: () => undefined,
    log,
    ready,
  });
  if (begins) readiness.begin();
  const pass = (ms: number): void => {
    const now = due.filter((timer) => timer.ms === ms);
    due = due.filter((timer) => timer.ms !== ms);
    for (const { run } of now) run();
  };
  return { around, readiness, log, ready, pass, search };
}

const serving = [{ node: 'us', state: 'alive' }] as const;
const live = [{ node: 'us', state: 'live', arriving: undefined }] as const;
const syncing = [{ node: 'us', state: 'syncing', arriving: undefined }] as const;

describe('a joining node is not ready', () => {
  it('during a transfer from a member, even if the transfer has stopped', () => {
    const { around, readiness, pass } = joining({ peers: syncing, members: serving });
    for (let i = 0; i < 3; i++) pass(JOIN_MS);
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, 'waiting for the data of us']);
    around.peers = live;
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('and asks for the version vector of a member before the transfer has ended', () => {
    const hasCaughtUpWith = vi.fn(() => true);
    const { readiness } = joining({ peers: syncing, members: serving, hasCaughtUpWith });
    expect([readiness.isReady, hasCaughtUpWith.mock.lastCall]).toEqual([false, ['us']]);
  });

  it('and names a wrong secret while the seed delays its next answer', () => {
    const { readiness } = joining({ seeds: [{ ...SEED, code: 'WRONG_SECRET', trouble: 'no', isSilent: true }] });
    expect(readiness.reason).toContain('WRONG_SECRET');
  });

  it('until the indexes of collections are complete', () => {
    const { around, readiness, pass } = joining({ buildsIndexes: true });
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, 'building the indexes of collections']);
    around.buildsIndexes = false;
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it.each([
    [
      { code: 'WRONG_CLUSTER', trouble: 'WRONG_CLUSTER: two names' },
      'WRONG_CLUSTER: ws://seed/peer and this node do not link: two names',
    ],
    [{ code: 'STALE_INCARNATION', failures: 9, trouble: 'STALE_INCARNATION: old' }, 'STALE_INCARNATION: ws:'],
    [{ isSilent: true }, 'accepts connections and has not answered yet'],
    [{ code: 'PEER_SILENT', failures: 9 }, 'dialling ws://seed/peer again'],
    [{ state: 'connected' }, 'waiting for the data of ws://seed/peer'],
    [{ state: 'connected', trouble: 'DUPLICATE_NODE: two' }, 'the attempt before ended with DUPLICATE_NODE: two'],
  ] as const)('while its only seed answers without data: %j', (seed, reason) => {
    const { around, readiness, pass } = joining({ seeds: [{ ...SEED, ...seed }] });
    for (let i = 0; i < 3; i++) pass(JOIN_MS);
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, expect.stringContaining(reason)]);
    around.members = serving;
    around.peers = live;
    pass(JOIN_MS);
    expect(readiness.isReady).toBe(true);
  });

  it('while members that know it from before may still dial it, or were refused', () => {
    const { around, readiness, pass } = joining({ refusal: { code: 'CLOCK_SKEW', message: '40 s' } });
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, 'CLOCK_SKEW: 40 s']);
    around.refusal = undefined;
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('while its only linked member is also joining and knows a member that has the data', () => {
    const peers = [{ node: 'eu', state: 'live', arriving: undefined }] as const;
    const members = [...serving, { node: 'eu', state: 'joining' }] as const;
    const { around, readiness, pass } = joining({ peers, members, seeds: [{ ...SEED, synced: true }] });
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, 'waiting for a link to us, which has the data']);
    around.members = [{ node: 'eu', state: 'alive' }];
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('while it is linked only to a member that joins itself and may still find data', () => {
    const peers = [{ node: 'eu', state: 'live', arriving: undefined }] as const;
    const members = [{ node: 'eu', state: 'joining' }] as const;
    const seeds = [{ ...SEED, synced: true }];
    const { around, readiness, pass, search } = joining({ peers, members, seeds, searching: ['eu'] });
    pass(RETURN_MS);
    for (let i = 0; i < 3; i++) pass(JOIN_MS);
    expect(search.mock.calls).toEqual([[false]]);
    expect([readiness.isReady, readiness.reason]).toEqual([false, expect.stringContaining('eu, which may still find')]);
    around.searching = [];
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('before it has the data that a joining seed finds', async () => {
    const full = await aNode({ region: 'full' });
    full.store.counter('calls').increment(3);
    const slow = new DelayedLink({ oneWayMs: 100 });
    atTheEnd(() => slow.close());
    const door = await slow.portTo(Number(new URL(urlOf(full)).port));
    const joins = await aNode({ region: 'joins', join: [`ws://127.0.0.1:${door}`], eager: true });
    const last = await aNode({ region: 'last', join: [urlOf(joins)] });
    expect(last.store.counter('calls').value()).toBe(3);
  });

  it.each<[string, NodeOptions, NodeOptions]>([
    ['a new secret', {}, { secret: newSecret() }],
    ['another secret', { secret: SECRET }, { secret: newSecret() }],
    ['no secret any more', { secret: SECRET }, {}],
    ['another name of the cluster', {}, { cluster: 'typo' }],
  ])('if it returns empty and without seeds, with %s, unless it is to stay alone', async (_, before, after) => {
    const us = await aNode({ node: 'us', ...before });
    await aNode({ node: 'eu', join: [urlOf(us)], stopMs: 0, ...before });
    const listen = new URL(urlOf(us)).host;
    await us.close();
    const options = { node: 'us', listen, stopMs: 0, ...after };
    const returned = await createNode({ ...options, returnMs: 60_000, eager: true });
    atTheEnd(() => returned.close());
    await vi.waitFor(() => expect(returned.joiningReason).toMatch(/^a node at 127.0.0.1 knows this one from before/));
    await returned.close();
    const alone = await aNode({ ...options, returnMs: 300, join: [] });
    expect(alone.joiningReason).toBeUndefined();
  });

  it('if it returns empty under a wrong name, and has the data once the name is corrected', async () => {
    const eu = await aNode({ node: 'eu' });
    const us = await aNode({ node: 'us', join: [urlOf(eu)] });
    eu.store.increment('calls');
    const options = { listen: new URL(urlOf(us)).host, returnMs: 60_000, eager: true };
    await us.close();
    const typo = await aNode({ ...options, node: 'typo' });
    await vi.waitFor(() => expect(eu.status().problems).toContainEqual(expect.stringContaining('NOT_A_MEMBER')));
    expect(typo.joiningReason).toContain('its earlier --node');
    await typo.close();
    const corrected = await aNode({ ...options, node: 'us' });
    await corrected.ready();
    expect(corrected.store.counter('calls').value()).toBe(1);
  });

  it('while it is empty and its seed reads its data folder', async () => {
    const seed = await Listener.open({ host: '127.0.0.1', port: 0 });
    const node = await aNode({ join: [seed.url], eager: true });
    await vi.waitFor(() => {
      expect(node.status().seeds[0]?.failures).toBeGreaterThan(3);
      expect(node.joiningReason).toMatch(/which is starting$/);
    });
    const failuresBefore = node.status().seeds[0]?.failures as number;
    await seed.close();
    await node.ready();
    // The first attempt after the start can fail, for example because the seed requires TLS from then on.
    expect(node.status().seeds[0]?.failures).toBeGreaterThanOrEqual(failuresBefore + 3);
  });

  it('while it dials a member that its disk names, but not for ever', () => {
    const { readiness, pass } = joining({ untriedMembers: ['us-1'] });
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, expect.stringContaining('dialling us-1')]);
    pass(JOIN_MS);
    expect(readiness.isReady).toBe(true);
  });

  it('while a member dials it without a link', () => {
    const { around, readiness, pass } = joining({ diallingMember: '10.0.0.2' });
    pass(RETURN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, expect.stringContaining('10.0.0.2')]);
    around.peers = live;
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('before all seeds are known', () => {
    const { readiness } = joining({ members: serving, peers: live }, { begins: false });
    readiness.update();
    expect(readiness.isReady).toBe(false);
    readiness.begin();
    expect(readiness.isReady).toBe(true);
  });

  it.each(['waiting', 'connected'] as const)(
    'because of a duplicate connection, unless the other one exists: %s',
    (state) => {
      const seeds = [{ ...SEED, state, code: 'DUPLICATE_LINK' }];
      const { around, readiness, ready } = joining({ seeds, members: serving });
      expect(readiness.isReady).toBe(false);
      around.peers = syncing;
      readiness.update();
      expect(readiness.isReady).toBe(false);
      around.peers = live;
      readiness.update();
      expect(readiness.isReady).toBe(true);
      expect(ready).toHaveBeenCalledWith([]);
    },
  );
});

describe('a joining node that loses the sender of its data', () => {
  const LOST = /^the link to us was lost before its data had arrived: .* merganser evict us at this node$/;
  const down = [{ node: 'us', state: 'down' }] as const;

  /** Cuts the transfer from `us` to `eu`, and waits until `eu` names the remedy. */
  async function interrupted(
    options: NodeOptions = {},
  ): Promise<{ us: MerganserNode; eu: MerganserNode; link: DelayedLink; join: string[] }> {
    const us = await aNode({ node: 'us', advertise: [], secret: SECRET, maxBandwidth: 10_000 });
    for (let i = 0; i < 3000; i++) us.store.register(`key ${i}`).set(randomBytes(200).toString('hex'));
    const link = new DelayedLink({ oneWayMs: 0 });
    atTheEnd(() => link.close());
    const join = [await link.urlTo(urlOf(us))];
    const eu = await aNode({ node: 'eu', advertise: [], secret: SECRET, join, eager: true, ...options });
    await vi.waitFor(() => expect(eu.joiningReason).toMatch(/^receiving/));
    link.cut();
    await vi.waitFor(() => expect(eu.joiningReason ?? 'ready').toMatch(/^ready|was lost/));
    expect(eu.joiningReason).toMatch(LOST);
    return { us, eu, link, join };
  }

  /** Restarts a waiting `eu` that has a data folder. `restart` starts it once more. */
  async function afterRestart(whileWaiting?: (eu: MerganserNode) => void): Promise<{
    us: MerganserNode;
    eu: MerganserNode;
    link: DelayedLink;
    data: string;
    restart: (options?: NodeOptions) => Promise<MerganserNode>;
  }> {
    const data = await aFolder();
    const { us, link, join, eu: first } = await interrupted({ data });
    whileWaiting?.(first);
    let eu = first;
    const restart = async (options: NodeOptions = {}): Promise<MerganserNode> => {
      await eu.close();
      eu = await aNode({ node: 'eu', advertise: [], secret: SECRET, join, eager: true, data, ...options });
      await vi.waitFor(() => expect(eu.joiningReason ?? 'ready').toMatch(/^ready|was lost/));
      return eu;
    };
    expect((await restart()).joiningReason).toMatch(LOST);
    return { us, eu, link, data, restart };
  }

  it('still waits after restarts with its data folder, until it has served with --join none', async () => {
    const { data, restart } = await afterRestart();
    expect((await restart()).joiningReason).toMatch(LOST);
    expect((await restart({ join: [] })).joiningReason).toBeUndefined();
    await vi.waitFor(async () => expect(await readFile(`${data}/members`, 'latin1')).not.toContain('awaited'));
    expect((await restart()).joiningReason).toBeUndefined();
  });

  it('still waits after a restart if its folder has a part of the data, as after damage', async () => {
    const { eu, restart } = await afterRestart((waiting) => waiting.store.register('part').set(1));
    expect(eu.store.register('part').get()).toBe(1);
    expect((await restart({ join: [] })).joiningReason).toBeUndefined();
  });

  it('ends its wait after a restart when an operator evicts the sender', async () => {
    const { eu } = await afterRestart();
    expect((await administer(eu, '/v1/admin/evict', { node: 'us', force: true })).status).toBe(200);
    await eu.ready();
  });

  it('ends its wait after a restart when the sender has restarted without data', async () => {
    const { us, eu, link } = await afterRestart();
    const listen = new URL(urlOf(us)).host;
    await us.close();
    await aNode({ node: 'us', listen, secret: SECRET, eager: true });
    link.heal();
    await expect(eu.ready()).resolves.toBeUndefined();
  });

  it('waits until an operator evicts the sender there', async () => {
    const { eu } = await interrupted();
    expect((await administer(eu, '/v1/admin/evict', { node: 'us' })).status).toBe(200);
    await eu.ready();
  });

  it('waits until the sender has restarted, also without data', async () => {
    const { us, eu, link } = await interrupted();
    const listen = new URL(urlOf(us)).host;
    await us.close();
    const restarted = await aNode({ node: 'us', listen, secret: SECRET, returnMs: 60_000, eager: true });
    link.heal();
    await vi.waitFor(() => expect(eu.joiningReason).toMatch(/^waiting for us, which may still find/));
    await restarted.close();
    await eu.ready();
  });

  it('supplies a node that joined it meanwhile, which is not ready before the data has arrived', async () => {
    const us = await aNode({ node: 'us', advertise: [], maxBandwidth: 300_000 });
    for (let i = 0; i < 3000; i++) us.store.register(`key ${i}`).set(randomBytes(50).toString('hex'));
    const link = new DelayedLink({ oneWayMs: 0 });
    atTheEnd(() => link.close());
    const eu = await aNode({ node: 'eu', advertise: [], join: [await link.urlTo(urlOf(us))], eager: true });
    await vi.waitFor(() => expect(eu.joiningReason ?? 'receiving').toMatch(/^receiving/), { interval: 1 });
    link.cut();
    const ap = await aNode({ node: 'ap', advertise: [], join: [urlOf(eu)], eager: true });
    await vi.waitFor(() => expect(ap.status().peers).toContainEqual(expect.objectContaining({ state: 'live' })));
    link.heal();
    await ap.ready();
    expect(ap.store.size).toBe(3000);
  });

  it('waits without a timeout, until another member supplies it', () => {
    const { around, readiness, pass, search } = joining({ members: down, membersAhead: ['us'] });
    pass(RETURN_MS);
    for (let i = 0; i < 3; i++) pass(JOIN_MS);
    expect([readiness.isReady, readiness.reason]).toEqual([false, expect.stringMatching(LOST)]);
    // Other empty nodes wait as long as this one searches.
    expect(search).not.toHaveBeenCalled();
    around.members = [...down, { node: 'ap', state: 'alive' }];
    around.peers = [{ node: 'ap', state: 'live', arriving: undefined }];
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('does not wait if the transfer was complete', () => {
    const { around, readiness } = joining({ members: serving, peers: live, buildsIndexes: true });
    Object.assign(around, { members: down, peers: [], membersAhead: ['us'], buildsIndexes: false });
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('serves the data of its disk, also while an empty node still waits for the sender', () => {
    const { readiness, pass } = joining({ hasOwnData: true, members: down, membersAhead: ['us'], searching: ['ap'] });
    pass(RETURN_MS);
    expect(readiness.reason).toContain('ap, which may still find');
    pass(JOIN_MS);
    expect(readiness.isReady).toBe(true);
  });
});

describe('a node that has been ready', () => {
  it('waits for the first transfer of an older member, but not after later reconnects', () => {
    const { around, readiness, pass } = joining({});
    pass(RETURN_MS);
    const reasons = [syncing, live, syncing].map((peers, second) => {
      around.peers = peers;
      readiness.noteLateSuppliers(1000 * second);
      return readiness.lateTransfer;
    });
    expect(reasons).toEqual(['waiting for the data of us', undefined, undefined]);
  });

  it('waits for the rest of a late transfer after its link has broken, as long as it lacks data of that member', () => {
    const { around, readiness, pass } = joining({});
    pass(RETURN_MS);
    const down = [{ node: 'us', state: 'down', arriving: undefined }] as const;
    const sending = [{ node: 'us', state: 'syncing', arriving: { cells: 1, expected: 9000, bytes: 9 } }] as const;
    around.membersAhead = ['us'];
    const reasons = [syncing, down, sending, down].map((peers, second) => {
      around.peers = peers;
      readiness.noteLateSuppliers(1000 * second);
      return readiness.lateTransfer;
    });
    // A mere claim to have data does not take a serving node out of its load balancer.
    expect(reasons[1]).toBeUndefined();
    expect(reasons[3]).toMatch(/^the link to us was lost before its data had arrived/);
    around.membersAhead = [];
    expect(readiness.lateTransfer).toBeUndefined();
  });

  it.each(['older', 'younger'])('without data waits for a late transfer only from an older member: %s', async (age) => {
    const start = (node: string): Promise<MerganserNode> => aNode({ node, advertise: [], maxBandwidth: 10_000 });
    const nodes = [await start('first'), await start('second')];
    const [sender, empty] = (age === 'older' ? nodes : nodes.reverse()) as [MerganserNode, MerganserNode];
    for (let i = 0; i < 3000; i++) sender.store.register(`key ${i}`).set(randomBytes(400));
    empty.store.increment('written meanwhile');
    await sender.join(urlOf(empty));
    await vi.waitFor(() => expect(empty.status().peers[0]?.arriving).toBeDefined());
    const answer = await fetch(`${urlOf(empty)}/readyz`);
    expect(`${answer.status} ${await answer.text()}`).toMatch(age === 'older' ? /^503 joining: receiving/ : /^200/);
    await expect.poll(() => sender.isReady).toBe(true);
    // A stopping node lifts its limit of bandwidth.
    await sender.close();
    await vi.waitFor(() => expect(empty.isReady).toBe(true));
  });

  it('is not ready while all others refuse it, and offers its last writes as a backup', async () => {
    const us = await aNode({ node: 'us', advertise: [] });
    const link = new DelayedLink({ oneWayMs: 0 });
    atTheEnd(() => link.close());
    const replaced = await aNode({ node: 'eu', advertise: [], join: [await link.urlTo(urlOf(us))] });
    link.cut();
    replaced.store.increment('calls');
    const successor = await aNode({ node: 'eu', advertise: [], join: [urlOf(us)], eager: true });
    // A process that writes before it is ready does not continue the actor of the earlier one.
    successor.store.increment('other');
    await successor.ready();
    link.heal();
    await vi.waitFor(() =>
      expect(replaced.status().problems).toContainEqual(expect.stringContaining('All other nodes')),
    );
    const text = expect.stringMatching(/^refused: STALE_INCARNATION/) as string;
    expect(await ask(`${urlOf(replaced)}/readyz`)).toEqual({ status: 503, body: { text } });
    expect(replaced.status().refused).toMatch(/may lack \d+ of its writes: take a backup/);
    await us.restore(replaced.backup());
    expect(us.store.counter('calls').value()).toBe(1);
  });

  it('is not ready once it has redirected its clients in order to leave', async () => {
    const us = await aNode({ node: 'us' });
    const eu = await aNode({ node: 'eu', join: [urlOf(us)] });
    // The objects are handed over after the clients, and that can take long.
    const states: boolean[] = [];
    vi.spyOn(eu.objects as Objects, 'handOver').mockImplementation(() => {
      states.push(eu.isReady);
      return Promise.resolve(0);
    });
    await eu.leave();
    expect(states).toEqual([false]);
  });

  it('is not ready after its eviction', async () => {
    const us = await aNode({ node: 'us' });
    const eu = await aNode({ node: 'eu', join: [urlOf(us)] });
    us.evict('eu', { force: true });
    await vi.waitFor(() => expect(eu.status().problems).toContainEqual(expect.stringMatching(/^EVICTED/)));
    expect(eu.status()).toMatchObject({ ready: false, refused: expect.stringMatching(/^EVICTED/) as string });
  });
});

describe('a joining node', () => {
  it.each([{ failures: 3 }, { state: 'dialling', failures: 0 }] as const)(
    'serves without an unreachable seed: %j',
    (seed) => {
      const { readiness, pass } = joining({ seeds: [{ ...SEED, ...seed }] });
      expect(readiness.isReady).toBe(false);
      pass(JOIN_MS);
      pass(RETURN_MS);
      expect(readiness.isReady).toBe(true);
    },
  );

  it('with own data waits for a frozen seed, which may have the only copy of newer writes, until it has ended', () => {
    const { around, readiness, pass } = joining({
      seeds: [{ ...SEED, isSilent: true, failures: 9 }],
      hasOwnData: true,
    });
    pass(RETURN_MS);
    pass(JOIN_MS);
    expect(readiness.isReady).toBe(false);
    around.seeds = [SEED];
    readiness.update();
    expect(readiness.isReady).toBe(true);
  });

  it('with the data of a member does not wait for the nodes that wait for it', () => {
    const { readiness } = joining({ peers: live, members: [{ node: 'us', state: 'suspect' }], searching: ['ap'] });
    expect(readiness.isReady).toBe(true);
  });

  it.each(['alive', 'suspect', 'down'] as const)('with the data of a member lets others wait for it: %s', (state) => {
    const { readiness, search } = joining({ peers: live, members: [{ node: 'us', state }], buildsIndexes: true });
    expect(readiness.reason).toBe('building the indexes of collections');
    expect(search).not.toHaveBeenCalled();
  });

  it('logs what it waits for until it is ready, each reason once', () => {
    const { around, readiness, log, pass } = joining({ peers: syncing, members: serving });
    pass(3_000);
    pass(3_000);
    expect(log.mock.calls).toEqual([['waiting for the data of us']]);
    around.peers = [{ node: 'eu', state: 'syncing', arriving: undefined }];
    readiness.update();
    pass(3_000);
    expect(log.mock.calls[1]).toEqual(['waiting for the data of eu']);
    around.peers = live;
    readiness.update();
    pass(3_000);
    expect(log).toHaveBeenCalledTimes(2);
  });

  it('reports the progress of the transfer', async () => {
    expect(describeTransfer([], 0)).toBeUndefined();
    const arriving = { cells: 340_000, expected: 1_000_000, bytes: 12_345_678 };
    const peers = [{ node: 'us-1', arriving }] as unknown as Peers;
    const receiving = 'receiving 34 % (340,000 of 1,000,000 keys, 12.3 MB) from us-1';
    expect(describeTransfer(peers, 0)).toBe(receiving);
    expect(describeTransfer(peers, 5000)).toBe(`${receiving}; merging 5,000 keys`);
    const repeating = [{ node: 'us-1', arriving: { ...arriving, expected: 300_000 } }] as unknown as Peers;
    expect(describeTransfer(repeating, 0)).toContain('the keys that have changed during the transfer');
    const node = await createNode();
    expect([node.status().ready, node.status().joining]).toEqual([true, undefined]);
    await node.close();
  });
});

it.each<[string, Partial<Surroundings>]>([
  ['memory is free', { memoryShortage: undefined }],
  ['the other member stops', { members: [{ node: 'us', state: 'stopping' }] }],
  ['the other member is down', { peers: [{ node: 'us', state: 'down', arriving: undefined }] }],
])('a node that the received data has filled becomes ready only when %s', (_, change) => {
  const { around, readiness } = joining({
    members: [{ node: 'us', state: 'alive' }],
    peers: [{ node: 'us', state: 'live', arriving: undefined }],
    memoryShortage: 'this node is full',
  });
  expect([readiness.isReady, readiness.reason]).toEqual([false, 'this node is full']);
  Object.assign(around, change);
  readiness.update();
  expect(readiness.isReady).toBe(true);
});
