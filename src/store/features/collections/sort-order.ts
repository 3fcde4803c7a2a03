/** The order of a query: one field or several, each ascending or descending. Nodes and clients sort by this code. */
import { isArray, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { compareUtf8 } from '../../../base/text-order.js';
import type { Value } from '../../../base/value.js';
import { type Field, parseField, valueIn } from './field.js';
import { compareValues } from './value-order.js';

interface SortField {
  readonly field: Field;
  readonly isDescending: boolean;
}

/** Only the first field can come from an index. */
export interface Order extends SortField {
  /** The fields that break its ties. */
  readonly further?: readonly SortField[];
}

/** A document's values in the fields of an order, and its id as the last tie-breaker. */
export interface SortKey {
  readonly id: string;
  readonly value: Value | undefined;
  readonly further?: readonly (Value | undefined)[] | undefined;
}

const MAX_FIELDS = 8;
/**
 * Recognises the order syntax of other databases, so that it is refused instead of being taken for a field name: `at
 * desc`, `at:asc` and `+at`. In a URL, the plus sign arrives as a space.
 */
const FOREIGN_ORDER = /[\s:](?:asc|desc)$|,|^-?[+ ]/i;

/** Accepts `'at'`, `['state', '-at']` and `'state,-at'`. Errors: BAD_ARGUMENT. */
export function checkOrder(order: unknown): Order {
  const names: unknown = typeof order === 'string' ? order.split(',') : order;
  const isName = (name: unknown): name is string => typeof name === 'string' && !FOREIGN_ORDER.test(name);
  if (!isArray(names) || names.length === 0 || names.length > MAX_FIELDS || !names.every(isName))
    throw wrongArgument(
      `order is one field, such as 'at', or '-at' for descending order, or up to ${MAX_FIELDS}, such as 'state,-at'`,
      order,
    );
  const [first, ...further] = names.map(checkSortField) as [SortField, ...SortField[]];
  return further.length === 0 ? first : { ...first, further };
}

function checkSortField(name: string): SortField {
  const isDescending = name.startsWith('-');
  const field = parseField(isDescending ? name.slice(1) : name);
  if (field.isList)
    throw new MerganserError('BAD_ARGUMENT', `documents cannot be sorted by the elements of ${field.name}`);
  return { field, isDescending };
}

export function sortKeyOf(order: Order, id: string, doc: object): SortKey {
  const valueOf = ({ field }: SortField): Value | undefined => valueIn(doc, field);
  return { id, value: valueOf(order), further: order.further?.map(valueOf) };
}

/** Further fields count only if both keys have them, so a key without them and without an id precedes its ties. */
export function compareSortKeys({ isDescending, further }: Order, a: SortKey, b: SortKey): number {
  const byValue = compareValues(a.value, b.value);
  if (byValue !== 0) return isDescending ? -byValue : byValue;
  if (further !== undefined && a.further !== undefined && b.further !== undefined)
    for (let i = 0; i < further.length; i++) {
      const difference = compareValues(a.further[i], b.further[i]);
      if (difference !== 0) return further[i]?.isDescending === true ? -difference : difference;
    }
  return compareUtf8(a.id, b.id);
}
