/** Limits the keys of requests that keep state for each key, or that could read a large key very often. */
import { MAX_OPENED_KEYS } from '../../../../base/limits.js';
import { RedisError } from '../resp/redis-error.js';
/** The maximum total length of the keys in `checkOpenedKeys`. A lookup takes time in proportion to the key length. */
const MAX_OPENED_CHARACTERS = 100 * MAX_OPENED_KEYS;

/** Errors: ERR. */
export function checkKeyCount(command: string, keys: number): void {
  if (keys > MAX_OPENED_KEYS) throw new RedisError(`ERR ${command} can have at most ${MAX_OPENED_KEYS} keys`);
}

/** Limits the keys of a request that opens (looks up) all of them in one step, such as BLPOP. Errors: ERR. */
export function checkOpenedKeys(keys: readonly string[]): void {
  checkKeyCount('this command', keys.length);
  if (keys.reduce((sum, key) => sum + key.length, 0) <= MAX_OPENED_CHARACTERS) return;
  throw new RedisError(`ERR the keys of this command can have at most ${MAX_OPENED_CHARACTERS} characters together`);
}
