/**
 * Reads merganser.toml. Its keys are the names of the options in server-options.ts. Errors name the file, the line and
 * the key.
 */
import { closeSync, fstatSync, lstatSync, openSync, readFileSync, type Stats } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { parse, TomlError, type TomlTable } from 'smol-toml';
import { MerganserError } from '../../base/error.js';
import { nearestTo } from '../../base/known-options.js';
import { withHomeFolder } from './home-folder.js';
import { NO_DATA_FOLDER, SERVER_OPTIONS, type ServerOption } from './server-options.js';
import { FileDecoder } from '../../base/file-decoder.js';

/** The file that is read without `--config`, if it is in the working directory. */
export const DEFAULT_FILE = 'merganser.toml';
const ROOT_UID = 0;

/** A setting in the file. */
export interface FileSetting {
  /** The value as strings, as if given by flags. Only a repeatable option can have several. */
  readonly texts: readonly string[];
  /** The file, the line and the key, like `merganser.toml:3 (region)`. */
  readonly source: string;
}

export interface SettingsFile {
  /** By option name. */
  readonly settings: ReadonlyMap<string, FileSetting>;
  /**
   * The ID of the user in control of the settings (`controllingUser`). Callers check it, because another user could
   * have planted the file in a shared folder such as /tmp.
   */
  readonly owner: number;
}

/** Reads and validates the settings file at the path `name`. Errors: BAD_CONFIG. */
export function readSettingsFile(name: string): SettingsFile {
  const file = readOwnedFile(name);
  const text = file.text.replaceAll('\r\n', '\n');
  const owner = controllingUser(name, file.stats);
  const settings = new Map(
    Object.entries(parseTable(name, text)).map(([key, value]) => {
      const source = `${name}:${lineOf(key, text)} (${key})`;
      const option = SERVER_OPTIONS.find(({ name: optionName }) => optionName === key);
      if (option === undefined) throw unknownKey(key, source);
      return [key, { texts: textsOf(value, option, source, dirname(resolve(name))), source }];
    }),
  );
  return { settings, owner };
}

/**
 * Returns the ID of the user in control of the settings. Usually that is the owner of the file. If `name` is another
 * user's symbolic link, it is the owner of the link: relative paths in the settings start at the link's folder, so they
 * lead to that user's files.
 *
 * Errors: BAD_CONFIG if `name` was replaced after it was read. Without this check, a user could hide their link by
 * swapping it for a root-owned file, and the settings would count as root's.
 * @param read the attributes of the file that was read
 */
function controllingUser(name: string, read: Stats): number {
  const entry = lstatSync(name, { throwIfNoEntry: false });
  if (entry?.isSymbolicLink() === true) {
    const isTrustedLink = entry.uid === ROOT_UID || entry.uid === process.getuid?.();
    return isTrustedLink ? read.uid : entry.uid;
  }
  const isSameFile = entry?.dev === read.dev && entry.ino === read.ino;
  if (isSameFile) return read.uid;
  throw new MerganserError('BAD_CONFIG', `another program has replaced ${name} while it was read; check the file`);
}

/** Reads a file with restricted access, such as a secret. Errors: BAD_CONFIG, with advice if permission is denied. */
export function readTextFile(name: string): string {
  return readOwnedFile(name).text;
}

/**
 * Reads a file and its attributes, such as the owner. Both are read through one file descriptor, so they match even if
 * another user replaces the file meanwhile. Errors: BAD_CONFIG.
 */
