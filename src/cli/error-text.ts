/** Formats errors for the terminal: a line with the code and the cause, followed by the remedy. */
import { styleText } from 'node:util';
import type { Command } from 'commander';
import { type ErrorCode, ERRORS, type MerganserError } from '../base/error.js';
import { nearestTo } from '../base/known-options.js';
import { printableLines } from '../base/printable.js';
import { withoutSecrets } from './without-secrets.js';

/** Codes of errors whose messages contain the remedy. All others are followed by the general remedy for their code. */
const WITH_REMEDY: ReadonlySet<ErrorCode> = new Set(['BAD_ARGUMENT', 'BAD_CONFIG']);

export function errorText({ code, message }: MerganserError): string {
  const cause = `${styleText('red', code)} ${printableLines(withoutSecrets(message))}\n`;
  return WITH_REMEDY.has(code) ? cause : `${cause}${styleText('gray', ERRORS[code])}\n`;
}

/**
 * Formats an error of commander, the parser of the arguments, like all other errors. For an unknown option or command,
 * it suggests a similar name. If no option is similar, it lists all options.
 */
export function usageError(text: string, command: Command): string {
  // Cut off Commander's own suggestion, which can mislead: it takes `--port` for a misspelt `--s3-port`.
  const [message = ''] = withoutSecrets(text)
    .trim()
    .replace(/^error: /, '')
    .split('\n(Did you mean');
  const unknown = /^unknown (?<kind>option|command) '(?<dashes>-*)(?<name>[^'=]*)/.exec(message)?.groups;
  return `${styleText('red', 'BAD_ARGUMENT')} ${message}${unknown === undefined ? '' : suggestion(unknown, command)}\n`;
}

function suggestion({ kind, dashes = '', name = '' }: Readonly<Record<string, string>>, command: Command): string {
  const help = command.createHelp();
  const options = help.visibleOptions(command).flatMap(({ long }) => long?.slice('--'.length) ?? []);
  const names = kind === 'option' ? options : help.visibleCommands(command).map((other) => other.name());
  const nearest = nearestTo(name, names);
  if (nearest !== undefined) return `; did you mean ${dashes}${nearest}?`;
  return kind === 'option' ? `; the options are ${options.map((option) => `--${option}`).join(', ')}` : '';
}
