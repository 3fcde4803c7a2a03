/**
 * The fields of documents, as indexes and queries name them: `state` is a field, `customer.city` a field of the object
 * in a field, and `skills[]` stands for each element of an array or set.
 */
import { describeValue } from '../../base/argument.js';
import { checkName } from '../../base/element.js';
import { fieldOf, itemsOf } from '../../base/encoded-items.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { MerganserError } from '../../base/error.js';
import type { LazyValue, Value } from '../../base/value.js';
import { type ChildName, childName } from '../child-name.js';

export interface Field {
  /** As given. */
  readonly name: string;
  /** The field of the document, followed by the names within its value. */
  readonly path: readonly [field: string, ...within: string[]];
  /** The first part of `path`, as the name of its cell. */
  readonly cellName: ChildName;
  /** Whether the name ends in `[]`. */
  readonly isList: boolean;
  /** A hint for the next look-up (documents.ts): the number of the field's last cell minus that of its document. */
  distance: number;
}

/**
 * The names of the fields of `T`, with paths and lists. Any name is allowed where the fields are not declared, and below
 * the third level, because a type can contain itself.
 */
export type FieldName<T, Above extends unknown[] = []> = Above['length'] extends 3
  ? string
  : T extends unknown
    ? string extends keyof T
      ? string
      : { [F in keyof T & string]: `${F}${Suffix<T[F], Above>}` }[keyof T & string]
    : never;

/** The text that can follow the name of a field whose value has the type `V`. */
type Suffix<V, Above extends unknown[]> = unknown extends V
  ? string
  : V extends readonly unknown[]
    ? '[]'
    : V extends string | number | boolean | null | undefined
      ? ''
      : `.${FieldName<V, [...Above, V]>}`;

const LIST = '[]';

/** The fields that were parsed last, by name. Queries name the same ones again and again. */
const PARSED = new Map<string, Field>();
const MAX_PARSED = 1000;
const MAX_PARSED_CHARACTERS = 64;

/** Errors: BAD_ARGUMENT. */
export function parseField(name: string): Field {
  const known = PARSED.get(name);
  if (known !== undefined) return known;
  const field = parse(checkName('a field', name));
  if (name.length > MAX_PARSED_CHARACTERS) return field;
  if (PARSED.size === MAX_PARSED) PARSED.clear();
  PARSED.set(name, field);
  return field;
}

/** Whether a query takes this name for something within a field. */
export function isPath(name: string): boolean {
  return name.includes('.') || name.endsWith(LIST);
}

function parse(name: string): Field {
  const isList = name.endsWith(LIST);
  const [field = '', ...within] = (isList ? name.slice(0, -LIST.length) : name).split('.');
  if (field === '' || within.includes('') || field === '__proto__')
    throw new MerganserError('BAD_ARGUMENT', `${describeValue(name)} is not the name of a field`);
  if (name.includes(`${LIST}.`))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${describeValue(name)} leads into the elements of an array, which queries cannot; keep these values in an array of their own`,
    );
  return { name, path: [field, ...within], cellName: childName(field), isList, distance: 1 };
}

/** Stands for an object, an array or bytes that a query need not decode: these have no order, and equal nothing. */
export const UNREAD: Value = Object.freeze({});

/**
 * Follows the rest of the path: for `customer.city`, takes the value of `customer` and returns its `city`. Of an encoded
 * value, only the parts that a query can compare are decoded.
 */
export function valueWithin({ path, isList }: Field, value: LazyValue | undefined): Value | undefined {
  let found: unknown = value;
  for (let i = 1; i < path.length; i++) found = partOf(found, path[i] as string);
  if (!EncodedValue.is(found)) return found as Value | undefined;
  const items = isList ? itemsOf(found) : undefined;
  return items === undefined ? comparable(found) : Array.from(items, comparable);
}

function partOf(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  if (!EncodedValue.is(value)) return Object.hasOwn(value, name) ? Reflect.get(value, name) : undefined;
  if (value.isObject) return fieldOf(value, name);
  return partOf(value.isNested ? [...(itemsOf(value) ?? [])] : value.decode(), name);
}

function comparable(value: unknown): Value {
  if (!EncodedValue.is(value)) return value as Value;
  return value.isNested ? UNREAD : (value.decode() as Value);
}
