/** Tests that the cleanup after many ended sessions is spread over several turns of the event loop. */
import { expect, it, vi } from 'vitest';
import { SessionClosing } from '../../../src/node/service/session-closing.js';
import { ShareRemoval } from '../../../src/node/service/share-removal.js';
import { NO_TIME } from '../../../src/base/steps.js';
import { ManualTimers } from '../manual-timers.js';
import { closeSessionsPromptly } from './prompt-closing.js';

it('failed removals of shares use up a time slice', async () => {
  const timers = new ManualTimers();
  const removal = new ShareRemoval(timers, { warn: vi.fn() } as never, { report: () => ({}) } as never);
  const end = vi.fn(() => {
    throw new Error('the key has another type');
  });
  for (let i = 0; i < 150; i++) removal.remove(`key ${i}`, { isEmpty: false, end });
  expect(end).toHaveBeenCalledTimes(100);
  removal.run(NO_TIME);
  expect(end).toHaveBeenCalledTimes(101);
  await vi.waitFor(() => expect(end).toHaveBeenCalledTimes(150));
});

const aStore = (takeOverSums) => ({
  frontier: { testOfOwnWrites: () => () => true, waiting: {} },
  takeOverSums: () => ({ [Symbol.iterator]: () => ({ next: () => ({ done: true, value: takeOverSums() }) }) }),
});
const aSession = (id, deleteWindow) => ({ id, isClosedHere: true, close: vi.fn(), refresh: vi.fn(), deleteWindow });

it('sessions with few sums use up a time slice', async () => {
  let removed = 0;
  const timers = new ManualTimers();
  const closing = new SessionClosing(aStore(() => true) as never, timers, {} as never, 100);
  for (let i = 0; i < 10; i++) closing.close(aSession(i, () => removed++) as never);
  timers.pass(0);
  closing.run(NO_TIME);
  expect(removed).toBe(1);
  await vi.waitFor(() => expect([removed, timers.size]).toEqual([10, 0]));
});

it('the removal of a session is repeated if it fails', () => {
  closeSessionsPromptly();
  const timers = new ManualTimers();
  const remove = vi.fn().mockImplementationOnce(() => {
    throw new Error('failed');
  });
  const closing = new SessionClosing(aStore(() => true) as never, timers, { reportTask: vi.fn() } as never, 100);
  closing.close(aSession('one', remove) as never);
  timers.pass(0);
  timers.pass(1000);
  expect([remove.mock.calls.length, timers.size]).toEqual([2, 0]);
});
