/**
 * Converts a query of a collection into a value that a message can contain, and back. Messages have no infinite numbers,
 * so these travel as their eight bytes: no condition accepts bytes otherwise.
 */
import { isPlainObject, mapLeaves, withoutUndefined } from '../base/argument.js';
import { checkName } from '../base/element.js';
import { checkDefined } from '../base/query-options.js';

/** Errors: BAD_ARGUMENT. */
export function toSentQuery(query: object | undefined): unknown {
  const given = checkDefined(query);
  const { after, order } = given;
  if (!isPlainObject(after)) return toSentSelection(given);
  // The other fields of the previous document may be too large for a query, or have no encoding.
  const doc = onlyPath(after['doc'], String(order).replace(/^-/, '').split('.'));
  return toSentSelection({ ...given, after: { id: after['id'] ?? null, doc: doc ?? null } });
}

/** Restores the infinite numbers of a received query, in place. */
export function restoreQuery(query: unknown): void {
  if (typeof query !== 'object' || query === null || query instanceof Uint8Array) return;
  const parts = query as Record<string, unknown>;
  for (const name of Object.keys(parts)) {
    const part = parts[name];
    const n =
      part instanceof Uint8Array && part.length === 8 ? new Float64Array(Uint8Array.from(part).buffer)[0] : undefined;
    if (isInfinite(n)) parts[name] = n;
    else restoreQuery(part);
  }
}

/** Omits the fields and items that are not on a path. An array or bytes have the same place in an order as `{}`. */
function onlyPath(value: unknown, [first, ...rest]: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (first === undefined || !Object.hasOwn(value, first)) return {};
  return withoutUndefined({ [first]: onlyPath(Reflect.get(value, first), rest) });
}

/**
 * Prepares a query, or other arguments that select documents. Errors: BAD_ARGUMENT for a lone surrogate, which the
 * encoding would replace: the query would find other documents.
 */
export function toSentSelection(query: object): unknown {
  return mapLeaves(query, (leaf) => {
    if (typeof leaf === 'string') checkName('a query', leaf);
    return isInfinite(leaf) ? new Uint8Array(Float64Array.of(leaf).buffer) : leaf;
  });
}

function isInfinite(value: unknown): value is number {
  return value === Infinity || value === -Infinity;
}
