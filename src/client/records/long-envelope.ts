/**
 * Finds the records within the only object of a JSON file that is too long to be parsed as a whole. The file is read
 * twice. The first reading makes a *sketch*: the object with only a few telling items of each outermost array. From that,
 * json-envelope.ts chooses as it would from the whole object. The second reading passes on the items of those arrays.
 */
import { type ParsedTokenInfo, TokenParser, TokenType } from '@streamparser/json';
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { keyOf, listsAt, OMITTED, omittedItems, pathWithin } from './json-envelope.js';
import { type FileRecord, MAX_RECORD_CHARACTERS, type RecordOptions } from './record-format.js';
import { ID_SEPARATOR, idNamesIn } from './record-ids.js';

type Doc = FileRecord['doc'];

/** What the sketch of an array shows already. */
interface Seen {
  /** The names of fields, and whether one has had an array or object. */
  readonly names: Map<string, boolean>;
  readonly kinds: Set<string>;
}

export const MAX_MEGABYTES: number = MAX_RECORD_CHARACTERS >> 20;
/** What an inner list and a shared item count towards the length of a sketch, which limits its memory. */
const INNER_LIST_CHARACTERS = 100;
const ITEM_CHARACTERS = 10;
const ID_NAME = /^_?id$/i;

function isNested(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}

/** Passes the tokens of each outermost array to a parser of its own. */
export class OutermostArrays {
  readonly #begin: () => (item: unknown, index: number) => void;
  #parser: TokenParser | undefined;
  #depth = 0;

  /** @param begin is called for each array, and returns the receiver of its items */
  constructor(begin: () => (item: unknown, index: number) => void) {
    this.#begin = begin;
  }

  /** Returns false for a token outside arrays. */
  take(found: ParsedTokenInfo): boolean {
    const { token } = found;
    if (this.#depth === 0) {
      if (token !== TokenType.LEFT_BRACKET) return false;
      const onItem = this.#begin();
      this.#parser = new TokenParser({ paths: ['$.*'], keepStack: false });
      this.#parser.onValue = ({ value, key }) => onItem(value, key as number);
    }
    if (token === TokenType.LEFT_BRACKET) this.#depth++;
    if (token === TokenType.RIGHT_BRACKET) this.#depth--;
    this.#parser?.write(found);
    return true;
  }
}

/** The first reading. */
export class EnvelopeSketch {
  readonly #options: RecordOptions;
  readonly #parser = new TokenParser();
  readonly #outermost: OutermostArrays;
  /** The sketches of the outermost arrays, in the order of the file. */
  readonly #arrays: unknown[][] = [];
  readonly #names: string[] = [];
  /** The sketches of items by their text, because the arrays of a file usually have the same ones. */
  readonly #items = new Map<string, object>();
  #doc: Doc | undefined;
  /** About the length of the sketch as text. */
  #characters = 0;

