/**
 * Prints values of the database for people: texts without quotes, lists with an item per line, and objects with a field
 * per line. Lists of objects with the same fields are tables. Scripts use `--json`.
 *
 * On a terminal, control characters are escaped, because a stored value could otherwise change what the terminal shows.
 */
import { isPlainObject } from '../../base/argument.js';
import { stringify } from '../../base/json/json-text.js';
import { table } from '../table.js';

/** Control characters except the tab and the line break. */
// oxlint-disable-next-line no-control-regex
const CONTROL = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/g;

/** The lines for a value, with a line break at the end. */
export function valueText(value: unknown, isTerminal: boolean): string {
  const text = linesOf(value);
  return isTerminal ? escapeControls(text) : text;
}

/** Escapes control characters as JSON does. JSON does not escape U+007F to U+009F, so these become U+FFFD. */
export function escapeControls(text: string): string {
  return text.replaceAll(CONTROL, (character) => {
    const withoutQuotes = JSON.stringify(character).slice(1, -1);
    const isEscaped = withoutQuotes !== character;
    return isEscaped ? withoutQuotes : '\u{fffd}';
  });
}

function linesOf(value: unknown): string {
  if (Array.isArray(value)) return listText(value);
  if (!isPlainObject(value)) return `${shortText(value)}\n`;
  return Object.entries(value)
    .map(([name, field]) => `${name}: ${shortText(field)}\n`)
    .join('');
}

function listText(items: readonly unknown[]): string {
  const [first] = items;
  const columns = isPlainObject(first) ? Object.keys(first) : [];
  const isTable =
    columns.length > 0 && items.every((item) => isPlainObject(item) && Object.keys(item).join() === columns.join());
  if (!isTable) return items.map((item) => `${shortText(item)}\n`).join('');
  return table(
    columns,
    items.map((item) => columns.map((column) => shortText((item as Readonly<Record<string, unknown>>)[column]))),
  );
}

function shortText(value: unknown): string {
  return typeof value === 'string' ? value : stringify(value);
}
