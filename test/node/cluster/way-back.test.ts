/** The option `compatibleWith`. test/release/downgrade.test.ts goes back to a real release. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, vi } from 'vitest';
import { PROTOCOL } from '../../../src/base/protocol-version.js';
import { run } from '../../cli/run.js';
import { aClient, aFolder, aNode, urlOf } from '../nodes.js';

const storesOf = ({ parts }) => parts.partitions?.admin.stores() ?? [parts.engine];
const usesNewest = (node) => storesOf(node).some(({ gate }) => gate.tryUse(PROTOCOL));

describe.each([1, 4])('with %d partitions', (partitions) => {
  it('one node keeps the gate closed, also alone, and in partitions that it does not hold', async () => {
    const held = await aNode({ node: 'held', partitions, copies: 1, compatibleWith: '0.6' });
    expect(usesNewest(held)).toBe(false);
    const free = await aNode({ partitions, copies: 1, join: [urlOf(held)] });
    await expect.poll(() => storesOf(held).length).toBe(Math.ceil(partitions / 2));
    expect([held, free].map(usesNewest)).toEqual([false, false]);
    expect(free.status()).toMatchObject({ oldestRelease: '0.5', olderMembers: ['held'] });
    await (await aClient(urlOf(free))).counter('a').increment(1, { id: 'call' });
    for (const node of [held, free]) await expect.poll(() => node.status().oldestRelease).toBe('0.6');
  });

  it('a restore is refused by its marks, which the header need not name', async () => {
    const node = await aNode({ partitions, compatibleWith: '0.6' });
    await (await aClient(urlOf(node))).counter('a').increment(1, { id: 'call' });
    const held = await aNode({ partitions, compatibleWith: '0.5' });
    await expect(held.restore(node.backup())).rejects.toThrow('needs version 5');
    expect(held.status().oldestRelease).toBe('0.5');
    expect(held.storeOf('a').counter('a').value()).toBe(0);
  });

  it('the first use is logged, and then the option, a downgrade and a restore beside older nodes are refused', async () => {
    const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    const data = await aFolder();
    const node = await aNode({ data, partitions, log });
    expect(usesNewest(node)).toBe(true);
    await expect.poll(() => log.info.mock.calls.join()).toContain('the data now needs release 0.10');
    expect((await run(['upgrade-check', '--to', '0.6', '--at', urlOf(node)])).out).toContain('needs release 0.10');
    const backup = await buffer(node.backup());
    await node.close();
    await expect(aNode({ data, partitions, compatibleWith: '0.6' })).rejects.toThrow('comes too late');
    const held = await aNode({ partitions, compatibleWith: '0.6' });
    await expect(held.restore(Readable.from([backup]))).rejects.toThrow('remove --compatible-with');
  });
});

it('0.5 excludes ids, and an unknown release is refused', async () => {
  const db = await aClient(urlOf(await aNode({ compatibleWith: '0.5' })));
  await expect(db.counter('a').increment(1, { id: 'call' })).rejects.toThrow('--compatible-with');
  await expect(aNode({ compatibleWith: '0.4' as never })).rejects.toThrow('0.6');
});

it('a downgrade needs a member that keeps the gate closed', async () => {
  const node = await aNode();
  const check = async () => (await run(['upgrade-check', '--to', '0.6', '--at', urlOf(node)])).out;
  expect(await check()).toContain('with --compatible-with 0.6 first');
  await aNode({ node: 'held', compatibleWith: '0.6', join: [urlOf(node)] });
  await expect.poll(check).toContain('can be restarted');
});
