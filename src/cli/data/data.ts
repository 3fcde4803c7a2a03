/**
 * The commands that read and write data, as requests to the HTTP interface of a node (docs/build/http.md).
 *
 * Each command is an exported function, and `words` are its arguments after the key. A command typically builds a
 * request (command-requests.ts), and passes it to `show` (print once) or `follow` (print each change).
 */
import { MerganserError } from '../../base/error.js';
import { stringify } from '../../base/json/json-text.js';
import {
  CommandRequests,
  methodsText,
  type RequestFlags,
  resultOf,
  rewordForCommands,
  withFlags,
} from './command-requests.js';
import { checkType, type DataRequest, encodeName } from './data-request.js';
import { readEvents } from './event-reader.js';
import { valueText } from './value-text.js';
import type { ChangePage } from '../../protocol/changes.js';
import type { Terminal } from './terminal.js';

export interface DataFlags extends RequestFlags {
  readonly terminal: Terminal;
  readonly json?: boolean;
  readonly watch?: boolean;
  readonly cursor?: string;
  /** The bucket to make the collection's backing store before `save` (`--to`) or `load` (`--from`). */
  readonly to?: string;
  readonly from?: string;
}

/** The number of keys that one request lists. */
const PAGE_KEYS = 1000;
/** The word that stands for the content of standard input. */
const STANDARD_INPUT = '-';

function requests(flags: DataFlags): CommandRequests {
  return new CommandRequests((request) => send(request, flags), flags);
}

/** Prints a key or one of its elements. Errors: NOT_FOUND. */
export async function get(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  await show(await requests(flags).get(key, element), flags);
}

/** Errors: NOT_FOUND. */
export async function showSettings(key: string, flags: DataFlags): Promise<void> {
  await show(requests(flags).settings(key), flags);
}

export async function set(key: string, words: readonly string[], flags: DataFlags): Promise<void> {
  const { input } = flags.terminal;
  const actualWords = words.at(-1) === STANDARD_INPUT && input ? [...words.slice(0, -1), await input.read()] : words;
  await show(await requests(flags).set(key, actualWords), flags);
}

export async function increment(key: string, words: readonly string[], flags: DataFlags): Promise<void> {
  await show(await requests(flags).increment(key, words), flags);
}

/** Deletes a key or one of its elements. Errors: NOT_FOUND. */
export async function remove(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  await show(await requests(flags).remove(key, element), flags);
}

/** Prints the keys with a prefix, page by page. */
export async function keys(prefix: string, flags: DataFlags): Promise<void> {
  if (flags.limit !== undefined && !/^\d+$/.test(flags.limit))
    throw new MerganserError('BAD_ARGUMENT', `--limit: "${flags.limit}" is not a number of keys`);
  const { terminal } = flags;
  let remaining = Number(flags.limit ?? terminal.defaultLimit ?? Infinity);
  // With `--json`, collect the pages, and print them as a single array at the end.
  const pages: string[][] = [];
  for (let after = ''; remaining > 0;) {
    const page = await keysAfter(after, prefix, Math.min(remaining, PAGE_KEYS), terminal);
    if (after === '' && page.length === 0 && prefix.includes('*'))
      terminal.warn(`no key begins with "${prefix}"; the command takes a prefix, not a pattern\n`);
    if (flags.json === true) pages.push(page);
    else print(page, flags);
    if (flags.limit === undefined) noteLimit(page, terminal);
    remaining = page.length < PAGE_KEYS ? 0 : remaining - page.length;
    after = page.at(-1) ?? '';
  }
  if (flags.json === true) print(pages.flat(), flags);
}

function noteLimit(result: unknown, terminal: Terminal): void {
  if (Array.isArray(result) && result.length === terminal.defaultLimit) terminal.warn('… --limit shows more\n');
}

/** A page of keys in order. */
export async function keysAfter(after: string, prefix: string, limit: number, terminal: Terminal): Promise<string[]> {
  const query = new URLSearchParams({ prefix, after, limit: String(limit) });
  return (await (await terminal.send({ method: 'GET', path: `/v1/keys?${query.toString()}` })).json()) as string[];
}

export async function watch(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  const isOneKey = element !== undefined || flags.type !== undefined;
  if (flags.cursor !== undefined || (!isOneKey && (await isPrefix(key, flags)))) return watchPrefix(key, flags);
  const remedy = '; to wait for it, name its type, as in --type counter, or end a prefix with *';
  await follow(await requests(flags).get(key, element, remedy), flags);
}