export function readOwnedFile(name: string): { readonly text: string; readonly stats: Stats } {
  try {
    const file = openSync(name, 'r');
    try {
      // A comment in another encoding must not keep a node from starting.
      return { text: new FileDecoder({ isLenient: true }).decode(readFileSync(file), true), stats: fstatSync(file) };
    } finally {
      closeSync(file);
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const remedy = code === 'EACCES' ? '; repeat the command as the user of the node, or with sudo' : '';
    throw new MerganserError('BAD_CONFIG', `cannot read ${name}: ${message}${remedy}`);
  }
}

/** Parses TOML. A syntax error becomes BAD_CONFIG, with its position and, if possible, the corrected line. */
function parseTable(name: string, text: string): TomlTable {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const reason = error.message.split('\n', 1)[0]?.replace('Invalid TOML document: ', '');
    const line = text.split('\n')[error.line - 1] ?? '';
    const key = line.split('=')[0]?.trim();
    const place = `${name}:${error.line}`;
    const option = SERVER_OPTIONS.find((one) => one.name === key);
    // If the line does not begin with a known option, quote none of it, because it may contain a password.
    if (option === undefined) throw new MerganserError('BAD_CONFIG', `${place}:${error.column}: ${reason}`);
    const corrected = correctedLine(line);
    if (corrected === undefined) throw new MerganserError('BAD_CONFIG', `${place}:${error.column} (${key}): ${reason}`);
    const shown = option.isSecret === true ? `${key} = "…", with straight quotes` : corrected;
    throw new MerganserError('BAD_CONFIG', `${place} (${key}): invalid value; write ${shown}`);
  }
}

/**
 * Corrects common mistakes in a line: missing quotes, typographic quotes, and `True` for `true`. Returns the
 * corrected line; undefined if the line has another mistake. Example: `region = eu` becomes `region = "eu"`.
 */
function correctedLine(line: string): string | undefined {
  // Matches `key = value`, without a trailing comment.
  const [, key = '', value = ''] = /^\s*([\w-]+)\s*=\s*([^#]*[^#\s])/.exec(line) ?? [];
  const isList = value.startsWith('[') && value.endsWith(']');
  const texts = isList ? value.slice(1, -1).split(',') : [value];
  const quoted = texts.map((text) => correctedValue(text.trim())).join(', ');
  const corrected = `${key} = ${isList ? `[${quoted}]` : quoted}`;
  return !isValidToml(line) && isValidToml(corrected) ? corrected : undefined;
}

function isValidToml(line: string): boolean {
  try {
    parse(line);
    return true;
  } catch {
    return false;
  }
}

function correctedValue(text: string): string {
  if (/^["']/.test(text)) return text;
  if (/^(?:true|false)$/i.test(text)) return text.toLowerCase();
  return JSON.stringify(text.replaceAll(/^[“”„‘’]|[“”‘’]$/g, ''));
}

/**
 * Returns the number of the line on which a key is defined. The parser reports no positions, so this parses the first
 * line, then the first two lines, and so on, until the result has the key.
 */
function lineOf(key: string, text: string): number {
  const lines = text.split('\n');
  let linesBefore = 0;
  for (let end = 1; end <= lines.length; end++) {
    try {
      if (Object.hasOwn(parse(lines.slice(0, end).join('\n')), key)) break;
      linesBefore = end;
    } catch {
      // The cut is inside a multi-line value. Keep `linesBefore`, because that value may belong to `key`.
    }
  }
  return linesBefore + 1;
}

function unknownKey(key: string, source: string): MerganserError {
  const names = SERVER_OPTIONS.map(({ name }) => name);
  const nearest = nearestTo(key, names);
  const remedy = nearest === undefined ? `the settings are ${names.join(', ')}` : `did you mean ${nearest}?`;
  return new MerganserError('BAD_CONFIG', `${source}: there is no such setting; ${remedy}`);
}

/** Converts a TOML value into texts, as flags would have them. @param folder the base of relative paths */
function textsOf(
  value: unknown,
  { name, isRepeatable, isPath }: ServerOption,
  source: string,
  folder: string,
): string[] {
  const values = isRepeatable === true && Array.isArray(value) ? (value as unknown[]) : [value];
  return values.map((item) => {
    // `data = "none"` means "in memory only", so it must not be resolved as a path.
    if (name === 'data' && item === NO_DATA_FOLDER) return item;
    if (typeof item === 'string') return isPath === true ? resolve(folder, withHomeFolder(item)) : item;
    if (typeof item === 'number' || typeof item === 'boolean') return String(item);
    const expected = isRepeatable === true ? 'a text, or an array of texts' : 'a text, a number, true or false';
    throw new MerganserError('BAD_CONFIG', `${source}: the value must be ${expected}`);
  });
}
