/**
 * A Lua interpreter with limits for the time and memory of scripts. Only this file and lua-stack.ts call the C
 * interface of Lua.
 *
 * An endless script is ended by a JavaScript exception, which no `pcall` of the script catches. The exception leaves
 * the interpreter in an undefined state, so the caller must create another one. The clock is read in all loops of the
 * interpreter (metered-loops.ts), and after each call of a *host function*: a JavaScript function that scripts can
 * call, such as `redis.call`. The *prelude* (prelude.ts) is the Lua code that builds the sandbox from these functions.
 *
 * Cost: 10 ms and 1 MB. The memory grows up to `maxBytes` and is freed only with the interpreter.
 */
import { RedisError } from '../resp/redis-error.js';
import { type CompiledLua, LuaInstance } from './lua-module.js';
import { type LuaFunction, LuaStack, SCRATCH_BYTES } from './lua-stack.js';
import { PRELUDE } from './prelude.js';
import type { TimeLimit } from './time-limit.js';

/**
 * The pseudo-index "lua_upvalueindex(1)". It addresses the first *upvalue*, a value that the running closure has
 * captured. The closure of a host function keeps its index in `#hostFunctions` there.
 */
const FIRST_UPVALUE = -10_003;
const NO_ERROR_HANDLER = 0;

/** Thrown through the interpreter when a script has used its time. */
export class ScriptTimeout extends Error {}

/** The functions of the node, by the name of their library. */
export type HostLibraries = Readonly<Record<string, Readonly<Record<string, LuaFunction>>>>;

/** `os.clock`, in seconds. The clock of the C library overflows after 35 minutes. */
function clock(stack: LuaStack): number {
  stack.pushNumber(performance.now() / 1000);
  return 1;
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
  #enforcesMaxBytes = false;
  #timeLimit: Pick<TimeLimit, 'isOver'> | undefined;

  /**
   * The stack of a new interpreter contains the function that executes a script.
   * @param libraries for the prelude, which passes them on to scripts
   */
  constructor(compiled: CompiledLua, libraries: HostLibraries, maxBytes: number) {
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
    this.#runPrelude({ ...libraries, os: { clock } });
  }

  /** Calls the prelude with a table of the host functions, and `cjson.null`. Its result stays on the stack. */
  #runPrelude(libraries: HostLibraries): void {
    this.compile(Buffer.from(PRELUDE), 'prelude');
    this.stack.pushTable();
    for (const [library, functions] of Object.entries(libraries)) {
      this.stack.pushName(library);
      this.stack.pushTable();
      for (const [name, work] of Object.entries(functions)) {
        this.stack.pushName(name);
        this.#pushHostFunction(work);
        this.stack.setField();
      }
      this.stack.setField();
    }
    this.stack.pushNull();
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
    this.#enforcesMaxBytes = true;
    const error = functions.luaL_loadbuffer(this.#state, start, source.length, start + source.length);
    this.#enforcesMaxBytes = false;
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
    this.#enforcesMaxBytes = true;
    try {
      return this.#instance.functions.lua_pcall(this.#state, parameters, results, NO_ERROR_HANDLER) === 0;
    } finally {
      this.#enforcesMaxBytes = false;
    }
  }

  /** Errors: `ScriptTimeout` if the script has used its time. */
  checkTime(): void {
    if (this.#timeLimit?.isOver() === true) throw new ScriptTimeout();
  }

  /** Pushes a Lua closure for `work`. */
  #pushHostFunction(work: LuaFunction): void {
    this.stack.pushNumber(this.#hostFunctions.length);
    this.#hostFunctions.push(work);
    // The closure takes that number as its one upvalue.
    this.#instance.functions.lua_pushcclosure(this.#state, this.#dispatchPointer, 1);
  }

  /** Lua calls this for every host function. Dispatches by the upvalue, and returns the number of results. */
  #dispatchHostCall(state: number): number {
    // A coroutine has a stack of its own.
    const stack = state === this.#state ? this.stack : new LuaStack(this.#instance, state, this.#scratch, this);
    const work = this.#hostFunctions[stack.number(FIRST_UPVALUE)] as LuaFunction;
    try {
      const count = work(stack);
      this.checkTime();
      return count;
    } catch (error) {
      if (!(error instanceof RedisError)) throw error;
      this.checkTime();
      // As "luaL_error" does, begin the message with the line of the caller.
      const { functions } = this.#instance;
      stack.size = 0;
      functions.luaL_where(state, 1);
      stack.pushText(error.message);
      functions.lua_concat(state, 2);
      return stack.raise();
    }
  }

  /**
   * Lua's allocator: changes the size of an allocation from `before` to `after` bytes. The pointer 0 asks for a new
   * one, and the size 0 frees it. Returns the new pointer, or 0 if there is not enough memory.
   */
  #allocate(pointer: number, before: number, after: number): number {
    const added = after - (pointer === 0 ? 0 : before);
    if (this.#enforcesMaxBytes && added > 0 && this.#usedBytes + added > this.maxBytes) return 0;
    this.#usedBytes += added;
    this.#peakBytes = Math.max(this.#peakBytes, this.#usedBytes);
    if (after > 0) return this.#instance.functions.realloc(pointer, after);
    this.#instance.functions.free(pointer);
    return 0;
  }
}
