/** Checks the documents and changes that callers pass to a collection, independently of any schema (schema.ts). */
import { describeValue, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_DOCUMENT_FIELDS } from '../../../base/limits.js';
import { toStorable } from '../../../base/value.js';
import type { WrittenFields } from '../../writes/elements/written-fields.js';
import { isPath } from './field.js';

/** Errors: BAD_VALUE, VALUE_TOO_LARGE. */
export function checkValues({ names, values }: WrittenFields): void {
  names.forEach((name, i) => toStorable(values[i], name));
}

/** Errors: BAD_ARGUMENT. */
export function checkDocument(doc: unknown): Readonly<Record<string, unknown>> {
  if (isPlainObject(doc)) return doc;
  throw wrongArgument('a document must be a plain object', doc);
}

/**
 * Validates the fields of a `set`. Objects and arrays are encoded now, so that none of their getters can run during the
 * write. Errors: BAD_ARGUMENT, BAD_VALUE, VALUE_TOO_LARGE.
 */
export function checkWholeDocument(fields: WrittenFields): void {
  fields.encodeObjects();
  checkFieldCount(fields.names.length);
  if (fields.names.length === 0) throw new MerganserError('BAD_ARGUMENT', 'a document needs at least one field');
}

/**
 * Validates the changes of an update, and returns them. Refuses a path such as `customer.city`:
 * it would create a field with that literal name, beside the object.
 */
export function checkChanges(changes: WrittenFields): WrittenFields {
  const { names, removed } = changes;
  checkFieldCount(names.length + removed.length);
  const path = names.find(isPath) ?? removed.find(isPath);
  if (path === undefined) return changes;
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
