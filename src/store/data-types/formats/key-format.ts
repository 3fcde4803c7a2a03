/**
 * How the keys of a data type are exported and imported. Each type has one `KeyFormat` (data-type.ts); those of the
 * built-in types are in and beside formats.ts. plain-key.ts checks the objects, and splits large keys.
 *
 * Example: a counter is exported as `{ key: 'price', type: 'counter', value: 9.99, scale: 2 }`. `scale` is its
 * *setting*: the one option of a key that an export must preserve. A large value, such as a set with many elements, is
 * imported in *parts*, each of which fits into one transaction.
 */
import { wrongArgument } from '../../../base/argument.js';
import type { Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';

/** A key as plain data: one JSON object, or several for a key with many elements. */
export interface PlainKey {
  readonly key: string;
  readonly type: string;
  readonly value: unknown;
  /** Decimal places of a counter. */
  readonly scale?: number;
  /** Number of entries that a log keeps. */
  readonly cap?: number;
  /** Milliseconds for which a window keeps sums. */
  readonly keep?: number;
  /** Milliseconds: the width of a window's widest buckets. */
  readonly bucket?: number;
  /** Whether `cap` or `keep` was raised. */
  readonly raise?: boolean;
  /** Pairs of an earlier width of buckets, and the time at which they end. */
  readonly former?: readonly (readonly [ms: number, end: number])[];
  /** Milliseconds since 1970. */
  readonly expireAt?: number;
  /** Whether the next object has further elements of the same key. */
  readonly more?: boolean;
}

/**
 * The value of a key and its setting, as `read` returns them. If the format has `elements`, the value is a generator
 * that yields the elements in batches (`Batches`).
 */
export type Content = Omit<PlainKey, 'key' | 'type'>;

export interface KeyFormat<Handle = unknown> {
  /** The field of `PlainKey` that this type uses besides the value. */
  readonly setting?: 'scale' | 'cap' | 'keep';
  /** Further such fields, which outlast a deletion of the key. */
  readonly moreSettings?: readonly 'scale'[];
  /** Further fields, which cannot conflict with the key. */
  readonly optionalFields?: readonly ('bucket' | 'former' | 'raise')[];
  /**
   * Whether the key has a setting that differs from that of `plain`. An import cannot change a setting.
   */
  hasOtherSetting?(plain: PlainKey, access: Access): boolean;
  /**
   * The key's current setting, for types that lose it on deletion. A replacement that omits the setting inherits it.
   */
  presentSetting?(key: string, access: Access): number | undefined;
  /** The options with which the handle for `write` is opened; none by default. */
  optionsFor?(plain: PlainKey): object;
  /** How a large value is split into several objects. Absent if the value is never split. */
  readonly elements?: ElementFormat;
  /** Reads a key for an export, at once or in steps. */
  read(handle: Handle, access: Access): Content | Steps<Content>;
  /**
   * Adds an imported value, or one part of it, to a key. Other writers can change a large key between its parts, so an
   * existing field or member must not be overwritten. A type without this method cannot be imported.
   * Errors: BAD_ARGUMENT; those of writes.
   */
  write?(handle: Handle, plain: PlainKey, access: Access): void;
}

/** How the value of a type with many elements becomes a list of elements, and back. */
export interface ElementFormat {
  /** Validates an imported value, and returns its elements. Errors: BAD_ARGUMENT. */
  parse(value: unknown): readonly unknown[];
  /** The inverse of `parse`: builds the exported value from elements. */
  show(elements: readonly unknown[]): unknown;
  /** The number of writes needed to import an element. It decides how many elements fit into one part. */
  writesFor(element: unknown): number;
  /**
   * Creates a check of the constraints that span several elements (element-checks.ts); undefined if none is needed.
   * @param first the first object of the key
   * @param isReplacement whether the import replaces an existing key. It gets more checks, so that a dry run
   *   finds their errors
   */
  newCheck?(first: PlainKey, isReplacement: boolean, access: Access): ElementCheck | undefined;
}

/** Receives the elements of one key in order, and throws if one contradicts an earlier one. */
export type ElementCheck = (element: unknown) => void;

/** Errors: BAD_ARGUMENT. */
export function listOf<T>(value: unknown): readonly T[] {
  if (Array.isArray(value)) return value as T[];
  throw wrongArgument('the value must be an array', value);
}

/** Errors: BAD_ARGUMENT. */
export function pairsIn<A, B>(value: unknown): readonly (readonly [A, B])[] {
  const pairs = listOf<readonly [A, B]>(value);
  const wrong = pairs.find((pair) => !Array.isArray(pair) || pair.length !== 2);
  if (wrong === undefined) return pairs;
  throw wrongArgument('the value must be an array of pairs', wrong);
}
