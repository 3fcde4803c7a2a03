/** Reads the operands of conditions from text, which has no types: in a URL, and in the filters of the console. */
import type { Scalar } from '../store/features/collections/query.js';

/** A number as in JSON. */
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;
const CONSTANTS: ReadonlyMap<string, Scalar> = new Map([
  ['true', true],
  ['false', false],
  ['null', null],
]);

/** Splits a list at the commas outside quotes: `a,"b,c"` has two items. */
function splitList(list: string): string[] {
  return Array.from(`${list},`.matchAll(/("[^"]*"|[^,]*),/g), ([, text]) => text as string);
}

/** The values that a text stands for: `5` for the number and the text, `"5"` only for the text. */
export function scalarsIn(text: string): Scalar[] {
  const quoted = quotedText(text);
  if (quoted !== undefined) return [quoted];
  const constant = CONSTANTS.get(text);
  if (constant !== undefined) return [constant, text];
  return isExactNumber(text) ? [Number(text), text] : [text];
}

/** The operand of a comparison. A range has a single type, so `5` is only the number, except for `startsWith`. */
export function operandIn(text: string, comparison: string): Scalar | Scalar[] {
  if (comparison === 'in') return splitList(text).flatMap(scalarsIn);
  if (comparison === 'eq' || comparison === 'ne') return scalarsIn(text);
  const quoted = quotedText(text);
  const isNumber = isExactNumber(text) || /^-?Infinity$/.test(text);
  return quoted ?? (comparison !== 'startsWith' && isNumber ? Number(text) : text);
}

function quotedText(text: string): string | undefined {
  return text.length > 1 && text.startsWith('"') && text.endsWith('"') ? text.slice(1, -1) : undefined;
}

/** Whether a text is a number that JavaScript does not round to another integer. */
function isExactNumber(text: string): boolean {
  const number = NUMBER.test(text) ? Number(text) : Number.NaN;
  return Number.isFinite(number) && (!Number.isInteger(number) || Number.isSafeInteger(number));
}
