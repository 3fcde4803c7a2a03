import { describe, expect, it, vi } from 'vitest';
import { createNode, MerganserError } from '../../../src/node/index.js';
import { Waits } from '../../../src/node/cluster/waits.js';
import { aCluster, aNode, atTheEnd, urlOf, withoutOwnWrites } from '../nodes.js';

/** Returns the code with which the wait fails. */
async function codeOf(waiting: Promise<unknown>): Promise<string> {
  try {
    await waiting;
    return 'nothing';
  } catch (error) {
    return error instanceof MerganserError ? error.code : String(error);
  }
}

describe('a session', () => {
  it('can continue at another node: its writes are there when the wait ends', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    for (let i = 0; i < 20; i++) {
      us?.store.increment('k');
      await eu?.waitFor(us?.store.token() ?? '');
      expect(eu?.store.counter('k').value()).toBe(i + 1);
    }
  });

  it('waits only up to its limit, and the error names the missing writes', async () => {
    const [us, eu] = [await aNode({ region: 'us', node: 'us-1' }), await aNode({ region: 'eu' })];
    us.store.increment('k', 5);
    await expect(eu.waitFor(us.store.token(), { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining(`us-1@${us.incarnation} up to 1`) as string,
    });
  });

  it('can abort a wait', async () => {
    const [us, eu] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    us.store.increment('k');
    const giveUp = new AbortController();
    const waiting = eu.waitFor(us.store.token(), { signal: giveUp.signal });
    giveUp.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
    await expect(eu.waitFor(us.store.token(), { signal: giveUp.signal })).rejects.toThrow('enough');
  });

  it('with an invalid token is refused at once', async () => {
    const node = await aNode();
    await expect(node.waitFor('nonsense')).rejects.toMatchObject({ code: 'BAD_TOKEN' });
    await expect(node.waitFor(node.store.token(), { timeoutMs: -1 })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('whose writes no node has any more fails with LOST_WRITES before its limit', async () => {
    const eu = await aNode({ region: 'eu', node: 'eu-1' });
    const before = await createNode({ region: 'us', node: 'us-1' });
    before.store.increment('k');
    const token = before.store.token();
    await before.close();
    const waiting = codeOf(eu.waitFor(token, { timeoutMs: 20_000 }));
    const after = await aNode({ region: 'us', node: 'us-1', join: [urlOf(eu)] });
    after.store.increment('k');
    expect(await waiting).toBe('LOST_WRITES');
    await expect(after.waitFor(token, { timeoutMs: 20_000 })).rejects.toMatchObject({
      code: 'LOST_WRITES',
      message: expect.stringContaining(`us-1@${before.incarnation} up to 1`) as string,
    });
  });
});

describe('a fresh read', () => {
  it('sees earlier writes of all nodes', async () => {
    const [us, eu, ap] = await aCluster('us', 'eu', 'ap');
    for (let i = 0; i < 20; i++) {
      us?.store.increment('k');
      ap?.store.increment('k');
      expect(await eu?.fresh()).toEqual({ unreachable: [] });
      expect(eu?.store.counter('k').value()).toBe(2 * i + 2);
    }
  });

  it('names the regions that it cannot include', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    await us?.close();
    expect(await eu?.fresh({ timeoutMs: 5_000 })).toEqual({ unreachable: ['us'] });
  });
});

describe('durable', () => {
  it('resolves when enough other regions have the writes', async () => {
    const [us, eu, ap] = await aCluster('us', 'eu', 'ap');
    us?.store.increment('k');
    await us?.durable(2);
    expect([eu, ap].map((node) => node?.store.counter('k').value())).toEqual([1, 1]);
  });

  it('rejects after its limit, with too few regions, and for an invalid number', async () => {
    withoutOwnWrites();
    const [us, eu] = await aCluster('us', 'eu');
    us?.store.increment('k');
    await expect(us?.durable(2, { timeoutMs: 60_000 })).rejects.toMatchObject({
      code: 'TOO_FEW_REGIONS',
      message: expect.stringContaining('only eu') as string,
    });
    await eu?.close();
    us?.store.increment('k');
    await expect(us?.durable(1, { timeoutMs: 20 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringMatching(/0 of 1 other regions have acknowledged write 2 /) as string,
    });
    await expect(us?.durable(0.5)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });

  it('rejects when the node stops', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    await eu?.close();
    us?.store.increment('k');
    const waiting = codeOf(us?.durable(1) as Promise<void>);
    await us?.close();
    expect(await waiting).toBe('SHUTTING_DOWN');
  });
});

it('`acquire` repeats its work without waiting for a step of the node', async () => {
  const node = await aNode();
  const check = vi.spyOn(Waits.prototype, 'check').mockReturnValue();
  atTheEnd(() => check.mockRestore());
  let attempts = 0;
  const work = (): number => {
    if (++attempts < 3) throw new MerganserError('INSUFFICIENT_RIGHTS', 'not yet');
    return attempts;
  };
  expect(await node.acquire(work, { timeoutMs: 10_000 })).toBe(3);
});
