/**
 * Parses the values of the options in server-options.ts. An invalid text causes BAD_CONFIG.
 */
import { MerganserError } from '../../base/error.js';
import { checkPrefix, peerAddress } from '../../node/runtime/config.js';
import { parseBytes, parseDuration } from '../../base/units.js';

/**
 * Matches a comma-separated list of key prefixes that each end in `:` or `/`, such as `cache:,answer/`. It does not
 * match a single prefix that contains a comma, such as `geo:52,13:`.
 */
const LIST_OF_PREFIXES = /^(?:[^,]+[:/],)+[^,]+[:/]$/;
/** Matches a comma-separated list of expiry rules, such as `session:=30m,cart:=1d`. */
const LIST_OF_EXPIRY_RULES = /=\s*\d[\w. ]*[a-z]\s*,/i;

/** The error for a value of the wrong form. */
function invalidValue(text: string, expected: string): MerganserError {
  return new MerganserError('BAD_CONFIG', `"${text}" is not ${expected}`);
}

export function oneOf<Choice extends string>(text: string, choices: readonly Choice[]): Choice {
  const choice = choices.find((candidate) => candidate === text.trim().toLowerCase());
  if (choice === undefined) throw new MerganserError('BAD_CONFIG', `"${text}" is none of ${choices.join(', ')}`);
  return choice;
}

export function isOn(text: string): boolean {
  if (['true', '1', 'yes', 'on'].includes(text.trim().toLowerCase())) return true;
  if (['false', '0', 'no', 'off'].includes(text.trim().toLowerCase())) return false;
  throw new MerganserError('BAD_CONFIG', `"${text}" is neither true nor false`);
}

export function countIn(text: string): number {
  if (/^[1-9]\d?$/.test(text)) return Number(text);
  throw invalidValue(text, 'a number from 1 to 99');
}

export function portIn(text: string): number {
  const port = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  if (port >= 1 && port <= 65_535) return port;
  throw invalidValue(text, 'a port, from 1 to 65535');
}

/** Reads addresses of nodes. The single word `none` stands for an empty list. */
export function addressesIn(urls: readonly string[]): readonly string[] {
  if (!urls.includes('none')) return urls.map(peerAddress);
  if (urls.every((url) => url === 'none')) return [];
  throw new MerganserError('BAD_CONFIG', '"none" cannot be combined with addresses; remove one or the other');
}

/** Reads a number of milliseconds, or a time with a unit. */
export function millisecondsIn(text: string, max: number): number {
  const ms = text.trim() === '' ? Number.NaN : (parseDuration(text) ?? Number(text));
  if (ms >= 0 && ms <= max) return ms;
  throw invalidValue(text, `a number of milliseconds from 0 to ${max}, or a time like 30s`);
}

/** Reads an amount like `512mb`. @param expected completes the error `"TEXT" is not …` */
export function bytesIn(text: string, expected: string): number {
  const amount = parseBytes(text);
  if (amount === undefined) throw invalidValue(text, expected);
  return amount;
}

/**
 * Returns `text`, unless it looks like a comma-separated list. Only environment variables are split at commas, so a
 * list in a flag or in the file would silently count as one value. Errors: BAD_CONFIG.
 * @param list matches a text with several values
 */
function checkSingleValue(text: string, list: RegExp): string {
  if (!list.test(text)) return text;
  throw invalidValue(text, 'one value; repeat the option for each, or write an array in merganser.toml');
}

/** Reads a rule like `session:=30m`: a key prefix, and the default time to live of keys with that prefix. */
export function expiryRule(text: string): readonly [prefix: string, ttl: number] {
  const equals = checkSingleValue(text, LIST_OF_EXPIRY_RULES).lastIndexOf('=');
  const ttl = parseDuration(text.slice(equals + 1));
  if (equals >= 0 && ttl !== undefined && ttl > 0) return [checkPrefix(text.slice(0, equals)), ttl];
  throw invalidValue(text, 'the beginning of keys with a time; it looks like session:=30m, in ms, s, m, h or d');
}

export function prefixIn(text: string): string {
  return checkPrefix(checkSingleValue(text, LIST_OF_PREFIXES));
}

/** In a variable, commas separate rules. A piece with only effects is therefore the start of the next rule. */
const ONLY_EFFECTS = /^(?:\[[^\]]*\])?(?:,?(?:read|write|delete|join))+$/;

export function rulesIn(pieces: readonly string[]): string[] {
  const rules: string[] = [];
  for (const piece of pieces) rules.push(ONLY_EFFECTS.test(rules.at(-1) ?? '') ? `${rules.pop()},${piece}` : piece);
  return rules;
}
