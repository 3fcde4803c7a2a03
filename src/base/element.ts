/** Checks the names of set elements, members and map fields that callers pass in. */
import { checkString, wrongArgument } from './argument.js';
import { fitsInBytes, isWellFormed } from './text.js';
import { MerganserError } from './error.js';
import { MAX_ELEMENT_BYTES } from './limits.js';

/** The default name of the checked argument in error messages. */
export const AN_ELEMENT = 'an element or field';

/** Errors: BAD_ARGUMENT, KEY_TOO_LONG. */
export function checkElement(text: unknown, name: string = AN_ELEMENT, maxBytes: number = MAX_ELEMENT_BYTES): string {
  if (fitsInBytes(checkWellFormed(name, text), maxBytes)) return text as string;
  throw new MerganserError('KEY_TOO_LONG', `${name} may have at most ${maxBytes} bytes`);
}

/**
 * Checks a string that selects data, such as a prefix. A lone surrogate is refused, because encoding to UTF-8 would
 * replace it, and the string would then select other data. Errors: BAD_ARGUMENT.
 * @param name the name of the argument in the error message
 */
export function checkWellFormed(name: string, text: unknown): string {
  if (isWellFormed(checkString(name, text))) return text as string;
  throw wrongArgument(`${name} must not contain a lone surrogate`, text);
}

/** Checks the name of a map's field. Errors: BAD_ARGUMENT, KEY_TOO_LONG. */
export function checkField(field: unknown): void {
  if (checkElement(field) === '__proto__')
    throw new MerganserError('BAD_ARGUMENT', 'a field cannot be called __proto__');
}
