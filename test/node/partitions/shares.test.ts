/** The gauges and presences of Redis clients and embedded programs outlast moves, and end with their owners. */
import { expect, it, vi } from 'vitest';
import { MAX_KEY_BYTES } from '../../../src/base/limits.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { engineOf } from '../../../src/store/engine.js';
import { aToken, SECRET } from '../access/credentials.js';
import { urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { aHolder, partitionsOf, settled, storesOf } from './region.js';

const [CALLS, AGENTS] = ['{k}calls'.padEnd(MAX_KEY_BYTES, '.'), '{k}agents'];
const FEW = { partitions: 2 };
/** Such a node takes all partitions from one with the usual weight. */
const HEAVY = { ...FEW, weight: 1000 };

function shownAt(node: MerganserNode): string {
  const store = node.storeOf('k');
  const members = store.presence(AGENTS).members();
  return [store.gauge(CALLS).value(), ...members.map(({ member, meta }) => `${member}:${String(meta)}`)].join(' ');
}

/** Collects what the node shows after each message from another copy. */
function record(node: MerganserNode): Set<string> {
  const seen = new Set<string>();
  const { driver } = partitionsOf(node).local(partitionsOf(node).of('k'))!.parts;
  const received = driver.received.bind(driver);
  driver.received = (link, bytes) => {
    received(link, bytes);
    if (storesOf([node], 'k').length > 0) seen.add(shownAt(node));
  };
  return seen;
}

async function aRedisClient(node: MerganserNode, ...lines: string[]): Promise<RawClient> {
  const client = await RawClient.open(urlOf(node));
  for (const line of lines) expect(await client.call(...line.split(' '))).not.toBeInstanceOf(Error);
  return client;
}

async function aProgram(): Promise<MerganserNode> {
  const a = await aHolder('a', undefined, FEW);
  a.storeOf('k').gauge(CALLS).set(4);
  a.storeOf('k').presence(AGENTS).join('cat', 'busy', 'desk');
  return a;
}

it('count exactly once throughout two moves, and end with their owners', async () => {
  const a = await aProgram();
  const far = await aHolder('far', a, { ...FEW, region: 'far' });
  const ann = await aRedisClient(a, `MG.GAUGE.INCR ${CALLS} 1`, `MG.PRESENCE.JOIN ${AGENTS} ann free`);
  await aRedisClient(a, `MG.GAUGE.INCR ${CALLS} 2`, `MG.PRESENCE.JOIN ${AGENTS} bea away`);
  await far.fresh();
  const seen = record(far);
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b, far]);
  const c = await aHolder('c', a, { ...FEW, weight: 1_000_000 });
  await settled([a, b, c, far]);
  expect([...seen.add(shownAt(c))]).toEqual(['7 ann:free bea:away cat:busy']);
  await ann.call('QUIT');
  await expect.poll(() => shownAt(far)).toBe('6 bea:away cat:busy');
  a.endMovedShares(AGENTS);
  await expect.poll(() => shownAt(far)).toBe('6 bea:away');
  await a.close();
  await expect.poll(() => shownAt(far)).toBe('0');
  await aHolder('a', c, FEW);
  await expect.poll(() => engineOf(c.storeOf('k')).reservedNames('kept/')).toEqual([]);
});

it('return to their program together with the partition', async () => {
  const a = await aProgram();
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  await b.leave();
  expect(shownAt(a)).toBe('4 cat:busy');
  a.storeOf('k').gauge(CALLS).set(1);
  a.storeOf('k').presence(AGENTS).leave('cat', 'desk');
  expect(shownAt(a)).toBe('1');
});

it('are hidden while the node of their owner is down', async () => {
  const a = await aProgram();
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  expect(shownAt(b)).toBe('4 cat:busy');
  const { nodes } = partitionsOf(b).host.engine.replica.actors;
  nodes.setDown('a', true);
  await expect.poll(() => shownAt(b)).toBe('0');
  nodes.setDown('a', false);
  await expect.poll(() => shownAt(b)).toBe('4 cat:busy');
});

it.each([1, 2])('can be changed by their Redis client at the next master, with %i copies', async (copies) => {
  const a = await aHolder('a', undefined, { ...FEW, copies });
  const joins = ['ann', 'bea', 'cat'].map((name) => `MG.PRESENCE.JOIN ${AGENTS} ${name} free`);
  const first = await aRedisClient(a, 'CLIENT SETNAME one', `MG.GAUGE.INCR ${CALLS} 3`, ...joins);
  const b = await aHolder('b', a, { ...HEAVY, copies });
  await vi.waitFor(async () => expect(await first.call('MG.GAUGE.GET', CALLS)).toBeInstanceOf(Error));
  await aRedisClient(b, 'CLIENT SETNAME other', `MG.PRESENCE.LEAVE ${AGENTS} cat`);
  const changes = [`MG.PRESENCE.LEAVE ${AGENTS} ann`, `MG.PRESENCE.JOIN ${AGENTS} bea busy`];
  const second = await aRedisClient(b, 'CLIENT SETNAME one', ...changes, `MG.GAUGE.DECR ${CALLS}`);
  await expect.poll(() => shownAt(b)).toBe('2 bea:busy cat:free');
  await second.call('MG.PRESENCE.LEAVE', AGENTS, 'bea');
  await expect.poll(() => shownAt(b)).toBe('2 cat:free');
});

it('cannot be ended with another access token', async () => {
  const a = await aHolder('a', undefined, { ...FEW, secret: SECRET });
  const [own, other] = await Promise.all(['own', 'other'].map((name) => aToken(a, name, ['read:*', 'write:*'])));
  await aRedisClient(a, `AUTH ${own}`, `MG.PRESENCE.JOIN ${AGENTS} ann free`);
  const b = await aHolder('b', a, { ...HEAVY, secret: SECRET });
  await settled([a, b]);
  await aRedisClient(b, `AUTH ${other}`, `MG.PRESENCE.LEAVE ${AGENTS} ann`);
  expect(shownAt(b)).toBe('0 ann:free');
  await aRedisClient(b, `AUTH ${own}`, `MG.PRESENCE.LEAVE ${AGENTS} ann`);
  expect(shownAt(b)).toBe('0');
});

it('are kept although the key of another share has a new type', async () => {
  const a = await aHolder('a', undefined, FEW);
  await aRedisClient(a, `MG.PRESENCE.JOIN ${AGENTS} ann free`);
  await aRedisClient(a, 'MG.PRESENCE.JOIN {k}other bea', 'DEL {k}other', 'SET {k}other 1');
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  expect(shownAt(b)).toBe('0 ann:free');
});

it('do not return after the deletion of their presence', async () => {
  const a = await aProgram();
  const b = await aHolder('b', a, HEAVY);
  await settled([a, b]);
  await aRedisClient(b, `DEL ${AGENTS}`);
  expect(shownAt(b)).toBe('4');
  await b.leave();
  expect(shownAt(a)).toBe('4');
});
