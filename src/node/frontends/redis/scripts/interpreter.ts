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
 * the indexes 1 to `stack.size`, pushes its results, and returns their number. `plainAt` copies a Lua value to
 * JavaScript, and `pushPlain` copies one back. Lua's memory limit does not cover JavaScript values, so each call limits
 * them with a `CopyBudget`.
 *
 * After any error but a `RedisError`, the interpreter is in an undefined state and must not be used again.
 */
import { hash as digest } from 'node:crypto';
import type { NodeLog } from '../../../runtime/log.js';
import { RedisError, ScriptMemoryError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { BIT_OPERATIONS } from './bits.js';
import { CopyBudget } from './copy-budget.js';
import { decodeJson, encodeJson, JSON_DEFAULTS, type JsonSettings } from './json.js';
import { formatInteger } from './long-integers.js';
import { BOOLEAN, type LuaFunction, type LuaStack, STRING, TABLE, TOP } from './lua-stack.js';
import { Lua } from './lua.js';
import type { CompiledLua } from './lua-module.js';
import { decodeMessagePack, encodeMessagePack, MAX_ENCODED_DEPTH } from './message-pack.js';
import { plainAt, pushPlain } from './plain-values.js';
import { ERROR, lineAtTop, pushReply, textField } from './replies.js';
import { STRUCT_FUNCTIONS } from './struct.js';
import type { TimeLimit } from './time-limit.js';
import { type Span, spanOf } from '../../../../base/span.js';
import { argumentAt, requestIn } from './call-request.js';
import { latin1Of } from '../keys/names.js';

/** The cache of compiled scripts is cleared when their sources exceed this fraction of the memory limit. */
const COMPILED_SHARE = 1 / 32;
/** Estimated memory overhead of a script, in addition to its source. */
export const SCRIPT_BYTES = 1024;
/**
 * The indexes of two values that always stay on Lua's stack: the prelude's function that executes a script, and the
 * table of compiled scripts.
 */
const [EXECUTE, COMPILED] = [1, 2];
/** Begins an optional first line such as `#!lua flags=no-writes`, which the callers have already validated. */
const SHEBANG = Buffer.from('#!');
/** The first byte of Lua bytecode. It is refused, because forged bytecode could damage the interpreter. */
const BYTECODE = 0x1b;
/** The levels of the node's log for the levels 0 to 3 of `redis.log`: debug, verbose, notice and warning. */
const LEVELS = ['debug', 'debug', 'info', 'warn'] as const;
/** A text of `redis.log` is cut to this length, as in Redis. */
const MAX_LOGGED_BYTES = 1024;
const MAX_INT32 = 2 ** 31 - 1;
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
  /** Set for a library (FUNCTION LOAD): the function to call, in lower case, or '' to list the library's functions. */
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
  /** Set by `run`, and cleared by `clean`. */
  #runningScript: ScriptCall | undefined;
  /** The settings of `cjson`. `run` resets them, so that one script cannot affect the next. */
  readonly #json = { settings: JSON_DEFAULTS };
  /** The RESP version of the replies to `redis.call`, independent of the client's. `redis.setresp` changes it. */
  #respVersion: RespVersion = 2;

  constructor(compiled: CompiledLua, log: NodeLog, maxBytes: number) {
    this.#log = log;
    this.#lua = new Lua(compiled, this.#functions(), maxBytes);
    // The prelude has left its function at the index EXECUTE. Push the empty cache above it, at the index COMPILED.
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
    const { hash, keys, parameters, functionName } = script;
    const index = this.compile(hash, source);
    const { stack } = this.#lua;
    this.#runningScript = script;
    this.#json.settings = JSON_DEFAULTS;
    this.#respVersion = 2;
    // Calls execute(script, keys, parameters, functionName).
    stack.pushCopy(EXECUTE);
    stack.pushItem(COMPILED, index);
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
    const { stack } = this.#lua;
    if (source[0] === BYTECODE) throw new RedisError('ERR a script must be a text');
    this.#compiledBytes += source.length + SCRIPT_BYTES;
    if (this.#compiledBytes > COMPILED_SHARE * this.#lua.maxBytes) this.#forgetCompiled();
    stack.pushCopy(COMPILED);
    if (!this.#lua.compile(withoutShebang(source), 'user_script'))
      throw errorOf(`ERR Error compiling script (new function): ${lineAtTop(stack)}`);
    const index = this.#indexes.size + 1;
    stack.setItem(index);
    stack.pop();
    this.#indexes.set(hash, index);
    return index;
  }

  #forgetCompiled(): void {
    const { stack } = this.#lua;
    // Truncate the stack to drop the table at the index COMPILED, and push an empty table in its place.
    stack.size = EXECUTE;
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
    pushReply(stack, reply.bytes, reply.start);
    return reply.bytes[reply.start] === ERROR;
  }

  /** The functions of the node, which the prelude passes on to scripts. Each returns its number of results. */
  #functions(): Readonly<Record<string, LuaFunction>> {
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
        const text =
          stack.type(2) === STRING ? Buffer.from(stack.view(2).subarray(0, MAX_LOGGED_BYTES)).toString() : '';
        this.#log[level]({ text }, 'a script has logged a text');
        return 0;
      },
      null: (stack) => {
        stack.pushNull();
        return 1;
      },
      sha1hex: (stack) => {
        if (stack.size !== 1) throw new RedisError('wrong number of arguments');
        stack.pushText(sha1(textIn(stack, 1)));
        return 1;
      },
      formatInteger,
      ...STRUCT_FUNCTIONS,
      ...jsonFunctions(this.#json),
      encodeMessagePack: (stack) => {
        const limits = { maxDepth: MAX_ENCODED_DEPTH, budget: new CopyBudget(stack) };
        let packed = '';
        for (let i = 1; i <= stack.size; i++) packed += encodeMessagePack(plainAt(stack, i, limits), limits.budget);
        stack.pushLatin1(packed);
        return 1;
      },
      decodeMessagePack: (stack) => unpackMessages(stack, /* withOffset */ true),
      unpackMessagePack: (stack) => unpackMessages(stack, /* withOffset */ false),
      ...Object.fromEntries(Object.entries(BIT_OPERATIONS).map(([name, work]) => [name, numericFunction(work)])),
    };
  }
}

