/** Requests whose duration grows with the data. They have no deadline while the node is alive, and show its progress. */
import { setTimeout as pause } from 'node:timers/promises';
import { MAX_TIMER_MS } from '../base/limits.js';
import { ProgressLine } from './progress-line.js';
import { readStatus } from './request.js';

/** The `workMs` of such a request (request.ts). */
export const ANY_TIME: number = MAX_TIMER_MS;
const POLL_MS = 1000;

/** Shows the progress of the node on a terminal, until `answer` settles. */
export async function withProgress<T>(
  node: string,
  answer: Promise<T>,
  line: ProgressLine = new ProgressLine(process.stderr),
): Promise<T> {
  if (!line.isVisible) return answer;
  const ended = new AbortController();
  // The polling ends only by the abort.
  poll(node, line, ended.signal).catch(() => undefined);
  try {
    return await answer;
  } finally {
    ended.abort();
    line.clear();
  }
}

async function poll(node: string, line: ProgressLine, signal: AbortSignal): Promise<never> {
  const began = performance.now();
  for (;;) {
    await pause(POLL_MS, undefined, { signal });
    // An access token may not permit the status.
    const status = await readStatus(node).catch(() => undefined);
    signal.throwIfAborted();
    line.show(`${status?.progress ?? 'waiting for the node'} (${Math.round((performance.now() - began) / 1000)} s)`);
  }
}
