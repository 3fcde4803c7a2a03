/**
 * Error replies. Each begins with a word in capitals, such as WRONGTYPE, by which Redis clients distinguish errors.
 * Errors of the store begin with the word that Redis uses for the same cause, or else with ERR and their own code
 * (docs/reference/errors.md).
 */
import { type ErrorCode, MerganserError } from '../../../../base/error.js';

/** The message is the complete error reply. */
export class RedisError extends Error {
  override readonly name = 'RedisError';
}

/** The error for a reply that exceeds its limit. */
export class LongReplyError extends RedisError {}

/** The error of a script that has exceeded a limit for its memory. */
export class ScriptMemoryError extends RedisError {}

/** Whether a command has failed for lack of memory, or of room in its reply. */
export function isLackOfRoom(error: unknown): boolean {
  if (error instanceof MerganserError) return error.code === 'OUT_OF_MEMORY';
  return error instanceof LongReplyError || error instanceof ScriptMemoryError;
}

export const SYNTAX = 'ERR syntax error';
export const NOT_INTEGER = 'ERR value is not an integer or out of range';
export const NOT_FLOAT = 'ERR value is not a valid float';
const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';

export function syntaxError(): RedisError {
  return new RedisError(SYNTAX);
}

export function wrongType(): RedisError {
  return new RedisError(WRONG_TYPE);
}

/** The first word of the reply for each error of the store. Errors without an entry begin with ERR. */
const WORDS: Partial<Readonly<Record<ErrorCode, string>>> = {
  NOT_ALLOWED: 'NOPERM',
  NOT_AUTHENTICATED: 'WRONGPASS',
  NOT_READY: 'LOADING',
  SHUTTING_DOWN: 'LOADING',
  OUT_OF_MEMORY: 'OOM',
};

/** The error reply for an error of the store. */
export function textOfError({ code, message }: MerganserError): string {
  if (code === 'TYPE_CONFLICT') return WRONG_TYPE;
  if (code === 'COUNTER_OVERFLOW') return 'ERR increment or decrement would overflow';
  const word = WORDS[code];
  return word === undefined ? `ERR ${code} ${message}` : `${word} ${message}`;
}

export function protocolError(cause: string): RedisError {
  return new RedisError(`ERR Protocol error: ${cause}`);
}