  /** @param read is called for each item of an array and each innermost object, and returns its value */
  constructor(options: RecordOptions, read: (item: unknown) => unknown) {
    this.#options = options;
    this.#parser.onValue = ({ value, key, parent, stack }) => {
      if (key === undefined) this.#doc = value as Doc;
      // Extended JSON writes a date or a number as an object.
      else if (isPlainObject(value) && !Object.values(value).some(isNested))
        (parent as Record<string, unknown>)[key] = read(value);
      if (stack.length === 1) this.#names.push(key as string);
    };
    this.#outermost = new OutermostArrays(() => {
      const [array, seen] = [[] as unknown[], { names: new Map<string, boolean>(), kinds: new Set<string>() }];
      this.#arrays.push(array);
      // The parser takes the array for a value that is complete.
      this.#parser.write({ token: TokenType.NULL, value: array as unknown as null });
      return (item, index) => this.#addItem(array, seen, read(item), index);
    });
  }

  /** Whether the file is known to be one long record, or to be long without its arrays. */
  get isTooLong(): boolean {
    const { id, path } = this.#options;
    const isRecord = path === undefined && (idNamesIn(this.#names, { id }) ?? []).length > 0;
    return isRecord || this.#characters > MAX_RECORD_CHARACTERS;
  }

  get isComplete(): boolean {
    return this.#doc !== undefined;
  }

  /** Returns false for a token outside arrays. */
  take(found: ParsedTokenInfo): boolean {
    if (this.#outermost.take(found)) return true;
    this.#characters += found.token === TokenType.STRING ? (found.value as string).length + 2 : 1;
    this.#parser.write(found);
    return false;
  }

  /** Keeps the new names and the ids of an item, if it has new names or is the first of its kind. */
  #addItem(array: unknown[], { names, kinds }: Seen, item: unknown, index: number): void {
    // An inner list cannot be read, but a shorter one must not be chosen in its place.
    if (Array.isArray(item) && item.some(isPlainObject)) {
      omittedItems.set((array[index] = [OMITTED]), item.length - 1);
      this.#characters += INNER_LIST_CHARACTERS;
      return;
    }
    const fields = isPlainObject(item) ? Object.entries(item) : undefined;
    // The value of an id matters only if it may be the key of its record.
    const mayBeKey = (id: unknown): boolean => `${ID_SEPARATOR}${String(id)}`.endsWith(`${ID_SEPARATOR}${index}`);
    const ids = (fields ?? [])
      .filter(([name]) => ID_NAME.test(name))
      .map(([name, id]) => [name, isNested(id) ? OMITTED : mayBeKey(id) ? id : null] as const);
    const added = (fields ?? [])
      .filter(([name, part]) => (isNested(part) ? names.get(name) !== true : !names.has(name)))
      .map(([name, part]) => [name, isNested(part) ? OMITTED : 0] as const);
    // An id that equals the index makes a field for the index needless.
    const kind = JSON.stringify(fields ? ids.map(([name, id]) => [name, String(id) === `${index}`]) : item === null);
    if (added.length === 0 && kinds.has(kind)) {
      if (item !== null) omittedItems.set(array, (omittedItems.get(array) ?? 0) + 1);
      return;
    }
    kinds.add(kind);
    for (const [name, part] of added) names.set(name, part === OMITTED);
    if (fields === undefined) array[index] = item === null ? null : 0;
    else array[index] = this.#shared(Object.fromEntries([...added, ...ids]));
    this.#characters += ITEM_CHARACTERS;
  }

  #shared(item: object): object {
    const text = JSON.stringify(item);
    const known = this.#items.get(text);
    if (known !== undefined) return known;
    this.#items.set(text, item);
    this.#characters += text.length;
    return item;
  }

  /**
   * Chooses the records, and returns the reader of the second reading; undefined if the object is a record itself.
   * Errors: BAD_ARGUMENT.
   * @param add receives each record, with the field that has its key if it needs one
   * @param skip is called for every other item
   */
  select(add: (record: unknown, key: Doc | undefined) => void, skip: () => void): OutermostArrays | undefined {
    const [doc, options] = [this.#doc as Doc, this.#options];
    const path = pathWithin(doc, /* isInArray */ false, options);
    if (path === undefined) return undefined;
    const { lists, keyField } = listsAt(doc, path, options);
    const outermost = new Set<object>(this.#arrays);
    if (!lists.every(({ value }) => outermost.has(value)))
      throw new MerganserError(
        'BAD_ARGUMENT',
        `${describeValue(path)} cannot be read in parts. In a file of more than ${MAX_MEGABYTES} MB, a list must be an array that is in no other array; split the file`,
      );
    const keysOf = new Map(lists.map(({ value, keys }) => [value, keys]));
    let count = 0;
    return new OutermostArrays(() => {
      const keys = keysOf.get(this.#arrays[count++] as object);
      return (item, index) => {
        if (keys === undefined || item === null) skip();
        else add(item, keyField === undefined ? undefined : { [keyField]: keyOf(keys, index) });
      };
    });
  }
}
