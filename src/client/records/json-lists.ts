/**
 * Finds the arrays within the only object of a JSON file while its tokens pass, for a file that is too long to be
 * parsed as a whole. json-envelope.ts explains lists and paths.
 */
import { TokenType } from '@streamparser/json';
import type { List } from './json-envelope.js';

export class ListFinder {
  /** The names of the fields of the file's object. */
  readonly names: Set<string> = new Set();
  /** The outermost arrays that have objects. */
  readonly lists: (List & { size: number })[] = [];
  /** The outermost array to which the last token belongs. */
  open: (List & { size: number }) | undefined;
  /** The present key of each open object outside arrays. */
  readonly #keys: string[] = [];
  #lastText = '';
  /** The open brackets and braces, from the outermost array on. */
  #depthInArray = 0;

  take(token: TokenType, value: unknown): void {
    if (this.#depthInArray === 0) return this.#takeOutsideArray(token, value);
    const open = this.open as List & { size: number };
    if (token === TokenType.LEFT_BRACE && this.#depthInArray === 1 && open.size++ === 0) this.lists.push(open);
    if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) this.#depthInArray++;
    if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) this.#depthInArray--;
  }

  /** Whether the last token belongs to an array that the path names. */
  isAt(path: string): boolean {
    return this.open !== undefined && (this.open.path === path || this.#hasKeys(path));
  }

  /** Whether the next token, if it opens an object, is at the path. Such a list has ids as keys, and cannot be read in parts. */
  isBeforeValueAt(path: string): boolean {
    return this.#depthInArray === 0 && this.#keys.length > 0 && this.#hasKeys(path);
  }

  #hasKeys(path: string): boolean {
    const [steps, keys] = [path.split('.'), this.#keys];
    const isMatch = steps.length === keys.length && steps.every((step, i) => step === '*' || step === keys[i]);
    return isMatch || keys.join('.') === path;
  }

  #takeOutsideArray(token: TokenType, value: unknown): void {
    const keys = this.#keys;
    this.open = undefined;
    if (token === TokenType.STRING) this.#lastText = value as string;
    else if (token === TokenType.LEFT_BRACE) keys.push('');
    else if (token === TokenType.RIGHT_BRACE) keys.pop();
    else if (token === TokenType.COLON) {
      keys[keys.length - 1] = this.#lastText;
      if (keys.length === 1) this.names.add(this.#lastText);
    } else if (token === TokenType.LEFT_BRACKET) {
      this.open = { path: keys.join('.'), size: 0, isTopArray: keys.length === 1 };
      this.#depthInArray = 1;
    }
  }
}
