/** Checks the documents and changes that callers pass to a collection, independently of any schema (schema.ts). */
import { describeValue, isPlainObject, withoutUndefined, wrongArgument } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { MAX_DOCUMENT_FIELDS } from '../../base/limits.js';
import { toStorable } from '../../base/value.js';
import { isPath } from './field.js';

/** Errors: BAD_VALUE, VALUE_TOO_LARGE. */
export function checkValues(fields: Readonly<Record<string, unknown>>): void {
  for (const [field, value] of Object.entries(fields)) toStorable(value, field);
}

/** Errors: BAD_ARGUMENT. */
export function checkDocument(doc: unknown): Readonly<Record<string, unknown>> {
  if (isPlainObject(doc)) return doc;
  throw wrongArgument('a document must be a plain object', doc);
}

/**
 * Splits a document into parallel arrays of names and values, without undefined fields. Objects and arrays are encoded
 * now, so that none of their getters can run during the write. Errors: BAD_ARGUMENT, BAD_VALUE, VALUE_TOO_LARGE.
 */
export function listFields(fields: Readonly<Record<string, unknown>>): { names: string[]; values: unknown[] } {
  const names = Object.keys(fields);
  const values = Object.values(fields);
  // The lengths differ if a getter has deleted a later field. Retry with a copy, which has no getters.
  if (names.length !== values.length) return listFields({ ...fields });
  let count = 0;
  for (let i = 0; i < names.length; i++) {
    const name = names[i] as string;
    const value = values[i];
    if (value === undefined) continue;
    names[count] = name;
    values[count++] = typeof value === 'object' ? toStorable(value, name) : value;
  }
  if (count < names.length) names.length = values.length = count;
  checkFieldCount(names.length);
  if (names.length === 0) throw new MerganserError('BAD_ARGUMENT', 'a document needs at least one field');
  return { names, values };
}

/**
 * Validates the changes of an update, and returns those that are not undefined. Refuses a path such as `customer.city`:
 * it would create a field with that literal name, beside the object.
 */
export function changedFieldsOf(changes: object): Readonly<Record<string, unknown>> {
  const names = Object.keys(checkDocument(changes));
  checkFieldCount(names.length);
  const path = names.find(isPath);
  if (path === undefined) return withoutUndefined(changes);
  throw new MerganserError(
    'BAD_ARGUMENT',
    `only whole fields can be changed, and ${describeValue(path)} is a path within one; pass the whole object or array. If a field really has this name, change the document with set, or as a map`,
  );
}

/** Errors: BAD_ARGUMENT if a document has so many fields that writing it would delay other clients. */
export function checkFieldCount(fields: number): void {
  if (fields <= MAX_DOCUMENT_FIELDS) return;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `a document has at most ${MAX_DOCUMENT_FIELDS} fields, not ${fields}; use a map, or put them into an object within one field`,
  );
}
