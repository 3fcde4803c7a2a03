/**
 * The commands that read and write data, as requests to the HTTP interface of a node (docs/build/http.md). They have the
 * permissions of the access token in MERGANSER_TOKEN, or those of the secret of the cluster.
 *
 * Each command is an exported function, and `words` are its arguments after the key. A command typically builds a
 * request (command-requests.ts), and passes it to `show` (print once) or `follow` (print each change).
 */
import { MerganserError } from '../../base/error.js';
import { stringify } from '../../base/json/json-text.js';
import { DEFAULT_ADDRESS, requestWhole } from '../request.js';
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
import { decodeFile } from '../../base/file-decoder.js';
import type { ChangePage } from '../../protocol/changes.js';
import { ANY_TIME, withProgress } from '../long-request.js';

export interface DataFlags extends RequestFlags {
  readonly at?: string;
  readonly json?: boolean;
  readonly watch?: boolean;
  readonly cursor?: string;
  /** The bucket to make the collection's backing store before `save` (`--to`) or `load` (`--from`). */
  readonly to?: string;
  readonly from?: string;
  /** Ends `watch`. Set only for a command that runs in `merganser prompt`. */
  readonly signal?: AbortSignal;
}

/** The timeout of a write. It exceeds the 30 seconds for which a node waits for other regions. */
const TIMEOUT_MS = 40_000;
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
  // The prompt reads its commands from standard input, so `-` is an ordinary word there.
  const isInPrompt = flags.signal !== undefined;
  const readsInput = words.at(-1) === STANDARD_INPUT && !isInPrompt;
  const actualWords = readsInput ? [...words.slice(0, -1), await readStandardInput()] : words;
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
  let remaining = flags.limit === undefined ? Number.POSITIVE_INFINITY : Number(flags.limit);
  // With `--json`, collect the pages, and print them as a single array at the end.
  const pages: string[][] = [];
  for (let after = ''; remaining > 0;) {
    const page = await keysAfter(after, prefix, Math.min(remaining, PAGE_KEYS), flags);
    if (after === '' && page.length === 0 && prefix.includes('*'))
      process.stderr.write(`no key begins with "${prefix}"; the command takes a prefix, not a pattern\n`);
    if (flags.json === true) pages.push(page);
    else print(page, flags);
    remaining = page.length < PAGE_KEYS ? 0 : remaining - page.length;
    after = page.at(-1) ?? '';
  }
  if (flags.json === true) print(pages.flat(), flags);
}

/** A page of keys in order. */
export async function keysAfter(after: string, prefix: string, limit: number, flags: DataFlags): Promise<string[]> {
  const query = new URLSearchParams({ prefix, after, limit: String(limit) });
  return (await (await send({ method: 'GET', path: `/v1/keys?${query.toString()}` }, flags)).json()) as string[];
}

export async function watch(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  const isOneKey = element !== undefined || flags.type !== undefined;
  if (flags.cursor !== undefined || (!isOneKey && (await isPrefix(key, flags)))) return watchPrefix(key, flags);
  const remedy = '; to wait for it, name its type, as in --type counter, or end a prefix with *';
  await follow(await requests(flags).get(key, element, remedy), flags);
}

/** Prints the documents of a collection that fulfil all conditions. Errors: BAD_ARGUMENT. */
export async function find(collection: string, conditions: readonly string[], flags: DataFlags): Promise<void> {
  const read = requests(flags).find(collection, conditions);
  await (flags.watch === true ? follow(read, flags) : show(read, flags)).catch(rewordForCommands);
}

/** Writes one document, or all documents, to the collection's backing store (such as S3) now. */
export async function save(collection: string, id: string | undefined, flags: DataFlags): Promise<void> {
  await useBucket(collection, flags.to, flags);
  await requestWhole(flags.at ?? DEFAULT_ADDRESS, `${backingPath(collection, id)}?save`, { method: 'POST' });
  process.stdout.write('ok\n');
}

