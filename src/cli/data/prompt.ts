/**
 * `merganser prompt`: accepts the commands for data line by line. The tab key completes commands, types, methods and
 * keys. Without a terminal it executes the lines of standard input, and ends with status 1 if one of them failed.
 */
import { createInterface } from 'node:readline/promises';
import { Readable } from 'node:stream';
import { Command } from 'commander';
import { readDocumentKey } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { printable } from '../../base/printable.js';
import { TYPE_NAMES } from '../../crdt/schema.js';
import { isBuiltIn } from '../../protocol/key-target.js';
import { methodsOf } from '../../protocol/methods.js';
import { DEFAULT_ADDRESS, readStatus } from '../request.js';
import { execute } from './actions.js';
import { addDataCommands } from './commands.js';
import { keysAfter } from './data.js';
import { terminalAt, withTerminal } from './process-terminal.js';
import { inUtf8 } from '../files.js';

export interface PromptFlags {
  readonly at?: string;
}

/** The lines that end the prompt. */
const END_COMMANDS: ReadonlySet<string> = new Set(['exit', 'quit']);
/** The number of keys that one completion offers. */
const MAX_OFFERED_KEYS = 100;
/** The most pages of keys that one completion searches for collections. */
const MAX_PAGES = 20;

/** Runs the prompt against the node at the address `at`. In a terminal, throws if that node cannot be reached. */
export async function prompt({ at = DEFAULT_ADDRESS }: PromptFlags): Promise<void> {
  const isTerminal = process.stdin.isTTY;
  const terminal = createInterface({
    // A line with invalid bytes fails by itself, in `wordsOf`.
    input: isTerminal ? process.stdin : Readable.from(inUtf8(process.stdin, { isLenient: true })),
    ...(isTerminal && { output: process.stdout, completer: (line: string) => complete(line, at) }),
  });
  if (isTerminal) {
    const { node, region } = await readStatusIfAllowed(at);
    terminal.setPrompt(node === undefined ? 'merganser> ' : `${region}> `);
    process.stdout.write(`${node ?? at}. Tab completes, help lists the commands, exit ends.\n`);
  }
  let running: AbortController | undefined;
  // Ctrl+C ends a command that watches a value. Between commands it ends the prompt.
  terminal.on('SIGINT', () => (running === undefined ? terminal.close() : running.abort()));
  if (isTerminal) terminal.prompt();
  for await (const line of terminal) {
    if (END_COMMANDS.has(line.trim())) break;
    running = new AbortController();
    const hasSucceeded = await withTerminal(at, running, (output) => execute(line, output));
    running = undefined;
    if (isTerminal) terminal.prompt();
    else if (!hasSucceeded) process.exitCode = 1;
  }
  terminal.close();
  // After `exit`, a pending read of an open pipe would keep the process alive.
  if (!isTerminal) process.stdin.unref?.();
}

/** The node's name and region; an empty object if the credentials do not permit reading the status. */
async function readStatusIfAllowed(at: string): Promise<{ readonly node?: string; readonly region?: string }> {
  try {
    return await readStatus(at);
  } catch (error) {
    if (error instanceof MerganserError && error.code === 'NOT_ALLOWED') return {};
    throw error;
  }
}

/**
 * Completes the last word of a line. Returns the possible words, and the word that they replace. Without a connection,
 * no keys are offered.
 */
async function complete(line: string, at: string): Promise<[words: string[], last: string]> {
  const words = line.split(/\s+/);
  const last = words.pop() ?? '';
  try {
    const possible = await wordsAfter(words, last, at);
    // Omit names with control characters, which the terminal would interpret.
    const offered = possible.filter((word) => word.startsWith(last) && printable(word) === word);
    return [offered.map((word) => `${word} `), last];
  } catch {
    return [[], last];
  }
}

/**
 * The candidates for the word that is being typed, given the finished words before it. The forms of a line are `COMMAND
 * KEY`, `find COLLECTION` and `call TYPE KEY METHOD`.
 * @param last the part of the word that has been typed so far
 */
async function wordsAfter(
  [command, firstArgument, ...others]: readonly string[],
  last: string,
  at: string,
): Promise<readonly string[]> {
  if (command === undefined)
    return [...addDataCommands(new Command(), async () => undefined).map((one) => one.name()), 'help', 'exit'];
  const keys = (): Promise<string[]> => keysAfter(/* after */ '', last, MAX_OFFERED_KEYS, terminalAt(at));
  if (command === 'find') return firstArgument === undefined ? collectionNames(last, at) : [];
  if (command !== 'call') return firstArgument === undefined ? keys() : [];
  const type = firstArgument;
  if (type === undefined) return TYPE_NAMES;
  if (others.length === 0) return keys();
  const isTypingMethod = others.length === 1;
  const { reads, writes } = isTypingMethod && isBuiltIn(type) ? methodsOf(type) : {};
  return Object.keys({ ...reads, ...writes });
}

/** The collections whose names begin with `prefix`. They are found by the keys of their documents, `NAME:ID`. */
async function collectionNames(prefix: string, at: string): Promise<string[]> {
  const names = new Set<string>();
  let after = '';
  for (let page = 0; page < MAX_PAGES; page++) {
    const keys = await keysAfter(after, prefix, MAX_OFFERED_KEYS, terminalAt(at));
    for (const key of keys) {
      const [name] = readDocumentKey(key) ?? [];
      if (name !== undefined) names.add(name);
      // `;` sorts directly after `:`, so a page that starts after `NAME;` skips the collection's other documents.
      after = name === undefined ? key : `${name};`;
    }
    if (keys.length < MAX_OFFERED_KEYS) break;
  }
  return [...names];
}
