/** Imports a file into a collection. It is read twice, so that a malformed file writes nothing. */
import type { Collection } from '../../client/collection.js';
import { readRecords } from '../../client/records/read-records.js';
import type { FileRecord, RecordOptions } from '../../client/records/record-format.js';
import type { AnyDocument } from '../../store/collections/collection.js';
import { fromJson } from '../../store/export/json-value.js';
import { count, reasonOf } from '../format.js';

const CHUNK_BYTES = 1 << 18;

interface ImportOptions extends RecordOptions {
  readonly replaces: boolean;
  readonly signal: AbortSignal;
  readonly onProgress: (share: number) => void;
}

/** Returns a summary for the user. */
export async function importFile(collection: Collection, file: Blob, options: ImportOptions): Promise<string> {
  const notes: string[] = [];
  let [total, imported, existing] = [0, 0, 0];
  for await (const records of readRecords(chunksOf(file), {
    ...options,
    onNote: (note) => notes.push(`Note: ${note}.`),
  })) {
    options.signal.throwIfAborted();
    total += records.length;
  }
  const write = async ({ id, doc }: FileRecord): Promise<void> => {
    if (!options.replaces && (await collection.get(id)) !== undefined) return void existing++;
    await collection.set(id, fromJson(doc) as AnyDocument);
    imported++;
  };
  for await (const records of readRecords(chunksOf(file), options)) {
    if (options.signal.aborted) break;
    for (const [i, result] of (await Promise.allSettled(records.map(write))).entries())
      if (result.status === 'rejected')
        throw new Error(
          `line ${records[i]?.line}: ${reasonOf(result.reason)}. ${count(imported)} records are imported; it is safe to repeat the import`,
        );
    options.onProgress((imported + existing) / total);
  }
  const kept = existing === 0 ? '' : `; ${count(existing)} existed and were kept`;
  return [`Imported ${count(imported)} of ${count(total)} records${kept}.`, ...notes].join(' ');
}

async function* chunksOf(file: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += CHUNK_BYTES)
    yield new Uint8Array(await file.slice(at, at + CHUNK_BYTES).arrayBuffer());
}
