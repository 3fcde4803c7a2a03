/**
 * Writes merganser.toml with all options of a node: those that are set, and the others as comments with their defaults,
 * so that an operator sees each of them.
 */
import { randomUUID } from 'node:crypto';
import type { Stats } from 'node:fs';
import { lstat, open, rm, writeFile } from 'node:fs/promises';
import { writeError } from '../write-error.js';
import { isOtherUser, pathToWrite } from './other-user.js';
import { SERVER_OPTIONS, type ServerOption } from './server-options.js';
import { PRIVATE_FILE } from '../../node/runtime/file-modes.js';
import { rename } from '../../system/rename.js';

const HEAD = `# Settings of a Merganser node. Environment variables and flags take precedence over this file.
# "merganser config" shows the values in use; docs/reference/server.md explains them.
`;

/** The texts of settings, by the names of their options. */
export type SettingTexts = Readonly<Record<string, readonly string[] | undefined>>;

/**
 * Writes the settings, also over an existing file. Only the user may read the file, because it can contain a secret.
 * Errors: those of `writeError`.
 */
export async function writeSettings(file: string, settings: SettingTexts): Promise<void> {
  const entries = SERVER_OPTIONS.map((option) => entry(option, settings[option.name]));
  await writePrivately(file, `${HEAD}\n${entries.join('\n')}`);
}

/**
 * Writes a file that only the user may read. Errors: those of `pathToWrite` and `writeError`.
 * @param isNew whether to refuse an existing file. In a shared folder, another user may have created it just now
 */
export async function writePrivately(
  file: string,
  content: string,
  { isNew = false }: { readonly isNew?: boolean } = {},
): Promise<void> {
  // `pathToWrite` resolves a symbolic link, and refuses a link that belongs to another user.
  const target = isNew ? file : await pathToWrite(file);
  const existing = isNew ? undefined : await lstat(target).catch(() => undefined);
  // The flag applies if the target is missing or is a special file, such as a pipe or a device. 'wx' fails if the path
  // exists, so the content never goes into a pipe that another user has planted.
  const flag = existing === undefined || isOtherUser(existing.uid) ? 'wx' : 'w';
  try {
    if (existing?.isFile() === true) await replaceFile(target, content, existing);
    else await writeFile(target, content, { mode: PRIVATE_FILE, flag });
  } catch (error) {
    throw writeError(file, error);
  }
}

/**
 * Replaces a file by a private one with the same owner. Changing its mode would not be enough: another user may have
 * opened the file before, and could then still read the new content.
 */
async function replaceFile(file: string, content: string, { uid, gid }: Stats): Promise<void> {
  const partial = `${file}.${randomUUID()}.partial`;
  const out = await open(partial, 'wx', PRIVATE_FILE);
  try {
    if (uid !== (await out.stat()).uid) await out.chown(uid, gid);
    await out.writeFile(content);
    await out.sync();
    await rename(partial, file);
  } finally {
    await out.close();
    await rm(partial, { force: true });
  }
}

/** The lines for one option: its help, and its value. An option that is not set is commented out. */
function entry(option: ServerOption, texts: readonly string[] | undefined): string {
  const { name, value: placeholder, help, defaultText, withoutValue } = option;
  if (texts !== undefined) return `# ${help}\n${name} = ${format(option, texts)}\n`;
  if (defaultText !== undefined) return `# ${help}\n# ${name} = ${format(option, [defaultText])}\n`;
  // There is no default value. `withoutValue` describes in words how the node behaves without the option.
  return `# ${help} (default: ${withoutValue})\n# ${name} = ${format(option, [placeholder ?? ''])}\n`;
}

/** Formats the value of an option as TOML. */
function format({ value: placeholder, isRepeatable }: ServerOption, texts: readonly string[]): string {
  const [text = ''] = texts;
  if (isRepeatable === true) return `[${texts.map(quote).join(', ')}]`;
  // A switch is a boolean flag, so its help text has no placeholder for a value.
  const isSwitch = placeholder === undefined;
  // Up to 15 digits, an integer is always exact in JavaScript. Longer ones are written as strings.
  const isInteger = /^(?:0|[1-9]\d{0,14})$/.test(text);
  return isSwitch || isInteger ? text : quote(text);
}

/** A JSON string is valid TOML, except that TOML also requires the character DEL to be escaped. */
function quote(text: string): string {
  return JSON.stringify(text).replaceAll('\u007F', String.raw`\u007F`);
}
