/**
 * Turns the filters of a table into the conditions of a query. A value is entered as the table shows it, so its meaning
 * depends on what the field holds. A filter that cannot match those values gets a hint.
 */
import type { MerganserError } from '../../client/index.js';
import { operandIn, scalarsIn } from '../../protocol/condition-text.js';
import { parseField, valueIn } from '../../store/features/collections/field.js';
import type { Comparison, Scalar } from '../../store/features/collections/query.js';
import { EPOCH_RANGES } from '../../store/features/totals/fields/text-times.js';
import { momentIn } from '../board/stored/field-roles.js';
import type { DocumentSource } from './document-source.js';
import type { Filter } from './filters.js';

type Condition = Comparison<Scalar>;

export interface Selection {
  readonly where: Readonly<Record<string, Condition>>;
  readonly hints: readonly string[];
}

const SAMPLE = 50;
/** A local time as the table shows it, or its beginning. */
const TIME = /^(\d{4})-(\d\d)(?:-(\d\d)(?:[ T](\d\d)(?::(\d\d)(?::(\d\d))?)?)?)?$/;

export async function selectionOf(source: DocumentSource, filters: readonly Filter[]): Promise<Selection> {
  const where = new Map<string, Condition>();
  const hints = new Set<string | undefined>();
  for (const field of new Set(filters.map((filter) => filter.field))) {
    const values = await valuesOf(source, field);
    for (const filter of filters.filter((one) => one.field === field)) {
      const condition = timeCondition(filter, values ?? []) ?? plainCondition(filter);
      where.set(field, combined(where.get(field) ?? {}, condition));
      hints.add(values && hintFor(filter, condition, values));
    }
  }
  return { where: Object.fromEntries(where), hints: [...hints].filter((hint) => hint !== undefined) };
}

/** Some values of a field. Undefined if the node would have to read too many documents to find one. */
async function valuesOf(source: DocumentSource, name: string): Promise<unknown[] | undefined> {
  const field = parseField(name);
  const find = (limit: number) =>
    source.find({ where: { [name.replace(/\[\]$/, '')]: { ne: null } }, limit }).catch((error: unknown) => {
      if ((error as MerganserError).code !== 'MISSING_INDEX') throw error;
      return undefined;
    });
  const rows = (await find(SAMPLE)) ?? (await find(1));
  const values = rows?.map(({ doc }): unknown => valueIn(doc, field));
  return field.isList ? values?.flat() : values;
}

function plainCondition({ comparison, text }: Filter): Condition {
  if (comparison !== 'eq' && comparison !== 'ne' && comparison !== 'in')
    return { [comparison]: operandIn(text, comparison) };
  const items =
    comparison === 'in' ? Array.from(`${text},`.matchAll(/\s*("[^"]*"|[^,]*?)\s*,/g), ([, item = '']) => item) : [text];
  // An empty cell of an imported file is a missing field, which the table shows as a dash.
  const values = items.flatMap((item): Scalar[] =>
    item === '""' || item === '' ? ['', null] : item === '—' ? [item, null] : scalarsIn(item),
  );
  return comparison === 'ne' ? { ne: values } : { in: values };
}

/** Undefined unless the table shows the field as a time, and the filter names one. A day stands for all its moments. */
function timeCondition({ field, comparison, text }: Filter, values: readonly unknown[]): Condition | undefined {
  const example = values.find((value) => typeof value === 'number' && momentIn(field, value) !== undefined) as number;
  const parts = TIME.exec(text.trim())?.slice(1).filter(Boolean).map(Number);
  if (example === undefined || parts === undefined) return undefined;
  const [, , perSecond = 1000] = EPOCH_RANGES.find(([from, to]) => example >= from && example < to) ?? [];
  const numberOf = ([year = 0, month = 1, day = 1, hour = 0, minute = 0, second = 0]: readonly number[]): number =>
    (new Date(year, month - 1, day, hour, minute, second).getTime() / 1000) * perSecond;
  const [from, to] = [numberOf(parts), numberOf(parts.with(parts.length - 1, (parts.at(-1) as number) + 1))];
  const within = { gte: from, lt: to };
  return { eq: within, startsWith: within, gte: { gte: from }, gt: { gte: to }, lt: { lt: from }, lte: { lt: to } }[
    comparison
  ];
}

/** Both must hold. The node refuses a combination that a query cannot express. */
function combined(a: Condition, b: Condition): Condition {
  const tighter = (name: 'gte' | 'lt', choose: (...limits: number[]) => number): Condition | false =>
    typeof a[name] === 'number' && typeof b[name] === 'number' && { [name]: choose(a[name], b[name]) };
  const ne = [a.ne ?? [], b.ne ?? []].flat();
  return { ...a, ...b, ...tighter('gte', Math.max), ...tighter('lt', Math.min), ...(ne.length > 0 && { ne }) };
}

/** Why a filter misses the values of its field; undefined if it can match them. */
function hintFor({ field, text }: Filter, condition: Condition, values: readonly unknown[]): string | undefined {
  const operands = Object.values(condition).flat() as Scalar[];
  const holds = (kind: string): boolean => values.some((value) => typeof value === kind);
  const seeks = (kind: string): boolean => operands.some((operand) => typeof operand === kind);
  if (operands.includes(null)) return undefined;
  if (values.length === 0) return `No document has a value for "${field}".`;
  if (values.every(Array.isArray)) return `"${field}" holds lists. To find one of their elements, filter ${field}[].`;
  if (values.every((value) => typeof value === 'object'))
    return `"${field}" holds objects. Filter one of their fields, as in ${field}.name.`;
  if (holds('string') && !seeks('string'))
    return `"${field}" holds texts, which no range of numbers finds. With quotes, "${text}" compares them character by character. To compare numbers, import the column as numbers.`;
  if (['string', 'number', 'boolean'].some((kind) => holds(kind) && seeks(kind))) return undefined;
  if (values.some((value) => momentIn(field, value) !== undefined))
    return `"${field}" holds times. Compare it by =, <, ≤, > or ≥ with one like 2026-01-02 or 2026-01-02 10:00.`;
  return `"${field}" holds ${holds('number') ? 'numbers' : 'true or false'}, but this filter seeks the text ${text}.`;
}
