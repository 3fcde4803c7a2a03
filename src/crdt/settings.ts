/**
 * Validates the options with which a key is opened. Store and client use the same functions, so the client rejects a
 * mistake before it sends anything. An omitted option leaves the key's setting, or the default of its type. Errors:
 * BAD_ARGUMENT.
 */
import { checkBoolean, checkWhole } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { IN_PAGE } from '../base/in-page.js';
import { checkKnown, NO_OPTIONS } from '../base/known-options.js';
import { MAX_BUCKETS, MAX_LOG_CAP, MAX_SCALE, MAX_TOP_ITEMS } from '../base/limits.js';
import { type Bounds, initialRights } from './bounded/escrow.js';

type Range = readonly [min: number, max: number];

const DURATION: Range = [1, Number.MAX_SAFE_INTEGER];
const SAFE: Range = [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER];

/** The option names by type. These options are whole numbers. */
interface OptionNames {
  /** Decimal places. */
  counter: 'scale';
  /** Number of entries to keep. */
  log: 'cap';
  /** Bucket width and retention in milliseconds. */
  window: 'bucket' | 'keep' | 'scale';
  bounded: 'min' | 'max' | 'initial';
  /** Number of items that each region tracks. */
  top: 'items';
}
type Options<Type extends keyof OptionNames> = { readonly [Name in OptionNames[Type]]?: number | undefined } & {
  readonly raise?: boolean | undefined;
  readonly durableOnly?: boolean | undefined;
};

/** The settings that the option `raise` raises. */
const RAISABLE: Readonly<Record<string, readonly string[]>> = {
  counter: ['scale'],
  log: ['cap'],
  window: ['keep', 'scale'],
};

/** The options that are true or false. */
export const SWITCHES: Readonly<Record<string, string>> = {
  counter: 'raise',
  log: 'raise',
  window: 'raise',
  bounded: 'durableOnly',
};

/** The smallest and the largest value of each option. */
export const RANGES: { readonly [Type in keyof OptionNames]: Readonly<Record<OptionNames[Type], Range>> } = {
  counter: { scale: [0, MAX_SCALE] },
  log: { cap: [1, MAX_LOG_CAP] },
  window: { bucket: DURATION, keep: DURATION, scale: [0, MAX_SCALE] },
  bounded: { min: SAFE, max: SAFE, initial: SAFE },
  top: { items: [1, MAX_TOP_ITEMS] },
};

/** The last frozen options that were valid, by type. The keys of a client usually share them (protocol/key-target.ts). */
const lastValid = new Map<string, object>();

/** Checks that each option is known and within its range, and returns `options`. Does not check combinations. */
export function checkRanges<Type extends keyof OptionNames>(type: Type, options: Options<Type>): Options<Type> {
  if (!IN_PAGE && options === (lastValid.get(type) ?? NO_OPTIONS)) return options;
  // If `type` has no entry in RANGES, it has no options, and `checkKnown` refuses every name.
  const ranges: Readonly<Record<string, Range>> = Object.hasOwn(RANGES, type) ? RANGES[type] : {};
  const raisable = RAISABLE[type];
  const known = Object.hasOwn(SWITCHES, type) ? { ...ranges, [SWITCHES[type] as string]: true } : ranges;
  for (const [name, value] of Object.entries(checkKnown(options, known as never))) {
    if (value === undefined) continue;
    if (name !== SWITCHES[type]) checkWhole(name, value, ...(ranges[name] as Range));
    else if (checkBoolean(name, value) && raisable?.every((one) => !(options as Record<string, unknown>)[one]))
      throw new MerganserError('BAD_ARGUMENT', `raise needs the new ${raisable.join(' or ')}`);
  }
  if (!IN_PAGE && Object.isFrozen(options)) lastValid.set(type, options);
  return options;
}

/**
 * Validates and returns the bucket width and the retention of a window.
 * @param defaultBucket the bucket width to assume if the options have none
 */
export function spansIn(options: Options<'window'>, defaultBucket: number): Options<'window'> {
  const { bucket, keep, scale, raise } = checkRanges('window', options);
  if (keep !== undefined) checkBuckets(keep, bucket ?? defaultBucket);
  return { bucket, keep, scale, raise };
}

/** Limits the number of buckets, because a series is computed and sent as a whole. */
export function checkBuckets(keep: number, bucket: number): void {
  const count = keep / bucket;
  if (count > MAX_BUCKETS)
    throw new MerganserError('BAD_ARGUMENT', `keep is ${Math.ceil(count)} buckets; the limit is ${MAX_BUCKETS}`);
}

/** Bounds and initial value of a bounded counter; undefined if no option is given. */
export function boundsIn(options: Options<'bounded'>): Bounds | undefined {
  const { min, max, initial } = checkRanges('bounded', options);
  if (min === undefined && max === undefined) {
    if (initial === undefined) return undefined;
    throw new MerganserError('BAD_ARGUMENT', 'a bounded counter needs a min or a max');
  }
  // By default the counter starts at `min`. Without `min` it starts at 0, or at `max` if `max` is negative.
  const bounds: Bounds = { min, max, initial: initial ?? min ?? Math.min(0, max as number) };
  // A missing bound is replaced by `initial` itself, so that its comparison is always false.
  if (bounds.initial < (min ?? bounds.initial) || bounds.initial > (max ?? bounds.initial))
    throw new MerganserError('BAD_ARGUMENT', `initial must lie within the bounds ${textOfBounds(bounds)}`);
  // The counter tracks its distance to each bound (its rights, escrow.ts), so the distances must be safe integers too.
  const distances = [initialRights(bounds, 'down'), initialRights(bounds, 'up'), (max ?? 0) - (min ?? 0)];
  if (!distances.every(Number.isSafeInteger))
    throw new MerganserError('BAD_ARGUMENT', `the bounds lie too far apart: ${textOfBounds(bounds)}`);
  return bounds;
}

/** Formats bounds for error messages. */
export function textOfBounds({ min, max, initial }: Bounds): string {
  const declared = Object.entries({ min, max, initial }).filter(([, n]) => n !== undefined);
  return declared.map(([name, n]) => `${name} ${n}`).join(', ');
}
