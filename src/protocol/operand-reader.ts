/**
 * Decodes the operands of a client's operation at a node, and calls the method of the store's handle with them.
 * operands.ts encodes them.
 *
 * A node reuses one `Operation` object for all operations, so reading a batch of a thousand increments allocates
 * nothing. Its fields (`n`, `at`, `step`, `value`, `name`) are therefore generic: each *shape*, the list of operands of
 * a method, decides which operand goes into which field.
 *
 * Example: `set` of a map has the shape `named value`. Its reader puts the field into `name` and the value into
 * `value`, and calls `map.set(name, value)` on the handle, the store's object with the methods of the key's type.
 *
 * Values are read in two ways. `readEncoded` leaves objects, arrays and long texts encoded, as an `EncodedValue`.
 * `readLimited` decodes a value, but refuses one with too many nested parts.
 *
 * Invariant: `read` mirrors what operands.ts writes, and checks the encoding. The method of the handle checks the
 * operands themselves, such as the items of an array of numbers.
 */
import type { Reader } from '../base/bytes.js';
import { readEncoded } from '../base/encoded-items.js';
import { EncodedValue } from '../base/encoded-value.js';
import { MerganserError } from '../base/error.js';
import { decoded, decodeLimited, readLimited } from '../base/limited-decoding.js';
import { MAX_CLIENT_MESSAGE_BYTES, SMALL_VALUE_BYTES } from '../base/limits.js';
import { entryOf, FIRST_REGISTERED_CODE } from './methods.js';
import type { Operation, ShapeName } from './operands.js';
import { SERVED_BY } from './served-by.js';

type Method = (...operands: unknown[]) => unknown;
/** A handle, by the names of its methods. */
type Handle = Readonly<Record<string, Method>>;

/** Reads the operands of one shape, and passes them on. */
interface ShapeReader {
  /** Reads operands into a cleared operation. Errors: MALFORMED_MESSAGE. */
  read(reader: Reader, operation: Operation): void;
  /** Calls a method of a handle with the operands. */
  call(handle: Handle, method: string, operation: Operation): unknown;
}

const NONE: ShapeReader = {
  read() {},
  call: (handle, method) => (handle[method] as Method)(),
};

const INTEGER: ShapeReader = {
  read(reader, operation) {
    operation.n = reader.int();
  },
  call: (handle, method, { n }) => (handle[method] as Method)(n),
};

const COUNT: ShapeReader = {
  ...INTEGER,
  read(reader, operation) {
    operation.n = reader.uint();
  },
};

const NUMBER: ShapeReader = {
  ...INTEGER,
  read(reader, operation) {
    operation.n = readNumber(reader);
  },
};

const SCORE: ShapeReader = {
  ...INTEGER,
  read(reader, operation) {
    operation.n = readBound(reader);
  },
};

const VALUE: ShapeReader = {
  read(reader, operation) {
    operation.value = readEncoded(reader);
  },
  call: (handle, method, { value }) => (handle[method] as Method)(value),
};

const NUMBERS: ShapeReader = {
  ...VALUE,
  read(reader, operation) {
    operation.value = readLimited(reader);
  },
  // The operation of an HTTP request has not passed `read`.
  call: (handle, method, { value }) => (handle[method] as Method)(decoded(value)),
};

const TEXT: ShapeReader = {
  ...VALUE,
  read(reader, operation) {
    operation.value = reader.string(MAX_CLIENT_MESSAGE_BYTES);
  },
};

/** A page of keys: a prefix (in `value`), the last key of the previous page (in `name`), and a limit (in `n`). */
const KEY_PAGE: ShapeReader = {
  read(reader, operation) {
    operation.value = reader.string(MAX_CLIENT_MESSAGE_BYTES);
    operation.name = reader.string(MAX_CLIENT_MESSAGE_BYTES);
    operation.n = reader.uint();
  },
  call: (handle, method, { value, name, n }) => (handle[method] as Method)(value, name, n),
};

/** Optional bytes. Omitted bytes are encoded with the length 0. */
const BYTES: ShapeReader = {
  ...VALUE,
  read(reader, operation) {
    const bytes = reader.bytes(MAX_CLIENT_MESSAGE_BYTES);
    operation.value = bytes.length === 0 ? undefined : bytes;
  },
};

/** Encoded operations. They stay a view of the message, as the values in them do. */
const OPERATIONS: ShapeReader = {
  ...VALUE,
  read(reader, operation) {
    const bytes = reader.view(MAX_CLIENT_MESSAGE_BYTES);
    operation.value = bytes.length === 0 ? undefined : bytes;
  },
};

/** A Yjs update of a `doc`. */
const UPDATE: ShapeReader = {
  ...VALUE,
  read(reader, operation) {
    operation.value = reader.bytes(MAX_CLIENT_MESSAGE_BYTES);
  },
};

/** A page of members: the last name of the previous page (in `value`; undefined for the first page), and a limit. */
const ELEMENT_PAGE: ShapeReader = {
  read(reader, operation) {
    const after = readLimited(reader);
    if (after !== undefined && typeof after !== 'string')
      throw new MerganserError('MALFORMED_MESSAGE', 'invalid start of a page');
    operation.value = after;
    operation.n = reader.uint();
  },
  call: (handle, method, { value, n }) => (handle[method] as Method)(value, n),
};

