/** Imports a file into a collection. It is read twice, so that a malformed file writes nothing. */
import type { Collection } from '../../client/collection.js';
import { ColumnSummary } from '../../client/records/column-summary.js';
import { readRecords } from '../../client/records/read-records.js';
import type { FileRecord, RecordOptions } from '../../client/records/record-format.js';
import type { AnyDocument } from '../../store/features/collections/collection.js';
import { fromJson } from '../../base/json/json-value.js';
import { count, reasonOf } from '../format.js';
import { noteColumnOrder } from './column-order.js';
import { sampleTarget } from '../../client/records/import-target.js';

const CHUNK_BYTES = 1 << 18;
const PREVIEW_RECORDS = 5;
const PREVIEW_COLUMNS = 100;

interface ImportOptions extends RecordOptions {
  readonly replaces: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (share: number) => void;
}

export interface Preview {
  readonly columns: ColumnSummary['columns'];
  readonly records: readonly FileRecord[];
  readonly notes: readonly string[];
}

/** A file follows the types of the documents that the collection has. */
async function withTarget<Options extends RecordOptions>(collection: Collection, options: Options): Promise<Options> {
  const target = await sampleTarget(
    (limit) => collection.find({ limit, scan: true }),
    async (prefix) => (await collection.keys(prefix, { limit: 1 }))[0],
  );
  return { ...options, target };
}

export async function previewOf(collection: Collection, file: Blob, given: RecordOptions): Promise<Preview> {
  const options = await withTarget(collection, given);
  const [columns, notes] = [new ColumnSummary(), [] as string[]];
  let first: readonly FileRecord[] = [];
  for await (first of recordsIn(file, options, columns, notes)) break;
  return { columns: columns.columns.slice(0, PREVIEW_COLUMNS), records: first.slice(0, PREVIEW_RECORDS), notes };
}

async function* recordsIn(
  file: Blob,
  options: RecordOptions,
  columns: ColumnSummary,
  notes: string[],
): AsyncGenerator<readonly FileRecord[]> {
  for await (const records of readRecords(chunksOf(file), {
    ...options,
    onNote: (note) => notes.push(`Note: ${note}.`),
    onHeader: (names) => columns.addHeader(names),
  })) {
    columns.add(records);
    yield records;
  }
}

/** Returns a summary for the user. */
export async function importFile(collection: Collection, file: Blob, given: ImportOptions): Promise<string> {
  const options = await withTarget(collection, given);
  const { signal } = options;
  const [columns, notes] = [new ColumnSummary(), [] as string[]];
  let [total, imported, existing] = [0, 0, 0];
  for await (const records of recordsIn(file, options, columns, notes)) {
    signal.throwIfAborted();
    total += records.length;
  }
  const write = async ({ id, doc }: FileRecord): Promise<void> => {
    if (!options.replaces && (await collection.get(id, { signal })) !== undefined) return void existing++;
    await collection.set(id, fromJson(doc) as AnyDocument, { signal });
    imported++;
  };
  for await (const records of readRecords(chunksOf(file), options)) {
    const results = await Promise.allSettled(records.map(write));
    if (signal.aborted)
      return `The import was cancelled after ${count(imported)} of ${count(total)} records. Those that were on their way may be imported too.`;
    for (const [i, result] of results.entries())
      if (result.status === 'rejected')
        throw new Error(
          `line ${records[i]?.line}: ${reasonOf(result.reason)}. ${count(imported)} records are imported; it is safe to repeat the import`,
        );
    options.onProgress((imported + existing) / total);
  }
  await noteColumnOrder(
    collection.name,
    columns.columns.map(({ name }) => name),
  );
  const kept = existing === 0 ? '' : `; ${count(existing)} existed and were kept`;
  return [
    `Imported ${count(imported)} of ${count(total)} ${total === 1 ? 'record' : 'records'}${kept}.`,
    `Columns: ${columns.toString()}.`,
    ...notes,
  ].join(' ');
}

async function* chunksOf(file: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += CHUNK_BYTES)
    yield new Uint8Array(await file.slice(at, at + CHUNK_BYTES).arrayBuffer());
}
