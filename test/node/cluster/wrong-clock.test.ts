/** Tests a node whose wall clock has jumped, while another node still has the right time. */
import { describe, expect, it, vi } from 'vitest';
import { engineOf } from '../../../src/store/engine.js';
import { aClosedNode, aToken } from '../access/credentials.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { Redis } from 'ioredis';
import type { MerganserNode } from '../../../src/node/index.js';

const HOUR = 3_600_000;
const rightTime = Date.now;

describe.each([2 * HOUR, -2 * HOUR])('a clock that is wrong by %i ms', (errorMs) => {
  /** Returns a function that makes the clock jump. Call this before the node is created. */
  function controlClock(): (node: MerganserNode) => Promise<void> {
    const now = vi.spyOn(Date, 'now');
    atTheEnd(() => now.mockRestore());
    return async (node) => {
      const { cluster, expiryIndex } = engineOf(node.store).replica;
      vi.spyOn(cluster, 'confirmsTime').mockImplementation((time) => Math.abs(time - rightTime()) < 60_000);
      now.mockImplementation(() => rightTime() + errorMs);
      await vi.waitUntil(() => expiryIndex.clock.isContradicted);
    };
  }

  it('does not affect the expiries that Redis clients set', async () => {
    const jump = controlClock();
    const node = await aNode();
    const redis = new Redis(urlOf(node).replace('http', 'redis'));
    atTheEnd(() => redis.disconnect());
    for (const key of ['pexpireat', 'getex', 'gt']) await redis.set(key, 'v', 'PX', HOUR);
    const dump = await redis.dumpBuffer('gt');
    await jump(node);
    const end = rightTime() + HOUR;
    await redis.pexpireat('pexpireat', end);
    await redis.getex('getex', 'PXAT', end);
    await redis.set('set', 'v', 'PXAT', end);
    await redis.expire('gt', 60, 'GT');
    await redis.restore('restore', HOUR, dump);
    await redis.restore('absttl', end, dump, 'ABSTTL');
    for (const key of ['pexpireat', 'getex', 'set', 'gt', 'restore', 'absttl'])
      expect([key, Math.round((await redis.pttl(key)) / HOUR)]).toEqual([key, 1]);
  });

  it('does not end an access token', async () => {
    const jump = controlClock();
    const node = await aClosedNode();
    const token = await aToken(node, 'web', ['read:*'], HOUR);
    await jump(node);
    expect(await (await aClient(urlOf(node), { token })).counter('calls').value()).toBe(0);
  });
});
