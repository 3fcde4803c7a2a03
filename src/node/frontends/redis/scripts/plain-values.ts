/**
 * Converts values between Lua and JavaScript for the libraries `cjson` and `cmsgpack`.
 *
 *   string   Lua's strings are bytes, so each byte is one character (Latin-1)
 *   table    an array if its keys are 1, 2, 3 …; otherwise a map, also if the table is empty
 *   nil      `undefined` is pushed as nil, and `null` as `cjson.null`. Both are read as `null`
 *
 * As in Lua's C API, values pass through a stack. `pushPlain` adds one value to it, and `plainAt` leaves it unchanged.
 */
import { RedisError } from '../resp/redis-error.js';
import { CopyBudget } from './copy-budget.js';
import { BOOLEAN, type LuaStack, NIL, NULL, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';
import { latin1Of } from '../keys/names.js';

export type Plain =
  | string
  | number
  | boolean
  | null
  | undefined
  | readonly Plain[]
  | ReadonlyMap<string | number, Plain>;

/** The maximum nesting depth of tables. */
export const MAX_DEPTH = 1000;

interface Limits {
  /** A table at this nesting depth is read as `null`, as `cmsgpack` requires. The outermost table has depth 0. */
  readonly maxDepth?: number;
  /** A table at this nesting depth is an error, as `cjson` requires. */
  readonly refusedDepth?: number;
  /** Limits the memory of the JavaScript copy, and checks the script's timeout. */
  readonly budget: CopyBudget;
}

/** Pushes a value. @param depth number of tables around it */
export function pushPlain(stack: LuaStack, value: Plain, depth = 0): void {
  // A table reserves the room for its items.
  if (depth === 0 || depth > MAX_DEPTH || typeof value === 'object') reserveLevel(stack, depth);
  if (typeof value === 'string') stack.pushLatin1(value);
  else if (typeof value === 'number') stack.pushNumber(value);
  else if (typeof value === 'boolean') stack.pushBoolean(value);
  else if (value === undefined) stack.pushNil();
  else if (value === null) stack.pushNull();
  else if (Array.isArray(value)) {
    stack.pushTable();
    for (let i = 0; i < value.length; i++) {
      pushPlain(stack, value[i] as Plain, depth + 1);
      stack.setItem(i + 1);
    }
  } else {
    stack.pushTable();
    for (const [key, item] of value as ReadonlyMap<string | number, Plain>) {
      pushPlain(stack, key, depth + 1);
      pushPlain(stack, item, depth + 1);
      // Pop the key and the value into the table.
      stack.setField();
    }
  }
}

/**
 * The value at an index of the stack. Errors: ERR for a function, or for a value that is too large; `ScriptTimeout`.
 * @param depth number of tables around the value
 */
export function plainAt(
  stack: LuaStack,
  index: number,
  limits: Limits = { budget: new CopyBudget(stack) },
  depth = 0,
): Plain {
  const type = stack.type(index);
  if (type === TABLE || depth > MAX_DEPTH) reserveLevel(stack, depth);
  if (type === STRING) {
    const { bytes, start, end } = stack.span(index);
    limits.budget.countValue(end - start);
    return latin1Of(bytes, start, end);
  }
  limits.budget.countValue();
  switch (type) {
    case NUMBER:
      return stack.number(index);
    case BOOLEAN:
      return stack.boolean(index);
    case NIL:
    case NULL:
      return null;
    case TABLE:
      if (depth === limits.maxDepth) return null;
      if (depth === limits.refusedDepth) throw new RedisError('too many nested tables');
      stack.pushCopy(index);
      return popTable(stack, limits, depth);
    default:
      throw new RedisError('a function or coroutine cannot be encoded');
  }
}

/** Removes the table at the top, and returns its content. */
function popTable(stack: LuaStack, limits: Limits, depth: number): Plain {
  const fields = new Map<string | number, Plain>();
  // Iterate as with "lua_next": starting from nil, `next` replaces the key at the top with the next key and its value.
  // The loop pops the value, and leaves the key for the next round.
  stack.pushNil();
  while (stack.next()) {
    const value = plainAt(stack, TOP, limits, depth + 1);
    stack.pop();
    // Read a numeric key directly, so that the indexes of a list are not charged to the budget.
    const key = stack.type(TOP) === NUMBER ? stack.number(TOP) : plainAt(stack, TOP, limits);
    if (typeof key !== 'string' && typeof key !== 'number') throw new RedisError('a key must be a number or a string');
    fields.set(key, value);
  }
  stack.pop();
  const items: Plain[] = [];
  for (let item = fields.get(1); item !== undefined; item = fields.get(items.length + 1)) items.push(item);
  return items.length > 0 && items.length === fields.size ? items : fields;
}

/** Checks the nesting depth, and reserves stack slots for one more level. */
function reserveLevel(stack: LuaStack, depth: number): void {
  if (depth > MAX_DEPTH || !stack.reserve()) throw new RedisError('too many nested tables');
}
