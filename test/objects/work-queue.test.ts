import { expect, it } from 'vitest';
import { WorkQueue } from '../../src/system/work-queue.js';

it('begins work in order, forgets aborted work, and continues after a failure', async () => {
  const queue = new WorkQueue(10);
  const begun: string[] = [];
  const run = (name: string, weight: number, signal?: AbortSignal): Promise<unknown> =>
    queue.run(weight, signal, async () => begun.push(name));
  let fail: ((error: Error) => void) | undefined;
  const first = queue.run(8, undefined, () => new Promise((_, reject) => (fail = reject)));
  const aborter = new AbortController();
  const aborted = run('aborted', 8, aborter.signal);
  const heavy = run('heavier than the capacity', 20);
  const light = run('light', 2);
  aborter.abort(new Error('closed'));
  await expect(aborted).rejects.toThrow('closed');
  expect(begun).toEqual([]);
  fail?.(new Error('failed'));
  await expect(first).rejects.toThrow('failed');
  await Promise.all([heavy, light]);
  expect(begun).toEqual(['heavier than the capacity', 'light']);
});

it('does not wait beyond the lease for work that stalls', async () => {
  const queue = new WorkQueue(1, 1);
  void queue.run(1, undefined, () => new Promise(() => undefined));
  expect(await queue.run(1, undefined, async () => 'done')).toBe('done');
});
