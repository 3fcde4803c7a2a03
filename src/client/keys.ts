/** Lists keys in pages, for the database and its snapshots. */
import { checkWhole } from '../base/argument.js';
import { Op } from '../protocol/methods.js';
import type { CallOptions } from './call-options.js';
import { type Calls, withCallerErrors } from './calls.js';
import { pageOptions } from './handles.js';

export interface KeysOptions extends CallOptions {
  /** Maximum number of keys; unlimited by default. */
  readonly limit?: number;
  /** Returns only keys that follow this one: the last key of the previous page. */
  readonly after?: string;
}

/** The most keys in one answer. A node finds this many within a millisecond. */
const PAGE_KEYS = 2000;

/** Reads page after page, until there are no more keys or the limit is reached. Rejects with BAD_ARGUMENT. */
export async function listKeys(calls: Calls, prefix = '', options: KeysOptions = {}): Promise<string[]> {
  const { limit, after = '', call: callOptions } = withCallerErrors(() => pageOptions(options));
  if (limit !== Number.POSITIVE_INFINITY) checkWhole('limit', limit, 0);
  const keys: string[] = [];
  const startedAt = performance.now();
  for (let call = callOptions; ;) {
    const wanted = Math.min(PAGE_KEYS, limit - keys.length);
    const page = await calls.read<string[]>(Op.store.keys, call, prefix, keys.at(-1) ?? after, wanted);
    for (const key of page) keys.push(key);
    if (page.length < PAGE_KEYS || keys.length === limit) return keys;
    // The timeout covers all pages together, so the next page gets only the remaining time.
    if (options.timeout !== undefined)
      call = { ...call, timeout: Math.max(1, Math.ceil(options.timeout + startedAt - performance.now())) };
  }
}