/** An entry of a log: a value, and its time as the option `{ at }`. */
const ENTRY: ShapeReader = {
  read(reader, operation) {
    operation.value = readEncoded(reader);
    operation.at = readMoment(reader);
  },
  call: (handle, method, { value, at }) => (handle[method] as Method)(value, at === undefined ? {} : { at }),
};

/** An integer (in `n`), and an optional time (in `at`). */
const INTEGER_AT: ShapeReader = {
  read(reader, operation) {
    operation.n = reader.int();
    operation.at = readMoment(reader);
  },
  call: (handle, method, { n, at }) => (handle[method] as Method)(n, at),
};

/** Start (in `n`) and end (in `at`), which may be infinite. */
const RANGE: ShapeReader = {
  ...INTEGER_AT,
  read(reader, operation) {
    operation.n = readBound(reader);
    operation.at = readBound(reader);
  },
};

/** Start, end and step. */
const SERIES: ShapeReader = {
  read(reader, operation) {
    RANGE.read(reader, operation);
    operation.step = readBound(reader);
  },
  call: (handle, method, { n, at, step }) => (handle[method] as Method)(n, at, step),
};

/**
 * Creates the reader for the name of a field or member, followed by the operand of `inner`.
 * @param operand the field of the operation into which `inner` reads
 */
function withName(inner: ShapeReader, operand: 'n' | 'value'): ShapeReader {
  return {
    read(reader, operation) {
      operation.name = reader.string(MAX_CLIENT_MESSAGE_BYTES);
      inner.read(reader, operation);
    },
    call: (handle, method, operation) => (handle[method] as Method)(operation.name, operation[operand]),
  };
}

const READERS: Readonly<Record<ShapeName, ShapeReader>> = {
  none: NONE,
  integer: INTEGER,
  count: COUNT,
  number: NUMBER,
  value: VALUE,
  fields: VALUE,
  numbers: NUMBERS,
  text: TEXT,
  page: KEY_PAGE,
  element: TEXT,
  bytes: BYTES,
  operations: OPERATIONS,
  update: UPDATE,
  entry: ENTRY,
  names: ELEMENT_PAGE,
  'integer at': INTEGER_AT,
  range: RANGE,
  series: SERIES,
  'named value': withName(VALUE, 'value'),
  'named element': withName(TEXT, 'value'),
  'named integer': withName(INTEGER, 'n'),
  'named number': withName(SCORE, 'n'),
  'named ttl': withName(SCORE, 'n'),
  'named time': withName(SCORE, 'n'),
};

/** How a node executes the operations with a code. */
interface Execution {
  readonly shape: ShapeReader;
  /** The method of the store's handle. */
  readonly handleMethod: string;
}

/** The most arrays, objects and fields that a storable value can have, because each takes at least two bytes. */
const MAX_VALUE_PARTS = SMALL_VALUE_BYTES / 2;

/** By operation code. `executionOf` fills it on first use. */
const EXECUTIONS: Execution[] = [];

/** Errors: MALFORMED_MESSAGE for an unknown code. */
function executionOf(code: number): Execution {
  return (EXECUTIONS[code] ??= newExecution(code));
}

function newExecution(code: number): Execution {
  const { method, name } = entryOf(code);
  return {
    shape: READERS[method.takes ?? 'none'],
    handleMethod: SERVED_BY[code] ?? method.servedBy ?? method.handleMethod ?? name,
  };
}

/**
 * Reads the number of the target and the operands into `operation`, whose code is set. Mirrors `encodeOperands`.
 * Errors: MALFORMED_MESSAGE.
 */
export function decodeOperands(reader: Reader, operation: Operation): void {
  clear(operation);
  operation.targetNumber = reader.uint();
  readOperands(reader, operation);
}

/** Reads the operands of the operation's code. Errors: MALFORMED_MESSAGE. */
export function readOperands(reader: Reader, operation: Operation): void {
  executionOf(operation.code).shape.read(reader, operation);
}

/** Resets the operands and the expiry, because a node reuses one object for decoding many operations. */
function clear(operation: Operation): void {
  operation.n = 0;
  operation.at = undefined;
  operation.step = 0;
  operation.value = undefined;
  operation.name = '';
  operation.expiry = undefined;
}

/** Executes an operation on a handle. */
export function perform(handle: unknown, operation: Operation): unknown {
  const execution = executionOf(operation.code);
  // Decode the value for a custom type, because only the built-in types accept an `EncodedValue`.
  const isRegisteredType = operation.code >= FIRST_REGISTERED_CODE;
  if (isRegisteredType && EncodedValue.is(operation.value))
    operation.value = decodeLimited(operation.value, MAX_VALUE_PARTS);
  return execution.shape.call(handle as Handle, execution.handleMethod, operation);
}

function readNumber(reader: Reader): number {
  const value: unknown = readLimited(reader);
  if (typeof value !== 'number' || !Number.isFinite(value))
    throw new MerganserError('MALFORMED_MESSAGE', 'expected a finite number');
  return value;
}

/** A number, which may be infinite. */
function readBound(reader: Reader): number {
  const value: unknown = readLimited(reader);
  if (typeof value !== 'number' || Number.isNaN(value))
    throw new MerganserError('MALFORMED_MESSAGE', 'expected a number');
  return value;
}

/** A time in milliseconds, or undefined. */
function readMoment(reader: Reader): number | undefined {
  const value: unknown = readLimited(reader);
  if (value === undefined) return undefined;
  if (typeof value !== 'number' || !Number.isFinite(value))
    throw new MerganserError('MALFORMED_MESSAGE', 'expected a time in milliseconds');
  return value;
}
