/** Executes a line of the prompt. The commands are those of `merganser prompt`, and send the same requests. */
import { rewordRemedy } from '../base/index-remedy.js';
import {
  callRequest,
  checkType,
  type DataRequest,
  deleteRequest,
  encodeName,
  formOf,
  getRequest,
  setRequest,
} from '../cli/data/data-request.js';
import { wordsOf } from '../cli/data/words.js';
import type { BuiltIn } from '../crdt/schema.js';
import { methodsOf } from '../protocol/methods.js';
import { send } from './request.js';

export const HELP = `get KEY [ELEMENT]
set KEY [ELEMENT] VALUE [--ttl 30m] [--type TYPE]
incr KEY [ELEMENT] [N]
delete KEY [ELEMENT]
keys [PREFIX] [--limit 100]
find COLLECTION [state:ne=up order=state,-at …] [--count] [--scan]
call TYPE [KEY METHOD OPERAND …]`;

const DEFAULT_LIMIT = 100;
const INDEX_WORDS = { declare: 'with "New index" on the page Collections', scan: 'with --scan' };
const MAX_WORDS: Readonly<Record<string, number>> = { get: 3, delete: 3, keys: 2 };

/** Returns the text of the answer. */
export async function execute(line: string): Promise<string> {
  const { words, query, type } = parse(line);
  const command = words[0]?.toLowerCase() ?? 'help';
  if (command === 'help') return HELP;
  if (words.length > (MAX_WORDS[command] ?? Infinity)) throw new Error(`"${words.at(-1)}" is one word too many`);
  if (command === 'call' && words.length < 4) {
    const { reads, writes } = methodsOf(checkType(words[1] ?? ''));
    return Object.entries({ ...reads, ...writes })
      .map(([name, method]) => formOf(name, method))
      .join('\n');
  }
  if (command === 'keys') query.set('prefix', words[1] ?? '');
  if (command === 'find') for (const condition of words.slice(2)) query.append(...pairIn(condition));
  const isCapped = ['keys', 'find'].includes(command) && !['limit', 'count', 'unique'].some((name) => query.has(name));
  if (isCapped) query.set('limit', `${DEFAULT_LIMIT}`);
  const { method, path, body } = await requestFor(command, words.slice(1), type);
  const parameters = query.size === 0 ? '' : `${path.includes('?') ? '&' : '?'}${query.toString()}`;
  const answer = await send(method, `.${path}${parameters}`, body).catch((error: unknown) => {
    throw new Error(rewordRemedy((error as Error).message, INDEX_WORDS));
  });
  if (method !== 'GET') return 'ok';
  const value: unknown = await answer.json();
  if (!Array.isArray(value)) return JSON.stringify(value, undefined, 2);
  const more = isCapped && value.length === DEFAULT_LIMIT ? '\n… --limit shows more' : '';
  return value.map((item) => JSON.stringify(item)).join('\n') + more || '(empty)';
}

function parse(line: string): { words: string[]; query: URLSearchParams; type: BuiltIn | undefined } {
  const [rest, query] = [wordsOf(line), new URLSearchParams()];
  const words: string[] = [];
  let type: BuiltIn | undefined;
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === '--') words.push(...rest.splice(0));
    else if (!word.startsWith('--')) words.push(word);
    else if (word === '--type') type = checkType(rest.shift() ?? '');
    else if (word === '--with') query.append(...pairIn(rest.shift() ?? ''));
    else if (['--count', '--scan', '--unique'].includes(word)) query.append(word.slice(2), '');
    else if (['--ttl', '--limit', '--durable'].includes(word)) query.append(word.slice(2), rest.shift() ?? '');
    else throw new Error(`there is no option ${word}; enter help`);
  }
  if (/^\d+$/.test(query.get('ttl') ?? '')) throw new Error('--ttl needs a unit, as in 30s or 30m');
  return { words, query, type };
}

function pairIn(text: string): [name: string, value: string] {
  const [, name, value = ''] = /^([^=]+)=(?!=)(.*)$/s.exec(text) ?? [];
  if (name === undefined) throw new Error(`"${text}" must look like state=queued`);
  return [name, value];
}

async function requestFor(
  command: string,
  [key, ...words]: readonly string[],
  given: BuiltIn | undefined,
): Promise<DataRequest> {
  if (command === 'keys') return { method: 'GET', path: '/v1/keys' };
  if (key === undefined || !['get', 'set', 'incr', 'delete', 'find', 'call'].includes(command))
    throw new Error(`the commands are:\n${HELP}`);
  const [element] = words;
  if (command === 'find') return { method: 'GET', path: `/v1/collections/${encodeName(key)}` };
  if (command === 'call') return callRequest(checkType(key), words[0] ?? '', words[1] ?? '', words.slice(2));
  if (command === 'delete' && element === undefined) return { method: 'DELETE', path: `/v1/keys/${encodeName(key)}` };
  const type = given ?? (await typeOf(key));
  if (command === 'set') return setRequest(type ?? (words.length > 1 ? 'map' : 'register'), key, words);
  if (command === 'incr') {
    const isElement = words.length > 1 || Number.isNaN(Number(element ?? 1));
    const counted = type ?? (isElement ? 'map' : 'counter');
    return callRequest(counted, key, 'increment', counted === 'counter' && element === undefined ? ['1'] : words);
  }
  if (type === undefined) throw new Error(`there is no key "${key}"`);
  return (command === 'get' ? getRequest : deleteRequest)({ type, key, element });
}

async function typeOf(key: string): Promise<BuiltIn | undefined> {
  try {
    return checkType(((await (await send('GET', `./v1/keys/${encodeName(key)}`)).json()) as { type: string }).type);
  } catch (error) {
    if ((error as Error).cause === 404) return undefined;
    throw error;
  }
}
