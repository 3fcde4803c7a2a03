/** The place of a document in the order of a query, from which the next page goes on. */
import type { Value } from '../../base/value.js';
import type { AnyDocument, Entry } from '../features/collections/collection.js';
import { checkOrder, sortKeyOf } from '../features/collections/sort-order.js';
import { kindOf, orderedPart, UNORDERED } from '../features/collections/value-order.js';

/** The smallest entry that sorts like this one, for the option `after`. */
export function placeOf({ id, doc }: Entry<AnyDocument>, order: string): { id: string; doc: object } {
  const checked = checkOrder(order);
  const { value: first, further = [] } = sortKeyOf(checked, id, doc);
  // A document with only these fields: for `order=user.age` it is { user: { age: 30 } }.
  const fields = Object.create(null) as Record<string, unknown>;
  for (const [i, { field }] of [checked, ...(checked.further ?? [])].entries()) {
    const value = i === 0 ? first : further[i - 1];
    if (value === undefined) continue;
    let parent = fields;
    for (const name of field.path.slice(0, -1)) parent = (parent[name] ??= Object.create(null)) as typeof fields;
    parent[field.path.at(-1) as string] ??= shortened(value);
  }
  return { id, doc: fields };
}

/** A string is cut to the prefix that determines its order, and all objects sort alike. */
function shortened(value: Value): unknown {
  if (kindOf(value) === UNORDERED) return Object.create(null);
  return typeof value === 'string' ? orderedPart(value) : value;
}
