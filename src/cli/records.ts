/** `merganser import` and `merganser export` with `--collection`: documents as the records of CSV or JSON files. */
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { describeValue } from '../base/argument.js';
import { checkCollectionName, documentPrefix } from '../base/collection-name.js';
import { MerganserError } from '../base/error.js';
import { ColumnSummary, parseType } from '../client/records/column-summary.js';
import { csvLine } from '../client/records/csv.js';
import { exportedDocuments } from '../client/records/exported-documents.js';
import { readRecords } from '../client/records/read-records.js';
import { DEFAULT_ID, type FileRecord, type RecordOptions } from '../client/records/record-format.js';
import { linesIn } from '../node/storage/lines.js';
import type { StoredPolicy } from '../store/features/collections/policy.js';
import type { ImportSummary } from '../store/api/export/key-import.js';
import { type ExportFlags, exportKeys, type ImportFlags, importPath, summaryOf } from './export.js';
import { isStream, STDIO } from './files.js';
import { RowSpool } from './row-spool.js';
import { ProgressLine } from './progress-line.js';
import { DEFAULT_ADDRESS, get, post } from './request.js';
import { contentOf, nameOf, uploadText } from './upload.js';
import { sampleTarget } from '../client/records/import-target.js';

export interface RecordFlags extends Omit<RecordOptions, 'onNote' | 'onHeader' | 'types' | 'target'> {
  readonly type?: readonly string[];
  readonly text?: readonly string[];
  readonly collection: string;
  readonly format?: 'csv' | 'jsonl';
}

type Fields = Map<string, unknown>;
type Bytes = AsyncIterable<Uint8Array>;

const CHUNK_CHARACTERS = 1 << 16;

/** Errors: BAD_ARGUMENT, which names the line; those of `contentOf` and of requests. */
export async function importRecords(file: string, flags: ImportFlags & RecordFlags): Promise<void> {
  const { at = DEFAULT_ADDRESS, collection, dryRun = false, json = false } = flags;
  if (flags.id !== undefined && flags.generateIds === true)
    throw new MerganserError('BAD_ARGUMENT', '--id and --generate-ids exclude each other; omit one');
  const types = new Map([...(flags.text ?? []).map((name) => `${name}=text`), ...(flags.type ?? [])].map(parseType));
  // Otherwise V8 lets the garbage of a long file grow to several times the live data.
  setFlagsFromString('--heap-growing-percent=30');
  const path = `/v1/collections/${encodeURIComponent(checkCollectionName(collection))}`;
  const { ttl, unique } = await get<StoredPolicy>(at, `${path}?policy`);
  const target = await sampleTarget(
    (limit) => get(at, `${path}?scan&limit=${limit}`),
    async (id) => (await get<string[]>(at, `${path}?keys=${encodeURIComponent(id)}&limit=1`))[0],
  );
  const progress = new ProgressLine(process.stderr);
  const onNote = (note: string): void => {
    progress.clear();
    process.stderr.write(`${nameOf(file)}: ${note}\n`);
  };
  if (unique !== undefined) onNote('an import does not check the unique indexes of the collection');
  const summary = { imported: 0, existing: 0, expired: 0, omitted: 0 };
  const content = (): Bytes => contentOf(file, (done) => progress.show(`${done}, ${summary.imported} records`), true);
  const reread = (await isStream(file)) ? undefined : content;
  const columns = new ColumnSummary();
  try {
    const onHeader = (names: readonly string[]): void => columns.addHeader(names);
    for await (const records of readRecords(content(), { ...flags, types, target, onNote, onHeader, reread })) {
      columns.add(records);
      const part = await sendRecords(records, flags, ttl);
      for (const outcome of ['imported', 'existing', 'expired'] as const) summary[outcome] += part[outcome];
    }
  } catch (error) {
    if (!(error instanceof MerganserError) || dryRun || summary.imported === 0) throw error;
    const state = `At least ${summary.imported} records are imported; it is safe to repeat the command`;
    throw new MerganserError(error.code, `${error.message}. ${state}`);
  } finally {
    progress.clear();
  }
  const names = columns.columns.map(({ name }) => name);
  if (!dryRun && names.length > 0) await noteColumns(at, collection, names);
  const lines = [
    summaryOf(summary, dryRun, 'records'),
    ...(names.length > 0 ? [`columns: ${columns.toString()}`] : []),
  ];
  process.stdout.write(
    `${json ? JSON.stringify({ ...summary, columns: columns.columns }, null, 2) : lines.join('\n')}\n`,
  );
}

