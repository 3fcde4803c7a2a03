/**
 * Wraps the C interface of Lua, which only this file calls. `LuaStack` is the stack through which Lua and the node
 * exchange values. `Lua` is an interpreter with limits for the time and memory of scripts.
 *
 * An endless script is ended by a JavaScript exception, which no `pcall` of the script catches. The exception leaves
 * the interpreter in an undefined state, so the caller must create another one. The clock is read in all loops of the
 * interpreter (metered-loops.ts), and before each call of a *host function*: a JavaScript function that scripts can
 * call, such as `redis.call`. The *prelude* (prelude.ts) is the Lua code that builds the sandbox from these functions.
 *
 * Cost: 10 ms and 1 MB. The memory grows up to `maxBytes` and is freed only with the interpreter.
 */
import { randomInt } from 'node:crypto';
import { RedisError } from '../redis-error.js';
import { type CompiledLua, LuaInstance } from './lua-module.js';
import { PRELUDE } from './prelude.js';
import type { TimeLimit } from './time-limit.js';

/** Size of the scratch buffer in Lua's memory. Strings up to this size are passed through it without an allocation. */
const SCRATCH_BYTES = 64 << 10;
/**
 * The pseudo-index "lua_upvalueindex(1)". It addresses the first *upvalue*, a value that the running closure has
 * captured. The closure of a host function keeps its index in `#hostFunctions` there.
 */
const FIRST_UPVALUE = -10_003;
/** The stack slots needed to read or write one level of nested tables. */
const LEVEL_VALUES = 4;
const NO_ERROR_HANDLER = 0;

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

