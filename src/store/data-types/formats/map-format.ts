/** Exports and imports maps. formats.ts explains the members of a format. */
import { checkBoolean, describeValue, isPlainObject, wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_TRANSACTION_WRITES } from '../../../base/limits.js';
import type { Batches } from '../../../base/steps.js';
import type { Value } from '../../../base/value.js';
import { counter as counterType } from '../../../crdt/scalars/counter.js';
import * as maps from '../../../crdt/containers/map.js';
import { isInteger } from '../../../crdt/register/register-sums.js';
import * as sets from '../../../crdt/containers/set.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { listedBytesOf } from '../handles/listing.js';
import type { MapHandle } from '../handles/map.js';
import { compatibleFields } from './element-checks.js';
import { sortedElements } from './formats.js';
import { fromJson, toLazyJson } from '../../../base/json/json-value.js';
import { type KeyFormat, listOf } from './key-format.js';
import { sortedNames } from './sorted-names.js';
import { checkExpiryTime } from '../../../base/expiry-time.js';
import { MAX_ROW_FIELDS } from '../../../crdt/row/row.js';

/** A field of a map, with its type, and `expireAt` if it expires: `["name", { "register": "Ann" }]`. */
type Field = readonly [name: string, typed: Readonly<Record<string, unknown>>];

/** An object with a typed value for each field: `{ "name": { "register": "Ann" }, "calls": { "counter": 3 } }`. */
export const mapFormat: KeyFormat<MapHandle> = {
  elements: {
    parse: (value) => splitLargeSets(fieldsIn(value)),
    // An object is easier to read than a list of fields.
    show: (fields) => Object.fromEntries(fields as readonly Field[]),
    writesFor: (field) => writesForField(field as Field),
    newCheck: ({ key }, isReplacement, access) =>
      isReplacement ? compatibleFields((field) => ownSumOf(access, key, field)) : undefined,
  },
  read: (map, access) => ({ value: sortedFields(map, access) }),
  write(map, { value }, access) {
    if (writeAsDocument(map, value as readonly Field[])) return;
    for (const [name, { expireAt, ...typed }] of value as readonly Field[]) {
      const time = expireAt === undefined ? undefined : checkExpiryTime(expireAt as number);
      if (time !== undefined && time <= access.replica.expiryIndex.nowForWrite()) continue;
      const expires = time !== undefined && !map.has(name);
      for (const [type, content] of Object.entries(typed)) writeField(map, name, type, content);
      if (expires) map.expireAt(name, time);
    }
  },
};

/** Writes a new map of a few plain registers at once, so that it can be a row. */
function writeAsDocument(map: MapHandle, fields: readonly Field[]): boolean {
  const isPlain = ([, typed]: Field): boolean => 'register' in typed && typed.expireAt === undefined;
  if (fields.length > MAX_ROW_FIELDS || !fields.every(isPlain) || map.size() > 0) return false;
  map.assign(Object.fromEntries(fields.map(([name, typed]) => [name, fromJson(typed.register)])));
  return true;
}

/**
 * The total that this node has ever added to a counter field. Deleting the field does not reset this total, so
 * `compatibleFields` needs it to check that the imported amount will not overflow.
 */
function ownSumOf(access: Access, key: string, field: string): number {
  const { cells, slots, self } = access.replica;
  const mapCell = cells.findKey(maps.map.tag, key);
  const cell = mapCell === NO_CELL ? NO_CELL : access.elementCell(counterType.tag, mapCell, field);
  const slot = cell === NO_CELL ? NO_SLOT : slots.find(cells.head(cell), self);
  return slot === NO_SLOT ? 0 : slots.value(slot);
}

/** Yields the fields of a map for an export, in the order of their names. */
function* sortedFields(map: MapHandle, access: Access): Batches<Field> {
  const mapCell = access.readableCell(maps.map.tag, map.key);
  for (const names of sortedNames(access.replica, mapCell)) {
    // Anything but a batch of names is a pause, which is passed on.
    if (typeof names !== 'object') yield names;
    else
      for (const name of names) {
        const type = map.type(name) as string;
        const expireAt = access.replica.expiryIndex.fields.wasUsed ? map.expiryTime(name) : undefined;
        const expiry = expireAt === undefined ? {} : { expireAt };
        if (type === 'set')
          yield* setFieldInParts(name, expiry, sortedElements(access, access.elementCell(sets.set.tag, mapCell, name)));
        else {
          const value = map.lazyGet(name);
          access.replica.moment.hold(listedBytesOf([name, value]));
          yield [[name, { [type]: toLazyJson(value), ...expiry }]];
        }
      }
  }
}

/** Yields a set field in parts of at most MAX_TRANSACTION_WRITES elements, each under the same name. */
function* setFieldInParts(name: string, expiry: object, elements: Batches<string>): Batches<Field> {
  const set: string[] = [];
  for (const batch of elements) {
    if (typeof batch === 'object') set.push(...batch);
    // Yield a part if one is full. Otherwise only pause.
    if (set.length > MAX_TRANSACTION_WRITES) yield [[name, { set: set.splice(0, MAX_TRANSACTION_WRITES), ...expiry }]];
    else yield undefined;
  }
  yield [[name, { set, ...expiry }]];
}

/** Errors: BAD_ARGUMENT. */
function fieldsIn(value: unknown): readonly Field[] {
  const fields = isPlainObject(value) ? Object.entries(value) : undefined;
  if (
    fields?.every(
      ([, field]) => isPlainObject(field) && Object.keys(field).length === ('expireAt' in field ? 2 : 1),
    ) === true
  )
    return fields as unknown as Field[];
  throw wrongArgument(
    'the value must have an object with one type for each field, as {"name":{"register":"Ann"}}',
    value,
  );
}

/** Divides sets with too many elements for one step. The same field can then occur several times. */
function splitLargeSets(fields: readonly Field[]): readonly Field[] {
  return fields.flatMap((field) => {
    if (writesForField(field) <= MAX_TRANSACTION_WRITES) return [field];
    const [name, { set, ...expiry }] = field;
    const parts: Field[] = [];
    for (let i = 0; i < (set as unknown[]).length; i += MAX_TRANSACTION_WRITES)
      parts.push([name, { set: (set as unknown[]).slice(i, i + MAX_TRANSACTION_WRITES), ...expiry }]);
    return parts;
  });
}

function writesForField([, { set }]: Field): number {
  return Array.isArray(set) ? set.length : 1;
}

/**
 * Imports one field. Another writer may have created the field during the import, and that write must survive: an
 * existing register, or a field of another type, is left alone. A counter or set gets the imported content added.
 */
function writeField(map: MapHandle, name: string, type: string, content: unknown): void {
  const existing = map.type(name);
  if (existing === 'counter' && type === 'register') {
    // Exception: an imported register that holds an integer is added to the other writer's counter.
    if (isInteger(content as Value) && Number.isSafeInteger(Number(content))) map.increment(name, Number(content));
    return;
  }
  const hasOtherType = existing !== undefined && existing !== type;
  if (existing === 'register' || hasOtherType) return;
  if (type === 'register') map.set(name, fromJson(content));
  else if (type === 'counter') map.increment(name, content as number);
  else if (type === 'flag') {
    if (checkBoolean('a flag', content)) map.enable(name);
  } else if (type === 'set') for (const element of listOf<string>(content)) map.add(name, element);
  else throw new MerganserError('BAD_ARGUMENT', `a field cannot be a ${describeValue(type)}`);
}
