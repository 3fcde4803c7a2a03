/** Gauges and presences follow clients from node to node. */
import { expect, it, vi } from 'vitest';
import { Heartbeat } from '../../src/client/heartbeat.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const HOUR_MS = 3_600_000;

async function twoNodes(graceMs = HOUR_MS) {
  const first = await aNode({ region: 'eu', node: 'eu-1', graceMs });
  return [first, await aNode({ region: 'eu', node: 'eu-2', graceMs, join: [urlOf(first)] })];
}

/** Records each state that a node has between two turns. */
function aWallboard({ store }) {
  const shown = new Set();
  const look = () => `${store.gauge('calls').value()} calls, ${store.presence('agents').count()} agents`;
  store.watch('gauge', 'calls', () => shown.add(look()));
  store.watch('presence', 'agents', () => shown.add(look()));
  return { shown, look };
}

const work = (db) => Promise.all([db.gauge('calls').set(20), db.presence('agents').join('ann', 'free')]);

it('a stop shows neither a dip nor a double, and the end of the client shows at once', async () => {
  const [first, second] = await twoNodes();
  const db = await aClientAt(urlOf(first), urlOf(second));
  const board = aWallboard(second);
  await work(db);
  await expect.poll(board.look).toBe('20 calls, 1 agents');
  board.shown.clear();
  await first.close();
  await expect.poll(() => second.store.presence('agents').members()[0]?.node).toBe('eu-2');
  expect([...board.shown.add(board.look())]).toEqual(['20 calls, 1 agents']);
  await db.close();
  await expect.poll(board.look).toBe('0 calls, 0 agents');
});

it('a client that its node has not missed yet counts once, with its latest amount', async () => {
  const [first, second] = await twoNodes();
  const wire = await Wire.to(urlOf(first));
  const db = await aClientAt(wire.url, urlOf(second));
  const boards = [first, second].map(aWallboard);
  await work(db);
  await expect.poll(boards[1].look).toBe('20 calls, 1 agents');
  wire.refusing = true;
  wire.cutClients();
  await expect.poll(() => db.status().connected.node).toBe('eu-2');
  await db.gauge('calls').add(-5);
  await db.presence('agents').leave('ann');
  for (const { look } of boards) await expect.poll(look).toBe('15 calls, 0 agents');
  for (const { shown } of boards)
    expect(Math.max(...[...shown].map((text) => Number.parseInt(text)))).toBeLessThanOrEqual(20);
});

it.each([
  [HOUR_MS, '20 calls, 1 agents'],
  [100, '0 calls, 0 agents'],
])('with a grace period of %i ms, the client of an ended node then shows as %s', async (graceMs, expected) => {
  const [first, second] = await twoNodes(graceMs);
  const db = await aClient(urlOf(first));
  first.store.gauge('own').set(1);
  await work(db);
  const board = aWallboard(second);
  await expect.poll(board.look).toBe('20 calls, 1 agents');
  await first.close();
  await expect.poll(() => second.store.gauge('own').value()).toBe(0);
  await expect.poll(board.look).toBe(expected);
});

it('a member shows its newest metadata, also after an older tab has reconnected', async () => {
  const [first, second] = await twoNodes();
  const wire = await Wire.to(urlOf(second));
  const tabs = [await aClient(urlOf(first)), await aClient(wire.url), await aClient(urlOf(first))];
  const shown = () => [first, second].map(({ store }) => store.presence('agents').get('ann'));
  for (const [i, tab] of [2, 1, 0, 1, 0].entries()) {
    await tabs[tab].presence('agents').join('ann', i);
    await expect.poll(shown).toEqual([i, i]);
  }
  const reconnected = new Promise((resolve) => tabs[1].on('connected', resolve));
  wire.cut();
  await reconnected;
  expect(await tabs[1].presence('agents').get('ann')).toBe(4);
  await tabs[0].close();
  await expect.poll(shown).toEqual([3, 3]);
});

it('a leave and a decrement that time out while offline still take effect', async () => {
  const node = await aNode({ graceMs: 1 });
  const wire = await Wire.to(urlOf(node));
  const db = await aClient(wire.url);
  const board = aWallboard(node);
  await work(db);
  wire.refusing = true;
  wire.cut();
  await expect.poll(() => [board.look(), db.status().state]).toEqual(['0 calls, 0 agents', 'connecting']);
  // A call that begins and ends while offline.
  for (const n of [1, -1])
    await expect(db.gauge('calls').add(n, { timeout: 1 })).rejects.toMatchObject({ mayBeDone: false });
  for (const write of [
    () => db.gauge('calls').add(-1, { timeout: 1 }),
    () => db.presence('agents').leave('ann', { timeout: 1 }),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'TIMEOUT', mayBeDone: true });
  wire.refusing = false;
  await expect.poll(board.look).toBe('19 calls, 0 agents');
});

it('a leave that has timed out causes no unhandled rejection when it fails for good', async () => {
  const wire = await Wire.to(urlOf(await aNode()));
  const db = await aClient(wire.url);
  const unhandled = vi.fn();
  wire.refusing = true;
  wire.cut();
  await expect(db.presence('agents').leave('ann', { timeout: 1 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  process.on('unhandledRejection', unhandled);
  await db.close({ timeout: 1 });
  await new Promise(setImmediate);
  process.off('unhandledRejection', unhandled);
  expect(unhandled).not.toHaveBeenCalled();
});

it('a hidden tab, whose timers run once a minute, notices a dead connection', () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now);
  const silent = vi.fn();
  const heartbeat = new Heartbeat(5000, { ping: () => undefined, silent, isBusy: () => false, buffered: () => 0 });
  const passMinute = () => {
    now += 60_000;
    vi.advanceTimersToNextTimer();
  };
  heartbeat.start();
  for (let i = 0; i < 5; i++) {
    now++;
    heartbeat.noteReceived();
    passMinute();
  }
  expect(silent).not.toHaveBeenCalled();
  passMinute();
  passMinute();
  clock.mockRestore();
  vi.useRealTimers();
  expect(silent).toHaveBeenCalledOnce();
});

it('a snapshot shows the shares that a read shows', async () => {
  const [first, second] = await twoNodes();
  const [stays, moves] = [await aClient(urlOf(first)), await aClientAt(urlOf(first), urlOf(second))];
  await Promise.all([work(stays), moves.gauge('calls').set(3)]);
  await expect.poll(aWallboard(second).look).toBe('23 calls, 1 agents');
  await first.close();
  await expect.poll(() => second.store.gauge('calls').share()).toBe(3);
  const snapshot = second.store.snapshot();
  expect([snapshot.gauge('calls').value(), snapshot.presence('agents').count()]).toEqual([23, 1]);
  snapshot.close();
});
