/**
 * The server's log on standard error: readable lines, or pino's JSON. While the output is not read, lines wait in
 * memory up to a limit. Further lines are left out, and a warning later reports their number.
 */
import { styleText } from 'node:util';
import { pino } from 'pino';
import { printableLines } from '../base/printable.js';
import type { NodeLog } from '../node/runtime/log.js';
import { withoutSecrets } from './without-secrets.js';

/** pino's numeric level → its name and colour. */
const LEVELS: Readonly<Record<number, readonly [name: string, colour: 'gray' | 'cyan' | 'yellow' | 'red']>> = {
  20: ['debug', 'gray'],
  30: ['info', 'cyan'],
  40: ['warn', 'yellow'],
  50: ['error', 'red'],
};

/** Lines are dropped while more than this is buffered for standard error. */
const MAX_UNREAD_BYTES = 1 << 20;

/** @param beforeLine called before each readable line, to clear other output on the terminal */
export function processLog(json: boolean, level: string, beforeLine: () => void): NodeLog {
  let omitted = 0;
  const write = (line: string): void => {
    if (process.stderr.writableLength > MAX_UNREAD_BYTES) {
      omitted++;
      return;
    }
    if (omitted > 0) {
      // Reset the count before logging, because `log.warn` re-enters this function.
      const lines = omitted;
      omitted = 0;
      log.warn({ lines }, 'lines are missing here: the output was not read in time');
    }
    if (!json) beforeLine();
    const shown = withoutSecrets(line);
    process.stderr.write(json ? shown : readable(shown));
  };
  const log = pino({ level, base: null }, { write });
  const audit = log.child({}, { level: 'info' });
  // The audit log is complete at every level.
  const at =
    (name: keyof NodeLog) =>
    (context: object, message: string): void =>
      ('audit' in context ? audit : log)[name](context, message);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** Turns a JSON line of pino into a line for people: time, level, message, fields. */
function readable(line: string): string {
  const { level, time, msg, ...context } = JSON.parse(line) as { level: number; time: number; msg: string };
  const [name, colour] = LEVELS[level] ?? ['log', 'gray'];
  const details = Object.entries(context).map(([key, value]) => `${key}=${fieldText(value)}`);
  const clock = new Date(time).toISOString().slice(11, 23);
  return `${styleText('gray', clock)} ${styleText(colour, name.padEnd(5))} ${inOneEntry(msg)}  ${styleText('gray', inOneEntry(details.join(' ')))}\n`;
}

/** A text with spaces is quoted, so that no part of it looks like another field. */
function fieldText(value: unknown): string {
  if (typeof value !== 'string') return JSON.stringify(value);
  return /[\s"]/.test(value) ? `"${value.replaceAll(/["\\]/g, String.raw`\$&`)}"` : value;
}

/** Indents all lines but the first. Otherwise a client could forge a log entry with a line break in a key. */
function inOneEntry(text: string): string {
  return printableLines(text).replaceAll('\n', '\n    ');
}
