/** Converts the values of JSON records: the Extended JSON of MongoDB's export, and the types that the user has chosen. */
import { isPlainObject } from '../../base/argument.js';
import { bareNumber, booleanWord, isMissing, valueAs, valueOf } from './column-types.js';
import type { FieldType } from './record-format.js';

const NUMBER_KEYS: readonly string[] = ['$numberInt', '$numberLong', '$numberDouble', '$numberDecimal'];

/** An ObjectId becomes text, a date its text in ISO 8601, and a number stays text only if a double cannot hold it. */
export function fromExtendedJson(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(fromExtendedJson);
  if (!isPlainObject(value)) return value;
  const entries = Object.entries(value).map(([name, part]) => [name, fromExtendedJson(part)] as const);
  const [[key, part] = []] = entries.length === 1 ? entries : [];
  if (key === '$date' && (typeof part === 'number' || typeof part === 'string'))
    return Number.isNaN(new Date(part).getTime()) ? part : new Date(part).toISOString();
  if (typeof part === 'string' && (key === '$oid' || key === '$uuid')) return part;
  if (typeof part === 'string' && NUMBER_KEYS.includes(key ?? '')) return valueAs('point', part) ?? part;
  return Object.fromEntries(entries);
}

/** Leaves a value as it is if it does not have the form of the type. A mark of a missing value becomes null. */
export function withType(value: unknown, type: FieldType, decimal: 'point' | 'comma' = 'point'): unknown {
  if (value === null) return value;
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  if (type === 'text') return text;
  if (isMissing(text.trim())) return null;
  const plain = type === 'number' ? bareNumber : booleanWord;
  return valueOf({ type: type === 'number' ? decimal : type, hasMarks: true, plain }, text.trim()) ?? value;
}

/** Gives a value the type of its field in the collection, if that loses nothing. */
export function withStoredType(value: unknown, type: FieldType | undefined): unknown {
  if (type === 'text') return typeof value === 'number' ? String(value) : value;
  if (typeof value !== 'string' || type === undefined) return value;
  if (type === 'boolean') return valueAs(type, value) ?? value;
  return /^-?(?:\d+|\d{1,8}\.\d{1,7})$/.test(value) ? (valueAs('point', value) ?? value) : value;
}

export function isDeeperThan(levels: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeperThan(levels - 1, part));
}
