/**
 * Reads records from a JSON array, or from a sequence of objects such as JSON lines. A file's only object may be the
 * *envelope* of the records. If it is too long to be parsed whole, its text is read again, and only the tokens of one
 * array reach the parser.
 */
import { Tokenizer, TokenParser, TokenType } from '@streamparser/json';
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { lineError } from '../../base/file-decoder.js';
import { printable } from '../../base/printable.js';
import { isFormulaError } from './column-types.js';
import { choose, type List, noListAt, recordsWithin, WHOLE } from './json-envelope.js';
import { ListFinder } from './json-lists.js';
import { fromExtendedJson, isDeeperThan, withStoredType, withType } from './json-values.js';
import {
  type FileRecord,
  MAX_JSON_DEPTH,
  MAX_RECORD_CHARACTERS,
  TOO_DEEP,
  type RecordFormat,
  type RecordOptions,
} from './record-format.js';
import { checkTypedNames, numberedIds, ID_REMEDY, ID_SEPARATOR, idNamesIn, listNames } from './record-ids.js';

type Parsed = Omit<FileRecord, 'id'>;

const MAX_MEGABYTES = MAX_RECORD_CHARACTERS >> 20;
const ONLY_ARRAYS = `In a file of more than ${MAX_MEGABYTES} MB, a list must be an array`;

/** Keeps a number that JavaScript cannot hold, such as a 64-bit id, as text. */
class ExactTokenizer extends Tokenizer {
  protected override parseNumber(text: string): number {
    const number = Number(text);
    const fits = /^-?\d+$/.test(text) ? Number.isSafeInteger(number) : Number.isFinite(number);
    return fits ? number : (text as unknown as number);
  }
}

export class JsonRecords implements RecordFormat {
  #tokens: Tokenizer;
  readonly #options: RecordOptions;
  readonly #isArray: boolean;
  readonly #parsed: Parsed[] = [];
  /** Chosen by the first records. */
  #idOf: ((record: Parsed) => string) | undefined;
  /** Whether the file has had a `$`, with which the keys of Extended JSON begin. */
  #mayBeExtended = false;
  #hasIds = true;
  readonly #noted = new Set<string>();
  #line = 1;
  /** The line in which the open record began. */
  #start: number | undefined;
  #characters = 0;
  #depth = 0;
  /** Both exist while the file's first object is open, and may prove to be a long envelope. */
  #envelopeText: string[] | undefined;
  #finder: ListFinder | undefined;
  /** The path of the records within a long envelope. */
  #path: string | undefined;
  asOneRecord: FileRecord | undefined;

