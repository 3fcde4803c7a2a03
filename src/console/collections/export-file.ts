/** Writes the documents of a table as CSV, as `merganser export` does. The browser holds the file in memory. */
import type { Database } from '../../client/index.js';
import { csvLine } from '../../client/records/csv.js';
import { exportedDocuments } from '../../client/records/exported-documents.js';
import type { AnyDocument } from '../../store/features/collections/collection.js';
import { documentPrefix } from '../../base/collection-name.js';
import { fromJson, toJson } from '../../base/json/json-value.js';
import { request } from '../request.js';
import { columnsOf, fieldOf } from './document-forms.js';
import { type DocumentSource, type Row, select } from './document-source.js';

const PATIENT = { timeout: Infinity };

/** @param query undefined for all documents @param order of the columns */
export async function exportFile(
  db: Database,
  source: DocumentSource,
  query: object | undefined,
  order: readonly string[],
): Promise<Blob> {
  const rows = await rowsOf(db, source, query);
  const fields = [...new Set([...order, ...columnsOf(rows, order).map(({ field }) => field)])];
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

async function rowsOf(db: Database, source: DocumentSource, query: object | undefined): Promise<readonly Row[]> {
  const isBacked = source.isWhole && (await db.collection(source.name).policy()).backing !== undefined;
  if (isBacked) return select(await exportedRows(source.name), query ?? {});
  return query === undefined ? source.all() : source.find(query, PATIENT);
}

/** Queries read only the cache, from which loaded documents can expire at any time. The node's export has them all. */
async function exportedRows(name: string): Promise<Row[]> {
  const prefix = documentPrefix(name);
  const content = await (await request(`./v1/export?prefix=${encodeURIComponent(prefix)}`)).blob();
  const rows: Row[] = [];
  for await (const [key, fields] of exportedDocuments(linesOf(content))) {
    const doc = Object.fromEntries(Array.from(fields, ([field, value]) => [field, fromJson(value)])) as AnyDocument;
    rows.push({ id: key.slice(prefix.length), doc });
  }
  return rows;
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
