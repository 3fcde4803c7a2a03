/**
 * The kinds and the names that the operands of methods have in HTTP requests. The command line builds its requests from
 * them, so this module must not load the store.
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
};

/** Whether the first operand of a method is an element, field or member, which can be in the path. */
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