  constructor(sample: string, options: RecordOptions) {
    this.#options = options;
    this.#isArray = sample.trimStart().startsWith('[');
    if (!this.#isArray && options.path !== WHOLE) [this.#envelopeText, this.#finder] = [[], new ListFinder()];
    this.#tokens = this.#newTokenizer();
  }

  #newTokenizer(): Tokenizer {
    const [tokens, path] = [new ExactTokenizer(), this.#path];
    const paths = [this.#isArray || path !== undefined ? '$.*' : '$'];
    const parser = new TokenParser({ paths, keepStack: false, separator: '' });
    parser.onValue = ({ value }) => this.#add(value);
    tokens.onToken = (found) => {
      const { token, value } = found;
      if (path !== undefined && this.#depth === 0 && this.#finder?.names.size !== 0)
        throw lineError(
          this.#line,
          `a further value follows the object with ${describeValue(path)}; the file must have only one`,
        );
      if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) this.#depth++;
      if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) this.#depth--;
      if (this.#depth > MAX_JSON_DEPTH) throw this.#error(TOO_DEEP);
      if (path !== undefined && token === TokenType.LEFT_BRACE && this.#finder?.isBeforeValueAt(path) === true)
        throw lineError(this.#line, `${describeValue(path)} has an object. ${ONLY_ARRAYS}; split the file`);
      this.#finder?.take(token, value);
      if (path !== undefined && this.#finder?.isAt(path) !== true) return void (this.#characters = 0);
      if (token === TokenType.LEFT_BRACE) this.#start ??= this.#line;
      return parser.write(found);
    };
    return tokens;
  }

  #tokenize(text: string): void {
    for (const line of text.split(/(?<=\n|\r(?!\n))/)) {
      this.#characters += line.length;
      this.#tokens.write(line);
      if (line.endsWith('\n') || line.endsWith('\r')) this.#line++;
    }
  }

  /** Starts again if the object that is too long has a list of records. Errors: BAD_ARGUMENT. */
  #openLongEnvelope(texts: readonly string[], { lists, names, open }: ListFinder): void {
    const { id, path, onNote } = this.#options;
    const isRecord = (idNamesIn([...names], { id }) ?? []).length > 0;
    // Unless the list is still open, something else has made the object long.
    if (path === undefined && (isRecord || lists.length === 0 || choose(lists) !== open)) return;
    this.#path = path ?? (open as List).path;
    if (path === undefined)
      onNote?.(`the records are those in ${describeValue(this.#path)}; the rest of the file is skipped`);
    [this.#envelopeText, this.#finder, this.#start] = [undefined, new ListFinder(), undefined];
    [this.#line, this.#depth, this.#characters] = [1, 0, 0];
    this.#tokens = this.#newTokenizer();
    for (const text of texts) this.#tokenize(text);
  }

  /** Refuses the file if `choose` would have, now that all lists are known. Errors: BAD_ARGUMENT. */
  #closeLongEnvelope(path: string, { lists }: ListFinder): void {
    if (this.#idOf === undefined && this.#parsed.length === 0) {
      const { message } = noListAt(path, lists);
      throw new MerganserError('BAD_ARGUMENT', `${message}. ${ONLY_ARRAYS}`);
    }
    const list = lists.find((one) => one.path === path) as List;
    const isRival = (other: List): boolean =>
      other !== list && (other.isTopArray || !list.isTopArray || other.size > list.size);
    const rival = this.#options.path === undefined ? lists.find(isRival) : undefined;
    if (rival === undefined) return;
    const cause = `the records so far are those in ${describeValue(path)}, but the list ${describeValue(rival.path)} follows`;
    throw new MerganserError('BAD_ARGUMENT', `${cause}; choose one with --path, and for the latter a new collection`);
  }

  read(text: string, isLast: boolean): FileRecord[] {
    this.#mayBeExtended ||= text.includes('$');
    try {
      this.#envelopeText?.push(text);
      this.#tokenize(text);
      if (this.#characters > MAX_RECORD_CHARACTERS && this.#envelopeText !== undefined)
        this.#openLongEnvelope(this.#envelopeText, this.#finder as ListFinder);
      if (this.#characters > MAX_RECORD_CHARACTERS)
        throw this.#error(
          `the record is longer than ${MAX_MEGABYTES} MB; the file must be a list of records, or have an array of them`,
        );
      if (isLast && this.#depth > 0) throw this.#error('the file ends before the closing bracket; is it complete?');
      if (isLast) this.#tokens.end();
      if (isLast && this.#path !== undefined) this.#closeLongEnvelope(this.#path, this.#finder as ListFinder);
    } catch (error) {
      if (error instanceof MerganserError) throw error;
      const cause = printable(
        (error as Error).message.replace(/ (?:at (?:chunk )?position|in state) .*/s, '').slice(0, 80),
      );
      const start = (this.#start ?? this.#line) < this.#line ? ` in the record of line ${this.#start}` : '';
      throw lineError(this.#line, `invalid JSON${start}: ${cause}`);
    }
    // A single object may be the envelope of the records.
    const isOnlyOne = this.#path === undefined && this.#idOf === undefined && this.#parsed.length === 1;
    if (this.#parsed.length === 0 || (isOnlyOne && !isLast)) return [];
    const parsed = isOnlyOne ? this.#unwrap(this.#parsed.pop() as Parsed) : this.#parsed.splice(0);
    if (!isOnlyOne && this.#path === undefined && this.#options.path !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'the file has several objects, which are its records; omit --path');
    if (parsed.length === 0) return [];
    const idOf = (this.#idOf ??= this.#chooseIds(parsed));
    return parsed.map((record) => ({
      line: record.line,
      id: idOf(record),
      doc: this.#typed(record),
      ...(!this.#hasIds && { content: JSON.stringify(record.doc) }),
    }));
  }

  /** Errors: BAD_ARGUMENT. */
  #unwrap({ line, doc }: Parsed): Parsed[] {
    const records = recordsWithin(doc, this.#isArray, this.#options);
    if (records === undefined) return [{ line, doc }];
    const content = JSON.stringify(doc);
    if (this.#options.path === undefined) this.asOneRecord = { line, id: numberedIds(`[${content}]`)(), doc, content };
    return records.map((one) => ({ line, doc: one }));
  }

  /** Errors: BAD_ARGUMENT. */
  #chooseIds(sample: readonly Parsed[]): (record: Parsed) => string {
    const [{ line, doc: first }] = sample as [Parsed];
    checkTypedNames([...new Set(sample.flatMap(({ doc }) => Object.keys(doc)))], line, this.#options);
    const lacking = (name: string | undefined, { line: at, doc }: Parsed): MerganserError =>
      lineError(at, `the record has no field "${name}"; ${ID_REMEDY}. Its fields are ${listNames(Object.keys(doc))}`);
    const names = idNamesIn(Object.keys(first), this.#options);
    if (names === undefined) throw lacking(this.#options.id, { line, doc: first });
    this.#hasIds = names.length > 0;
    if (!this.#hasIds) return numberedIds(JSON.stringify(sample.map(({ doc }) => doc)));
    const partOf = (name: string, record: Parsed): string => {
      const id = record.doc[name];
      if (id === undefined) throw lacking(name, record);
      if ((typeof id === 'string' && id !== '') || typeof id === 'number') return String(id);
      throw lineError(record.line, `the id must be a text or a number, not ${describeValue(id)}; ${ID_REMEDY}`);
    };
    return (record) => names.map((name) => partOf(name, record)).join(ID_SEPARATOR);
  }

  /** Errors: BAD_ARGUMENT. */
  #typed({ line, doc }: Parsed): Parsed['doc'] {
    const { types, decimal, target } = this.#options;
    if ((types?.size ?? 0) + (target?.types.size ?? 0) === 0) return doc;
    const convert = ([name, value]: [string, unknown]): unknown[] => {
      const type = types?.get(name);
      if (type !== undefined && type !== 'text' && typeof value === 'string' && isFormulaError(value.trim()))
        this.#noteOnce(`the field ${describeValue(name)} has the error of a formula, ${value}, which becomes null`);
      const typed = type === undefined ? this.#asStored(name, value) : withType(value, type, decimal);
      if (type === 'json' && isDeeperThan(MAX_JSON_DEPTH, typed)) throw lineError(line, TOO_DEEP);
      return [name, typed];
    };
    return Object.fromEntries(Object.entries(doc).map(convert)) as Parsed['doc'];
  }

  #asStored(name: string, value: unknown): unknown {
    const type = this.#options.target?.types.get(name);
    const stored = withStoredType(value, type);
    if (stored !== value)
      this.#noteOnce(
        `the field ${describeValue(name)} becomes ${type}, as in the collection; --type COLUMN=TYPE chooses another type`,
      );
    return stored;
  }

  #noteOnce(note: string): void {
    if (!this.#noted.has(note)) this.#options.onNote?.(note);
    this.#noted.add(note);
  }

  #add(value: unknown): void {
    const doc = this.#mayBeExtended ? fromExtendedJson(value) : value;
    if (!isPlainObject(doc)) throw this.#error(`a record must be an object, not ${describeValue(doc)}`);
    this.#parsed.push({ line: this.#start ?? this.#line, doc });
    if (this.#path === undefined) this.#envelopeText = this.#finder = undefined;
    this.#start = undefined;
    this.#characters = 0;
  }

  #error(cause: string): MerganserError {
    return lineError(this.#start ?? this.#line, cause);
  }
}
