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
import { createHash } from 'node:crypto';
import type { NodeLog } from '../../../runtime/log.js';
import { RedisError, ScriptMemoryError } from '../resp/redis-error.js';
import { type ReplyWriter, textOfFloat } from '../resp/reply-writer.js';
import { Request } from '../resp/request.js';
import { BIT_OPERATIONS } from './bits.js';
import { CopyBudget } from './copy-budget.js';
import { decodeJson, encodeJson, JSON_DEFAULTS, type JsonSettings } from './json.js';
import { formatInteger } from './long-integers.js';
import { BOOLEAN, type LuaFunction, type LuaStack, NIL, NUMBER, STRING, TABLE, TOP } from './lua-stack.js';
import { Lua } from './lua.js';
import type { CompiledLua } from './lua-module.js';
import { decodeMessagePack, encodeMessagePack, MAX_ENCODED_DEPTH } from './message-pack.js';
import { plainAt, pushPlain } from './plain-values.js';
import { lineAtTop, pushReply, textField } from './replies.js';
import { STRUCT_FUNCTIONS } from './struct.js';
import type { TimeLimit } from './time-limit.js';

/** The cache of compiled scripts is cleared when their sources exceed this fraction of the memory limit. */
const COMPILED_SHARE = 1 / 32;
/** Estimated memory overhead of a script, in addition to its source. */
export const SCRIPT_BYTES = 1024;
/**
 * The indexes of two values that always stay on Lua's stack: the prelude's function that executes a script, and the
 * table of compiled scripts by hash.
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
  readonly keys: readonly Buffer[];
  /** The table ARGV. */
  readonly parameters: readonly Buffer[];
  /** Set for a library (FUNCTION LOAD): the function to call, in lower case, or '' to list the library's functions. */
  readonly functionName?: string;
  /**
   * Executes a command for the script, and returns its reply in this version of the protocol.
   */
  execute(this: void, request: Request, respVersion: RespVersion): Buffer;
}

type RespVersion = ReplyWriter['respVersion'];

/** Reads the result at the top of the stack. `respVersion` is the version that the script has chosen. */
export type ResultReader<T> = (stack: LuaStack, respVersion: RespVersion) => T;