/** The order of the columns is a nicety, so failures are ignored. */
async function noteColumns(node: string, collection: string, names: readonly string[]): Promise<void> {
  await post(node, columnsPath(collection), names).catch(() => undefined);
}

function columnsPath(collection: string): string {
  return `/console/columns?collection=${encodeURIComponent(collection)}`;
}

async function sendRecords(
  records: readonly FileRecord[],
  flags: ImportFlags & RecordFlags,
  ttl: number | undefined,
): Promise<ImportSummary> {
  const expireAt = ttl === undefined ? undefined : Date.now() + ttl;
  const lines = records.map(({ id, doc }) => {
    const value = Object.fromEntries(Object.entries(doc).map(([name, register]) => [name, { register }]));
    return JSON.stringify({ key: documentPrefix(flags.collection) + id, type: 'map', value, expireAt });
  });
  try {
    return await uploadText(flags.at ?? DEFAULT_ADDRESS, importPath(flags), lines.join('\n'));
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    const lineInFile = (lineInBatch: string): string => `${records[Number(lineInBatch) - 1]?.line}`;
    throw new MerganserError(error.code, error.message.replace(/(?<=^line )\d+/, lineInFile));
  }
}

/** Errors: BAD_ARGUMENT if a field would hide an id; those of `exportKeys`. */
export async function exportRecords(file: string, flags: ExportFlags & RecordFlags): Promise<void> {
  const { at = DEFAULT_ADDRESS, id = DEFAULT_ID, format = /\.csv$/i.test(file) ? 'csv' : 'jsonl' } = flags;
  const prefix = documentPrefix(checkCollectionName(flags.collection));
  if (format === 'jsonl')
    return exportKeys(file, { ...flags, prefix }, (content) => jsonLinesOf(documentsIn(content, prefix, id)));
  const order = await get<string[]>(at, columnsPath(flags.collection)).catch(() => []);
  const spool = new RowSpool(file === STDIO || (await isStream(file)) ? tmpdir() : dirname(file));
  try {
    const columns = new Set([id, ...order]);
    await exportKeys(file, { ...flags, prefix }, (content) =>
      tableOf(documentsIn(content, prefix, id), columns, spool),
    );
  } finally {
    await spool.close();
  }
}

async function* jsonLinesOf(documents: AsyncIterable<Fields>): AsyncGenerator<Uint8Array> {
  let text = '';
  for await (const fields of documents) {
    text += `${JSON.stringify(Object.fromEntries(fields))}\n`;
    if (text.length < CHUNK_CHARACTERS) continue;
    yield Buffer.from(text);
    text = '';
  }
  yield Buffer.from(text);
}

/** @param columns the first columns; receives the others */
async function* tableOf(
  documents: AsyncIterable<Fields>,
  columns: Set<string>,
  spool: RowSpool,
): AsyncGenerator<Uint8Array> {
  for await (const fields of documents) {
    for (const name of fields.keys()) columns.add(name);
    await spool.add(csvLine([...columns].map((name) => fields.get(name))), columns.size);
  }
  // Without a byte order mark, Excel does not read UTF-8.
  yield Buffer.from(`\uFEFF${csvLine([...columns])}`);
  yield* spool.text(columns.size);
}

/** The documents of an export, each with its id as the first field. */
async function* documentsIn(content: Bytes, prefix: string, idField: string): AsyncGenerator<Fields> {
  for await (const [key, fields] of exportedDocuments(linesIn(content))) {
    const [id, own] = [key.slice(prefix.length), fields.get(idField)];
    if (own !== undefined && own !== id && JSON.stringify(own) !== id) {
      const cause = `the field "${idField}" of ${describeValue(key)} is not its id`;
      throw new MerganserError('BAD_ARGUMENT', `${cause}; name a further field for the ids, as in --id _id`);
    }
    yield new Map([[idField, id], ...fields]);
  }
}
