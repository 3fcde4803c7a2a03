/**
 * Reads records from a JSON array, or from a sequence of objects such as JSON lines. A file's only object may be the
 * *envelope* of the records. If it is too long to be parsed whole, it is read twice (long-envelope.ts).
 */
import { type ParsedTokenInfo, Tokenizer, TokenParser, TokenType } from '@streamparser/json';
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { lineError } from '../../base/file-decoder.js';
import { printable } from '../../base/printable.js';
import { isFormulaError } from './column-types.js';
import { recordsWithin, WHOLE } from './json-envelope.js';
import { fromExtendedJson, isDeeperThan, withStoredType, withType } from './json-values.js';
import { EnvelopeSketch, MAX_MEGABYTES } from './long-envelope.js';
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

const TOO_LONG = `the record is longer than ${MAX_MEGABYTES} MB; the file must be a list of records, or have an array of them`;
/** A long envelope that cannot be read again stays in memory. */
const MAX_KEPT_CHARACTERS = 512 << 20;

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
  /** The text so far, while the file's first object may prove to be a long envelope, or is one from a pipe. */
  #texts: string[] | undefined;
  #keptCharacters = 0;
  /** By how many characters the first reading is ahead of the second. */
  #lead = 0;
  /** Exists during the first reading of a long envelope. */
  #sketch: EnvelopeSketch | undefined;
  secondReading: RecordFormat['secondReading'];
  asOneRecord: FileRecord | undefined;

  constructor(sample: string, options: RecordOptions) {
    this.#options = options;
    this.#isArray = sample.trimStart().startsWith('[');
    if (!this.#isArray && options.path !== WHOLE) this.#texts = [];
    const parser = new TokenParser({ paths: [this.#isArray ? '$.*' : '$'], keepStack: false, separator: '' });
    parser.onValue = ({ value }) => this.#add(value);
    this.#tokens = this.#newTokenizer((found) => parser.write(found));
  }

  /** Begins a reading of the file. */
  #newTokenizer(take: (found: ParsedTokenInfo) => unknown): Tokenizer {
    [this.#line, this.#depth, this.#characters, this.#start] = [1, 0, 0, undefined];
    const tokens = new ExactTokenizer();
    tokens.onToken = (found) => {
      const { token } = found;
      if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) this.#depth++;
      if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) this.#depth--;
      if (this.#depth > MAX_JSON_DEPTH) throw this.#error(TOO_DEEP);
      if (token === TokenType.LEFT_BRACE) this.#start ??= this.#line;
      take(found);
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

  /** Starts again, because the first object is too long. */
  #beginSketch(texts: readonly string[]): void {
    const sketch = (this.#sketch = new EnvelopeSketch(this.#options, (item) => this.#endItem(item)));
    this.#tokens = this.#newTokenizer((found) => {
      if (sketch.isComplete)
        throw lineError(
          this.#line,
          `a further value follows an object of more than ${MAX_MEGABYTES} MB; the file must have only one`,
        );
      if (!sketch.take(found)) this.#start = undefined;
    });
    for (const text of texts) this.#tokenize(text);
    if (this.#options.reread !== undefined) this.#texts = undefined;
  }

  /** Errors: BAD_ARGUMENT. */
  #beginSecondReading(sketch: EnvelopeSketch): void {
    const arrays = sketch.select(
      (record, key) => this.#add(record, key),
      () => this.#endItem(undefined),
    );
    if (arrays === undefined) throw lineError(1, TOO_LONG);
    this.#tokens = this.#newTokenizer((found) => {
      if (!arrays.take(found)) this.#endItem(undefined);
    });
    this.secondReading = { texts: this.#texts };
    this.#texts = this.#sketch = undefined;
  }

  /** Keeps the text that may be read again. Errors: BAD_ARGUMENT. */
  #keep(text: string): void {
    this.#texts?.push(text);
    if (this.#texts === undefined || (this.#keptCharacters += text.length) <= MAX_KEPT_CHARACTERS) return;
    const cause = `a JSON object from a pipe may have ${MAX_KEPT_CHARACTERS >> 20} MB, because it is read twice`;
    throw new MerganserError('BAD_ARGUMENT', `${cause}; save it as a file, and import that`);
  }

  read(text: string, isLast: boolean): FileRecord[] {
    this.#mayBeExtended ||= text.includes('$');
    this.#lead += this.secondReading === undefined ? text.length : -text.length;
    if (isLast && this.secondReading !== undefined && this.#lead !== 0)
      throw new MerganserError('BAD_ARGUMENT', 'the file has changed between its two readings; import a copy of it');
    try {
      this.#keep(text);
      this.#tokenize(text);
      if (this.#characters > MAX_RECORD_CHARACTERS && this.#texts !== undefined && this.#sketch === undefined)
        this.#beginSketch(this.#texts);
      if (this.#sketch?.isTooLong === true) throw lineError(1, TOO_LONG);
      if (this.#characters > MAX_RECORD_CHARACTERS) throw this.#error(TOO_LONG);
      if (isLast && this.#depth > 0) throw this.#error('the file ends before the closing bracket; is it complete?');
      if (isLast) this.#tokens.end();
      if (isLast && this.#sketch !== undefined) this.#beginSecondReading(this.#sketch);
    } catch (error) {
      if (error instanceof MerganserError) throw error;
      const cause = printable(
        (error as Error).message.replace(/ (?:at (?:chunk )?position|in state) .*/s, '').slice(0, 80),
      );
      const start = (this.#start ?? this.#line) < this.#line ? ` in the record of line ${this.#start}` : '';
      throw lineError(this.#line, `invalid JSON${start}: ${cause}`);
    }
    // A single object may be the envelope of the records.
    const isUnwrapped = this.secondReading !== undefined;
    const isOnlyOne = !isUnwrapped && this.#idOf === undefined && this.#parsed.length === 1;
    if (this.#parsed.length === 0 || (isOnlyOne && !isLast)) return [];
    const parsed = isOnlyOne ? this.#unwrap(this.#parsed.pop() as Parsed) : this.#parsed.splice(0);
    if (!isOnlyOne && !isUnwrapped && this.#options.path !== undefined)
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

  /** @param key a field to put before those of the record */
  #add(value: unknown, key?: Parsed['doc']): void {
    const line = this.#start ?? this.#line;
    const doc = this.#endItem(value);
    if (!isPlainObject(doc)) throw lineError(line, `a record must be an object, not ${describeValue(doc)}`);
    this.#parsed.push({ line, doc: key === undefined ? doc : { ...key, ...doc } });
    this.#texts = undefined;
  }

  /** Called after each record, or other item of an array. Returns its value. */
  #endItem(item: unknown): unknown {
    this.#start = undefined;
    this.#characters = 0;
    return this.#mayBeExtended ? fromExtendedJson(item) : item;
  }

  #error(cause: string): MerganserError {
    return lineError(this.#start ?? this.#line, cause);
  }
}
