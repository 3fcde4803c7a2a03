/** The filters and the order of a table, as parameters of its address: `age:gte=30&order=city,-age`. */
import { operandIn } from '../../protocol/condition-text.js';
import type { Comparison, Scalar } from '../../store/features/collections/query.js';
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

interface Filter {
  readonly field: string;
  readonly comparison: string;
  readonly text: string;
}

export function filtersIn(params: Params): Filter[] {
  return Object.entries(params).flatMap(([name, text = '']) => {
    const [, field, comparison = ''] = /^(.+):(\w+)$/s.exec(name) ?? [];
    return field !== undefined && Object.hasOwn(COMPARISONS, comparison) ? [{ field, comparison, text }] : [];
  });
}

export function conditionsIn(params: Params): Record<string, Comparison<Scalar>> {
  const where = new Map<string, object>();
  for (const { field, comparison, text } of filtersIn(params))
    where.set(field, { ...where.get(field), [comparison === 'eq' ? 'in' : comparison]: operandIn(text, comparison) });
  return Object.fromEntries(where);
}

/** A click on a column adds it to the order, a second one reverses it, and a third removes it. */
export function withNextDirection(order: readonly string[], field: string): string[] {
  if (order.includes(field)) return order.map((name) => (name === field ? `-${field}` : name));
  return order.includes(`-${field}`) ? order.filter((name) => name !== `-${field}`) : [...order, field];
}
