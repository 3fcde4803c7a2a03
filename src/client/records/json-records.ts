/** Reads records from a JSON array, or from a sequence of objects such as JSON lines. */
import { Tokenizer, TokenParser, TokenType } from '@streamparser/json';
import { describeValue, isPlainObject } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { lineError } from '../../base/file-decoder.js';
import { printable } from '../../base/printable.js';
import {
  DEFAULT_ID,
  type FileRecord,
  MAX_RECORD_CHARACTERS,
  type RecordFormat,
  type RecordOptions,
} from './record-format.js';

/** Keeps a number that JavaScript cannot hold, such as a 64-bit id, as text. */
class ExactTokenizer extends Tokenizer {
  protected override parseNumber(text: string): number {
    const number = Number(text);
    const fits = /^-?\d+$/.test(text) ? Number.isSafeInteger(number) : Number.isFinite(number);
    return fits ? number : (text as unknown as number);
  }
}

export class JsonRecords implements RecordFormat {
  readonly #tokens = new ExactTokenizer();
  readonly #idField: string;
  readonly #records: FileRecord[] = [];
  #line = 1;
  /** The line in which the open record began. */
  #start: number | undefined;
  #characters = 0;
  #depth = 0;

  constructor(sample: string, { id = DEFAULT_ID }: RecordOptions) {
    this.#idField = id;
    const paths = [sample.trimStart().startsWith('[') ? '$.*' : '$'];
    const parser = new TokenParser({ paths, keepStack: false, separator: '' });
    parser.onValue = ({ value }) => this.#add(value);
    this.#tokens.onToken = (found) => {
      const { token } = found;
      if (token === TokenType.LEFT_BRACE) this.#start ??= this.#line;
      if (token === TokenType.LEFT_BRACE || token === TokenType.LEFT_BRACKET) this.#depth++;
      if (token === TokenType.RIGHT_BRACE || token === TokenType.RIGHT_BRACKET) this.#depth--;
      parser.write(found);
    };
  }

  read(text: string, isLast: boolean): FileRecord[] {
    try {
      for (const line of text.split(/(?<=\n)/)) {
        this.#characters += line.length;
        this.#tokens.write(line);
        if (line.endsWith('\n')) this.#line++;
      }
      if (this.#characters > MAX_RECORD_CHARACTERS)
        throw this.#error(
          `the record is longer than ${MAX_RECORD_CHARACTERS >> 20} MB; the file must be a list of records`,
        );
      if (isLast && this.#depth > 0) throw this.#error('the file ends before the closing bracket; is it complete?');
      if (isLast) this.#tokens.end();
    } catch (error) {
      if (error instanceof MerganserError) throw error;
      const cause = printable(
        (error as Error).message.replace(/ (?:at (?:chunk )?position|in state) .*/s, '').slice(0, 80),
      );
      const start = (this.#start ?? this.#line) < this.#line ? ` in the record of line ${this.#start}` : '';
      throw lineError(this.#line, `invalid JSON${start}: ${cause}`);
    }
    return this.#records.splice(0);
  }

  #add(doc: unknown): void {
    if (!isPlainObject(doc)) throw this.#error(`a record must be an object, not ${describeValue(doc)}`);
    const id = doc[this.#idField];
    if (id === undefined) {
      const fields = Object.keys(doc).slice(0, 20).map(describeValue).join(', ');
      throw this.#error(`the record has no field "${this.#idField}"; name one of its fields with --id: ${fields}`);
    }
    if ((typeof id !== 'string' && typeof id !== 'number') || id === '')
      throw this.#error(`the id must be a text or a number, not ${describeValue(id)}`);
    this.#records.push({ line: this.#start ?? this.#line, id: String(id), doc });
    this.#start = undefined;
    this.#characters = 0;
  }

  #error(cause: string): MerganserError {
    return lineError(this.#start ?? this.#line, cause);
  }
}
