/**
 * The commands that read and write data, as requests to the HTTP interface of a node (docs/build/http.md). They have the
 * permissions of the access token in MERGANSER_TOKEN, or those of the secret of the cluster.
 *
 * Each command is an exported function, and `words` are its arguments after the key. A command typically finds the type
 * of the key, builds a request (data-request.ts), and passes it to `show` (print once), `follow` (print each change) or
 * `write`.
 */
import { MerganserError } from '../../base/error.js';
import { rewordRemedy } from '../../base/index-remedy.js';
import { DEFAULT_BUCKET_MS } from '../../base/limits.js';
import type { BuiltIn } from '../../crdt/crdt.js';
import { methodsOf } from '../../protocol/methods.js';
import { stringify } from '../../base/json/json-text.js';
import { timeOf } from '../duration.js';
import { DEFAULT_ADDRESS, requestWhole } from '../request.js';
import {
  callRequest,
  checkType,
  type DataRequest,
  deleteRequest,
  formOf,
  getRequest,
  encodeName,
  setRequest,
} from './data-request.js';
import { readEvents } from './event-reader.js';
import { valueText } from './value-text.js';
import { decodeFile } from '../../base/file-decoder.js';
import type { ChangePage } from '../../protocol/changes.js';
import type { KeySettings } from '../../store/api/key-settings.js';
import { ANY_TIME, withProgress } from '../long-request.js';