export class Interpreter {
  readonly #log: NodeLog;
  readonly #lua: Lua;
  /** The estimated size of the cache of compiled scripts. */
  #compiledBytes = 0;
  /** Set by `run`, and cleared by `clean`. */
  #runningScript: ScriptCall | undefined;
  /** The settings of `cjson`. `run` resets them, so that one script cannot affect the next. */
  readonly #jsonSettings: JsonSettings = { ...JSON_DEFAULTS };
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
    this.compile(hash, source);
    const { stack } = this.#lua;
    this.#runningScript = script;
    Object.assign(this.#jsonSettings, JSON_DEFAULTS);
    this.#respVersion = 2;
    // Calls execute(script, keys, parameters, functionName).
    stack.pushCopy(EXECUTE);
    stack.pushField(hash, COMPILED);
    pushTexts(stack, keys);
    pushTexts(stack, parameters);
    if (functionName === undefined) stack.pushNil();
    else stack.pushText(functionName);
    const [parameterCount, resultCount] = [4, 1];
    if (!this.#lua.call(parameterCount, resultCount)) throw scriptError(stack, hash);
    return readResult(stack, this.#respVersion);
  }

  /** Adds a script to the table of compiled ones. Errors: ERR if it is invalid; `ScriptTimeout`. */
  compile(hash: string, source: Buffer): void {
    const { stack } = this.#lua;
    stack.pushField(hash, COMPILED);
    const isCompiled = stack.type(TOP) !== NIL;
    stack.pop();
    if (isCompiled) return;
    if (source[0] === BYTECODE) throw new RedisError('ERR a script must be a text');
    this.#compiledBytes += source.length + SCRIPT_BYTES;
    if (this.#compiledBytes > COMPILED_SHARE * this.#lua.maxBytes) this.#forgetCompiled();
    // compiled[hash] = the compiled script
    stack.pushCopy(COMPILED);
    stack.pushText(hash);
    if (!this.#lua.compile(withoutShebang(source), 'user_script'))
      throw errorOf(`ERR Error compiling script (new function): ${lineAtTop(stack)}`);
    stack.setField();
    stack.pop();
  }

  #forgetCompiled(): void {
    const { stack } = this.#lua;
    // Truncate the stack to drop the table at the index COMPILED, and push an empty table in its place.
    stack.size = EXECUTE;
    stack.pushTable();
    this.#compiledBytes = 0;
  }

  /** Drops the last script's arguments and results. Must be called before the interpreter is reused. */
  clean(): void {
    this.#runningScript = undefined;
    this.#lua.stack.size = COMPILED;
    this.#lua.stack.pushCopy(EXECUTE);
    const [parameterCount, resultCount] = [0, 0];
    this.#lua.call(parameterCount, resultCount);
  }

  /** The functions of the node, which the prelude passes on to scripts. Each returns its number of results. */
  #functions(): Readonly<Record<string, LuaFunction>> {
    return {
      call: (stack) => {
        const request = requestIn(stack);
        pushReply(stack, (this.#runningScript as ScriptCall).execute(request, this.#respVersion));
        this.#lua.checkTime();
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
      ...jsonFunctions(this.#jsonSettings),
      encodeMessagePack: (stack) => {
        const limits = { maxDepth: MAX_ENCODED_DEPTH, budget: new CopyBudget(stack) };
        const values = Array.from({ length: stack.size }, (_, i) =>
          encodeMessagePack(plainAt(stack, i + 1, limits), limits.budget),
        );
        stack.pushBytes(Buffer.concat(values));
        return 1;
      },
      // Arguments: the bytes, and optionally the maximum number of values and the start offset. Results: the offset
      // after the last value (-1 if no bytes are left), and then the values.
      decodeMessagePack: (stack) => {
        const count = stack.size >= 2 ? stack.number(2) : undefined;
        const start = stack.size >= 3 ? stack.number(3) : undefined;
        const { values, end } = decodeMessagePack(textIn(stack, 1), new CopyBudget(stack), start, count);
        stack.pushNumber(end);
        for (const value of values) pushPlain(stack, value);
        return values.length + 1;
      },
      ...Object.fromEntries(Object.entries(BIT_OPERATIONS).map(([name, work]) => [name, numericFunction(work)])),
    };
  }
}

/** The functions of `cjson`. A settings function stores its argument, if any, and returns the current value. */
function jsonFunctions(settings: JsonSettings): Readonly<Record<string, LuaFunction>> {
  const numberSetting =
    (name: 'encodeDepth' | 'decodeDepth' | 'digits', max: number): LuaFunction =>
    (stack) => {
      const n = stack.size === 0 ? settings[name] : Math.trunc(stack.number(1));
      if (!(n >= 1 && n <= max)) throw new RedisError(`expected integer between 1 and ${max}`);
      settings[name] = n;
      stack.pushNumber(n);
      return 1;
    };
  return {
    encodeJson(stack) {
      const value = plainAt(stack, 1, { refusedDepth: settings.encodeDepth, budget: new CopyBudget(stack) });
      // Lua strings are bytes. 'latin1' maps each byte to one character and back, so the bytes pass unchanged.
      stack.pushBytes(Buffer.from(encodeJson(value, new CopyBudget(stack), settings), 'latin1'));
      return 1;
    },
    decodeJson(stack) {
      pushPlain(stack, decodeJson(textIn(stack, 1).toString('latin1'), new CopyBudget(stack), settings));
      return 1;
    },
    encodeDepth: numberSetting('encodeDepth', MAX_INT32),
    decodeDepth: numberSetting('decodeDepth', MAX_INT32),
    digits: numberSetting('digits', JSON_DEFAULTS.digits),
    invalidNumbers(stack) {
      if (stack.size > 0) settings.invalidNumbers = invalidNumbersIn(stack);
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
    const result = work(...Array.from({ length: stack.size }, (_, i) => stack.checkedNumber(i + 1)));
    if (typeof result === 'string') stack.pushText(result);
    else stack.pushNumber(result);
    return 1;
  };
}

export function sha1(text: Uint8Array): string {
  return createHash('sha1').update(text).digest('hex');
}

/** Strips the shebang, but keeps its line break, so that the line numbers in errors stay correct. */
function withoutShebang(source: Buffer): Buffer {
  if (!source.subarray(0, SHEBANG.length).equals(SHEBANG)) return source;
  const end = source.indexOf('\n');
  return end < 0 ? Buffer.alloc(0) : source.subarray(end);
}

function pushTexts(stack: LuaStack, texts: readonly Buffer[]): void {
  stack.pushTable(texts.length);
  for (const [i, text] of texts.entries()) {
    stack.pushBytes(text);
    stack.setItem(i + 1);
  }
}

/** A string or number that a script has passed. Errors: ERR. */
function textIn(stack: LuaStack, index: number): Buffer {
  const type = stack.type(index);
  if (type === STRING) return stack.bytes(index);
  if (type === NUMBER) return Buffer.from(textOfNumber(stack.number(index)));
  throw new RedisError('Command arguments must be strings or integers');
}

/** An integer that fits into 64 bits is written with all its digits, and never with an exponent. */
function textOfNumber(n: number): string {
  return Number.isInteger(n) && Math.abs(n) < 2 ** 63 ? `${BigInt(n)}` : textOfFloat(n);
}

/** Builds a request from the arguments of `redis.call`: one buffer, with the start and end of each argument in it. */
function requestIn(stack: LuaStack): Request {
  if (stack.size === 0) throw new RedisError('Please specify at least one argument for this redis.call()');
  const budget = new CopyBudget(stack);
  const parts = Array.from({ length: stack.size }, (_, i) => {
    const part = textIn(stack, i + 1);
    budget.countValue(part.length);
    return part;
  });
  const request = new Request();
  request.bytes = Buffer.concat(parts);
  let at = 0;
  for (const { length } of parts) {
    request.starts.push(at);
    at += length;
    request.ends.push(at);
  }
  request.count = parts.length;
  return request;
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
