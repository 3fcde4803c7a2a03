/**
 * Refuses unknown options. Otherwise a misspelt option would silently keep its default; TypeScript finds such mistakes,
 * plain JavaScript does not.
 *
 * The *embedded* store is the synchronous API of a node that runs inside the application, as opposed to the client SDK.
 */
import { checkOptions, describeValue, isPlainObject } from './argument.js';
import { MerganserError } from './error.js';

/** Options of a call that has none. */
export type NoOptions = Readonly<Record<string, never>>;

/** The shared default of optional options. `checkKnown` recognises it by identity, which keeps opening a key fast. */
export const NO_OPTIONS: NoOptions = Object.freeze({});

/** Longer names are truncated before they are compared with known ones, because the cost grows with their length. */
const MAX_CHARACTERS = 40;
/** The share of a name's letters that a misspelling may change; two swapped letters count as two changes. */
const MAX_MISSPELT_SHARE = 0.4;

/**
 * Returns `options` if each of its names is a key of `known`. Errors: BAD_ARGUMENT, which suggests the most similar
 * known name, or else lists all known names.
 * @param noun the word for an option in the error message
 */
export function checkKnown<O extends object>(
  options: O,
  known: Readonly<Record<keyof O & string, unknown>>,
  noun = 'option',
): O {
  if (options === NO_OPTIONS) return options;
  const unknown = Object.keys(checkOptions(options)).find((name) => !Object.hasOwn(known, name));
  if (unknown === undefined) return options;
  const names = Object.keys(known);
  const nearest = nearestTo(unknown, names);
  const list = names.length === 0 ? 'none can be given here' : `the ${noun}s are ${names.join(', ')}`;
  const remedy = nearest === undefined ? list : `did you mean ${nearest}?`;
  throw new MerganserError('BAD_ARGUMENT', `there is no ${noun} ${describeValue(unknown)}; ${remedy}`);
}

/**
 * Refuses any options, for methods of the embedded store and node that have none. A call without options costs one
 * comparison. Errors: BAD_ARGUMENT, also for a surplus argument, as in `set.add('a', 'b')`.
 */
export function refuseOptions(options: NoOptions | undefined): void {
  if (options !== undefined) checkEmbeddedOptions<object>(options, NO_OPTIONS);
}

/** Returns the options of a method of the embedded store, if all their names are known. Errors: BAD_ARGUMENT. */
export function checkEmbeddedOptions<O extends object>(
  options: O,
  known: Readonly<Record<keyof O & string, unknown>>,
): O {
  if (!isPlainObject(options))
    throw new MerganserError('BAD_ARGUMENT', `one argument too many: ${describeValue(options)}`);
  if (Object.hasOwn(options, 'id'))
    throw new MerganserError(
      'BAD_ARGUMENT',
      'there is no option "id" for an embedded write; use transaction(work, { id })',
    );
  // Writes of the client SDK accept `durable`, so this likely mistake gets a message of its own.
  if (Object.hasOwn(options, 'durable')) {
    const remedy = 'after a write, call node.durable(regions)';
    throw new MerganserError('BAD_ARGUMENT', `there is no option "durable" in the embedded store; ${remedy}`);
  }
  return checkKnown(options, known);
}

/** Returns the entry of `names` that is most similar to `name`; undefined if none is close enough for a typo. */
export function nearestTo<Name extends string>(name: string, names: readonly Name[]): Name | undefined {
  const distances = names.map((other) => distance(name.slice(0, MAX_CHARACTERS).toLowerCase(), other.toLowerCase()));
  const shortest = Math.min(...distances);
  const nearest = names[distances.indexOf(shortest)];
  return nearest !== undefined && shortest <= Math.max(1, MAX_MISSPELT_SHARE * nearest.length) ? nearest : undefined;
}

/** Levenshtein distance, computed row by row. */
function distance(a: string, b: string): number {
  // `row[j]` is the distance between the letters of `a` so far and the first j letters of `b`.
  let row = [...Array(b.length + 1).keys()];
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1];
    for (let j = 0; j < b.length; j++) {
      const replaced = row[j]! + (a[i] === b[j] ? 0 : 1);
      const deleted = row[j + 1]! + 1;
      const inserted = next[j]! + 1;
      next.push(Math.min(replaced, deleted, inserted));
    }
    row = next;
  }
  return row[b.length]!;
}
