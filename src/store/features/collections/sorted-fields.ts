/** Builds the object of a document, with its fields in the order of their names. */
import type { Value } from '../../../base/value.js';
import type { Fields } from './document-cache.js';

/** Up to this many fields are sorted by insertion, which is faster for few. */
const MAX_INSERTION_SORT = 64;

/** Adds a field to two parallel lists. While they are short, they stay sorted by name. */
export function addField(names: string[], values: Value[], name: string, value: Value): void {
  let i = names.length;
  for (; i < MAX_INSERTION_SORT && i > 0 && (names[i - 1] as string) > name; i--) {
    names[i] = names[i - 1] as string;
    values[i] = values[i - 1] as Value;
  }
  names[i] = name;
  values[i] = value;
}

/** An object with the fields from `addField`, in the order of their names. */
export function sortedFields(names: readonly string[], values: readonly Value[]): Fields {
  const fields: Record<string, Value> = {};
  if (names.length <= MAX_INSERTION_SORT) {
    for (let i = 0; i < names.length; i++) fields[names[i] as string] = values[i] as Value;
    return fields;
  }
  const order = [...names.keys()].sort((a, b) => ((names[a] as string) < (names[b] as string) ? -1 : 1));
  for (const i of order) fields[names[i] as string] = values[i] as Value;
  return fields;
}
