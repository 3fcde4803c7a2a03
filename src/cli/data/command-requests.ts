/** From the words and options of a command for data to its request, and from the answer to its result. */
import { MerganserError } from '../../base/error.js';
import { rewordRemedy } from '../../base/index-remedy.js';
import { DEFAULT_BUCKET_MS } from '../../base/limits.js';
import type { BuiltIn } from '../../crdt/crdt.js';
import { methodsOf } from '../../protocol/methods.js';
import type { KeySettings } from '../../store/api/key-settings.js';
import { timeOf } from '../duration.js';
import {
  callRequest,
  checkType,
  type DataRequest,
  deleteRequest,
  encodeName,
  formOf,
  getRequest,
  setRequest,
} from './data-request.js';

export interface RequestFlags {
  readonly type?: string;
  /** Settings of the key, like `cap=1000`. */
  readonly with?: readonly string[];
  readonly ttl?: string;
  readonly durable?: string;
  readonly limit?: string;
  readonly settled?: boolean;
  readonly count?: boolean;
  readonly unique?: boolean;
  readonly scan?: boolean;
}

/** Rejects with the node's error, which has its `code`. */
type Send = (request: DataRequest) => Promise<Response>;

/** The steps in the chart of a window, if it keeps so many. */
const CHART_STEPS = 60;

/** Builds the request of each command. For that it asks the node about the key. Errors: BAD_ARGUMENT, NOT_FOUND. */
export class CommandRequests {
  readonly #send: Send;
  readonly #flags: RequestFlags;

  constructor(send: Send, flags: RequestFlags) {
    this.#send = send;
    this.#flags = flags;
  }

  /** @param remedy ends the error for a missing key */
  async get(key: string, element: string | undefined, remedy = ''): Promise<DataRequest> {
    const type = await this.#existingType(key, remedy);
    return this.#withStoredSettings(getRequest({ type, key, element }), type, key, /* isChart */ true);
  }

