import { fork } from 'node:child_process';
import { EventEmitter } from 'node:events';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { causeOutages } from '../../scripts/chaos/outage.js';

vi.mock('node:child_process', () => ({ fork: vi.fn() }));
vi.mock('../../scripts/chaos/outage-regions.js', () => ({ REGIONS: ['us'] }));

it('the last run reports lost writes, not the kill that follows them', async () => {
  const child = new EventEmitter();
  const kill = (signal: string): boolean => child.emit('close', null, signal);
  vi.mocked(fork).mockReturnValue(Object.assign(child, { kill }) as never);
  const result = causeOutages({ folder: 'data', kills: 0, seed: 1 });
  const cluster = join('data', '0');
  child.emit('message', { cluster, event: { kind: 'confirmed', region: 'us', orders: ['order'] } });
  child.emit('message', { cluster, event: { kind: 'final', region: 'us', orders: [] } });
  await expect(result).rejects.toThrow('at the end, us lacks 1 confirmed writes');
});
