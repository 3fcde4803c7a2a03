/** Writes the documents of a table as CSV, as `merganser export` does. The browser holds the file in memory. */
import type { Collection } from '../../client/collection.js';
import { csvLine } from '../../client/records/csv.js';
import type { AnyDocument, Entry } from '../../store/collections/collection.js';
import { toJson } from '../../base/json/json-value.js';
import { columnsOf, fieldOf } from './document-forms.js';

const PAGE = 1000;
const PATIENT = { timeout: Infinity };

/** @param query undefined for all documents @param order of the columns */
export async function exportFile(
  collection: Collection,
  query: object | undefined,
  order: readonly string[],
): Promise<Blob> {
  // Queries read only the cache.
  if ((await collection.policy()).backing !== undefined) await collection.load();
  const rows = query === undefined ? await allOf(collection) : await collection.find({ ...query }, PATIENT);
  const fields = [...columnsOf(rows, order).keys()];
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
