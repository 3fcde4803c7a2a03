/** Follows the keys with a prefix. Few web pages do, so the code that reads the pages loads on demand. */
import { type FollowOptions, checkChangesOptions } from '../protocol/change-pages.js';
import type { ChangePage } from '../protocol/changes.js';
import { checkSignal } from './call-options.js';
import { type Calls, withCallerErrors } from './calls.js';
import type { OnClosed } from './change-pages.js';

export type ChangesOptions = FollowOptions<AbortSignal>;

export function followChanges<T>(
  calls: Calls,
  onClosed: OnClosed,
  prefix = '',
  options: ChangesOptions = {},
): AsyncGenerator<ChangePage<T>, void, undefined> {
  const checked = withCallerErrors(() => checkChangesOptions(prefix, options));
  checkSignal(checked.signal);
  return (async function* pages(): AsyncGenerator<ChangePage<T>, void, undefined> {
    yield* (await import('./change-pages.js')).readPages<T>(calls, onClosed, prefix, checked);
  })();
}
