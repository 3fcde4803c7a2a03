/** Collects the columns of imported records, in the order of the file, with the types of their values. */
import { MerganserError } from '../../base/error.js';
import { printable } from '../../base/printable.js';
import { FIELD_TYPES, type FieldType, type FileRecord } from './record-format.js';

/** JSON records can have other fields each. */
export const MAX_COLUMNS = 1000;
const OTHER_NAMES: Readonly<Record<string, FieldType>> = {
  string: 'text',
  integer: 'number',
  int: 'number',
  float: 'number',
  bool: 'boolean',
};

export class ColumnSummary {
  readonly #types = new Map<string, Set<FieldType>>();

  addHeader(names: readonly string[]): void {
    for (const name of names) this.#typesOf(name);
  }

  add(records: readonly FileRecord[]): void {
    for (const { doc } of records)
      for (const [name, value] of Object.entries(doc)) {
        const types = this.#typesOf(name);
        if (value !== null) types?.add(typeOf(value));
      }
  }

  #typesOf(name: string): Set<FieldType> | undefined {
    if (!this.#types.has(name) && this.#types.size < MAX_COLUMNS) this.#types.set(name, new Set());
    return this.#types.get(name);
  }

  /** A type is `empty`, a `FieldType`, or several, such as `number and text`. */
  get columns(): { readonly name: string; readonly type: string }[] {
    return Array.from(this.#types, ([name, types]) => ({ name, type: [...types].sort().join(' and ') || 'empty' }));
  }

  toString(): string {
    return this.columns.map(({ name, type }) => `${printable(name)} (${type})`).join(', ');
  }
}

function typeOf(value: unknown): FieldType {
  const type = typeof value;
  return type === 'number' || type === 'boolean' ? type : type === 'string' ? 'text' : 'json';
}

/** Reads `COLUMN=TYPE`. Errors: BAD_ARGUMENT. */
export function parseType(text: string): [column: string, type: FieldType] {
  const [, column, name = ''] = /^(.+)=\s*(\w+)\s*$/s.exec(text) ?? [];
  const wanted = name.toLowerCase();
  const type = Object.hasOwn(OTHER_NAMES, wanted) ? OTHER_NAMES[wanted] : FIELD_TYPES.find((one) => one === wanted);
  if (column !== undefined && type !== undefined) return [column.trim(), type];
  throw new MerganserError(
    'BAD_ARGUMENT',
    `--type: "${text}" is not COLUMN=TYPE, with one of ${FIELD_TYPES.join(', ')}`,
  );
}
