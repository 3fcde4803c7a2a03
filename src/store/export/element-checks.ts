/**
 * Checks the conditions between the elements of a key that an import writes in several parts. A trial writes each part
 * alone (key-import.ts), so it cannot find these errors, and a replacement would meet them after it has deleted the old
 * content.
 *
 * Each function returns a check that receives all elements of one key, in order. It ignores elements of a wrong form,
 * which the write refuses.
 */
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { DEFAULT_LOG_CAP } from '../../base/limits.js';
import { toStorable } from '../../base/value.js';
import { entryBytes } from '../../crdt/log-codec.js';
import { FIRST_ID, isAfter } from '../../crdt/stream-id.js';
import { checkId, laterOf } from '../handles/stream-cells.js';
import { fromJson } from './json-value.js';
import type { ElementCheck } from './key-format.js';

/** Errors of the check: BAD_ARGUMENT unless the identifiers of a stream's entries ascend. */
export function ascendingIds(key: string): ElementCheck {
  let [lastEntry, lastOfTrace] = [FIRST_ID, FIRST_ID];
  return (element) => {
    if (isPlainObject(element) && element['group'] === undefined && 'last' in element)
      lastOfTrace = checkId(element['last'] as string);
    if (!Array.isArray(element)) return;
    const last = laterOf(lastEntry, lastOfTrace);
    lastEntry = checkId(element[0] as string);
    if (!isAfter(lastEntry, last))
      throw new MerganserError('BAD_ARGUMENT', `${describeValue(key)} already has the identifier ${last}`);
  };
}

/** Errors of the check: COUNTER_OVERFLOW if the sums for one bucket of a window exceed the safe integers together. */
export function safeBuckets(): ElementCheck {
  const sums = new Map<unknown, number>();
  return (element) => {
    if (Array.isArray(element)) addTo(sums, element[0], element[1]);
  };
}

/**
 * Errors of the check: TYPE_CONFLICT if a field of a map occurs with two types; COUNTER_OVERFLOW.
 * @param ownSumOf the sum that this node has added to a counter field so far. A deletion does not restart it
 */
export function compatibleFields(ownSumOf: (field: string) => number): ElementCheck {
  const types = new Map<string, string>();
  const sums = new Map<unknown, number>();
  return (element) => {
    const [name, typed] = element as readonly [string, Readonly<Record<string, unknown>>];
    for (const [type, content] of Object.entries(typed)) {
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

function addTo(sums: Map<unknown, number>, name: unknown, n: unknown): void {
  if (!Number.isSafeInteger(n)) return;
  const sum = (sums.get(name) ?? 0) + (n as number);
  if (!Number.isSafeInteger(sum))
    throw new MerganserError('COUNTER_OVERFLOW', `the sum for ${describeValue(name)} would leave the safe integers`);
  sums.set(name, sum);
}

/** Errors of the check: VALUE_TOO_LARGE if the first `cap` entries of a log exceed the size limit of a key together. */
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
 * For lines without `cap`: the log would drop the entries beyond its stored cap, or beyond the default if it has none.
 * Errors of the check: BAD_ARGUMENT.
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
