/** Interactive prompts, for settings and before a command that can lose data. Scripts pass flags instead. */
import { createInterface } from 'node:readline/promises';
import { MerganserError } from '../base/error.js';

export interface Confirmation {
  /** The flag `--yes`, which skips the question. */
  readonly yes: boolean | undefined;
  /** The effects of the command, including those that cannot be undone, in whole sentences. */
  readonly consequence: string;
  readonly question: string;
}

/** Returns whether the user agreed; a refusal sets exit code 1. Errors: BAD_ARGUMENT without a terminal or `--yes`. */
export async function confirm({ yes = false, consequence, question }: Confirmation): Promise<boolean> {
  if (yes) return true;
  if (!process.stdin.isTTY) throw new MerganserError('BAD_ARGUMENT', `${consequence} Confirm it with --yes`);
  const [answer = ''] = await ask([`${consequence}\n${question} [y/N] `]);
  if (/^y(es)?$/i.test(answer)) return true;
  process.stdout.write('cancelled; nothing was changed\n');
  process.exitCode = 1;
  return false;
}

/** Prompts for each answer in turn, and returns the answers. Errors: BAD_ARGUMENT if the user ends the input. */
export async function ask(questions: readonly string[]): Promise<string[]> {
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  // Unlike `terminal.question`, the iterator buffers lines that the user types or pastes ahead of their prompt.
  const lines = terminal[Symbol.asyncIterator]();
  const answers: string[] = [];
  for (const question of questions) {
    terminal.setPrompt(question);
    terminal.prompt();
    const { done, value } = await lines.next();
    if (done === true) throw new MerganserError('BAD_ARGUMENT', 'cancelled; nothing was changed');
    answers.push(value.trim());
  }
  terminal.close();
  return answers;
}
