import { expect, it } from 'vitest';
import { WorkQueue } from '../../src/objects/work-queue.js';

it('lets light work pass heavy work that waits, forgets aborted work, and continues after a failure', async () => {
  const queue = new WorkQueue(10);
  const begun: string[] = [];
  const run = (name: string, weight: number, signal?: AbortSignal): Promise<unknown> =>
    queue.run(weight, signal, async () => begun.push(name));
  let fail: ((error: Error) => void) | undefined;
  const first = queue.run(8, undefined, () => new Promise((_, reject) => (fail = reject)));
  const aborter = new AbortController();
  const aborted = run('aborted', 8, aborter.signal);
  const heavy = run('heavier than the capacity', 20);
  await run('light', 2);
  aborter.abort(new Error('closed'));
  await expect(aborted).rejects.toThrow('closed');
  expect(begun).toEqual(['light']);
  fail?.(new Error('failed'));
  await expect(first).rejects.toThrow('failed');
  await heavy;
  expect(begun).toEqual(['light', 'heavier than the capacity']);
});
