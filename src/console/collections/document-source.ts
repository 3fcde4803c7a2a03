/**
 * Reads the documents of a table. The node answers queries only for a token that may read the whole collection. For any
 * other token, the browser reads the documents that it may, and evaluates the query itself.
 */
import { compareUtf8 } from '../../base/text-order.js';
import type { AnyDocument, Entry } from '../../store/features/collections/collection.js';
import { valueIn } from '../../store/features/collections/field.js';
import { checkQuery, isMatch } from '../../store/features/collections/query.js';
import { compareSortKeys, sortKeyOf } from '../../store/features/collections/sort-order.js';
import { readableKeys } from '../data/readable-keys.js';
import type { Client } from '../ui/hooks.js';

export type Row = Entry<AnyDocument>;

const PAGE = 1000;

export class DocumentSource {
  readonly name: string;
  /** Whether the token may read all documents. */
  readonly isWhole: boolean;
  readonly #client: Client;

  constructor(client: Client, name: string) {
    this.#client = client;
    this.name = name;
    this.isWhole = client.permissions.allowsAll('read', `${name}:`);
  }

  /** The documents that follow an id. One that has just been deleted has no fields. */
  async page(after: string, limit: number): Promise<Row[]> {
    const collection = this.#client.db.collection(this.name);
    const prefix = `${this.name}:`;
    const ids = this.isWhole
      ? await collection.keys('', { after, limit })
      : (await readableKeys(this.#client, prefix, { after: prefix + after, limit })).map((key) =>
          key.slice(prefix.length),
        );
    const read = (id: string): Promise<AnyDocument | undefined> =>
      collection.get(id).catch((error: unknown) => {
        // A key of another type is no document.
        if ((error as { code?: string }).code !== 'TYPE_CONFLICT') throw error;
        return undefined;
      });
    return Promise.all(ids.map(async (id) => ({ id, doc: (await read(id)) ?? {} })));
  }

  async all(): Promise<Row[]> {
    const rows: Row[] = [];
    for (let after: string | undefined = ''; after !== undefined;) {
      const page: Row[] = await this.page(after, PAGE);
      rows.push(...page.filter(({ doc }) => Object.keys(doc).length > 0));
      after = page[PAGE - 1]?.id;
    }
    return rows;
  }

  async find(query: object, options?: { readonly timeout: number }): Promise<Row[]> {
    return this.isWhole
      ? this.#client.db.collection(this.name).find({ ...query }, options)
      : select(await this.all(), query);
  }

  async count(query: object): Promise<number> {
    return this.isWhole ? this.#client.db.collection(this.name).count({ ...query }) : (await this.find(query)).length;
  }
}

/** Evaluates a query as the node does. Without an order, the rows are sorted by their ids. */
export function select(rows: readonly Row[], query: object): Row[] {
  const { filters, order, after, limit } = checkQuery(query);
  const found = rows.filter(({ doc }) => filters.every((filter) => isMatch(filter, valueIn(doc, filter.field))));
  if (order === undefined) return found.sort((a, b) => compareUtf8(a.id, b.id)).slice(0, limit);
  return found
    .map((row) => ({ row, key: sortKeyOf(order, row.id, row.doc) }))
    .filter(({ key }) => !after || compareSortKeys(order, key, after) > 0)
    .sort((a, b) => compareSortKeys(order, a.key, b.key))
    .slice(0, limit)
    .map(({ row }) => row);
}