  settings(key: string): DataRequest {
    return withFlags({ method: 'GET', path: `/v1/keys/${encodeName(key)}` }, this.#flags);
  }

  /** Without `--type`, a new key is a register for `set KEY VALUE`, and a map for `set KEY FIELD VALUE`. */
  async set(key: string, words: readonly string[]): Promise<DataRequest> {
    const type = (await this.typeOf(key)) ?? (words.length > 1 ? 'map' : 'register');
    return withFlags(setRequest(type, key, words), this.#flags);
  }

  /** Without `--type`, a new key is a counter, or a map if the words name an element. */
  async increment(key: string, words: readonly string[]): Promise<DataRequest> {
    // The words are `[ELEMENT] [AMOUNT]`, so a single word names an element unless it is a number.
    const isElement = words.length > 1 || (words.length === 1 && Number.isNaN(Number(words[0])));
    const type = (await this.typeOf(key)) ?? (isElement ? 'map' : 'counter');
    return this.call(type, key, 'increment', type === 'counter' && words.length === 0 ? ['1'] : words);
  }

  async remove(key: string, element: string | undefined): Promise<DataRequest> {
    if (element === undefined) return { ...this.settings(key), method: 'DELETE' };
    return withFlags(deleteRequest({ type: await this.#existingType(key), key, element }), this.#flags);
  }

  /** @param conditions like `state=queued`: as in the query of a URL, but without its encoding */
  find(collection: string, conditions: readonly string[]): DataRequest {
    const flags = this.#flags;
    const query = new URLSearchParams();
    for (const name of ['count', 'unique', 'scan'] as const) if (flags[name] === true) query.append(name, '');
    if (flags.limit !== undefined) query.append('limit', flags.limit);
    addConditions(query, conditions);
    return withFlags({ method: 'GET', path: `/v1/collections/${encodeName(collection)}?${query.toString()}` }, flags);
  }

  async call(type: BuiltIn, key: string, method: string | undefined, words: readonly string[]): Promise<DataRequest> {
    if (method === undefined)
      throw new MerganserError('BAD_ARGUMENT', `name a method; merganser call ${type} lists them`);
    return this.#withStoredSettings(callRequest(type, key, method, words), type, key);
  }

  /** The type in `--type`, or else the type that the node reports; undefined if the key does not exist. */
  async typeOf(key: string): Promise<BuiltIn | undefined> {
    const type = this.#flags.type ?? (await this.#settingsOf(key))?.type;
    return type === undefined ? undefined : checkType(type);
  }

  async #existingType(key: string, remedy = ''): Promise<BuiltIn> {
    const type = await this.typeOf(key);
    if (type !== undefined) return type;
    throw new MerganserError('NOT_FOUND', `there is no key "${key}"${remedy}`);
  }

  /** Undefined if the key does not exist. */
  async #settingsOf(key: string): Promise<KeySettings | undefined> {
    // The key may be on its way from another region.
    const path = `/v1/keys/${encodeName(key)}${this.#flags.settled === true ? '?settled' : ''}`;
    const answer = await this.#send({ method: 'GET', path }).catch(ignoring('NOT_FOUND'));
    return (await answer?.json()) as KeySettings | undefined;
  }

  /**
   * Adds the flags, and the scale of a counter or window unless `--with` names one.
   * @param isChart whether a window is read as a chart, which then gets steps that fit it
   */
  async #withStoredSettings(request: DataRequest, type: BuiltIn, key: string, isChart = false): Promise<DataRequest> {
    if (type !== 'counter' && type !== 'window') return withFlags(request, this.#flags);
    // A token that may only write cannot ask. The node then refuses the request if the key has a scale.
    const settings = await this.#settingsOf(key).catch(ignoring('NOT_ALLOWED'));
    const { scale = 0, bucket = DEFAULT_BUCKET_MS, keep } = settings ?? {};
    const given = this.#flags.with ?? [];
    const added = scale === 0 || given.some((one) => one.startsWith('scale=')) ? [] : [`scale=${scale}`];
    if (isChart && keep !== undefined && given.every((one) => /^(?:scale|bucket|keep)=/.test(one))) {
      const step = keep < DEFAULT_BUCKET_MS ? bucket : Math.ceil(DEFAULT_BUCKET_MS / bucket) * bucket;
      added.push(`recent=${step * Math.max(1, Math.min(CHART_STEPS, Math.floor(keep / step)))}`, `step=${step}`);
    }
    return withFlags(request, { ...this.#flags, with: [...given, ...added] });
  }
}

function ignoring(code: string): (error: unknown) => undefined {
  return (error) => {
    if ((error as MerganserError).code === code) return undefined;
    throw error;
  };
}

/** The value in an answer. Undefined for a write without a result. */
export async function resultOf(answer: Response): Promise<unknown> {
  if (answer.headers.get('content-type') === 'application/octet-stream')
    return new Uint8Array(await answer.arrayBuffer());
  const text = await answer.text();
  return text === '' ? undefined : JSON.parse(text);
}

/** Rethrows an error. If a query lacks an index, the remedy then names what the user of a command can do. */
export function rewordForCommands(error: unknown): never {
  const { code, message } = error as MerganserError;
  const words = { declare: 'with "New index" on the page Collections of the console', scan: 'with --scan' };
  throw code === 'MISSING_INDEX' ? new MerganserError(code, rewordRemedy(message, words)) : error;
}

/** The methods of a type, with their operands. */
export function methodsText(type: BuiltIn): string {
  const { reads = {}, writes = {} } = methodsOf(type);
  const list = (title: string, methods: typeof reads): string =>
    [title, ...Object.entries(methods).map(([name, method]) => `  ${formOf(name, method)}`)].join('\n');
  return `${list('writes:', writes)}\n${list('reads:', reads)}`;
}

/** Errors: BAD_ARGUMENT. */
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

/** Adds the settings of the key and the options of the request. Errors: BAD_ARGUMENT. */
export function withFlags(request: DataRequest, flags: RequestFlags): DataRequest {
  const [{ path }, { with: settings = [], ttl, durable, settled }] = [request, flags];
  const query = new URLSearchParams();
  for (const setting of settings) query.append(...parameterIn(setting, 'a setting', 'cap=1000'));
  if (ttl !== undefined) query.append('ttl', String(timeOf('--ttl', ttl)));
  if (durable !== undefined) query.append('durable', durable);
  const text = [query.toString(), settled === true ? 'settled' : ''].filter(Boolean).join('&');
  return text === '' ? request : { ...request, path: `${path}${path.includes('?') ? '&' : '?'}${text}` };
}

/** Splits `name=value`. Errors: BAD_ARGUMENT. */
export function parameterIn(text: string, noun: string, example: string): [name: string, value: string] {
  const equals = text.indexOf('=');
  if (equals > 0) return [text.slice(0, equals), text.slice(equals + 1)];
  throw new MerganserError('BAD_ARGUMENT', `"${text}" is not ${noun}; it looks like ${example}`);
}
