/** Runs the lines of the prompt with the commands of the command line. They outlive a visit to another page. */
import { execute } from '../../cli/data/actions.js';
import type { Terminal } from '../../cli/data/terminal.js';
import { reasonOf, textOf } from '../format.js';
import { send } from '../request.js';
import { SharedValue } from '../ui/shared-value.js';

interface Entry {
  readonly line: string;
  readonly answer: string;
  readonly hasFailed?: boolean;
  /** Set while the command runs. */
  readonly stop?: (() => void) | undefined;
}

const MAX_LINES = 100;
const DEFAULT_LIMIT = 100;
/** A command that watches prints without an end, so only so much of its earlier output stays. */
const MAX_EARLIER_CHARACTERS = 1_000_000;

export const transcript = new SharedValue<readonly Entry[]>([]);

/** One command runs at a time. */
export async function enter(line: string): Promise<void> {
  const ended = new AbortController();
  const earlier = transcript.get().slice(1 - MAX_LINES);
  let entry: Entry = { line, answer: '' };
  const change = (part: Partial<Entry>): void => transcript.set([...earlier, (entry = { ...entry, ...part })]);
  const write = (output: string | Uint8Array): void => {
    const { answer } = entry;
    const kept = answer.length > MAX_EARLIER_CHARACTERS ? `… ${answer.slice(-MAX_EARLIER_CHARACTERS)}` : answer;
    change({ answer: kept + (typeof output === 'string' ? output : textOf(output)) });
  };
  const terminal: Terminal = {
    send: ({ method, path, body }, { headers } = {}) =>
      // A write goes on, so that its outcome is shown.
      send(`.${path}`, { method, json: body, headers, ...(method === 'GET' && { signal: ended.signal }) }),
    listen: (path, headers, signal) => send(`.${path}`, { headers, signal }),
    isTransient: ({ code, cause }) => code === 'CONNECT_FAILED' || cause === 503,
    write,
    warn: write,
    isScreen: true,
    signal: ended.signal,
    defaultLimit: DEFAULT_LIMIT,
  };
  change({ stop: () => ended.abort(new Error('stopped')) });
  const hasSucceeded = await execute(line, terminal).catch((error: unknown) => write(reasonOf(error)));
  change({ hasFailed: hasSucceeded !== true, stop: undefined });
}
