/** Follows the keys with a prefix in the store of this process. */
import { setImmediate } from '../runtime/real-time.js';
import { onAbort } from '../../base/abort.js';
import { type FollowOptions, checkChangesOptions } from '../../protocol/change-pages.js';
import { Turn } from '../../system/turn.js';
import type { ChangePage } from '../../protocol/changes.js';
import type { Engine } from '../../store/engine.js';
import { keepAlive, realTimers } from '../runtime/timers.js';
import { isNews } from '../../protocol/news.js';

export type ChangesOptions = FollowOptions<AbortSignal>;

/** A waiting reader notices within this time that its node was closed. */
const CLOSE_CHECK_MS = 200;

/** Errors: BAD_ARGUMENT; and from the iteration BAD_CURSOR, SHUTTING_DOWN. */
export function followStore<T>(
  store: Engine,
  prefix: string,
  options: ChangesOptions,
): AsyncGenerator<ChangePage<T>, void, undefined> {
  const { cursor: first, signal } = checkChangesOptions(prefix, options);
  return (async function* pages(): AsyncGenerator<ChangePage<T>, void, undefined> {
    let previous: ChangePage | undefined;
    let wake = (): void => undefined;
    const cleanups = [store.feeds.watch(prefix, () => wake())];
    if (signal !== undefined) cleanups.push(onAbort(signal, () => wake()));
    try {
      for (;;) {
        if (signal?.aborted === true) return;
        const changed = new Promise<void>((resolve) => (wake = resolve));
        const page = await new Turn().run(store.feeds.page(prefix, previous?.cursor ?? first));
        if (isNews(page, previous)) {
          previous = page;
          yield { ...page } as ChangePage<T>;
          // A long listing must not starve the node.
          if (page.more) await new Promise(setImmediate);
          continue;
        }
        const cancel = realTimers.after(CLOSE_CHECK_MS, wake);
        await keepAlive(changed).finally(cancel);
      }
    } finally {
      for (const cleanUp of cleanups) cleanUp();
    }
  })();
}
