import { expect, it, onTestFinished, vi } from 'vitest';
import { freePort } from '../processes/free-port.js';

it('gives a port only once, although nothing listens on it yet', async () => {
  const random = vi.spyOn(Math, 'random');
  onTestFinished(() => random.mockRestore());
  const first = await freePort(new Set());
  random.mockReturnValueOnce(random.mock.results.at(-1)?.value as number);
  expect(await freePort(new Set())).not.toBe(first);
});
