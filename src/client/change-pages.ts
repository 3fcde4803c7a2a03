/**
 * Reads the pages of `changes`. Each page is one subscription, which waits at the node until there is news, and
 * survives reconnects. The next one opens when the program asks for it, so a slow program queues nothing.
 */
import { onAbort } from '../base/abort.js';
import type { MerganserError } from '../base/error.js';
import type { FollowOptions } from '../protocol/change-pages.js';
import type { ChangePage } from '../protocol/changes.js';
import { Op } from '../protocol/methods.js';
import type { Calls, Unsubscribe } from './calls.js';
import { isNews } from '../protocol/news.js';

/** Adds a listener for the end of the client. */
export type OnClosed = (ended: (error: MerganserError) => void) => Unsubscribe;

export async function* readPages<T>(
  calls: Calls,
  onClosed: OnClosed,
  prefix: string,
  { cursor: first, signal }: FollowOptions<AbortSignal>,
): AsyncGenerator<ChangePage<T>, void, undefined> {
  /** Resolves with undefined if the signal is aborted. */
  const pageAfter = async (previous: ChangePage<T> | undefined): Promise<ChangePage<T> | undefined> => {
    const cleanups: Unsubscribe[] = [];
    try {
      return await new Promise((resolve, reject) => {
        const received = (page: ChangePage<T>): void => void (isNews(page, previous) && resolve(page));
        const operand = { prefix, cursor: previous?.cursor ?? first };
        cleanups.push(calls.follow(Op.store.changes, received, { onError: reject }, [operand]), onClosed(reject));
        if (signal !== undefined) cleanups.push(onAbort(signal, () => resolve(undefined)));
      });
    } finally {
      for (const cleanUp of cleanups) cleanUp();
    }
  };
  for (let page = await pageAfter(undefined); page !== undefined; page = await pageAfter(page)) yield { ...page };
}
