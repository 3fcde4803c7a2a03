/**
 * Limits the size of requests that cannot be split into parts (long-requests.ts), because they block other clients
 * while they run.
 */
import { MAX_OPENED_KEYS } from '../../../../base/limits.js';
import type { Command } from './command.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** The most keys of a request that must take effect as a whole. */
const MAX_ATOMIC_KEYS = 1000;
/** The maximum total length of the keys in `checkOpenedKeys`. A lookup takes time in proportion to the key length. */
const MAX_OPENED_CHARACTERS = 100 * MAX_OPENED_KEYS;
/** The most arguments of a request that reads all of them in one step. */
const MAX_ARGUMENTS = 10_000;
/** The most arguments of any request that cannot be split. Each takes up to a microsecond. */
const MAX_UNSPLIT_ARGUMENTS = 50_000;

/** Limits the keys of a request that cannot be split. Errors: ERR. */
export function checkKeyCount(command: string, keys: number, maxKeys: number = MAX_ATOMIC_KEYS): void {
  if (keys > maxKeys) throw new RedisError(`ERR ${command} can have at most ${maxKeys} keys`);
}

/** Limits the keys of a request that opens (looks up) all of them in one step, such as BLPOP. Errors: ERR. */
export function checkOpenedKeys(keys: readonly string[]): void {
  checkKeyCount('this command', keys.length, MAX_OPENED_KEYS);
  if (keys.reduce((sum, key) => sum + key.length, 0) <= MAX_OPENED_CHARACTERS) return;
  throw new RedisError(`ERR the keys of this command can have at most ${MAX_OPENED_CHARACTERS} characters together`);
}

/** Limits the arguments of a request that reads all of them in one step. Errors: ERR. */
export function checkArgumentCount(request: Request, max: number = MAX_ARGUMENTS): void {
  if (request.count - 1 <= max) return;
  throw new RedisError(`ERR this command can have at most ${max} arguments; divide it into several`);
}

/** Limits the arguments of every command that cannot be split. Errors: ERR. */
export function checkLength({ splitting }: Command, request: Request): void {
  if (splitting === undefined) checkArgumentCount(request, MAX_UNSPLIT_ARGUMENTS);
}