/** Loads one document from the backing store and prints it. Without `id`, loads all documents of the collection. */
export async function load(collection: string, id: string | undefined, flags: DataFlags): Promise<void> {
  await useBucket(collection, flags.from, flags);
  const path = backingPath(collection, id);
  if (id !== undefined) return show({ method: 'GET', path }, flags);
  // Bypass `send` and its timeout TIMEOUT_MS, because loading a large collection can take longer.
  print(await (await requestWhole(flags.at ?? DEFAULT_ADDRESS, `${path}?load`, { method: 'POST' })).json(), flags);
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

/** The words of `merganser call`. */
export interface CallWords {
  readonly type: string;
  readonly key: string | undefined;
  readonly method: string | undefined;
  readonly operands: readonly string[];
}

/** Calls any method of a type, as in `merganser call counter visits increment 5`. Without a key, lists the methods. */
export async function call({ type, key, method, operands }: CallWords, flags: DataFlags): Promise<void> {
  const builtIn = checkType(type);
  if (key === undefined) return void process.stdout.write(`${methodsText(builtIn)}\n`);
  const request = await requests(flags).call(builtIn, key, method, operands);
  if (flags.watch !== true) return show(request, flags);
  if (request.method === 'GET') return follow(request, flags);
  throw new MerganserError('BAD_ARGUMENT', `--watch repeats a method that reads, but ${method} writes`);
}

/** Sends a request, and prints its result. */
async function show(request: DataRequest, flags: DataFlags): Promise<void> {
  const result = await resultOf(await send(request, flags));
  if (result === undefined) process.stdout.write('ok\n');
  else if (result instanceof Uint8Array) process.stdout.write(result);
  else print(result, flags);
}

/** Prints a value now and after every change, until `flags.signal` aborts or stdout closes, as with `| head`. */
export async function follow(
  { path }: DataRequest,
  flags: DataFlags,
  show = (value: unknown): void => print(value, flags),
): Promise<void> {
  const output = new AbortController();
  const onError = (): void => output.abort();
  const signal = AbortSignal.any([output.signal, ...(flags.signal === undefined ? [] : [flags.signal])]);
  process.stdout.once('error', onError);
  try {
    for await (const value of readEvents(flags.at ?? DEFAULT_ADDRESS, path, signal)) show(value);
  } finally {
    process.stdout.removeListener('error', onError);
  }
}

/** Sends a request to the node at `--at`. Throws if the node is unreachable or answers with an error. */
export function send(
  { method, path, body }: DataRequest,
  { at = DEFAULT_ADDRESS, json = false }: DataFlags,
): Promise<Response> {
  const headers: Record<string, string> = {};
  if (json) headers['accept'] = 'application/json';
  if (body !== undefined) headers['content-type'] = 'application/json';
  if (method === 'GET') return withProgress(at, requestWhole(at, path, { method, headers }, ANY_TIME));
  return requestWhole(at, path, { method, headers, ...(body !== undefined && { body }) }, TIMEOUT_MS);
}

export function print(value: unknown, { json = false }: DataFlags): void {
  process.stdout.write(json ? `${stringify(value)}\n` : valueText(value, process.stdout.isTTY));
}

/** The content of standard input: a text, or JSON. Errors: BAD_VALUE. */
async function readStandardInput(): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of process.stdin) parts.push(part as Buffer);
  try {
    return decodeFile(Buffer.concat(parts));
  } catch {
    throw new MerganserError('BAD_VALUE', 'standard input is not UTF-8');
  }
}

/** Whether the argument of `watch` is no key, and either looks like a prefix or is that of some keys. */
async function isPrefix(text: string, flags: DataFlags): Promise<boolean> {
  if (text !== '' && (await requests(flags).typeOf(text)) !== undefined) return false;
  return /(^|[/:*])$/.test(text) || (await keysAfter('', text, 1, flags)).length > 0;
}

/** Prints a line of JSON for each change; with `--json` one for each page, which has its cursor. */
function watchPrefix(prefix: string, flags: DataFlags): Promise<void> {
  const query = new URLSearchParams({ prefix: prefix.replace(/\*$/, ''), cursor: flags.cursor ?? '' });
  let isFirst = flags.cursor === undefined;
  return follow(withFlags({ method: 'GET', path: `/v1/changes?${query.toString()}` }, flags), flags, (value) => {
    const page = value as ChangePage;
    if (flags.json === true) return print(page, flags);
    if (page.reset && !isFirst) process.stderr.write('the node cannot continue where it was; all keys follow again\n');
    isFirst = false;
    for (const change of page.changes) print(change, { ...flags, json: true });
  });
}
