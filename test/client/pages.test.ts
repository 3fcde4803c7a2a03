/** Tests browser pages whose tabs are duplicated, reloaded or connected to another node. `sessionStorage` holds the session name. */
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { ClientConnection } from '../../src/node/frontends/sdk/connection.js';
import type { MerganserNode } from '../../src/node/index.js';
import { aClient, aCluster, aNode, atTheEnd, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';

const SESSION = 'tab-0123456789abcdef';
const DAY_MS = 86_400_000;

function online(node: MerganserNode): unknown[] {
  const rooms = ['lobby', 'office'].map((room) => node.store.presence(room).count());
  return [node.store.gauge('online').value(), ...rooms];
}

async function arrives(page: Database, room: string): Promise<void> {
  await Promise.all([page.gauge('online').add(1), page.presence(room).join('ann')]);
}

describe('a duplicated tab', () => {
  it('loses no writes: those of both tabs count, even if one was offline', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const first = await aClient(wire.url, { session: SESSION });
    await first.counter('orders').increment(1);
    wire.refusing = true;
    wire.cut();
    const offline = [10, 20].map((n) => first.counter('orders').increment(n));
    const second = await aClient(urlOf(node), { session: SESSION });
    await Promise.all([100, 200, 300].map((n) => second.counter('orders').increment(n)));
    wire.refusing = false;
    await Promise.all([...offline, second.counter('orders').increment(400)]);
    expect(node.store.counter('orders').value()).toBe(1031);
  });

  it('is a second member of presences, and each tab leaves independently', async () => {
    const node = await aNode();
    const [first, second] = [
      await aClient(urlOf(node), { session: SESSION }),
      await aClient(urlOf(node), { session: SESSION }),
    ];
    await arrives(first, 'lobby');
    await arrives(second, 'office');
    expect(online(node)).toEqual([2, 1, 1]);
    await first.close();
    await vi.waitFor(() => expect(online(node)).toEqual([1, 0, 1]));
    await second.gauge('online').add(1);
    expect(online(node)).toEqual([2, 0, 1]);
  });
});

describe('a reloaded page', () => {
  it('replaces the shares of the previous page at once, and keeps its own at another node', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const [toUs, again] = [await Wire.to(urlOf(us!)), await Wire.to(urlOf(us!))];
    await arrives(await aClient(toUs.url, { session: SESSION }), 'lobby');
    toUs.refusing = true;
    toUs.cut();
    await vi.waitFor(() => expect(toUs.connections).toBe(0));
    const reloaded = await aClientAt(again.url, urlOf(eu!), { session: SESSION });
    await vi.waitFor(async () => {
      await reloaded.counter('mark').increment();
      expect(online(us!)).toEqual([0, 0, 0]);
    });
    await arrives(reloaded, 'office');
    expect(online(us!)).toEqual([1, 0, 1]);
    again.refusing = true;
    await us!.close();
    await vi.waitFor(() => expect(online(eu!)).toEqual([1, 0, 1]));
  });

  it.each(['closes later', 'stays silent'])(
    'replaces the shares of a previous page whose connection %s',
    async (end) => {
      const node = await aNode({ graceMs: DAY_MS });
      const wire = await Wire.to(urlOf(node));
      const first = await aClient(wire.url, { session: SESSION });
      await arrives(first, 'lobby');
      // A duplicated tab comes and goes.
      await (await aClient(urlOf(node), { session: SESSION })).close();
      await first.gauge('online').value();
      wire.refusing = true;
      wire.cutClients();
      await arrives(await aClient(urlOf(node), { session: SESSION }), 'office');
      if (end === 'closes later') wire.cut();
      await vi.waitFor(() => expect(online(node)).toEqual([1, 0, 1]));
    },
  );

  it.each([
    ['has received a long answer', true],
    ['is sent a long answer after the reload', true],
    ['may still be receiving a long answer', false],
  ])('ends a silent previous page that %s: %s', async (state, isEnded) => {
    const node = await aNode({ graceMs: DAY_MS });
    const wire = await Wire.to(urlOf(node));
    const first = await aClient(wire.url, { session: SESSION });
    const other = await aClient(urlOf(node));
    const lengths = [0, 0];
    for (const [i, db] of [first, other].entries())
      await new Promise((resolve) =>
        db.register<string>('r').subscribe((text = '') => resolve((lengths[i] = text.length))),
      );
    const sendLongAnswer = async (reader: number): Promise<void> => {
      node.store.register('r').set('x'.repeat(70_000));
      await vi.waitUntil(() => lengths[reader] === 70_000, { interval: 0 });
      await other.gauge('online').value();
    };
    if (state.startsWith('has')) await sendLongAnswer(0);
    // After two round trips, the node has all pongs.
    await arrives(first, 'lobby');
    await first.gauge('online').value();
    wire.refusing = true;
    wire.cutClients();
    if (state.startsWith('may')) await sendLongAnswer(1);
    const challenge = vi.spyOn(ClientConnection.prototype, 'challenge');
    atTheEnd(() => challenge.mockRestore());
    await aClient(urlOf(node), { session: SESSION });
    if (state.startsWith('is')) await sendLongAnswer(1);
    const atDeadline = challenge.mock.results[0]?.value as () => boolean;
    expect(atDeadline()).toBe(isEnded);
    await vi.waitFor(() => expect(online(node)).toEqual(isEnded ? [0, 0, 0] : [1, 1, 0]));
  });

  it('gives a silent previous page no further time with each reload', async () => {
    const node = await aNode({ graceMs: DAY_MS });
    const wire = await Wire.to(urlOf(node));
    await arrives(await aClient(wire.url, { session: SESSION }), 'lobby');
    wire.refusing = true;
    wire.cutClients();
    const challenge = vi.spyOn(ClientConnection.prototype, 'challenge');
    atTheEnd(() => challenge.mockRestore());
    for (let i = 0; i < 3; i++) await (await aClient(urlOf(node), { session: SESSION })).close();
    expect(challenge.mock.results.filter(({ value }) => value !== undefined)).toHaveLength(1);
    await vi.waitFor(() => expect(online(node)).toEqual([0, 0, 0]));
  });

  it('and its previous run are both present if the latter returns', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const first = await aClient(wire.url, { session: SESSION });
    await arrives(first, 'lobby');
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(wire.connections).toBe(0));
    const second = await aClient(urlOf(node), { session: SESSION });
    await arrives(second, 'office');
    wire.refusing = false;
    await vi.waitFor(() => expect(online(node)).toEqual([2, 1, 1]));
  });

  it('can use the session name of an earlier page', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const first = await aClient(wire.url);
    await arrives(first, 'lobby');
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(wire.connections).toBe(0));
    const second = await aClient(urlOf(node), { session: first.status().session });
    await vi.waitFor(async () => {
      await second.counter('mark').increment();
      expect(online(node)).toEqual([0, 0, 0]);
    });
  });
});

it.each(['before', 'after'])(
  'a page counts once at another node if the first one loses it %s the move',
  async (when) => {
    const us = await aNode({ region: 'us', graceMs: DAY_MS });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    const wire = await Wire.to(urlOf(us));
    const page = await aClientAt(wire.url, urlOf(eu));
    await arrives(page, 'lobby');
    await eu.waitFor(us.store.token());
    wire.refusing = true;
    if (when === 'before') wire.cut();
    else wire.cutClients();
    await page.gauge('online').value();
    await us.waitFor(eu.store.token());
    wire.cut();
    await vi.waitFor(() =>
      expect([us, eu].map(online)).toEqual([
        [1, 1, 0],
        [1, 1, 0],
      ]),
    );
  },
);