/**
 * Arguments: the bytes, and optionally the maximum number of values and the start offset. Results: if wanted, the offset
 * after the last value (-1 if no bytes are left), and then the values.
 */
function unpackMessages(stack: LuaStack, withOffset: boolean): number {
  const { size } = stack;
  const count = size >= 2 ? stack.number(2) : undefined;
  const start = size >= 3 ? stack.number(3) : undefined;
  const { values, end } = decodeMessagePack(textIn(stack, 1), new CopyBudget(stack), start, count);
  if (withOffset) stack.pushNumber(end);
  for (const value of values) pushPlain(stack, value);
  return values.length + (withOffset ? 1 : 0);
}

/** The functions of `cjson`. A settings function stores its argument, if any, and returns the current value. */
function jsonFunctions(json: { settings: Readonly<JsonSettings> }): Readonly<Record<string, LuaFunction>> {
  const numberSetting =
    (name: 'encodeDepth' | 'decodeDepth' | 'digits', max: number): LuaFunction =>
    (stack) => {
      const n = stack.size === 0 ? json.settings[name] : Math.trunc(stack.number(1));
      if (!(n >= 1 && n <= max)) throw new RedisError(`expected integer between 1 and ${max}`);
      json.settings = { ...json.settings, [name]: n };
      stack.pushNumber(n);
      return 1;
    };
  return {
    encodeJson(stack) {
      const { settings } = json;
      const value = plainAt(stack, 1, { refusedDepth: settings.encodeDepth, budget: new CopyBudget(stack) });
      stack.pushLatin1(encodeJson(value, new CopyBudget(stack), settings));
      return 1;
    },
    decodeJson(stack) {
      pushPlain(stack, decodeJson(latin1In(stack, 1), new CopyBudget(stack), json.settings));
      return 1;
    },
    encodeDepth: numberSetting('encodeDepth', MAX_INT32),
    decodeDepth: numberSetting('decodeDepth', MAX_INT32),
    digits: numberSetting('digits', JSON_DEFAULTS.digits),
    invalidNumbers(stack) {
      if (stack.size > 0) json.settings = { ...json.settings, invalidNumbers: invalidNumbersIn(stack) };
      const { settings } = json;
      if (settings.invalidNumbers === 'null') stack.pushText('null');
      else stack.pushBoolean(settings.invalidNumbers === 'text');
      return 1;
    },
  };
}

/**
 * Reads the argument of `cjson.encode_invalid_numbers`, which chooses how NaN and infinity are encoded: as text, as
 * null, or not at all ('error'). Errors: ERR.
 */
function invalidNumbersIn(stack: LuaStack): JsonSettings['invalidNumbers'] {
  if (stack.type(1) === BOOLEAN) return stack.boolean(1) ? 'text' : 'error';
  const word = stack.type(1) === STRING ? stack.bytes(1).toString() : '';
  if (word === 'on' || word === 'off') return word === 'on' ? 'text' : 'error';
  if (word === 'null') return word;
  throw new RedisError("expected a boolean, 'on', 'off' or 'null'");
}

/** Makes a function of numbers callable from Lua. */
function numericFunction(work: (...values: number[]) => number | string): LuaFunction {
  return (stack) => {
    const values: number[] = [];
    for (let i = 1, { size } = stack; i <= size; i++) values.push(stack.checkedNumber(i));
    const result = work(...values);
    if (typeof result === 'string') stack.pushText(result);
    else stack.pushNumber(result);
    return 1;
  };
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

/** Like `argumentAt`, with one character for each byte. */
function latin1In(stack: LuaStack, index: number): string {
  if (stack.type(index) !== STRING) return textIn(stack, index).toString('latin1');
  const { bytes, start, end } = stack.span(index);
  return latin1Of(bytes, start, end);
}

/** Like `argumentAt`, as a buffer. */
function textIn(stack: LuaStack, index: number): Buffer {
  const { bytes, start, end } = argumentAt(stack, index);
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start);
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
