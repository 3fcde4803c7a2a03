/**
 * The operands of client operations, as the caller's side sees them: how they are validated and encoded.
 * operand-reader.ts decodes them.
 *
 * A *shape* is the list of operands that a method takes. Many methods share a shape. Example: `increment` of a counter
 * has the shape `integer`: one safe integer, which is encoded in one or more bytes.
 *
 * Invariant: an operand that has passed `check` can be encoded by `write`. `check` also refuses arguments that every
 * node would refuse, so that the call fails before it is sent.
 */
import {
  checkArray,
  checkFinite,
  checkNumber,
  checkOptions,
  checkSafeInteger,
  checkWhole,
  isPlainObject,
  wrongArgument,
} from '../base/argument.js';
import type { Writer } from '../base/bytes.js';
import { fitsInBytes } from '../base/text.js';
import { isBytes } from '../base/byte-array.js';
import { AN_ELEMENT, checkElement, checkWellFormed } from '../base/element.js';
import { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { MAX_OPERAND_BYTES, MAX_TRANSACTION_BYTES } from '../base/limits.js';
import { type Storable, toOperand, writeValue } from '../base/value.js';
import { checkExpireAt, checkTtl, type ExpiryOptions } from '../base/expiry-time.js';
import { inMs } from '../base/units.js';

/**
 * One call of a method. All methods use this flat record, so that a node can read any number of operations into one
 * object. The shape decides which operand goes into which of the five fields from `n` to `name`. Examples:
 *
 *   counter.increment(5)         { n: 5 }
 *   map.set('city', 'Oslo')      { name: 'city', value: 'Oslo' }
 *   window.series(0, 600, 60)    { n: 0, at: 600, step: 60 }
 */
export interface Operation {
  /** The number that identifies the method (methods.ts). */
  code: number;
  /** The number that stands for the key on this connection, so that the key itself is sent only once. */
  targetNumber: number;
  /** The first number, such as an amount, a limit, or the start of a range. */
  n: number;
  /** The second number, such as a time, or the end of a range. */
  at: number | undefined;
  /** The third number, such as the width of the points in a series. */
  step: number;
  /** A value, a text or bytes. Arrays, objects and long texts are already encoded, as an `EncodedValue`. */
  value: unknown;
  /** A second text, such as the name of a field. */
  name: string;
  /** The expiry that a write gives its key. */
  expiry?: ExpiryOptions | undefined;
}

export function blankOperation(): Operation {
  // Initialising all fields gives all operations the same object layout, which is faster.
  return { code: 0, targetNumber: 0, n: 0, at: undefined, step: 0, value: undefined, name: '', expiry: undefined };
}

/** How one operand is validated and encoded. */
export interface Operand {
  /** The field of the operation that holds it. */
  readonly field: 'n' | 'at' | 'step' | 'value' | 'name';
  /** Its name in errors, unless the method has its own name for it (`Method.operandNames`). */
  readonly label: string;
  /**
   * Validates an argument, and returns a copy for the operation. Errors: BAD_ARGUMENT, BAD_VALUE, VALUE_TOO_LARGE,
   * KEY_TOO_LONG, MESSAGE_TOO_LARGE, and those of getters in the argument.
   * @param previous the preceding operand, for error messages: in `map.set('city', value)`, an error about the value
   *   names the field `city`
   */
  check(this: void, given: unknown, label: string, previous: unknown): unknown;
  write(this: void, writer: Writer, operand: unknown): void;
}

const writeAny = (writer: Writer, operand: unknown): void => writer.any(operand);
const writeString = (writer: Writer, operand: unknown): void => writer.string(operand as string);

const INTEGER: Operand = {
  field: 'n',
  label: 'n',
  check: (n, label) => checkSafeInteger(label, n),
  write: (writer, n) => writer.int(n as number),
};

const COUNT: Operand = {
  field: 'n',
  label: 'n',
  check: (n, label) => checkWhole(label, n, 0),
  write: (writer, n) => writer.uint(n as number),
};
const LIMIT: Operand = { ...COUNT, label: 'limit' };

const NUMBER: Operand = { field: 'n', label: 'n', check: (n, label) => checkFinite(label, n), write: writeAny };
const AT: Operand = { field: 'at', label: 'at', check: checkOptionalTime, write: writeAny };

/** Validates the start, end or step of a range. Unlike other numbers, these may be infinite. A span or step may be a duration. */
const checkBound = (n: unknown, label: string): number =>
  checkNumber(label, label === 'span' || label === 'step' ? inMs(n) : n);
const FROM: Operand = { field: 'n', label: 'from', check: checkBound, write: writeAny };
const TO: Operand = { field: 'at', label: 'to', check: checkBound, write: writeAny };
const STEP: Operand = { field: 'step', label: 'step', check: checkBound, write: writeAny };

const VALUE: Operand = {
  field: 'value',
  label: 'value',
  // `toOperand` validates the value. It encodes an object at once, because the caller may change it before it is sent.
  check: (value, _label, previous) => toOperand(value, previous as string | undefined),
  write: (writer, value) => writeValue(writer, value as Storable),
};

/** The fields of a map. */
const FIELDS: Operand = {
  ...VALUE,
  check(fields, label) {
    if (!isPlainObject(fields) && !(EncodedValue.is(fields) && fields.isObject))
      throw wrongArgument(`${label} must be a plain object`, fields);
    // Refuse lone surrogates in field names and in strings of arrays, which may be set elements. UTF-8 encoding
    // replaces lone surrogates, so different names would collide.
    for (const [name, value] of Object.entries(fields)) {
      checkElement(name);
      if (Array.isArray(value)) for (const item of value) if (typeof item === 'string') checkWellFormed(name, item);
    }
    return toOperand(fields);
  },
};

const NUMBERS: Operand = {
  ...VALUE,
  check(numbers, label) {
    const list = checkArray(`${label} must be an array of numbers`, numbers as readonly unknown[]);
    // Use `Array.from`, because `map` would skip the holes of a sparse array instead of refusing them.
    return toOperand(Array.from(list, (n) => checkFinite(`each of ${label}`, n)));
  },
};

/** The options of a log entry. The operation keeps only their time, `at`. */
const ENTRY_OPTIONS: Operand = {
  ...AT,
  label: 'options',
  check: (options = {}) => checkOptionalTime(checkOptions(options as { readonly at?: unknown }).at),
};

const TEXT: Operand = {
  field: 'value',
  label: 'text',
  check(text = '', label) {
    if (fitsInBytes(checkWellFormed(label, text), MAX_OPERAND_BYTES)) return text;
    throw new MerganserError('MESSAGE_TOO_LARGE', `${label} may have at most ${MAX_OPERAND_BYTES} bytes`);
  },
  write: writeString,
};

const ELEMENT: Operand = { field: 'value', label: 'text', check: (text) => checkElement(text), write: writeString };

/** The name of a field or member, which is followed by another operand. */
const NAME: Operand = {
  field: 'name',
  label: AN_ELEMENT,
  check: (name, label) => checkElement(name, label),
  write: writeString,
};

/** The last key of the previous page of keys; '' for the first page. */
const AFTER_KEY: Operand = {
  ...NAME,
  label: 'after',
  check: (after = '') => checkElement(after),
};
/** The last element of the previous page. For the first page it is undefined, because '' is a valid element. */
const AFTER_ELEMENT: Operand = {
  field: 'value',
  label: 'after',
  check: (after) => (after === undefined ? undefined : checkElement(after)),
  write: writeAny,
};

const YJS_UPDATE: Operand = {
  field: 'value',
  label: 'bytes',
  check: (bytes, label) => checkBytes(bytes, label),
  write: (writer, bytes) => writer.bytes((bytes as Uint8Array | undefined) ?? new Uint8Array()),
};

/** Omitted bytes are encoded as an empty array. */
const OPTIONAL_BYTES: Operand = {
  ...YJS_UPDATE,
  check: (bytes, label) => (bytes === undefined ? undefined : checkBytes(bytes, label)),
};

export type ShapeName =
  | 'none'
  | 'integer'
  | 'count'
  | 'number'
  | 'value'
  | 'fields'
  | 'numbers'
  | 'text'
  | 'page'
  | 'element'
  | 'bytes'
  | 'update'
  | 'operations'
  | 'entry'
  | 'names'
  | 'integer at'
  | 'range'
  | 'series'
  | 'named value'
  | 'named element'
  | 'named integer'
  | 'named number'
  | 'named ttl'
  | 'named time';

/**
 * Each shape by its name, which `Method.takes` refers to. A shape is named after its most common use, but any method
 * with such operands can have it: `range` stands for any two numbers, `series` for any three.
 */
export const SHAPES: Readonly<Record<ShapeName, readonly Operand[]>> = {
  none: [],
  integer: [INTEGER],
  count: [COUNT],
  number: [NUMBER],
  value: [VALUE],
  fields: [FIELDS],
  numbers: [NUMBERS],
  text: [TEXT],
  // A page of keys.
  page: [{ ...TEXT, label: 'prefix' }, AFTER_KEY, LIMIT],
  element: [ELEMENT],
  bytes: [OPTIONAL_BYTES],
  update: [YJS_UPDATE],
  operations: [{ ...YJS_UPDATE, check: (bytes) => checkBytes(bytes, 'a transaction', MAX_TRANSACTION_BYTES) }],
  entry: [VALUE, ENTRY_OPTIONS],
  // A page of the elements of a key.
  names: [AFTER_ELEMENT, LIMIT],
  'integer at': [INTEGER, AT],
  range: [FROM, TO],
  series: [FROM, TO, STEP],
  'named value': [NAME, VALUE],
  'named element': [NAME, ELEMENT],
  'named integer': [NAME, INTEGER],
  'named number': [NAME, { ...NUMBER, check: checkBound }],
  'named ttl': [NAME, { ...NUMBER, check: (ttl) => checkTtl(ttl as number) }],
  'named time': [NAME, { ...NUMBER, check: (time) => checkExpireAt(time as number) }],
};

/** Returns a copy. Errors: BAD_ARGUMENT, MESSAGE_TOO_LARGE. */
function checkBytes(bytes: unknown, label: string, maxBytes: number = MAX_OPERAND_BYTES): Uint8Array {
  if (!isBytes(bytes)) throw wrongArgument(`${label} must be a Uint8Array`, bytes);
  // Copy with the constructor, because `slice` of a Buffer returns a view.
  if (bytes.length <= maxBytes) return new Uint8Array(bytes);
  const remedy =
    maxBytes === MAX_OPERAND_BYTES ? 'send smaller updates, or connect a Yjs provider to /doc' : 'divide it';
  throw new MerganserError(
    'MESSAGE_TOO_LARGE',
    `${label} may have at most ${maxBytes} bytes, not ${bytes.length}; ${remedy}`,
  );
}

function checkOptionalTime(at: unknown): number | undefined {
  return at === undefined ? undefined : checkFinite('at', at);
}
