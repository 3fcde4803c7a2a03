/** What the readers of tables and of JSON have in common. */

export interface RecordOptions {
  /** The field with the id of a record; `id` by default. */
  readonly id?: string | undefined;
  /** The encoding of a file that is neither UTF-8 nor UTF-16, such as `windows-1252`. */
  readonly encoding?: string | undefined;
  /** The decimal mark of a table; by default, its numbers show it. */
  readonly decimal?: 'point' | 'comma' | undefined;
  /** Columns of a table that stay text, although they look like numbers. */
  readonly text?: readonly string[] | undefined;
  /** Receives what the user should know, such as the lines that were skipped as a title. */
  readonly onNote?: ((note: string) => void) | undefined;
}

export interface FileRecord {
  /** The line of the file in which the record begins. */
  readonly line: number;
  readonly id: string;
  /** All fields, also that of the id, as JSON data. */
  readonly doc: Readonly<Record<string, unknown>>;
}

export interface RecordFormat {
  /** Takes the next text, in which lines end with LF, and returns further records. Errors: BAD_ARGUMENT. */
  read(text: string, isLast: boolean): FileRecord[];
}

export const DEFAULT_ID = 'id';
/** Without a limit, one missing quote would bring the rest of the file into memory. */
export const MAX_RECORD_CHARACTERS: number = 16 << 20;