/** Prints the documents of a collection that fulfil all conditions. Errors: BAD_ARGUMENT. */
export async function find(collection: string, conditions: readonly string[], flags: DataFlags): Promise<void> {
  const { terminal } = flags;
  const hasLimit =
    (flags.limit ?? flags.count ?? flags.unique) !== undefined || conditions.some((one) => one.startsWith('limit='));
  const limit = hasLimit ? undefined : terminal.defaultLimit;
  const read = requests(limit === undefined ? flags : { ...flags, limit: `${limit}` }).find(collection, conditions);
  const printFound = (found: unknown): void => {
    print(found, flags);
    if (!hasLimit) noteLimit(found, terminal);
  };
  const printed = flags.watch ? follow(read, flags, printFound) : send(read, flags).then(resultOf).then(printFound);
  await printed.catch(rewordForCommands);
}

/** Writes one document, or all documents, to the collection's backing store (such as S3) now. */
export async function save(collection: string, id: string | undefined, flags: DataFlags): Promise<void> {
  await useBucket(collection, flags.to, flags);
  await flags.terminal.send({ method: 'POST', path: `${backingPath(collection, id)}?save` }, { isLong: true });
  flags.terminal.write('ok\n');
}

/** Loads one document from the backing store and prints it. Without `id`, loads all documents of the collection. */
export async function load(collection: string, id: string | undefined, flags: DataFlags): Promise<void> {
  await useBucket(collection, flags.from, flags);
  const path = backingPath(collection, id);
  if (id !== undefined) return show({ method: 'GET', path }, flags);
  print(await (await flags.terminal.send({ method: 'POST', path: `${path}?load` }, { isLong: true })).json(), flags);
}

function backingPath(collection: string, id: string | undefined): string {
  return `/v1/backing/${encodeName(collection)}${id === undefined ? '' : `/${encodeName(id)}`}`;
}

/** Makes the bucket `backing`, if given, the backing store of a collection. Keeps its other settings (its policy). */
async function useBucket(collection: string, backing: string | undefined, flags: DataFlags): Promise<void> {
  if (backing === undefined) return;
  const path = `/v1/collections/${encodeName(collection)}?policy`;
  const policy = (await (await send({ method: 'GET', path }, flags)).json()) as object;
  await send({ method: 'PUT', path, body: JSON.stringify({ ...policy, backing }) }, flags);
}

/** Calls any method of a type, as in `merganser call counter visits increment 5`. Without a key, lists the methods. */
export async function call(
  type: string,
  key: string | undefined,
  method: string | undefined,
  operands: readonly string[],
  flags: DataFlags,
): Promise<void> {
  const builtIn = checkType(type);
  if (key === undefined) return flags.terminal.write(`${methodsText(builtIn)}\n`);
  const request = await requests(flags).call(builtIn, key, method, operands);
  if (flags.watch !== true) return show(request, flags);
  if (request.method === 'GET') return follow(request, flags);
  throw new MerganserError('BAD_ARGUMENT', `--watch repeats a method that reads, but ${method} writes`);
}

/** Sends a request, and prints its result. */
async function show(request: DataRequest, flags: DataFlags): Promise<void> {
  const result = await resultOf(await send(request, flags));
  if (result === undefined) flags.terminal.write('ok\n');
  else if (result instanceof Uint8Array) flags.terminal.write(result);
  else print(result, flags);
}

/** Prints a value now and after every change, until the signal of the terminal aborts. */
export async function follow(
  { path }: DataRequest,
  flags: DataFlags,
  show = (value: unknown): void => print(value, flags),
): Promise<void> {
  for await (const value of readEvents(flags.terminal, path)) show(value);
}

/** Throws if the node is unreachable or answers with an error. */
export function send(request: DataRequest, { terminal, json = false }: DataFlags): Promise<Response> {
  return terminal.send(request, json ? { headers: { accept: 'application/json' } } : {});
}

export function print(value: unknown, { terminal, json = false }: DataFlags): void {
  terminal.write(json ? `${stringify(value)}\n` : valueText(value, terminal.isScreen));
}

/** Whether the argument of `watch` is no key, and either looks like a prefix or is that of some keys. */
async function isPrefix(text: string, flags: DataFlags): Promise<boolean> {
  if (text !== '' && (await requests(flags).typeOf(text)) !== undefined) return false;
  return /(^|[/:*])$/.test(text) || (await keysAfter('', text, 1, flags.terminal)).length > 0;
}

/** Prints a line of JSON for each change; with `--json` one for each page, which has its cursor. */
function watchPrefix(prefix: string, flags: DataFlags): Promise<void> {
  const query = new URLSearchParams({ prefix: prefix.replace(/\*$/, ''), cursor: flags.cursor ?? '' });
  let isFirst = flags.cursor === undefined;
  return follow(withFlags({ method: 'GET', path: `/v1/changes?${query.toString()}` }, flags), flags, (value) => {
    const page = value as ChangePage;
    if (flags.json === true) return print(page, flags);
    if (page.reset && !isFirst) flags.terminal.warn('the node cannot continue where it was; all keys follow again\n');
    isFirst = false;
    for (const change of page.changes) print(change, { ...flags, json: true });
  });
}
