/** Runs the commands of commands.ts at a terminal. */
import { Command, CommanderError } from 'commander';
import { MerganserError } from '../../base/error.js';
import { errorText, usageError } from '../error-text.js';
import { addDataCommands } from './commands.js';
import { call, find, get, increment, keys, load, save, set, showSettings, watch } from './data.js';
import { remove } from './deletion.js';
import type { Terminal } from './terminal.js';
import { totals } from './totals.js';
import { wordsOf } from './words.js';

/** Each takes the arguments of its command, and then its options with the terminal. */
const ACTIONS: Readonly<Record<string, (...operands: never[]) => Promise<void>>> = {
  get,
  settings: showSettings,
  find,
  keys,
  watch,
  totals,
  set,
  incr: increment,
  delete: remove,
  call,
  save,
  load,
};

/** @param command has parsed its arguments */
export async function perform(command: Command, terminal: Terminal): Promise<void> {
  const action = ACTIONS[command.name()] as (...operands: unknown[]) => Promise<void>;
  await action(...(command.processedArgs as unknown[]), { ...command.opts(), terminal });
}

/** Executes a line of a prompt, and prints its error. Returns whether it succeeded. */
export async function execute(line: string, terminal: Terminal): Promise<boolean> {
  // A new program for each line, because Commander would keep the options of the last one.
  const program = new Command('merganser').exitOverride().helpOption(false);
  for (const command of [program, ...addDataCommands(program, (parsed) => perform(parsed, terminal))])
    command.configureOutput({
      writeOut: (text) => terminal.write(text),
      writeErr: (text) => terminal.warn(text),
      outputError: (text, write) => write(usageError(text, command)),
    });
  try {
    const words = wordsOf(line);
    if (words.length > 0) await program.parseAsync(words, { from: 'user' });
    return true;
  } catch (error) {
    // Commander has already printed the error, or the help.
    if (error instanceof CommanderError) return error.exitCode === 0;
    if (!(error instanceof MerganserError)) throw error;
    terminal.warn(errorText(error));
    return false;
  }
}
