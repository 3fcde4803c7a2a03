/** Reads a key in the form that suits its type: a table, a value or a single figure. */
import type { Database, KeySettings } from '../../client/index.js';
import { count, dateAndTime, reasonOf } from '../format.js';
import { readLine } from './key-values.js';

export const PAGE_ROWS = 50;
/** Sets and maps can only be read whole. */
const MAX_ELEMENTS = 10_000;

export interface Row {
  readonly cells: readonly unknown[];
  /** Its name in the key, if it can be changed or removed. */
  readonly element?: string;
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
    const size = await db.map(key).size();
    if (size > MAX_ELEMENTS) return tooLarge(size);
    const rows = (await db.map(key).entries()).slice(from, to).map((cells) => ({ cells, element: cells[0] }));
    return { titles: ['field', 'value'], rows, size };
  },
  async set(db, key, from, to) {
    const size = await db.set(key).size();
    if (size > MAX_ELEMENTS) return tooLarge(size);
    const elements = (await db.set(key).values()).toSorted().slice(from, to);
    return { titles: ['element'], rows: elements.map((element) => ({ cells: [element], element })), size };
  },
  async sorted(db, key, from, to) {
    const members = (await db.sorted(key).top(to)).slice(from);
    const rows = members.map(({ member, score }, i) => ({ cells: [from + i + 1, member, score], element: member }));
    return { titles: ['place', 'member', 'score'], rows, size: await db.sorted(key).size() };
  },
  async list(db, key, from, to) {
    const rows = (await db.list(key).range(from, to)).map(({ id, value }, i) => ({
      cells: [from + i, value],
      element: id,
    }));
    return { titles: ['index', 'value'], rows, size: await db.list(key).size() };
  },
  async stream(db, key, from, to) {
    const newest = (await db.stream(key).last(to)).toReversed();
    const rows = newest.slice(from).map(({ id, value }) => ({ cells: [id, value], element: id }));
    return { titles: ['id', 'value'], rows, size: await db.stream(key).size() };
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
