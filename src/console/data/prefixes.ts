/** Finds the prefixes of keys with a skip scan, so a prefix costs at most one request however many keys it has. */
import { compareUtf8 } from '../../base/text-order.js';
import type { KeyPage } from './readable-keys.js';

const PAGE_KEYS = 500;

export interface Prefixes {
  /** Each prefix, with its first key. */
  readonly found: ReadonlyMap<string, string>;
  readonly isComplete: boolean;
}

/** The prefixes from `parent` to the next separator. @param budget limits both the prefixes and the requests */
export async function prefixesIn(
  list: (prefix: string, page: KeyPage) => Promise<string[]>,
  parent: string,
  separator: RegExp,
  budget: number,
): Promise<Prefixes> {
  const found = new Map<string, string>();
  let after = '';
  for (let i = 0; i < budget; i++) {
    const keys = await list(parent, { after, limit: PAGE_KEYS });
    for (const key of keys) {
      after = key;
      const end = key.slice(parent.length).search(separator);
      if (end === -1) continue;
      const prefix = key.slice(0, parent.length + end + 1);
      if (compareUtf8(key, `${prefix}\u{10ffff}`) < 0) after = `${prefix}\u{10ffff}`;
      if (found.has(prefix)) continue;
      if (found.size === budget) return { found, isComplete: false };
      found.set(prefix, key);
    }
    if (keys.length < PAGE_KEYS) return { found, isComplete: true };
  }
  return { found, isComplete: false };
}