/** Thrown through the interpreter when a script has used its time. */
export class ScriptTimeout extends Error {}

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

  constructor(instance: LuaInstance, state: number, buffer: number, lua: Lua) {
    this.checkTime = () => lua.checkTime();
    this.maxBytes = lua.maxBytes;
    this.#instance = instance;
    this.#state = state;
    this.#scratch = buffer;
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
    // Lua writes the length into the first word of the scratch buffer.
    const start = this.#instance.functions.lua_tolstring(this.#state, index, this.#scratch);
    const length = this.#instance.words[this.#scratch >> 2] as number;
    return this.#instance.bytes.subarray(start, start + length);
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
    const { functions } = this.#instance;
    const isShort = bytes.length <= SCRATCH_BYTES;
    const start = isShort ? this.#scratch : functions.malloc(bytes.length);
    try {
      this.#instance.bytes.set(bytes, start);
      functions.lua_pushlstring(this.#state, start, bytes.length);
    } finally {
      if (!isShort) functions.free(start);
    }
  }

  pushText(text: string): void {
    this.pushBytes(Buffer.from(text));
  }

  pushTable(items = 0): void {
    this.#instance.functions.lua_createtable(this.#state, items, 0);
  }

  /** Pushes an item of a table. */
  pushItem(table: number, index: number): void {
    this.#instance.functions.lua_rawgeti(this.#state, table, index);
  }

  /**
   * Pushes a field of a table, by default of the table at the top.
   * @param table the stack index of the table. A negative index must allow for the name, which is pushed first
   */
  pushField(name: string, table: number = SECOND_FROM_TOP): void {
    this.pushText(name);
    this.#instance.functions.lua_rawget(this.#state, table);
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

export class Lua {
  readonly stack: LuaStack;
  /** The most memory that scripts can use. */
  readonly maxBytes: number;
  readonly #instance: LuaInstance;
  /** A pointer to the "lua_State", which every function of the C interface takes. */
  readonly #state: number;
  readonly #scratch: number;
  /** A C pointer to `#dispatchHostCall`, through which Lua calls all host functions. */
  readonly #dispatchPointer: number;
  readonly #hostFunctions: LuaFunction[] = [];
  #usedBytes = 0;
  #peakBytes = 0;
  /**
   * Whether the allocator enforces `maxBytes`. True only within `compile` and `call`, because Lua can report a failed
   * allocation only in such a protected call.
   */
  #isLimited = false;
  #timeLimit: Pick<TimeLimit, 'isOver'> | undefined;

  /**
   * The stack of a new interpreter contains the function that executes a script.
   * @param functions for the prelude, which passes them on to scripts
   */
  constructor(compiled: CompiledLua, functions: Readonly<Record<string, LuaFunction>>, maxBytes: number) {
    this.maxBytes = maxBytes;
    const instance = (this.#instance = new LuaInstance(compiled, () => this.checkTime()));
    const lua = instance.functions;
    this.#scratch = lua.malloc(SCRATCH_BYTES);
    const allocate = instance.pointerTo((_, pointer, before, after) => this.#allocate(pointer, before, after), {
      parameters: 4,
      results: 1,
    });
    this.#dispatchPointer = instance.pointerTo((state) => this.#dispatchHostCall(state), { parameters: 1, results: 1 });
    this.#state = lua.lua_newstate(allocate, 0);
    this.stack = new LuaStack(instance, this.#state, this.#scratch, this);
    lua.luaL_openlibs(this.#state);
    this.#runPrelude(functions);
  }

  /** Calls the prelude with a table of the host functions, and a random seed. Its result stays on the stack. */
  #runPrelude(functions: Readonly<Record<string, LuaFunction>>): void {
    this.compile(Buffer.from(PRELUDE), 'prelude');
    this.stack.pushTable();
    for (const [name, work] of Object.entries(functions)) {
      this.stack.pushText(name);
      this.#pushHostFunction(work);
      this.stack.setField();
    }
    this.stack.pushNumber(randomInt(2 ** 31));
    const [parameterCount, resultCount] = [2, 1];
    this.#instance.functions.lua_pcall(this.#state, parameterCount, resultCount, NO_ERROR_HANDLER);
  }

  /** The peak memory usage. The interpreter still occupies that much, because WebAssembly memory never shrinks. */
  get peakBytes(): number {
    return this.#peakBytes;
  }

  /**
   * Whether garbage could make the next script fail. Lua collects garbage when its memory usage has doubled, but not
   * when an allocation fails. Above half of the limit, a script could therefore hit the limit before the next
   * collection.
   */
  get isCrowded(): boolean {
    return this.#usedBytes > this.maxBytes / 2;
  }

  /**
   * Compiles a script, and pushes it as a function. If it is invalid, pushes the text of the error and returns false.
   * Errors: `ScriptTimeout`.
   */
  compile(source: Uint8Array, name: string): boolean {
    const { functions } = this.#instance;
    // One allocation holds the source, followed by the name as a C string. `@` makes Lua show the name as it is.
    const start = functions.malloc(source.length + name.length + 2);
    this.#instance.bytes.set(source, start);
    this.#instance.bytes.set(Buffer.from(`@${name}\0`), start + source.length);
    this.#isLimited = true;
    const error = functions.luaL_loadbuffer(this.#state, start, source.length, start + source.length);
    this.#isLimited = false;
    functions.free(start);
    return error === 0;
  }

  /** Runs `work` under a time limit. Lua code within it throws `ScriptTimeout` when the time is up. */
  withTimeLimit<T>(timeLimit: Pick<TimeLimit, 'isOver'>, work: () => T): T {
    this.#timeLimit = timeLimit;
    try {
      return work();
    } finally {
      this.#timeLimit = undefined;
    }
  }

  /**
   * Calls the function on the stack below its parameters. Pushes its results and returns true, or pushes an error and
   * returns false. Errors: `ScriptTimeout`, or `RangeError` if a pattern needs too much stack. After any exception, the
   * interpreter cannot be used any more.
   */
  call(parameters: number, results: number): boolean {
    this.#isLimited = true;
    try {
      return this.#instance.functions.lua_pcall(this.#state, parameters, results, NO_ERROR_HANDLER) === 0;
    } finally {
      this.#isLimited = false;
    }
  }

  /** Errors: `ScriptTimeout` if the script has used its time. */
  checkTime(): void {
    if (this.#timeLimit?.isOver() === true) throw new ScriptTimeout();
  }

  /**
   * Pushes a Lua closure for `work`. Like `pcall`, the closure returns true and the results, or false and an error
   * text.
   */
  #pushHostFunction(work: LuaFunction): void {
    this.stack.pushNumber(this.#hostFunctions.length);
    this.#hostFunctions.push(work);
    // The closure takes that number as its one upvalue.
    this.#instance.functions.lua_pushcclosure(this.#state, this.#dispatchPointer, 1);
  }

  /** Lua calls this for every host function. Dispatches by the upvalue, and returns the number of results. */
  #dispatchHostCall(state: number): number {
    this.checkTime();
    // A coroutine has a stack of its own.
    const stack = state === this.#state ? this.stack : new LuaStack(this.#instance, state, this.#scratch, this);
    const work = this.#hostFunctions[stack.number(FIRST_UPVALUE)] as LuaFunction;
    try {
      const count = work(stack);
      // Puts true before the results.
      stack.pushBoolean(true);
      this.#instance.functions.lua_insert(state, -1 - count);
      return count + 1;
    } catch (error) {
      if (!(error instanceof RedisError)) throw error;
      stack.pushBoolean(false);
      stack.pushText(error.message);
      return 2;
    }
  }

  /**
   * Lua's allocator: changes the size of an allocation from `before` to `after` bytes. The pointer 0 asks for a new
   * one, and the size 0 frees it. Returns the new pointer, or 0 if there is not enough memory.
   */
  #allocate(pointer: number, before: number, after: number): number {
    const added = after - (pointer === 0 ? 0 : before);
    if (this.#isLimited && added > 0 && this.#usedBytes + added > this.maxBytes) return 0;
    this.#usedBytes += added;
    this.#peakBytes = Math.max(this.#peakBytes, this.#usedBytes);
    if (after > 0) return this.#instance.functions.realloc(pointer, after);
    this.#instance.functions.free(pointer);
    return 0;
  }
}
