import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { MerganserError } from '../../src/base/error.js';
import { whenCallsExist } from '../../src/console/call-centre.js';
import { follow } from '../../src/console/status.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const PAUSE_MS = 500;

/** Polls a server that answers each request after the next of these delays. Returns the reports with their times. */
async function reportsOn(...delays: (number | 'refused')[]): Promise<string[]> {
  let request = { timeoutMs: 0, end: (_isAnswered: boolean): void => undefined };
  for (const storage of ['sessionStorage', 'localStorage']) vi.stubGlobal(storage, { getItem: () => null });
  // Fake timers do not reach the timer of the signal, so this function ends the request itself.
  const timeout = vi.spyOn(AbortSignal, 'timeout');
  vi.stubGlobal('fetch', async () => {
    const timeoutMs = timeout.mock.lastCall?.[0] ?? Infinity;
    const isAnswered = await new Promise<boolean>((end) => (request = { timeoutMs, end }));
    if (!isAnswered) throw new Error('no answer');
    return { ok: true, json: async () => 'answer' };
  });
  const reports: string[] = [];
  const start = Date.now();
  const report = (text: string): void => void reports.push(`${Date.now() - start} ${text}`);
  follow<string>(PAUSE_MS, () => './status', {
    show: (answer, isSlow) => report(answer === undefined ? 'unreachable' : `${isSlow ? 'slow ' : ''}${answer}`),
    showDelay: () => report('late'),
  });
  for (const delay of delays) {
    if (delay !== 'refused') await vi.advanceTimersByTimeAsync(Math.min(delay, request.timeoutMs));
    request.end(delay !== 'refused' && delay < request.timeoutMs);
    await vi.advanceTimersByTimeAsync(PAUSE_MS);
  }
  return reports;
}

it('the console shows a slow answer, and reports the node as slow until it answers in time', async () => {
  expect(await reportsOn(100, 3000, 100)).toEqual(['100 answer', '2600 late', '3600 slow answer', '4200 answer']);
});

it('the console reports a refused connection at once', async () => {
  expect(await reportsOn(100, 'refused')).toEqual(['100 answer', '600 unreachable']);
});

it('the console reports a silent node after six seconds, and still shows its late answer', async () => {
  expect(await reportsOn(100, 10_000)).toEqual(['100 answer', '2600 late', '6600 unreachable', '10600 slow answer']);
});

it('the console repeats a lost request, and does not report an unreachable node as merely slow', async () => {
  expect(await reportsOn(Infinity, 3000)).toEqual(['6000 unreachable', '30000 unreachable', '33500 slow answer']);
});

it.each([
  ['NOT_READY', 1],
  ['NOT_ALLOWED', 0],
] as const)('after %s, the search for calls shows %i boards', async (code, boards) => {
  const keys = vi
    .fn()
    .mockResolvedValueOnce([])
    .mockRejectedValueOnce(new MerganserError(code, 'refused'))
    .mockResolvedValue(['calls/type/a']);
  const show = vi.fn();
  whenCallsExist({ keys }, show);
  await vi.runAllTimersAsync();
  expect(show).toHaveBeenCalledTimes(boards);
});
