/**
 * Exports keys as JSON lines, and imports such lines (store/api/export/plain-key.ts). Example of a line:
 * `{"key":"calls","type":"counter","value":3}`. An export shows one moment, in the order of the keys. Exports and
 * imports work in slices of a few milliseconds, and only as fast as the client reads or writes.
 *
 * A `Turn` measures the time slice: `next` yields to the event loop when the slice is used up, and `run` drives a
 * generator to its end with such pauses.
 */
import { MerganserError } from '../../base/error.js';
import { type Batches, LATER } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import { checkIntegers } from '../../base/json/json-encoder.js';
import { stringify } from '../../base/json/json-text.js';
import { bounded, boundsOf, isDurableOnly } from '../../crdt/bounded/bounded.js';
import type { Access } from '../../store/writes/access.js';
import { makeRoomForJson } from '../../store/api/export/parsed-size.js';
import { readPlainKey } from '../../store/api/export/plain-key.js';
import { dataTypeOf } from '../../store/data-types/data-type.js';
import type { PlainKey } from '../../store/data-types/formats/key-format.js';
import type { SnapshotView } from '../../store/features/snapshots/snapshot-view.js';
import { type CopyOptions, renamed } from './copy-options.js';
import { type CopySummary, KeyCopy, type Line } from './key-copy.js';
import { linesIn } from './lines.js';
import { Turn } from '../../system/turn.js';
import type { UnloadedDocuments } from '../../objects/index.js';

/** An export lists the keys in pages of this size. */
const KEYS_AT_ONCE = 1000;
/** An export buffers lines until they have this many characters, and then yields them as one chunk. */
const CHUNK_CHARACTERS = 1 << 16;

/** The type in the line of a key that no longer exists. An import with `replace` deletes the key. */
export const DELETED = 'none';

interface ExportOptions {
  readonly read?: typeof readPlainKey;
  readonly only?: readonly string[];
  /** Is asked once for each key. */
  readonly accepts?: (key: string, view: SnapshotView) => boolean;
}

export interface ImportOptions extends CopyOptions {
  readonly replace: boolean;
  readonly dryRun: boolean;
}

/** The usual memory of parsed JSON, as a multiple of the length of its text. */
const PARSED_FACTOR = 4;

/** The memory of an import, in bytes. */
export class ImportMemory {
  /** The line that is still arriving. */
  readonly unfinished = { bytes: 0 };
  /**
   * The estimated memory of buffered lines. If a key spans several lines and replaces an existing key, the importer
   * buffers these lines until the last one arrives.
   */
  heldBackBytes = 0;
  /** Aborted if the node needs this memory. The import then ends before its next line. */
  readonly released: AbortController = new AbortController();

  get bytes(): number {
    return this.unfinished.bytes + this.heldBackBytes;
  }
}

/**
 * Streams the keys that begin with `prefix` from a snapshot. Omits new keys that this node is still importing. Errors:
 * SNAPSHOT_CLOSED or OUT_OF_MEMORY if the node needs the memory held by the snapshot or by the copy of a key.
 */
export async function* exportKeys(
  store: Engine,
  prefix: string,
  { read = readExportedKey, only, accepts }: ExportOptions = {},
): AsyncGenerator<Uint8Array, void, undefined> {
  const turn = new Turn();
  const incomplete = new Set(store.keysInImport);
  const view = store.snapshotView();
  const encoder = new TextEncoder();
  let text = '';
  try {
    let keys: readonly string[] = [];
    do {
      const lastKey = keys.at(-1) ?? '';
      keys = only ?? (await turn.run(view.keysInSteps(prefix, lastKey, KEYS_AT_ONCE)));
      for (const key of keys) {
        if (incomplete.has(key) || accepts?.(key, view) === false) continue;
        for (const parts of view.listInSteps(key, read)) {
          // A step yields LATER if it must wait for other work. Otherwise each part of the key becomes one line.
          if (parts === LATER) await turn.next();
          else for (const part of parts ?? []) text += `${stringify(part)}\n`;
          if (text.length >= CHUNK_CHARACTERS) {
            yield encoder.encode(text);
            text = '';
          }
          if (turn.isOver) await turn.next();
        }
      }
    } while (keys !== only && keys.length === KEYS_AT_ONCE);
    yield encoder.encode(text);
  } finally {
    view.close();
  }
}

