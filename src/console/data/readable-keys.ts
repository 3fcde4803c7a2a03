/** Lists all keys that a token may read. The node lists only a prefix that the token may read as a whole. */
import { compareUtf8 } from '../../base/text-order.js';
import type { Client } from '../ui/hooks.js';

export interface KeyPage {
  readonly after: string;
  readonly limit: number;
}

export async function readableKeys({ db, permissions }: Client, prefix: string, page: KeyPage): Promise<string[]> {
  // If nothing may be read, the node names the missing permission.
  const { prefixes, keys } = permissions.readableIn(prefix) ?? { prefixes: [prefix], keys: [] };
  const parts = await Promise.all([
    ...prefixes.map((part) => db.keys(part, page)),
    ...keys
      .filter((key) => compareUtf8(key, page.after) > 0)
      .map(async (key) => ((await db.ttl(key)) === undefined ? [] : [key])),
  ]);
  return parts.flat().sort(compareUtf8).slice(0, page.limit);
}
