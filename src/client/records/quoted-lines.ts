/**
 * Reads a CSV file whose whole lines are in quotes. A spreadsheet saves such a file after it has opened a table with the
 * wrong delimiter, and so has put each line into its first column.
 */
import { MerganserError } from '../../base/error.js';
import { rowsIn } from './csv.js';
import { type FileRecord, MAX_RECORD_CHARACTERS, type RecordFormat, type RecordOptions } from './record-format.js';
import { DELIMITERS } from './table-header.js';
import { TableRecords } from './table-records.js';

const SAMPLED_LINES = 100;
const LINE = /[^\r\n]+/g;

/** The content of a line that is one quoted cell, before any empty ones. */
function contentIn(line: string): string | undefined {
  const end = line.lastIndexOf('"');
  const content = line.slice(1, end);
  const isQuoted = line.startsWith('"') && end > 0 && /^[,;\s]*$/.test(line.slice(end + 1));
  return isQuoted && !content.replaceAll('""', '').includes('"') ? content.replaceAll('""', '"') : undefined;
}

/** Whether nearly all lines are one quoted cell, and these split into equally many columns. */
export function hasQuotedLines(sample: string, { columns, id }: RecordOptions): boolean {
  const lines = sample.split(/[\r\n]+/, SAMPLED_LINES).filter((line) => !/^(?:\s*$|"?(?:# |sep=))/.test(line));
  const contents = lines.flatMap((line) => contentIn(line) ?? []);
  // The options can ask for the single column.
  if (contents.length < Math.max(2, 0.7 * lines.length) || columns?.length === 1 || contents[0] === id) return false;
  return DELIMITERS.some((delimiter) => {
    const widths = contents.map((content) => rowsIn(content, delimiter, 1, 1)[0]?.cells.length ?? 0);
    const usual = widths.toSorted((a, b) => a - b)[widths.length >> 1] as number;
    const header = contents[widths.indexOf(usual)] as string;
    // One column of names or addresses, such as "Doe, Jane", has a header without a comma, or with a space after it.
    // Below a first line of another width, only a clear header shows that this line was a title.
    const isHeader =
      contentIn(lines[0] as string) === header
        ? usual > 2 || !header.includes(', ')
        : usual > 2 && !/, |\d/.test(header);
    return usual > 1 && isHeader && widths.filter((width) => width === usual).length >= 0.7 * widths.length;
  });
}

function unquoted(text: string): string {
  return text.replace(LINE, (line) => contentIn(line) ?? line);
}

export class QuotedLines implements RecordFormat {
  readonly #table: TableRecords;
  /** The incomplete last line. */
  #rest = '';

  constructor(sample: string, options: RecordOptions) {
    options.onNote?.('each line is in quotes as a whole; it is read without them');
    this.#table = new TableRecords(unquoted(sample), options);
  }

  read(text: string, isLast: boolean): FileRecord[] {
    // Only the new text is searched and sliced, because the rest can be long.
    const end = isLast ? text.length : Math.max(text.lastIndexOf('\n'), text.lastIndexOf('\r')) + 1;
    const lines = end === 0 && !isLast ? '' : this.#rest + text.slice(0, end);
    this.#rest = lines === '' ? this.#rest + text : text.slice(end);
    if (this.#rest.length > MAX_RECORD_CHARACTERS)
      throw new MerganserError(
        'BAD_ARGUMENT',
        `a line is longer than ${MAX_RECORD_CHARACTERS >> 20} MB; is the file CSV?`,
      );
    return this.#table.read(unquoted(lines), isLast);
  }
}
