/**
 * Checks the constraints that span several elements of an imported key, such as ascending ids in a stream.
 *
 * A large key is imported in parts. key-import.ts validates each part alone, by a trial write that it rolls back, and
 * so cannot see conflicts between parts. Without these checks, a dry run would miss such a conflict.
 *
 * Each function returns a stateful check, which must receive all elements of one key in order. The check ignores
 * malformed elements, because the write refuses them. The format of each type describes its elements.
 */
import { describeValue, isPlainObject } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { DEFAULT_LOG_CAP } from '../../../base/limits.js';
import { toStorable } from '../../../base/value.js';
import { entryBytes } from '../../../crdt/log/log-entry.js';
import { FIRST_ID, isAfter, laterOf } from '../../../crdt/containers/stream-id.js';
import { checkId } from '../handles/stream-cells.js';
import { fromJson } from '../../../base/json/json-value.js';
import type { ElementCheck } from './key-format.js';

/** Checks that the identifiers of a stream's entries ascend. The check throws BAD_ARGUMENT. */
export function ascendingIds(key: string): ElementCheck {
  let [lastEntry, lastOfHistory] = [FIRST_ID, FIRST_ID];
  return (element) => {
    // A stream has three kinds of elements:
    //   [id, value]    an entry. Its id must exceed both the previous entry's id and `last`
    //   { last, … }    the stream's history: `last` is the largest id ever used
    //   { group, … }   data of a consumer group, which is ignored here
    if (isPlainObject(element) && element['group'] === undefined && 'last' in element)
      lastOfHistory = checkId(element['last'] as string);
    if (!Array.isArray(element)) return;
    const last = laterOf(lastEntry, lastOfHistory);
    lastEntry = checkId(element[0] as string);
    if (!isAfter(lastEntry, last))
      throw new MerganserError('BAD_ARGUMENT', `${describeValue(key)} already has the identifier ${last}`);
  };
}

/** Checks that a window's pairs `[bucket, sum]` add up to a safe integer per bucket. Throws COUNTER_OVERFLOW. */
export function safeBuckets(): ElementCheck {
  const sums = new Map<unknown, number>();
  return (element) => {
    if (Array.isArray(element)) addTo(sums, element[0], element[1]);
  };
}

/**
 * Checks a map, whose import may repeat a field. The check throws TYPE_CONFLICT if a field occurs with two
 * types, and COUNTER_OVERFLOW if the amounts for a counter field do not add up to a safe integer.
 * @param ownSumOf the total that this node has ever added to a counter field. The imported amounts come on top of it,
 *   because deleting the field does not reset that total
 */
export function compatibleFields(ownSumOf: (field: string) => number): ElementCheck {
  const types = new Map<string, string>();
  const sums = new Map<unknown, number>();
  return (element) => {
    // Example: `['visits', { counter: 5 }]`.
    const [name, contentByType] = element as readonly [string, Readonly<Record<string, unknown>>];
    for (const [type, content] of Object.entries(contentByType)) {
      if (type === 'expireAt') continue;
      const earlier = types.get(name) ?? type;
      if (earlier !== type)
        throw new MerganserError('TYPE_CONFLICT', `the field ${describeValue(name)} is a ${earlier}, not a ${type}`);
      types.set(name, type);
      if (type !== 'counter') continue;
      if (!sums.has(name)) sums.set(name, ownSumOf(name));
      addTo(sums, name, content);
    }
  };
}

/** Adds `n` to the sum under `name`, unless `n` is malformed. Errors: COUNTER_OVERFLOW. */
function addTo(sums: Map<unknown, number>, name: unknown, n: unknown): void {
  if (!Number.isSafeInteger(n)) return;
  const sum = (sums.get(name) ?? 0) + (n as number);
  if (!Number.isSafeInteger(sum))
    throw new MerganserError('COUNTER_OVERFLOW', `the sum for ${describeValue(name)} would leave the safe integers`);
  sums.set(name, sum);
}

/** Checks that the first `cap` entries of a log fit into `maxBytes` together. The check throws VALUE_TOO_LARGE. */
export function withinSize(key: string, cap: number, maxBytes: number): ElementCheck {
  let [entries, bytes] = [0, 0];
  return (element) => {
    if (!Array.isArray(element) || ++entries > cap) return;
    bytes += entryBytes(toStorable(fromJson(element[1])));
    if (bytes <= maxBytes) return;
    const problem = `${describeValue(key)} would exceed ${Math.round(maxBytes / 1e6)} MB`;
    throw new MerganserError('VALUE_TOO_LARGE', `${problem}; use several logs or a stream`);
  };
}

/**
 * Checks that a log imported without `cap` has no more entries than its stored cap, or than the default cap if it has
 * none. The log would silently drop the excess. The check throws BAD_ARGUMENT.
 */
export function withinCap(key: string, storedCap: number | undefined): ElementCheck {
  let entries = 0;
  return () => {
    if (++entries <= (storedCap ?? DEFAULT_LOG_CAP)) return;
    const message =
      storedCap === undefined
        ? `a log without "cap" keeps ${DEFAULT_LOG_CAP} entries; add "cap", the number of entries to keep`
        : `${describeValue(key)} keeps ${storedCap} entries; add "cap":${storedCap} to drop the oldest`;
    throw new MerganserError('BAD_ARGUMENT', message);
  };
}
