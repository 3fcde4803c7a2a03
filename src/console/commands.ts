/** Executes a line of the prompt. The commands and their requests are those of the command line. */
import { CommandRequests, methodsText, resultOf, rewordForCommands } from '../cli/data/command-requests.js';
import { checkType, type DataRequest } from '../cli/data/data-request.js';
import { PLAIN_FLAGS, type TotalsFlags, totalsRequest } from '../cli/data/totals-request.js';
import { wordsOf } from '../cli/data/words.js';
import { send } from './request.js';

export const HELP = `get KEY [ELEMENT]
set KEY [ELEMENT] VALUE [--ttl 30m] [--type TYPE]
incr KEY [ELEMENT] [N] [--with scale=2]
delete KEY [ELEMENT]
settings KEY
keys [PREFIX] [--limit 100]
find COLLECTION [state:ne=up order=state,-at …] [--count] [--scan]
totals COLLECTION|PREFIX/ [state=up …] [--by FIELD] [--sum FIELD]
call TYPE [KEY METHOD OPERAND …]`;

const DEFAULT_LIMIT = 100;
const MAX_WORDS: Readonly<Record<string, number>> = { get: 2, delete: 2, keys: 1, settings: 1 };
const SWITCHES: readonly string[] = ['count', 'scan', 'unique', 'settled'];
const SINGLE_VALUES: readonly string[] = ['type', 'ttl', 'limit', 'durable', ...PLAIN_FLAGS];
const REPEATED_VALUES: readonly string[] = ['with', 'by', 'value'];

/** Returns the text of the answer. */
export async function execute(line: string): Promise<string> {
  const {
    words: [first = 'help', ...words],
    flags,
  } = parse(line);
  const command = first.toLowerCase();
  if (command === 'help') return HELP;
  if (words.length > (MAX_WORDS[command] ?? Infinity)) throw new Error(`"${words.at(-1)}" is one word too many`);
  if (command === 'call' && words.length < 3) return methodsText(checkType(words[0] ?? ''));
  const hasLimit =
    (flags.limit ?? flags.count ?? flags.unique) !== undefined || words.some((word) => word.startsWith('limit='));
  const isCapped = (command === 'keys' || command === 'find') && !hasLimit;
  const request = await requestFor(command, words, isCapped ? { ...flags, limit: `${DEFAULT_LIMIT}` } : flags);
  const result = await resultOf(await sendData(request).catch(rewordForCommands));
  if (!Array.isArray(result)) return JSON.stringify(result, undefined, 2) ?? 'ok';
  const more = isCapped && result.length === DEFAULT_LIMIT ? '\n… --limit shows more' : '';
  return result.map((item) => JSON.stringify(item)).join('\n') + more || '(empty)';
}

function sendData({ method, path, body }: DataRequest): Promise<Response> {
  return send(`.${path}`, { method, json: body });
}

function parse(line: string): { words: string[]; flags: TotalsFlags } {
  const [rest, words] = [wordsOf(line), [] as string[]];
  const flags: Record<string, unknown> = {};
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const name = word.slice(2).replaceAll(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
    if (word === '--') words.push(...rest.splice(0));
    else if (!word.startsWith('--')) words.push(word);
    else if (SWITCHES.includes(name)) flags[name] = true;
    else if (SINGLE_VALUES.includes(name)) flags[name] = rest.shift() ?? '';
    else if (REPEATED_VALUES.includes(name)) flags[name] = [flags[name] ?? [], rest.shift() ?? ''].flat();
    else throw new Error(`there is no option ${word}; enter help`);
  }
  return { words, flags };
}

function requestFor(
  command: string,
  [key, ...words]: readonly string[],
  flags: TotalsFlags,
): Promise<DataRequest> | DataRequest {
  const requests = new CommandRequests(sendData, flags);
  if (command === 'keys')
    return {
      method: 'GET',
      path: `/v1/keys?${new URLSearchParams({ prefix: key ?? '', limit: flags.limit ?? '' }).toString()}`,
    };
  const commands = new Map<string, (name: string) => Promise<DataRequest> | DataRequest>([
    ['get', (name) => requests.get(name, words[0])],
    ['set', (name) => requests.set(name, words)],
    ['incr', (name) => requests.increment(name, words)],
    ['delete', (name) => requests.remove(name, words[0])],
    ['settings', (name) => requests.settings(name)],
    ['find', (name) => requests.find(name, words)],
    ['totals', (name) => totalsRequest(name, words, flags).read],
    ['call', (type) => requests.call(checkType(type), words[0] ?? '', words[1], words.slice(2))],
  ]);
  const request = key === undefined ? undefined : commands.get(command)?.(key);
  if (request === undefined) throw new Error(`the commands are:\n${HELP}`);
  return request;
}