export interface DataFlags {
  readonly at?: string;
  readonly json?: boolean;
  readonly type?: string;
  /** Settings of the key, like `cap=1000`. */
  readonly with?: readonly string[];
  readonly ttl?: string;
  readonly durable?: string;
  readonly limit?: string;
  readonly watch?: boolean;
  readonly settled?: boolean;
  readonly cursor?: string;
  readonly count?: boolean;
  readonly unique?: boolean;
  readonly scan?: boolean;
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
/** The steps in the chart of a window, if it keeps so many. */
const CHART_STEPS = 60;
/** The word that stands for the content of standard input. */
const STANDARD_INPUT = '-';

/** Prints a key or one of its elements. Errors: NOT_FOUND. */
export async function get(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  const type = await existingType(key, flags);
  await show(getRequest({ type, key, element }), await withStoredSettings(type, key, flags, /* isChart */ true));
}

/** Errors: NOT_FOUND. */
export async function showSettings(key: string, flags: DataFlags): Promise<void> {
  await show({ method: 'GET', path: `/v1/keys/${encodeName(key)}` }, flags);
}

/** Sets a value. Without `--type`, a new key is a register for `set KEY VALUE`, and a map for `set KEY FIELD VALUE`. */
export async function set(key: string, words: readonly string[], flags: DataFlags): Promise<void> {
  const type = (await typeOf(key, flags)) ?? (words.length > 1 ? 'map' : 'register');
  // The prompt reads its commands from standard input, so `-` is an ordinary word there.
  const isInPrompt = flags.signal !== undefined;
  const readsInput = words.at(-1) === STANDARD_INPUT && !isInPrompt;
  const actualWords = readsInput ? [...words.slice(0, -1), await readStandardInput()] : words;
  await write(setRequest(type, key, actualWords), flags);
}

/** Adds to a number. Without `--type`, a new key is a counter, or a map if the words name an element. */
export async function increment(key: string, words: readonly string[], flags: DataFlags): Promise<void> {
  // The words are `[ELEMENT] [AMOUNT]`, so a single word names an element unless it is a number.
  const isElement = words.length > 1 || (words.length === 1 && Number.isNaN(Number(words[0])));
  const type = (await typeOf(key, flags)) ?? (isElement ? 'map' : 'counter');
  const operands = type === 'counter' && words.length === 0 ? ['1'] : words;
  await write(callRequest(type, key, 'increment', operands), await withStoredSettings(type, key, flags));
}

/** Deletes a key or one of its elements. Errors: NOT_FOUND. */
export async function remove(key: string, element: string | undefined, flags: DataFlags): Promise<void> {
  if (element === undefined) return write({ method: 'DELETE', path: `/v1/keys/${encodeName(key)}` }, flags);
  return write(deleteRequest({ type: await existingType(key, flags), key, element }), flags);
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
  const type = await existingType(
    key,
    flags,
    '; to wait for it, name its type, as in --type counter, or end a prefix with *',
  );
  await follow(getRequest({ type, key, element }), await withStoredSettings(type, key, flags, /* isChart */ true));
}

/**
 * Prints the documents of a collection that fulfil all conditions. Errors: BAD_ARGUMENT.
 * @param conditions like `state=queued`: as in the query of a URL, but without its encoding
 */
export async function find(collection: string, conditions: readonly string[], flags: DataFlags): Promise<void> {
  const query = new URLSearchParams(flags.count === true ? { count: '' } : {});
  if (flags.unique === true) query.append('unique', '');
  if (flags.scan === true) query.append('scan', '');
  if (flags.limit !== undefined) query.append('limit', flags.limit);
  addConditions(query, conditions);
  const read = { method: 'GET', path: `/v1/collections/${encodeName(collection)}?${query.toString()}` } as const;
  await (flags.watch === true ? follow(read, flags) : show(read, flags)).catch((error: unknown) => {
    if (!(error instanceof MerganserError) || error.code !== 'MISSING_INDEX') throw error;
    const words = { declare: 'with "New index" on the page Collections of the console', scan: 'with --scan' };
    throw new MerganserError(error.code, rewordRemedy(error.message, words));
  });
}

export function addConditions(query: URLSearchParams, conditions: readonly string[]): void {
  for (const condition of conditions) {
    const [name, value] = parameterIn(condition, 'a condition', 'state=queued');
    if (value.startsWith('='))
      throw new MerganserError(
        'BAD_ARGUMENT',
        `"${condition}" has two equals signs; write one, or put quotes around the value`,
      );
    query.append(name, value);
  }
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
export async function call({ type, key, method, operands }: CallWords, given: DataFlags): Promise<void> {
  const builtIn = checkType(type);
  if (key === undefined) return listMethods(builtIn);
  if (method === undefined)
    throw new MerganserError('BAD_ARGUMENT', `name a method; merganser call ${type} lists them`);
  const dataRequest = callRequest(builtIn, key, method, operands);
  const flags = await withStoredSettings(builtIn, key, given);
  if (dataRequest.method === 'GET') return flags.watch === true ? follow(dataRequest, flags) : show(dataRequest, flags);
  if (flags.watch === true)
    throw new MerganserError('BAD_ARGUMENT', `--watch repeats a method that reads, but ${method} writes`);
  return write(dataRequest, flags);
}

function listMethods(type: BuiltIn): void {
  const { reads = {}, writes = {} } = methodsOf(type);
  const list = (title: string, methods: typeof reads): string =>
    [title, ...Object.entries(methods).map(([name, method]) => `  ${formOf(name, method)}`)].join('\n');
  process.stdout.write(`${list('writes:', writes)}\n${list('reads:', reads)}\n`);
}

/** Like `typeOf`, for a key that must exist. Errors: NOT_FOUND if the key does not exist. */
async function existingType(key: string, flags: DataFlags, remedy = ''): Promise<BuiltIn> {
  const type = await typeOf(key, flags);
  if (type !== undefined) return type;
  throw new MerganserError('NOT_FOUND', `there is no key "${key}"${remedy}`);
}

/** The type in `--type`, or else the type that the node reports; undefined if the key does not exist. */
async function typeOf(key: string, flags: DataFlags): Promise<BuiltIn | undefined> {
  if (flags.type !== undefined) return checkType(flags.type);
  const settings = await settingsOf(key, flags);
  return settings && checkType(settings.type);
}

/** Undefined if the key does not exist. */
async function settingsOf(key: string, flags: DataFlags): Promise<KeySettings | undefined> {
  // The key may be on its way from another region.
  const path = `/v1/keys/${encodeName(key)}${flags.settled === true ? '?settled' : ''}`;
  try {
    const answer = await send({ method: 'GET', path }, flags);
    return (await answer.json()) as KeySettings;
  } catch (error) {
    if (error instanceof MerganserError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  }
}

/**
 * Adds the scale of a counter or window to `--with`, unless that names one.
 * @param isChart whether a window is read as a chart, which then gets steps that fit it
 */
async function withStoredSettings(type: BuiltIn, key: string, flags: DataFlags, isChart = false): Promise<DataFlags> {
  if (type !== 'counter' && type !== 'window') return flags;
  const settings = await settingsOf(key, flags).catch((error: unknown) => {
    // A token that may only write cannot ask. The node then refuses the request if the key has a scale.
    if (!(error instanceof MerganserError) || error.code !== 'NOT_ALLOWED') throw error;
    return undefined;
  });
  const { scale = 0, bucket = DEFAULT_BUCKET_MS, keep } = settings ?? {};
  const given = flags.with ?? [];
  const added = scale === 0 || given.some((one) => one.startsWith('scale=')) ? [] : [`scale=${scale}`];
  if (isChart && keep !== undefined && given.every((one) => /^(?:scale|bucket|keep)=/.test(one))) {
    const step = keep < DEFAULT_BUCKET_MS ? bucket : Math.ceil(DEFAULT_BUCKET_MS / bucket) * bucket;
    added.push(`recent=${step * Math.max(1, Math.min(CHART_STEPS, Math.floor(keep / step)))}`, `step=${step}`);
  }
  return { ...flags, with: [...given, ...added] };
}

/** Prints the answer to a read. */
async function show(read: DataRequest, flags: DataFlags): Promise<void> {
  const answer = await send({ ...read, path: withParameters(read.path, flags) }, flags);
  if (answer.headers.get('content-type') === 'application/octet-stream')
    process.stdout.write(new Uint8Array(await answer.arrayBuffer()));
  else print(await answer.json(), flags);
}

/** Prints a value now and after every change, until `flags.signal` aborts or stdout closes, as with `| head`. */
export async function follow(
  read: DataRequest,
  flags: DataFlags,
  show = (value: unknown): void => print(value, flags),
): Promise<void> {
  const path = withParameters(read.path, flags);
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

async function write(change: DataRequest, flags: DataFlags): Promise<void> {
  await send({ ...change, path: withParameters(change.path, flags) }, flags);
  process.stdout.write('ok\n');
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

/** Adds the settings of the key and the options of the request. Errors: BAD_ARGUMENT. */
export function withParameters(path: string, { with: settings = [], ttl, durable, settled }: DataFlags): string {
  const query = new URLSearchParams();
  for (const setting of settings) query.append(...parameterIn(setting, 'a setting', 'cap=1000'));
  if (ttl !== undefined) query.append('ttl', String(timeOf('--ttl', ttl)));
  if (durable !== undefined) query.append('durable', durable);
  const text = [query.toString(), settled === true ? 'settled' : ''].filter(Boolean).join('&');
  return text === '' ? path : `${path}${path.includes('?') ? '&' : '?'}${text}`;
}

/** Splits `name=value`. Errors: BAD_ARGUMENT. */
export function parameterIn(text: string, noun: string, example: string): [name: string, value: string] {
  const equals = text.indexOf('=');
  if (equals > 0) return [text.slice(0, equals), text.slice(equals + 1)];
  throw new MerganserError('BAD_ARGUMENT', `"${text}" is not ${noun}; it looks like ${example}`);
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
  if (text !== '' && (await typeOf(text, flags)) !== undefined) return false;
  return /(^|[/:*])$/.test(text) || (await keysAfter('', text, 1, flags)).length > 0;
}

/** Prints a line of JSON for each change; with `--json` one for each page, which has its cursor. */
function watchPrefix(prefix: string, flags: DataFlags): Promise<void> {
  const query = new URLSearchParams({ prefix: prefix.replace(/\*$/, ''), cursor: flags.cursor ?? '' });
  let isFirst = flags.cursor === undefined;
  return follow({ method: 'GET', path: `/v1/changes?${query.toString()}` }, flags, (value) => {
    const page = value as ChangePage;
    if (flags.json === true) return print(page, flags);
    if (page.reset && !isFirst) process.stderr.write('the node cannot continue where it was; all keys follow again\n');
    isFirst = false;
    for (const change of page.changes) print(change, { ...flags, json: true });
  });
}
