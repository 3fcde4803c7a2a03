/** The stack through which Lua and the node exchange values. Wraps that part of Lua's C interface. */
import { RedisError } from '../resp/redis-error.js';
import type { LuaInstance } from './lua-module.js';
import { assert } from '../../../../base/assert.js';
import { copySpan, type Span, spanOf } from '../../../../base/span.js';
import { charCodeAt } from '../../../../base/text.js';

/** Size of the scratch buffer in Lua's memory. Strings up to this size are passed through it without an allocation. */
export const SCRATCH_BYTES: number = 64 << 10;
/** The stack slots needed to read or write one level of nested tables. */
const LEVEL_VALUES = 4;
/** Up to this length, a loop is faster than the native encoder. */
const SHORT_CHARACTERS = 48;

/** The index of the value at the top of the stack. */
export const TOP = -1;
const SECOND_FROM_TOP = -2;
const THIRD_FROM_TOP = -3;

/** Types of Lua values. */
export const NIL = 0;
export const BOOLEAN = 1;
/** A light userdata, which is used only for `cjson.null`. Unlike nil, it can be stored in a table. */
export const NULL = 2;
export const NUMBER = 3;
export const STRING = 4;
export const TABLE = 5;

/**
 * A host function. Its parameters are on the stack; it returns the number of results that it has pushed. Errors:
 * a `RedisError`, which the script can catch.
 */
export type LuaFunction = (stack: LuaStack) => number;

/** The values that Lua and the node exchange. Indexes count from the bottom (1, 2, …) or from the top (-1, -2, …). */
export class LuaStack {
  /** Throws `ScriptTimeout` if the script's time is up. Host functions call it during long work. */
  readonly checkTime: () => void;
  /** The memory limit of the interpreter. */
  readonly maxBytes: number;
  readonly #instance: LuaInstance;
  /** A pointer to the "lua_State", which every function of the C interface takes. */
  readonly #state: number;
  /** A pointer to the scratch buffer. */
  readonly #scratch: number;

  constructor(
    instance: LuaInstance,
    state: number,
    scratch: number,
    lua: { readonly maxBytes: number; checkTime(): void },
  ) {
    this.checkTime = () => lua.checkTime();
    this.maxBytes = lua.maxBytes;
    this.#instance = instance;
    this.#state = state;
    this.#scratch = scratch;
  }

  get size(): number {
    return this.#instance.functions.lua_gettop(this.#state);
  }

  set size(size: number) {
    this.#instance.functions.lua_settop(this.#state, size);
  }

  pop(): void {
    this.#instance.functions.lua_settop(this.#state, SECOND_FROM_TOP);
  }

  /**
   * Makes room for more values, by default those of one more nested table. Returns false if the stack has reached its
   * limit.
   */
  reserve(count: number = LEVEL_VALUES): boolean {
    return this.#instance.functions.lua_checkstack(this.#state, count) !== 0;
  }

  type(index: number): number {
    return this.#instance.functions.lua_type(this.#state, index);
  }

  boolean(index: number): boolean {
    return this.#instance.functions.lua_toboolean(this.#state, index) !== 0;
  }

  number(index: number): number {
    return this.#instance.functions.lua_tonumber(this.#state, index);
  }

  /** A parameter that is a number, or a string with one. Errors: an error for the script. */
  checkedNumber(index: number): number {
    if (index > this.size || this.#instance.functions.lua_isnumber(this.#state, index) === 0)
      throw new RedisError(`bad argument #${index} (number expected)`);
    return this.number(index);
  }

  /** A copy of the string at an index. */
  bytes(index: number): Buffer {
    return Buffer.from(this.view(index));
  }

  /** The bytes of a string or number, not copied. They are valid until Lua allocates memory. */
  view(index: number): Uint8Array {
    const { bytes, start, end } = this.span(index);
    return bytes.subarray(start, end);
  }

  /** Like `view`. */
  span(index: number): Span & { readonly bytes: Buffer } {
    // Lua writes the length into the first word of the scratch buffer.
    const start = this.#instance.functions.lua_tolstring(this.#state, index, this.#scratch);
    const { bytes, words } = this.#instance;
    const end = start + (words[this.#scratch >> 2] as number);
    // A script may have damaged the memory (lua-module.ts).
    assert(start >= 0 && end <= bytes.length, 'a string lies within the memory of Lua');
    return { bytes, start, end, view: undefined };
  }

  /** Raises the value at the top as an error of the script. */
  raise(): never {
    return this.#instance.functions.lua_error(this.#state);
  }

  pushNil(): void {
    this.#instance.functions.lua_pushnil(this.#state);
  }

  pushBoolean(value: boolean): void {
    this.#instance.functions.lua_pushboolean(this.#state, value ? 1 : 0);
  }

  pushNumber(value: number): void {
    this.#instance.functions.lua_pushnumber(this.#state, value);
  }

  pushNull(): void {
    this.#instance.functions.lua_pushlightuserdata(this.#state, 0);
  }

  pushCopy(index: number): void {
    this.#instance.functions.lua_pushvalue(this.#state, index);
  }

  pushBytes(bytes: Uint8Array): void {
    this.pushSpan(spanOf(bytes));
  }

  pushSpan(span: Span): void {
    const { functions } = this.#instance;
    const length = span.end - span.start;
    const isShort = length <= SCRATCH_BYTES;
    const start = isShort ? this.#scratch : functions.malloc(length);
    try {
      copySpan(span, this.#instance.bytes, start);
      functions.lua_pushlstring(this.#state, start, length);
    } finally {
      if (!isShort) functions.free(start);
    }
  }

  pushText(text: string): void {
    this.pushBytes(Buffer.from(text));
  }

  /** Pushes a string with one byte for each character. */
  pushLatin1(text: string): void {
    const { length } = text;
    if (length > SCRATCH_BYTES) return this.pushBytes(Buffer.from(text, 'latin1'));
    const { bytes, functions } = this.#instance;
    const start = this.#scratch;
    if (length > SHORT_CHARACTERS) bytes.write(text, start, 'latin1');
    else for (let i = 0; i < length; i++) bytes[start + i] = charCodeAt.call(text, i);
    functions.lua_pushlstring(this.#state, start, length);
  }

  pushTable(items = 0): void {
    this.#instance.functions.lua_createtable(this.#state, items, 0);
  }

  /** Pushes an item of a table. */
  pushItem(table: number, index: number): void {
    this.#instance.functions.lua_rawgeti(this.#state, table, index);
  }

  /** Pushes a field of the table at the top. */
  pushField(name: string): void {
    this.pushLatin1(name);
    this.#instance.functions.lua_rawget(this.#state, SECOND_FROM_TOP);
  }

  /** Moves the value at the top into the table below it. */
  setItem(index: number): void {
    this.#instance.functions.lua_rawseti(this.#state, SECOND_FROM_TOP, index);
  }

  /** Moves the key and the value at the top into the table below them. */
  setField(): void {
    this.#instance.functions.lua_rawset(this.#state, THIRD_FROM_TOP);
  }

  /**
   * Iterates over the table below the top: replaces the key at the top by the next key and its value. Returns false
   * after the last key.
   */
  next(): boolean {
    return this.#instance.functions.lua_next(this.#state, SECOND_FROM_TOP) !== 0;
  }
}
