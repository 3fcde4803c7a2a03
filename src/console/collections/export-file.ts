/** Writes the documents of a table as CSV, as `merganser export` does. The browser holds the file in memory. */
import type { Collection } from '../../client/collection.js';
import { csvLine } from '../../client/records/csv.js';
import { exportedDocuments } from '../../client/records/exported-documents.js';
import type { AnyDocument, Entry } from '../../store/features/collections/collection.js';
import { valueIn } from '../../store/features/collections/field.js';
import { checkQuery, isMatch } from '../../store/features/collections/query.js';
import { compareSortKeys, sortKeyOf } from '../../store/features/collections/sort-order.js';
import { documentPrefix } from '../../base/collection-name.js';
import { fromJson, toJson } from '../../base/json/json-value.js';
import { compareUtf8 } from '../../base/text-order.js';
import { request } from '../request.js';
import { columnsOf, fieldOf } from './document-forms.js';

const PAGE = 1000;
const PATIENT = { timeout: Infinity };

/** @param query undefined for all documents @param order of the columns */
export async function exportFile(
  collection: Collection,
  query: object | undefined,
  order: readonly string[],
): Promise<Blob> {
  const rows = await rowsOf(collection, query);
  const fields = [...new Set([...order, ...columnsOf(rows, order).keys()])];
  const hasIds = fields.some((field) => rows.every(({ id, doc }) => fieldOf(doc, field) === id));
  let idField = 'id';
  while (fields.includes(idField)) idField = `_${idField}`;
  const line = (id: string, values: readonly unknown[]): string => csvLine(hasIds ? values : [id, ...values]);
  const lines = rows.map(({ id, doc }) =>
    line(
      id,
      fields.map((field) => toJson(fieldOf(doc, field) ?? null)),
    ),
  );
  // Without a byte order mark, Excel does not read UTF-8.
  return new Blob(['\uFEFF', line(idField, fields), ...lines], { type: 'text/csv' });
}

async function rowsOf(collection: Collection, query: object | undefined): Promise<readonly Entry<AnyDocument>[]> {
  if ((await collection.policy()).backing !== undefined) return findInExport(collection.name, query ?? {});
  return query === undefined ? allOf(collection) : collection.find({ ...query }, PATIENT);
}

/** Queries read only the cache, from which loaded documents can expire at any time. The node's export has them all. */
async function findInExport(name: string, query: object): Promise<Entry<AnyDocument>[]> {
  const { filters, order } = checkQuery(query);
  const prefix = documentPrefix(name);
  const content = await (await request(`./v1/export?prefix=${encodeURIComponent(prefix)}`)).blob();
  const rows: Entry<AnyDocument>[] = [];
  for await (const [key, fields] of exportedDocuments(linesOf(content))) {
    const doc = Object.fromEntries(Array.from(fields, ([field, value]) => [field, fromJson(value)])) as AnyDocument;
    if (filters.every((filter) => isMatch(filter, valueIn(doc, filter.field))))
      rows.push({ id: key.slice(prefix.length), doc });
  }
  if (order === undefined) return rows.sort((a, b) => compareUtf8(a.id, b.id));
  return rows.sort((a, b) => compareSortKeys(order, sortKeyOf(order, a.id, a.doc), sortKeyOf(order, b.id, b.doc)));
}

/** The whole export can exceed the longest string. Each of its lines ends with a line break. */
async function* linesOf(content: Blob): AsyncGenerator<string> {
  const reader = content.stream().pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part; !(part = await reader.read()).done;) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
  }
}

async function allOf(collection: Collection): Promise<Entry<AnyDocument>[]> {
  const rows: Entry<AnyDocument>[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const ids: string[] = await collection.keys('', { after, limit: PAGE });
    const docs = await Promise.all(ids.map((id) => collection.get(id)));
    for (const [i, doc] of docs.entries()) if (doc !== undefined) rows.push({ id: ids[i] as string, doc });
    after = ids[PAGE - 1];
  }
  return rows;
}
