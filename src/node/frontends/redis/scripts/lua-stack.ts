/** The stack through which Lua and the node exchange values. Wraps that part of Lua's C interface. */
import type { LuaInstance } from './lua-module.js';
import { assert } from '../../../../base/assert.js';
import type { Writer } from '../../../../base/bytes.js';
import { copyShort, copySpan, type Span, spanOf } from '../../../../base/span.js';
import { charCodeAt } from '../../../../base/text.js';

/** Size of the scratch buffer in Lua's memory. Strings up to this size are passed through it without an allocation. */
export const SCRATCH_BYTES: number = 64 << 10;
/** The stack slots needed to read or write one level of nested tables. */
const LEVEL_VALUES = 4;
/** Up to this length, a loop copies faster than a call of `set`. */
export const SHORT_BYTES = 160;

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
    return this.#instance.functions.luaL_checknumber(this.#state, index);
  }

  /** Like `span`, for a parameter. Errors: an error for the script, unless it is a string or number. */
  checkedSpan(index: number): Span {
    return this.#spanFrom(this.#instance.functions.luaL_checklstring(this.#state, index, this.#scratch));
  }

  /** Like `checkedSpan`, as a view. */
  checkedView(index: number): Buffer {
    const { start, end } = this.checkedSpan(index);
    return this.memory.subarray(start, end);
  }

  typeName(index: number): string {
    const start = this.#instance.functions.lua_typename(this.#state, this.type(index));
    return this.memory.toString('latin1', start, this.memory.indexOf(0, start));
  }

  /** The result of Lua's operator `#`. */
  length(index: number): number {
    return this.#instance.functions.lua_objlen(this.#state, index);
  }

  /** The memory of Lua, until it allocates more. A string keeps its position while it is on the stack. */
  get memory(): Buffer {
    return this.#instance.bytes;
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
  span(index: number): Span {
    return this.#spanFrom(this.#instance.functions.lua_tolstring(this.#state, index, this.#scratch));
  }

  /** Lua has written the length into the first word of the scratch buffer. */
  #spanFrom(start: number): Span {
    const { bytes, view } = this.#instance;
    const end = start + view.getUint32(this.#scratch, true);
    // A script may have damaged the memory (lua-module.ts).
    assert(start >= 0 && end <= bytes.length, 'a string lies within the memory of Lua');
    return { bytes, start, end, view };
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

  pushWritten({ buffer, length, view }: Writer): void {
    this.pushSpan({ bytes: buffer, start: 0, end: length, view });
  }

  pushSpan(span: Span): void {
    const length = span.end - span.start;
    if (length > SHORT_BYTES) return this.#pushLongSpan(span, length);
    copyShort(span, this.#instance.view, this.#scratch);
    this.pushRange(this.#scratch, this.#scratch + length);
  }

  #pushLongSpan(span: Span, length: number): void {
    const { functions } = this.#instance;
    const start = length <= SCRATCH_BYTES ? this.#scratch : functions.malloc(length);
    try {
      copySpan(span, this.memory, start);
      this.pushRange(start, start + length);
    } finally {
      if (start !== this.#scratch) functions.free(start);
    }
  }

  /** Pushes a part of `memory` as a string. */
  pushRange(start: number, end: number): void {
    this.#instance.functions.lua_pushlstring(this.#state, start, end - start);
  }

  pushText(text: string): void {
    this.pushBytes(Buffer.from(text));
  }

  /** Pushes a short text in ASCII. */
  pushName(name: string): void {
    const { memory } = this;
    for (let i = 0; i < name.length; i++) memory[this.#scratch + i] = charCodeAt.call(name, i);
    this.pushRange(this.#scratch, this.#scratch + name.length);
  }

  /** Pushes an empty table with room for this many items and fields. */
  pushTable(items = 0, fields = 0): void {
    this.#instance.functions.lua_createtable(this.#state, items, fields);
  }

  /** Moves the value at the top to an index, and the values from there on up. */
  moveTopTo(index: number): void {
    this.#instance.functions.lua_insert(this.#state, index);
  }

  /** Pushes an item of a table. */
  pushItem(table: number, index: number): void {
    this.#instance.functions.lua_rawgeti(this.#state, table, index);
  }

  /** Pushes a field of the table at the top. */
  pushField(name: string): void {
    this.pushName(name);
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

  /** The number of keys in the table at the top. */
  countFields(): number {
    let count = 0;
    for (this.pushNil(); this.next(); this.pop()) count++;
    return count;
  }

  /** The number of keys in the table at the top, and the largest; undefined unless all are positive integers. */
  arrayShape(): { readonly count: number; readonly last: number } | undefined {
    let count = 0;
    let last = 0;
    for (this.pushNil(); this.next(); count++) {
      this.pop();
      const key = this.type(TOP) === NUMBER ? this.number(TOP) : 0;
      if (key < 1 || !Number.isInteger(key)) {
        this.pop();
        return undefined;
      }
      last = Math.max(last, key);
    }
    return { count, last };
  }

  /** Whether the table at the top has a metatable in which this field is true. */
  hasMetafield(name: string): boolean {
    if (this.#instance.functions.lua_getmetatable(this.#state, TOP) === 0) return false;
    this.pushField(name);
    const isSet = this.boolean(TOP);
    this.size = THIRD_FROM_TOP;
    return isSet;
  }

  /** Gives the table at the top a new metatable in which this field is true. */
  setMetafield(name: string): void {
    this.pushTable();
    this.pushName(name);
    this.pushBoolean(true);
    this.setField();
    this.#instance.functions.lua_setmetatable(this.#state, SECOND_FROM_TOP);
  }
}
