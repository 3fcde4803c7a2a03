/**
 * Describes how HTTP requests pass the *operands* (arguments) of the methods of data types. The command line uses this
 * module to build its requests, so it must not import the store.
 *
 * Example: `map.increment(field, n)` has the signature 'named integer'. Its first operand is read as text, and its
 * second is parsed as a number.
 */
import { AN_ELEMENT } from '../../../base/element.js';
import type { Method } from '../../../protocol/methods.js';
import { type ShapeName, SHAPES } from '../../../protocol/operands.js';

/** The kinds of operands, which decide how the text of a parameter is read. */
export type Kind = 'text' | 'number' | 'numbers' | 'bytes' | 'value' | 'object';

/** The kinds of the operands, in order, for each signature ("shape"). A method names its shape in `Method.takes`. */
export const KINDS: Readonly<Record<ShapeName, readonly Kind[]>> = {
  none: [],
  integer: ['number'],
  count: ['number'],
  number: ['number'],
  value: ['value'],
  fields: ['object'],
  numbers: ['numbers'],
  text: ['text'],
  page: ['text', 'text', 'number'],
  element: ['text'],
  bytes: ['bytes'],
  operations: ['bytes'],
  update: ['bytes'],
  entry: ['value', 'number'],
  names: ['text', 'number'],
  'integer at': ['number', 'number'],
  range: ['number', 'number'],
  series: ['number', 'number', 'number'],
  'named value': ['text', 'value'],
  'named element': ['text', 'text'],
  'named integer': ['text', 'number'],
  'named number': ['text', 'number'],
  'named ttl': ['text', 'number'],
  'named time': ['text', 'number'],
};

/**
 * Whether the first operand of a method is an element, field or member, which can be part of the URL's path. AN_ELEMENT
 * is the default name of such an operand.
 */
export function concernsElement(method: Method): boolean {
  return method.takes === 'element' || namesOf(method)[0] === AN_ELEMENT;
}

/**
 * The names of a method's operands. In HTTP, a log entry has its time `at` as an operand instead of in an options
 * object.
 */
export function namesOf({ takes = 'none', operandNames }: Method): readonly string[] {
  return takes === 'entry' ? ['value', 'at'] : (operandNames ?? SHAPES[takes].map(({ label }) => label));
}
