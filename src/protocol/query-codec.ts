/**
 * Converts a query of a collection into a value that a message can contain, and back. Values in messages cannot contain
 * infinite numbers, so these travel as the eight bytes of their float64. That is unambiguous, because no condition of a
 * query accepts bytes.
 */
import { isPlainObject, mapLeaves, withoutUndefined } from '../base/argument.js';
import { checkWellFormed } from '../base/element.js';
import { checkDefined } from '../base/query-options.js';
import { checkStorable } from '../base/storable.js';

/** Prepares a query for sending. Errors: BAD_ARGUMENT. */
export function toSentQuery(query: object | undefined): unknown {
  const given = checkDefined(query);
  const { after, order } = given;
  if (!isPlainObject(after)) return toSentSelection(given);
  // `after` is the pagination cursor: the last document of the previous page. Send only its id and its sort fields,
  // because the other fields may be too large for a query, or have no encoding.
  const doc = onlySortFields(after['doc'], order);
  return toSentSelection({ ...given, after: { id: after['id'] ?? null, doc: doc ?? null } });
}

/** Copies the fields of a document that an order such as `state,-caller.name` uses. */
function onlySortFields(doc: unknown, order: unknown): unknown {
  const names = String(order).split(',');
  return onlyPaths(
    doc,
    names.map((name) => name.replace(/^-/, '').split('.')),
  );
}

/**
 * Copies only the given paths of a value: `{ a: { b: 1 }, c: 2 }` with the path `a.b` becomes `{ a: { b: 1 } }`. An
 * object, an array or bytes at the end of the path become `{}`, because all of these sort alike.
 */
function onlyPaths(value: unknown, paths: readonly (readonly string[])[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const fields = paths.flatMap(([name]) => {
    if (name === undefined || !Object.hasOwn(value, name)) return [];
    const within = paths.filter(([first]) => first === name).map((path) => path.slice(1));
    return [[name, onlyPaths(Reflect.get(value, name), within)]];
  });
  return withoutUndefined(Object.fromEntries(fields));
}

/**
 * Replaces infinite numbers with bytes, in a query or in other arguments that select documents. Errors: BAD_ARGUMENT
 * for a string with a lone surrogate. UTF-8 encoding would change that string, so it would match the wrong documents.
 */
export function toSentSelection(query: object): unknown {
  const sent = mapLeaves(query, (leaf) => {
    if (typeof leaf === 'string') checkWellFormed('a query', leaf);
    return isInfinite(leaf) ? new Uint8Array(Float64Array.of(leaf).buffer) : leaf;
  });
  // The encoder would leave out an undefined condition, and so select too much.
  checkStorable(sent);
  return sent;
}

export function isInfinite(value: unknown): value is number {
  return value === Infinity || value === -Infinity;
}
