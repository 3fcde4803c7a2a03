import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { totalBytes } from '../../../src/node/memory/system-memory.js';
import { ControlGroups } from '../../../src/node/runtime/control-groups.js';
import { aFolder } from '../nodes.js';

it.each<[string, Record<string, string>, number, number]>([
  [
    'a parent',
    {
      self: '0::/a.slice/b:c.service',
      'a.slice/memory.max': '500',
      'a.slice/cpu.max': '150000 100000',
      'a.slice/b:c.service/memory.max': 'max',
      'a.slice/b:c.service/cpu.max': 'max 100000',
      'other.slice/memory.max': '100',
    },
    500,
    1.5,
  ],
  ['its own group', { self: '0::/a/b:c', 'a/memory.max': '500', 'a/b:c/memory.high': '300' }, 300, Infinity],
  [
    'a parent in version 1',
    {
      self: '4:memory:/task/one\n1:cpu,cpuacct:/task/one\n0::/',
      'memory/task/memory.limit_in_bytes': '500',
      'memory/task/one/memory.limit_in_bytes': '9223372036854771712',
      'cpu/task/cpu.cfs_quota_us': '200000',
      'cpu/task/cpu.cfs_period_us': '100000',
      'cpu/task/one/cpu.cfs_quota_us': '-1',
      'cpu/task/one/cpu.cfs_period_us': '100000',
    },
    500,
    2,
  ],
  ['a container that hides its path', { self: '4:memory:/docker/1', 'memory/memory.limit_in_bytes': '7' }, 7, Infinity],
  ['nothing on another system', {}, Infinity, Infinity],
])('a process is limited by %s', async (_, files, bytes, cores) => {
  const root = await aFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), `${text}\n`);
  }
  const groups = new ControlGroups(root, join(root, 'self'));
  expect([groups.memoryLimit(), groups.cpuQuota()]).toEqual([bytes, cores]);
});

it('the memory of a node follows that limit', () => {
  const limit = vi.spyOn(ControlGroups.prototype, 'memoryLimit').mockReturnValue(2 ** 20);
  onTestFinished(() => limit.mockRestore());
  expect(totalBytes()).toBe(2 ** 20);
});
