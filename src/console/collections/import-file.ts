/** Imports a file into a collection. It is read twice, so that a malformed file writes nothing. */
import type { Collection } from '../../client/collection.js';
import { type Database, MerganserError } from '../../client/index.js';
import { ColumnSummary } from '../../client/records/column-summary.js';
import { readRecords } from '../../client/records/read-records.js';
import type { FileRecord, RecordOptions } from '../../client/records/record-format.js';
import type { AnyDocument } from '../../store/features/collections/collection.js';
import { fromJson } from '../../base/json/json-value.js';
import { MISSING } from '../../base/transaction-conditions.js';
import { commit, isRefusal, type Write } from '../editing/save.js';
import { count, reasonOf } from '../format.js';
import { noteColumnOrder } from './column-order.js';
import { sampleTarget } from '../../client/records/import-target.js';

const CHUNK_BYTES = 1 << 18;
/** The documents that one decision of the cluster creates. */
const BATCH_RECORDS = 200;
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
    reread: () => chunksOf(file),
    onNote: (note) => notes.push(`Note: ${note}.`),
    onHeader: (names) => columns.addHeader(names),
  })) {
    columns.add(records);
    yield records;
  }
}

/** Returns a summary for the user. */
export async function importFile(db: Database, name: string, file: Blob, given: ImportOptions): Promise<string> {
  const collection = db.collection(name);
  const options = await withTarget(collection, given);
  const { signal } = options;
  const [columns, notes] = [new ColumnSummary(), [] as string[]];
  let [total, imported, existing] = [0, 0, 0];
  for await (const records of recordsIn(file, options, columns, notes)) {
    signal.throwIfAborted();
    total += records.length;
  }
  const write = options.replaces ? replacing(collection, signal) : creating(db, name, signal);
  for await (const records of batchesOf(
    readRecords(chunksOf(file), { ...options, reread: () => chunksOf(file) }),
    options.replaces ? Infinity : BATCH_RECORDS,
  )) {
    const results = await Promise.allSettled(write(records));
    for (const result of results)
      if (result.status === 'fulfilled' && result.value) imported++;
      else if (result.status === 'fulfilled') existing++;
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
    name,
    columns.columns.map((column) => column.name),
  );
  const kept = existing === 0 ? '' : `; ${count(existing)} existed and were kept`;
  return [
    `Imported ${count(imported)} of ${count(total)} ${total === 1 ? 'record' : 'records'}${kept}.`,
    `Columns: ${columns.toString()}.`,
    ...notes,
  ].join(' ');
}

/** Tells for each record whether it was imported. */
type Writer = (records: readonly FileRecord[]) => Promise<boolean>[];

function replacing(collection: Collection, signal: AbortSignal): Writer {
  return (records) =>
    records.map(({ id, doc }) => collection.set(id, fromJson(doc) as AnyDocument, { signal }).then(() => true));
}

/** Writes on the condition that a document does not exist. If a batch is refused, each record is tried alone. */
function creating(db: Database, name: string, signal: AbortSignal): Writer {
  let isCutOff = false;
  const create = async (records: readonly FileRecord[]): Promise<true> => {
    const write: Write = (tx) => records.forEach(({ id, doc }) => tx.collection(name).set(id, fromJson(doc) as never));
    const versions = Object.fromEntries(records.map(({ id }) => [`${name}:${id}`, MISSING]));
    if (records.length > 0 && (await commit(db, write, versions, signal, isCutOff))) isCutOff = true;
    return true;
  };
  const createAlone = (record: FileRecord): Promise<boolean> =>
    create([record]).catch((error: unknown) => {
      if (isRefusal(error, 'VERSION_CHANGED')) return false;
      throw error;
    });
  return (records) => {
    const stored = records.map(({ id }) => db.collection(name).get(id, { signal }));
    const together = Promise.all(stored).then((docs) => create(records.filter((_, i) => docs[i] === undefined)));
    // No record may come to wait for it.
    together.catch(() => undefined);
    return records.map(async (record, i) => {
      if ((await stored[i]) !== undefined) return false;
      try {
        return await together;
      } catch (error) {
        if (signal.aborted || (error instanceof MerganserError && error.mayBeDone)) throw error;
        return createAlone(record);
      }
    });
  };
}

async function* batchesOf<T>(lists: AsyncIterable<readonly T[]>, size: number): AsyncGenerator<readonly T[]> {
  for await (const list of lists) for (let at = 0; at < list.length; at += size) yield list.slice(at, at + size);
}

async function* chunksOf(file: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += CHUNK_BYTES)
    yield new Uint8Array(await file.slice(at, at + CHUNK_BYTES).arrayBuffer());
}
