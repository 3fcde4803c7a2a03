/** What the readers of tables and of JSON have in common. */
import { MAX_VALUE_DEPTH } from '../../base/limits.js';

export const FIELD_TYPES = ['text', 'number', 'boolean', 'json'] as const;
export type FieldType = (typeof FIELD_TYPES)[number];

export interface ImportTarget {
  /** Some of its documents. */
  readonly sample: readonly Pick<FileRecord, 'id' | 'doc'>[];
  /** The types that their fields have. */
  readonly types: ReadonlyMap<string, FieldType>;
  /** The first id that begins with this text. */
  firstId(prefix: string): Promise<string | undefined>;
}

export interface RecordOptions {
  /** The field with the id of a record, or several with commas. By default `id` or `_id`, if there is one. */
  readonly id?: string | undefined;
  /** Whether records are numbered even if they have a field `id`. */
  readonly generateIds?: boolean | undefined;
  /** The names of the columns, for a table without a header. */
  readonly columns?: readonly string[] | undefined;
  /** The encoding of a file that is not UTF-8 and has no byte order mark, such as `windows-1252`. */
  readonly encoding?: string | undefined;
  /** The name or the number of a sheet of a workbook; by default, the one with the most rows. */
  readonly sheet?: string | undefined;
  /** The name or the range of a table in a workbook; by default, the one with the most rows. */
  readonly table?: string | undefined;
  /** Where the records are within the only object of a JSON file, as in `data.calls`; see json-envelope.ts. */
  readonly path?: string | undefined;
  /** Whether rows of units and of sums, and remarks below them, are records too. */
  readonly keepSums?: boolean | undefined;
  /** The decimal mark of a table; by default, its numbers show it. */
  readonly decimal?: 'point' | 'comma' | undefined;
  /** Replaces the inferred types of these columns. */
  readonly types?: ReadonlyMap<string, FieldType> | undefined;
  /** Returns the bytes of the file once more. Without it, a long JSON object is kept in memory. */
  readonly reread?: (() => AsyncIterable<Uint8Array>) | undefined;
  /** The collection into which the records go. */
  readonly target?: ImportTarget | undefined;
  /** Receives what the user should know, such as the lines that were skipped as a title. */
  readonly onNote?: ((note: string) => void) | undefined;
  /** Receives the names of the columns of a table, before its first record. */
  readonly onHeader?: ((names: readonly string[]) => void) | undefined;
}

export interface FileRecord {
  /** The line of the file in which the record begins. */
  readonly line: number;
  readonly id: string;
  /** All fields, also those of the id, as JSON data. */
  readonly doc: Readonly<Record<string, unknown>>;
  /** For a record without an id of its own: its text, from which generated-ids.ts makes one. */
  readonly content?: string;
  /** A row of sums or units is no record, but has its place among the generated ids. */
  readonly isSum?: boolean;
}

/** The first cell of those that are merged down. */
export interface MergedCell {
  readonly column: number;
  readonly line: number;
  readonly text: string;
}

/** What a workbook knows of a row beyond its texts, by the line of the row. */
export type SheetRows = Map<number, { readonly isSum: boolean; readonly merged: readonly MergedCell[] }>;

export interface RecordFormat {
  /** Takes the next text, and returns further records. Errors: BAD_ARGUMENT. */
  read(text: string, isLast: boolean): FileRecord[];
  /** After `read` has taken a JSON object apart: the record that `--path none` makes of it. */
  readonly asOneRecord?: FileRecord | undefined;
  /** Set after the last text if `read` needs all of them again. It has kept them unless the options have `reread`. */
  readonly secondReading?: { readonly texts: readonly string[] | undefined } | undefined;
}

export const DEFAULT_ID = 'id';
/** Without a limit, one missing quote would bring the rest of the file into memory. */
export const MAX_RECORD_CHARACTERS: number = 16 << 20;
/** Deeper JSON could overflow the stack. It is more than a value may have, because an import skips parts of a file. */
export const MAX_JSON_DEPTH = 500;
export const TOO_DEEP: string = `the JSON is nested too deeply; a value may have ${MAX_VALUE_DEPTH} levels, so flatten it or make it a text`;
