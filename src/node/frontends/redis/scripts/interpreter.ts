/**
 * One Lua interpreter with the scripts that it has compiled. All clients with the same credential share it
 * (scripts.ts). This file also has the functions of the node that scripts can call, such as `redis.call` and
 * `cjson.encode`.
 *
 * The *prelude* (prelude.ts) is Lua code that runs once per interpreter. It builds the sandbox from these functions.
 *
 * The owner calls `run` or `compile` inside `withTimeLimit`, and calls `clean` afterwards.
 *
 * Values pass between JavaScript and Lua on a stack, as in Lua's C API. A function of the node finds its arguments at
 * the indexes 1 to `stack.size`, pushes its results, and returns their number. Lua's memory limit does not cover JavaScript
 * values, so each call limits them with a `CopyBudget`.
 *
 * After any error but a `RedisError`, the interpreter is in an undefined state and must not be used again.
 */
import { hash as digest } from 'node:crypto';
import type { NodeLog } from '../../../runtime/log.js';
import { RedisError, ScriptMemoryError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { BIT_FUNCTIONS } from './bits.js';
import { decodeJson } from './json-decoder.js';
import { encodeJson } from './json-encoder.js';
import { JSON_DEFAULTS, jsonSettingFunctions } from './json-settings.js';
import { formatInteger } from './long-integers.js';
import { type LuaFunction, type LuaStack, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';
import { type HostLibraries, Lua } from './lua.js';
import type { CompiledLua } from './lua-module.js';
import { MESSAGE_PACK_FUNCTIONS } from './message-pack.js';
import { randomFunctions } from './random-numbers.js';
import { ERROR, lineAtTop, pushReply, textField } from './replies.js';
import { STRUCT_FUNCTIONS } from './struct.js';
import type { TimeLimit } from './time-limit.js';
import { type Span, spanOf } from '../../../../base/span.js';
import { requestIn } from './call-request.js';

/** The cache of compiled scripts is cleared when their sources exceed this fraction of the memory limit. */
const COMPILED_SHARE = 1 / 32;
/** Estimated memory overhead of a script, in addition to its source. */
export const SCRIPT_BYTES = 1024;
/**
 * The indexes of the values that always stay on Lua's stack: the prelude's function that executes a script, and the
 * tables of compiled libraries and scripts.
 */
const [EXECUTE, LIBRARIES, COMPILED] = [1, 2, 3];
/** Begins an optional first line such as `#!lua flags=no-writes`, which the callers have already validated. */
const SHEBANG = Buffer.from('#!');
/** The first byte of Lua bytecode. It is refused, because forged bytecode could damage the interpreter. */
const BYTECODE = 0x1b;
/** The levels of the node's log for the levels 0 to 3 of `redis.log`: debug, verbose, notice and warning. */
const LEVELS = ['debug', 'debug', 'info', 'warn'] as const;
/** A text of `redis.log` is cut to this length, as in Redis. */
const MAX_LOGGED_BYTES = 1024;
/** Matches the out-of-memory errors of Lua and `CopyBudget`. Only their text survives the way through Lua. */
const LACK_OF_MEMORY = /not enough memory|pass less at once/;

/** A script with its arguments. */
export interface ScriptCall {
  /** The SHA-1 of the source, under which the compiled script is cached. */
  readonly hash: string;
  /** The table KEYS of the script. */
  readonly keys: readonly Span[];
  /** The table ARGV. */
  readonly parameters: readonly Span[];
  /** The source of a library (FUNCTION LOAD). Calls with the same buffer share the library's variables. */
  readonly library?: Buffer | undefined;
  /** Set for a library: the function to call, in lower case, or '' to list the library's functions. */
  readonly functionName?: string | undefined;
  /**
   * Executes a command for the script, and returns its reply in this version of the protocol, valid until the next one.
   */
  execute(this: void, request: Request, respVersion: RespVersion): Span;
}

type RespVersion = ReplyWriter['respVersion'];

/** Reads the result at the top of the stack. `respVersion` is the version that the script has chosen. */
export type ResultReader<T> = (stack: LuaStack, respVersion: RespVersion) => T;

export class Interpreter {
  readonly #log: NodeLog;
  readonly #lua: Lua;
  /** The estimated size of the cache of compiled scripts. */
  #compiledBytes = 0;
  /** The index of each script in the table of compiled ones, by its hash. */
  readonly #indexes = new Map<string, number>();
  /** The index of each library in the table of libraries, by its source. */
  readonly #libraries = new Map<Buffer, number>();
  #lastLibraryIndex = 0;
  /** Set by `run`, and cleared by `clean`. */
  #runningScript: ScriptCall | undefined;
  /** The settings of `cjson`. `run` resets them, so that one script cannot affect the next. */
  readonly #json = { settings: JSON_DEFAULTS };
  /** The RESP version of the replies to `redis.call`, independent of the client's. `redis.setresp` changes it. */
  #respVersion: RespVersion = 2;

  constructor(compiled: CompiledLua, log: NodeLog, maxBytes: number) {
    this.#log = log;
    this.#lua = new Lua(compiled, this.#hostLibraries(), maxBytes);
    // The prelude has left its function at the index EXECUTE.
    this.#lua.stack.pushTable();
    this.#lua.stack.pushTable();
  }

  /** The memory that the interpreter occupies. This is its peak usage, because WebAssembly memory never shrinks. */
  get usedBytes(): number {
    return this.#lua.peakBytes;
  }

  /** Whether over half of the memory is in use. Garbage could then make the next script fail. */
  get isCrowded(): boolean {
    return this.#lua.isCrowded;
  }

  /** Runs `work` under a time limit. Lua code within it throws `ScriptTimeout` when the time is up. */
  withTimeLimit<T>(timeLimit: TimeLimit, work: () => T): T {
    return this.#lua.withTimeLimit(timeLimit, work);
  }

  /** Executes a script. Errors: those of the script, and of `Lua.call`. */
  run<T>(script: ScriptCall, source: Buffer, readResult: ResultReader<T>): T {
    const { hash, keys, parameters, library, functionName } = script;
    const index = library === undefined ? this.compile(hash, source) : this.#compileLibrary(library);
    const { stack } = this.#lua;
    this.#runningScript = script;
    this.#json.settings = JSON_DEFAULTS;
    this.#respVersion = 2;
    // Calls execute(script, keys, parameters, functionName).
    stack.pushCopy(EXECUTE);
    stack.pushItem(library === undefined ? COMPILED : LIBRARIES, index);
    pushTexts(stack, keys);
    pushTexts(stack, parameters);
    if (functionName !== undefined) stack.pushText(functionName);
    if (!this.#lua.call(functionName === undefined ? 3 : 4, /* results */ 1)) throw scriptError(stack, hash);
    return readResult(stack, this.#respVersion);
  }

  /** Adds a script to the table of compiled ones, and returns its index. Errors: ERR if it is invalid; `ScriptTimeout`. */
  compile(hash: string, source: Buffer): number {
    const known = this.#indexes.get(hash);
    if (known !== undefined) return known;
    this.#compiledBytes += source.length + SCRIPT_BYTES;
    if (this.#compiledBytes > COMPILED_SHARE * this.#lua.maxBytes) this.#forgetCompiled();
    const index = this.#indexes.size + 1;
    this.#compileInto(COMPILED, index, source, 'user_script');
    this.#indexes.set(hash, index);
    return index;
  }

  #compileLibrary(source: Buffer): number {
    const known = this.#libraries.get(source);
    if (known !== undefined) return known;
    this.#compileInto(LIBRARIES, ++this.#lastLibraryIndex, source, 'user_function');
    this.#libraries.set(source, this.#lastLibraryIndex);
    return this.#lastLibraryIndex;
  }

  #compileInto(table: number, index: number, source: Buffer, name: string): void {
    const { stack } = this.#lua;
    if (source[0] === BYTECODE) throw new RedisError('ERR a script must be a text');
    stack.pushCopy(table);
    if (!this.#lua.compile(withoutShebang(source), name))
      throw errorOf(`ERR Error compiling script (new function): ${lineAtTop(stack)}`);
    stack.setItem(index);
    stack.pop();
  }

  /** Frees a library with its variables. */
  forgetLibrary(source: Buffer): void {
    const index = this.#libraries.get(source);
    if (index === undefined) return;
    const { stack } = this.#lua;
    stack.pushCopy(LIBRARIES);
    stack.pushNil();
    stack.setItem(index);
    stack.pop();
    this.#libraries.delete(source);
  }

  #forgetCompiled(): void {
    const { stack } = this.#lua;
    // Truncate the stack to drop the table at the index COMPILED, and push an empty table in its place.
    stack.size = LIBRARIES;
    stack.pushTable();
    this.#compiledBytes = 0;
    this.#indexes.clear();
  }

  /** Drops the last script's result. Must be called before the interpreter is reused. */
  clean(): void {
    this.#runningScript = undefined;
    this.#lua.stack.size = COMPILED;
  }

  /** Executes the command in the arguments, and pushes its reply. Returns whether that is an error. */
  #callCommand(stack: LuaStack): boolean {
    let reply: Span;
    try {
      reply = (this.#runningScript as ScriptCall).execute(requestIn(stack), this.#respVersion);
    } catch (error) {
      if (!(error instanceof RedisError)) throw error;
      // A request with invalid arguments fails like a command.
      reply = spanOf(`-ERR ${error.message}\r\n`);
    }
    pushReply(stack, reply, reply.start);
    return reply.bytes[reply.start] === ERROR;
  }

  /** The functions of the node, which the prelude passes on to scripts. Each returns its number of results. */
  #hostLibraries(): HostLibraries {
    const withSettings =
      (name: string, convert: typeof encodeJson): LuaFunction =>
      (stack) => {
        if (stack.size !== 1) throw new RedisError(`bad argument #1 to '${name}' (expected 1 argument)`);
        convert(stack, this.#json.settings);
        return 1;
      };
    const conversions = { encode: withSettings('encode', encodeJson), decode: withSettings('decode', decodeJson) };
    return {
      redis: this.#redisFunctions(),
      cjson: { ...conversions, ...jsonSettingFunctions(this.#json) },
      cmsgpack: MESSAGE_PACK_FUNCTIONS,
      struct: STRUCT_FUNCTIONS,
      bit: BIT_FUNCTIONS,
      math: randomFunctions(),
      string: { formatInteger },
    };
  }

  #redisFunctions(): HostLibraries[string] {
    return {
      call: (stack) => {
        if (!this.#callCommand(stack)) return 1;
        this.#lua.checkTime();
        return stack.raise();
      },
      pcall: (stack) => {
        this.#callCommand(stack);
        return 1;
      },
      setresp: (stack) => {
        const version = stack.checkedNumber(1);
        if (version !== 2 && version !== 3) throw new RedisError('RESP version must be 2 or 3.');
        this.#respVersion = version;
        return 0;
      },
      log: (stack) => {
        const level = LEVELS[stack.number(1)] ?? 'info';
        // Log the text as a field, which gets quoted, so that a script cannot forge an entry of the audit log.
        this.#log[level]({ text: loggedText(stack) }, 'a script has logged a text');
        return 0;
      },
      sha1hex: (stack) => {
        if (stack.size !== 1) throw new RedisError('wrong number of arguments');
        stack.pushName(sha1(isText(stack, 1) ? stack.view(1) : Buffer.alloc(0)));
        return 1;
      },
    };
  }
}

function isText(stack: LuaStack, index: number): boolean {
  return stack.type(index) === STRING || stack.type(index) === NUMBER;
}

/** The strings and numbers after the level of `redis.log`, with spaces between. */
function loggedText(stack: LuaStack): string {
  const parts: Buffer[] = [];
  for (let i = 2, left = MAX_LOGGED_BYTES; i <= stack.size && left > 0; i++) {
    if (!isText(stack, i)) continue;
    const part = Buffer.from(stack.view(i).subarray(0, left));
    parts.push(part);
    left -= part.length + 1;
  }
  return parts.join(' ');
}

export function sha1(text: Uint8Array): string {
  return digest('sha1', text);
}

/** Strips the shebang, but keeps its line break, so that the line numbers in errors stay correct. */
function withoutShebang(source: Buffer): Buffer {
  if (!source.subarray(0, SHEBANG.length).equals(SHEBANG)) return source;
  const end = source.indexOf('\n');
  return end < 0 ? Buffer.alloc(0) : source.subarray(end);
}

function pushTexts(stack: LuaStack, texts: readonly Span[]): void {
  stack.pushTable(texts.length);
  for (let i = 0; i < texts.length; i++) {
    stack.pushSpan(texts[i] as Span);
    stack.setItem(i + 1);
  }
}

/** Converts the error at the top of the stack: a text, or the table `{ err = … }` of a command that has failed. */
function scriptError(stack: LuaStack, hash: string): RedisError {
  const type = stack.type(TOP);
  const message = type === STRING ? lineAtTop(stack) : '';
  const text = type === TABLE ? textField(stack, 'err') : `ERR ${message}`;
  return errorOf(`${text ?? 'ERR unknown error'} script: ${hash}`);
}

function errorOf(text: string): RedisError {
  return LACK_OF_MEMORY.test(text) ? new ScriptMemoryError(text) : new RedisError(text);
}
