/**
 * Limits the JavaScript memory that a script allocates through one call such as `redis.call` or `cjson.encode`. Each
 * call creates its own budget. Lua's memory limit does not cover these copies, and they can be huge: a small table can
 * refer to the same string many times.
 *
 * The budget also checks the script's time limit, because the interpreter cannot do so while JavaScript runs.
 */
import { RedisError } from '../resp/redis-error.js';
import type { LuaStack } from './lua-stack.js';

/** The budget, as a fraction of the interpreter's memory limit. */
const COPIED_SHARE = 1 / 2;
/** Approximate memory for a value in JavaScript, besides the bytes of a text. */
const VALUE_BYTES = 128;

/** The time limit is checked once per this many values, and for every string of at least this many bytes. */
const TIME_CHECK_INTERVAL = 1024;

export class CopyBudget {
  readonly #script: Pick<LuaStack, 'checkTime' | 'maxBytes'>;
  #usedBytes = 0;
  #steps = 0;

  constructor(script: Pick<LuaStack, 'checkTime' | 'maxBytes'>) {
    this.#script = script;
  }

  /** Counts a value. Errors: an error for the script if the budget is used up; `ScriptTimeout`. */
  countValue(textBytes = 0): void {
    this.#usedBytes += VALUE_BYTES + textBytes;
    const maxBytes = COPIED_SHARE * this.#script.maxBytes;
    if (this.#usedBytes > maxBytes)
      throw new RedisError(`the values of one call take more than ${maxBytes >> 20} MB; pass less at once`);
    this.countStep(textBytes);
  }

  /** Counts work on a value that takes no further memory. Errors: `ScriptTimeout`. */
  countStep(textBytes = 0): void {
    if (textBytes >= TIME_CHECK_INTERVAL || ++this.#steps % TIME_CHECK_INTERVAL === 0) this.#script.checkTime();
  }
}
