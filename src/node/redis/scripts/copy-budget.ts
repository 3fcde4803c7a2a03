/**
 * Limits the memory that one call of a script takes outside of its interpreter, where the limit of Lua does not apply.
 * A table can contain the same text or table many times, so a small value in Lua can be huge as a copy. A short text in
 * JSON or MessagePack can also stand for very many values. The work on these values also counts towards the time of the
 * script.
 */
import { RedisError } from '../redis-error.js';
import type { LuaStack } from './lua.js';

/** The limit, as a share of that of the interpreter. */
const COPIED_SHARE = 1 / 2;
/** Approximate memory for a value in JavaScript, besides the bytes of a text. */
const VALUE_BYTES = 128;

/** The time is checked after so many values, and after each text with as many bytes. */
const UNCHECKED = 1024;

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
    if (textBytes >= UNCHECKED || ++this.#steps % UNCHECKED === 0) this.#script.checkTime();
  }
}