/** Like `readPlainKey`, but a bounded counter has its bounds, and a key without a format is named. */
export function* readExportedKey(access: Access, key: string): Batches<Line> {
  const type = access.typeOf(key);
  if (type !== undefined && dataTypeOf(type).format === undefined)
    return yield [{ key, type, value: null, opaque: true }];
  if (type !== 'bounded') return yield* readPlainKey(access, key);
  const { cells, slots } = access.replica;
  const head = cells.head(access.readableCell(bounded.tag, key));
  const settings = { bounds: boundsOf(slots, head), ...(isDurableOnly(slots, head) && { durableOnly: true as const }) };
  for (const parts of readPlainKey(access, key))
    yield typeof parts === 'object' ? parts.map((part) => ({ ...part, ...settings })) : parts;
}

/**
 * Creates the keys that the lines describe. Errors: BAD_ARGUMENT for a wrong line, OUT_OF_MEMORY for one that does not
 * fit, and those of writes. The message names the line, and the keys before it are imported.
 */
export async function importKeys(
  store: Engine,
  chunks: AsyncIterable<Uint8Array>,
  options: ImportOptions,
  memory: ImportMemory = new ImportMemory(),
  documents?: UnloadedDocuments,
): Promise<CopySummary> {
  const { replace, dryRun } = options;
  const importer = new KeyCopy(store, options);
  const turn = new Turn();
  const { signal } = memory.released;
  let lineNumber = 1;
  try {
    for await (const line of linesIn(chunks, memory.unfinished, signal)) {
      signal.throwIfAborted();
      // Throws OUT_OF_MEMORY if the heap has no room for the parsed line.
      makeRoomForJson(store.replica, line);
      const plain = line.trim() === '' ? undefined : renamed(parseLine(line), options);
      // A document that only the backing store has exists too.
      const loading = plain && (replace ? documents?.settle(plain.key) : documents?.load(plain.key));
      if (loading !== undefined) await loading;
      if (plain?.type === DELETED) {
        importer.checkComplete();
        if (replace && !dryRun) await turn.run(store.deleteInSteps(plain.key));
      } else if (plain !== undefined) await turn.run(importer.add(plain));
      memory.heldBackBytes = importer.isBuffering ? memory.heldBackBytes + PARSED_FACTOR * line.length : 0;
      lineNumber++;
      if (turn.isOver) await turn.next();
    }
    // An error of `finish` concerns the last line.
    lineNumber--;
    await importer.finish();
  } catch (error) {
    await turn.run(importer.abandon());
    if (!(error instanceof MerganserError)) throw error;
    throw errorAtLine(error, lineNumber, dryRun);
  }
  return importer.summary;
}

export function errorAtLine({ code, message }: MerganserError, line: number, isDryRun: boolean): MerganserError {
  return new MerganserError(code, `line ${line}: ${message}${isDryRun ? '' : '; the keys before it are imported'}`);
}

/** Parses one line of an export. Errors: BAD_ARGUMENT, BAD_VALUE. */
export function parseLine(line: string): PlainKey {
  let plain: Partial<PlainKey> | null;
  try {
    plain = JSON.parse(line) as Partial<PlainKey> | null;
  } catch (error) {
    const remedy = 'each line must be a JSON object, as jq -c writes it';
    throw new MerganserError('BAD_ARGUMENT', `${(error as Error).message}; ${remedy}`);
  }
  checkIntegers(line);
  const { key, type, value } = plain ?? {};
  if (typeof key === 'string' && typeof type === 'string' && value !== undefined) return plain as PlainKey;
  throw new MerganserError('BAD_ARGUMENT', 'a line must be an object with "key", "type" and "value"');
}
