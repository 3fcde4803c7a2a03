/** The filters and the order of a table, as parameters of its address: `age:gte=30&order=city,-age`. */
import type { Params } from '../ui/route.js';

export const COMPARISONS: Readonly<Record<string, string>> = {
  eq: '=',
  ne: '≠',
  lt: '<',
  lte: '≤',
  gt: '>',
  gte: '≥',
  startsWith: 'begins with',
  in: 'is one of',
};

export interface Filter {
  /** Its parameter. A number tells several of one kind apart, as in `state:ne2`. */
  readonly name: string;
  readonly field: string;
  readonly comparison: string;
  readonly text: string;
}

export function filtersIn(params: Params): Filter[] {
  return Object.entries(params).flatMap(([name, text = '']) => {
    const [, field, comparison = ''] = /^(.+):([a-zA-Z]+)\d*$/s.exec(name) ?? [];
    return field !== undefined && Object.hasOwn(COMPARISONS, comparison) ? [{ name, field, comparison, text }] : [];
  });
}

/** Each `≠` excludes a further value. Any other filter replaces the one of its kind. */
export function withFilter(params: Params, { field, comparison, text }: Omit<Filter, 'name'>): Params {
  let name = `${field}:${comparison}`;
  if (comparison === 'ne') for (let n = 2; params[name] !== undefined; n++) name = `${field}:ne${n}`;
  // Both would be the one list of allowed values that a field can have.
  const replaced = comparison === 'eq' || comparison === 'in' ? { [`${field}:eq`]: '', [`${field}:in`]: '' } : {};
  return { ...params, ...replaced, [name]: text || '""' };
}

/** A click on a column adds it to the order, a second one reverses it, and a third removes it. */
export function withNextDirection(order: readonly string[], field: string): string[] {
  if (order.includes(field)) return order.map((name) => (name === field ? `-${field}` : name));
  return order.includes(`-${field}`) ? order.filter((name) => name !== `-${field}`) : [...order, field];
}
