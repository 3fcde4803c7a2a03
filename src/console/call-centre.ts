/** Finds out whether the store has the data of the call-centre example, for which the console has a dashboard. */
import { MerganserError } from '../base/error.js';
import type { Database } from '../client/index.js';

export const TYPE_PREFIX = 'calls/type/';
/** Interval at which the page looks for keys of the example. */
const CALLS_POLL_MS = 1_000;

/** Polls until the store contains calls, and then calls `show` once. */
export function whenCallsExist(db: Pick<Database, 'keys'>, show: () => void): void {
  const retry = (): void => void setTimeout(() => whenCallsExist(db, show), CALLS_POLL_MS);
  db.keys(TYPE_PREFIX, { limit: 1 }).then(
    (keys) => (keys.length > 0 ? show() : retry()),
    (error: unknown) => {
      // Give up if the token may not read these keys. Other errors, such as a timeout, can be transient.
      const isForbidden = error instanceof MerganserError && error.code === 'NOT_ALLOWED';
      if (!isForbidden) retry();
    },
  );
}
