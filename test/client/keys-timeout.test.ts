import { expect, it, onTestFinished, vi } from 'vitest';
import { listKeys } from '../../src/client/keys.js';

it('the pages of `keys` share the timeout of the call', async () => {
  const timeouts: number[] = [];
  const now = vi.spyOn(performance, 'now').mockImplementation(() => 400 * timeouts.length);
  onTestFinished(() => now.mockRestore());
  const read = (_: number, { timeout }: { timeout: number }): string[] =>
    Array.from({ length: timeouts.push(timeout) < 4 ? 2000 : 0 }, () => 'key');
  await listKeys({ read } as never, '', { timeout: 1000 });
  expect(timeouts).toEqual([1000, 600, 200, 1]);
});
