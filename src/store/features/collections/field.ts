/**
 * The fields of documents, as indexes and queries name them: `state` is a field, `customer.city` a field of the object
 * in a field, and `skills[]` stands for each element of an array or set. If a path finds nothing, the name means a
 * field with dots in its name, as tables have them.
 *
 * `parseField` parses such a name, and `valueWithin` extracts the named part from a stored value. A stored value is
 * either plain JavaScript or an `EncodedValue`: bytes that are decoded only on demand.
 */
import { describeValue } from '../../../base/argument.js';
import { checkWellFormed } from '../../../base/element.js';
import { fieldOf, itemsOf } from '../../../base/encoded-items.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { MerganserError } from '../../../base/error.js';
import type { LazyValue, Value } from '../../../base/value.js';
import { type ChildName, childName } from '../../replica/cells/child-name.js';

export interface Field {
  /** The name as the query or the index spells it, such as `customer.city` or `skills[]`. */
  readonly name: string;
  /** The field of the document, followed by the names within its value. */
  readonly path: readonly [field: string, ...within: string[]];
  /** `path[0]`, encoded in advance for looking up the field's cell among the children of a document. */
  readonly cellName: ChildName;
  /** For a path: the field whose name is the whole path. */
  readonly dotted: Field | undefined;
  /** Whether the name ends in `[]`. */
  readonly isList: boolean;
  /**
   * A hint that speeds up look-ups. A document and each of its fields are stored in numbered cells. documents.ts notes
   * here how far the field's cell was from the document's cell, and tries the same distance first in the next document.
   */
  distance: number;
}

/**
 * The field names that are valid for documents of type `T`, including paths and lists. If `T` does not declare its
 * fields, any name is valid.
 *
 * `Above` gains one element per level of nesting. After three levels any name is valid, because the expansion of a
 * recursive type would never end. `T extends unknown` expands each member of a union separately.
 *
 * Example: `{ customer: { city: string }; skills: string[] }` gives `'customer.city' | 'skills[]'`.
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

/** A cache of parsed fields by name, because queries repeat the same fields. It is cleared when it is full. */
const PARSED = new Map<string, Field>();
const MAX_PARSED = 1000;
const MAX_PARSED_CHARACTERS = 64;

/** Parses a field name. The result is cached, so callers may share one object. Errors: BAD_ARGUMENT. */
export function parseField(name: string): Field {
  const known = PARSED.get(name);
  if (known !== undefined) return known;
  const field = parse(checkWellFormed('a field', name));
  if (name.length > MAX_PARSED_CHARACTERS) return field;
  if (PARSED.size === MAX_PARSED) PARSED.clear();
  PARSED.set(name, field);
  return field;
}

/** Whether a query interprets this name as a path (`customer.city`) or a list (`skills[]`) instead of a plain field. */
export function isPath(name: string): boolean {
  return name.includes('.') || name.endsWith(LIST);
}

function parse(name: string): Field {
  const isList = name.endsWith(LIST);
  const whole = isList ? name.slice(0, -LIST.length) : name;
  // No path ends with a dot, but the name of a column can, such as `No.`.
  const [field = '', ...within] = /[^.]\.$/.test(whole) ? [whole] : whole.split('.');
  if (field === '' || within.includes('') || field === '__proto__')
    throw new MerganserError('BAD_ARGUMENT', `${describeValue(name)} is not the name of a field`);
  if (name.includes(`${LIST}.`))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${describeValue(name)} leads into the elements of an array, which queries cannot; keep these values in an array of their own`,
    );
  const fieldAt = (path: Field['path'], dotted?: Field): Field => ({
    name,
    path,
    cellName: childName(path[0]),
    dotted,
    isList,
    distance: 1,
  });
  return fieldAt([field, ...within], within.length > 0 ? fieldAt([whole]) : undefined);
}

/**
 * A placeholder for an object, an array or bytes that were not decoded. A query does not need their content, because
 * such values have no order and match no condition.
 */
export const UNREAD: Value = Object.freeze({});

/**
 * Follows the rest of the path: for `customer.city`, takes the value of `customer` and returns its `city`. If the value
 * is encoded, only the parts that a query can compare are decoded.
 */
export function valueWithin({ path, isList }: Field, value: LazyValue | undefined): Value | undefined {
  let found: unknown = value;
  for (let i = 1; i < path.length; i++) found = propertyOf(found, path[i] as string);
  if (!EncodedValue.is(found)) return found as Value | undefined;
  const items = isList ? itemsOf(found) : undefined;
  return items === undefined ? comparable(found) : Array.from(items, comparable);
}

/** Like `valueWithin`, in a document whose fields are properties. @param convert prepares the value of a property */
export function valueIn(
  fields: object,
  field: Field,
  convert?: (value: unknown, name: string) => LazyValue,
): Value | undefined {
  const [name] = field.path;
  const value: unknown = Object.hasOwn(fields, name) ? Reflect.get(fields, name) : undefined;
  const found = value === undefined ? undefined : valueWithin(field, convert?.(value, name) ?? (value as LazyValue));
  return found === undefined && field.dotted !== undefined ? valueIn(fields, field.dotted, convert) : found;
}

/** Returns the property `name` of a decoded or encoded value; undefined if the value has no such property. */
function propertyOf(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  if (!EncodedValue.is(value)) return Object.hasOwn(value, name) ? Reflect.get(value, name) : undefined;
  if (value.isObject) return fieldOf(value, name);
  // The value is an encoded array or scalar. Unpack one level, so that a path such as `tags.0` can index into it.
  return propertyOf(value.isNested ? [...(itemsOf(value) ?? [])] : value.decode(), name);
}

/** Decodes an encoded scalar, and replaces an encoded object or array with UNREAD. Other values pass through. */
function comparable(value: unknown): Value {
  if (!EncodedValue.is(value)) return value as Value;
  return value.isNested ? UNREAD : (value.decode() as Value);
}
