import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Driver } from '../../../../src/node/cluster/driver.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

it('WAITAOF and BGSAVE end when the journal has the writes', async () => {
  const data = mkdtempSync(join(tmpdir(), 'merganser-'));
  onTestFinished(() => rmSync(data, { recursive: true, force: true }));
  const node = await aNode({ data });
  const client = await RawClient.open(urlOf(node));
  const slowDisk = vi.spyOn(Driver.prototype, 'isOnDisk', 'get').mockReturnValue(() => false);
  onTestFinished(() => slowDisk.mockRestore());
  await client.call('SET', 'a', '1');
  expect(await client.call('BGSAVE')).toBe('Background saving started');
  expect(await client.call('WAITAOF', '1', '0', '1')).toEqual([0, 0]);
  expect(await client.call('INFO')).toMatch('rdb_bgsave_in_progress:1');
  slowDisk.mockRestore();
  const second = Math.floor(Date.now() / 1000);
  expect(await client.call('WAITAOF', '1', '0', '0')).toEqual([1, 0]);
  await vi.waitFor(async () => expect(await client.call('INFO')).toMatch('rdb_bgsave_in_progress:0'));
  expect(await client.call('LASTSAVE')).toBeGreaterThanOrEqual(second);
  await node.close();
});

it.each(['BGSAVE', 'WAITAOF 1 0 0'])('%s needs a data folder', async (command) => {
  const client = await RawClient.open(urlOf(await aNode()));
  expect(String(await client.call(...command.split(' ')))).toMatch('--data');
});
