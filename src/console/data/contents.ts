/** Reads a key in the form that suits its type: a table, a value or a single figure. */
import type { Database, KeySettings } from '../../client/index.js';
import type { Write } from '../editing/save.js';
import { fieldsWrite } from '../editing/writes.js';
import { count, dateAndTime, reasonOf } from '../format.js';
import { readLine } from './key-values.js';

export const PAGE_ROWS = 50;
/** Sets and maps can only be read whole. */
const MAX_ELEMENTS = 10_000;

export interface Row {
  readonly cells: readonly unknown[];
  /** Reads the last cell again; undefined if the row is gone. */
  readonly read?: () => Promise<unknown>;
  /** Replaces the last cell. */
  readonly set?: (value: unknown) => Promise<Write> | Write;
  readonly remove?: Write;
}

interface Content {
  readonly titles?: readonly string[];
  readonly rows?: readonly Row[];
  /** The number of rows on all pages. */
  readonly size?: number;
  readonly value?: unknown;
  readonly note?: string;
}

export interface ShownKey extends Content {
  readonly name: string;
  readonly type: string;
  /** The value on one line. */
  readonly line: string;
  readonly ttl: number;
  /** When `ttl` was read, by this browser's clock. */
  readonly readAt: number;
  readonly settings: KeySettings | undefined;
  /** The number of rows on earlier pages. */
  readonly from: number;
}

/** Null if there is no such key. */
export async function readKey(db: Database, name: string, from: number): Promise<ShownKey | null> {
  const [ttl, readAt] = [await db.ttl(name), Date.now()];
  if (ttl === undefined) return null;
  const [type, line] = await readLine(db, name);
  // A key that cannot be shown can still be deleted.
  const content = CONTENTS[type]?.(db, name, from, from + PAGE_ROWS).catch((cause: unknown) => ({
    note: reasonOf(cause),
  }));
  return { name, type, line, ttl, readAt, from, settings: await db.settings(name), ...(await content) };
}

type Read = (db: Database, key: string, from: number, to: number) => Promise<Content>;

const SHARES = [0, 0.5, 0.9, 0.99, 1];

/** Other types are a single figure. */
const CONTENTS: Readonly<Record<string, Read>> = {
  register: async (db, key) => ({ value: await db.register(key).get() }),
  doc: async (db, key) => ({ value: await db.doc(key).json() }),
  async map(db, key, from, to) {
    const [map, size] = [db.map(key), await db.map(key).size()];
    if (size > MAX_ELEMENTS) return tooLarge(size);
    const rows = (await map.entries()).slice(from, to).map(([field, value]): Row => ({
      cells: [field, value],
      read: () => map.get(field),
      set: (next) => fieldsWrite(db, key, { [field]: next }),
      remove: (tx) => tx.map(key).delete(field),
    }));
    return { titles: ['field', 'value'], rows, size };
  },
  async set(db, key, from, to) {
    const [set, size] = [db.set(key), await db.set(key).size()];
    if (size > MAX_ELEMENTS) return tooLarge(size);
    const rows = (await set.values())
      .toSorted()
      .slice(from, to)
      .map((element): Row => ({
        cells: [element],
        read: async () => ((await set.has(element)) ? element : undefined),
        remove: (tx) => tx.set(key).delete(element),
      }));
    return { titles: ['element'], rows, size };
  },
  async sorted(db, key, from, to) {
    const sorted = db.sorted(key);
    const rows = (await sorted.top(to)).slice(from).map(({ member, score }, i): Row => ({
      cells: [from + i + 1, member, score],
      read: () => sorted.score(member),
      set: (next) => (tx) => tx.sorted(key).set(member, next as number),
      remove: (tx) => tx.sorted(key).delete(member),
    }));
    return { titles: ['place', 'member', 'score'], rows, size: await sorted.size() };
  },
  async list(db, key, from, to) {
    const list = db.list(key);
    const rows = (await list.range(from, to)).map(({ id, value }, i): Row => ({
      cells: [from + i, value],
      read: () => list.get(id),
      set: (next) => (tx) => tx.list(key).set(id, next),
      remove: (tx) => tx.list(key).delete(id),
    }));
    return { titles: ['index', 'value'], rows, size: await list.size() };
  },
  async stream(db, key, from, to) {
    const stream = db.stream(key);
    const newest = (await stream.last(to)).toReversed();
    const rows = newest.slice(from).map(({ id, value }): Row => ({
      cells: [id, value],
      read: () => stream.get(id),
      remove: (tx) => tx.stream(key).delete(id),
    }));
    return { titles: ['id', 'value'], rows, size: await stream.size() };
  },
  async log(db, key, from, to) {
    const rows = (await db.log(key).last(to))
      .toReversed()
      .slice(from)
      .map(({ at, value }) => ({ cells: [dateAndTime(at), value] }));
    return { titles: ['time', 'value'], rows, size: await db.log(key).size() };
  },
  async presence(db, key, from, to) {
    const members = (await db.presence(key).members({ limit: to })).slice(from);
    const rows = members.map(({ member, node, meta }) => ({ cells: [member, node, meta] }));
    return { titles: ['member', 'node', 'details'], rows, size: await db.presence(key).count() };
  },
  async top(db, key) {
    const items = await db.top(key).largest(PAGE_ROWS);
    return { titles: ['item', 'count'], rows: items.map((each) => ({ cells: [each.item, each.count] })) };
  },
  async quantiles(db, key) {
    const values = await db.quantiles(key).quantiles(SHARES);
    return { titles: ['percentile', 'value'], rows: SHARES.map((share, i) => ({ cells: [100 * share, values?.[i]] })) };
  },
};

function tooLarge(size: number): Content {
  return { note: `${count(size)} elements are too many to list. Read or delete single ones at the prompt.` };
}
