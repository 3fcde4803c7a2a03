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
    const held = await aNode({ node: 'held', partitions, copies: 1, compatibleWith: '0.10' });
    expect(usesNewest(held)).toBe(false);
    const free = await aNode({ partitions, copies: 1, join: [urlOf(held)] });
    await expect.poll(() => storesOf(held).length).toBe(Math.ceil(partitions / 2));
    expect([held, free].map(usesNewest)).toEqual([false, false]);
    expect(free.status()).toMatchObject({ oldestRelease: '0.10', olderMembers: ['held'] });
    await (await aClient(urlOf(free))).counter('a').increment(1, { id: 'call' });
    expect([held, free].map((node) => node.status().oldestRelease)).toEqual(['0.10', '0.10']);
  });

  it('the first use is logged, and then the option, a downgrade and a restore beside older nodes are refused', async () => {
    const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    const data = await aFolder();
    const node = await aNode({ data, partitions, log });
    expect(usesNewest(node)).toBe(true);
    await expect.poll(() => log.info.mock.calls.join()).toContain('the data now needs release 0.11');
    expect((await run(['upgrade-check', '--to', '0.10', '--at', urlOf(node)])).out).toContain('needs release 0.11');
    const backup = await buffer(node.backup());
    await node.close();
    await expect(aNode({ data, partitions, compatibleWith: '0.10' })).rejects.toThrow('comes too late');
    const held = await aNode({ partitions, compatibleWith: '0.10' });
    await expect(held.restore(Readable.from([backup]))).rejects.toThrow('remove --compatible-with');
  });
});

it('only the previous release can be named', async () => {
  await expect(aNode({ compatibleWith: '0.9' as never })).rejects.toThrow('0.10');
  expect((await run(['upgrade-check', '--to', '0.9'])).err).toContain('the only release to return to is 0.10');
});

it('a downgrade needs a member that keeps the gate closed', async () => {
  const node = await aNode();
  const check = async () => (await run(['upgrade-check', '--to', '0.10', '--at', urlOf(node)])).out;
  expect(await check()).toContain('with --compatible-with 0.10 first');
  await aNode({ node: 'held', compatibleWith: '0.10', join: [urlOf(node)] });
  await expect.poll(check).toContain('can be restarted');
});
