/**
 * Keeps the scripts of Redis clients, and an interpreter for each credential (access token) that uses them.
 *
 * A script runs from its beginning to its end in one turn of the event loop, so no other client sees or changes
 * anything in between, and other regions receive its effects as a whole. Its time is limited, because the node serves
 * no other client meanwhile. The writes of an interrupted script remain, as after an error in Redis.
 *
 * A script can damage its interpreter (lua-module.ts), and so change what later scripts do. Clients therefore share an
 * interpreter only if they have the same credential. The texts of scripts are shared by all clients.
 *
 * Call order: a command waits until `isReady`, and then calls `add`, `run` or `functionsOf` inside `withinLimit`.
 */
import type { NodeLog } from '../../../runtime/log.js';
import type { Client } from '../connections/client.js';
import { RedisError } from '../resp/redis-error.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import { Interpreter, type ResultReader, type ScriptCall } from './interpreter.js';
import { TOP } from './lua-stack.js';
import { ScriptTimeout } from './lua.js';
import { type CompiledLua, compileLua } from './lua-module.js';
import { writeResult } from './replies.js';
import { SourceCache } from './source-cache.js';
import { type BusyReplies, SCRIPT_TIME, TimeLimit } from './time-limit.js';

/** The least recently used interpreters beyond this number are closed. */
const MAX_INTERPRETERS = 64;
/** The minimum memory that each idle interpreter counts towards `#maxBytes`. */
const INTERPRETER_BYTES = 1 << 20;
/** The script cache may use this fraction of `#maxBytes`. Clients resend an evicted script after NOSCRIPT. */
const CACHE_SHARE = 1 / 8;

/** A command that uses Lua. */
export interface ScriptRun extends BusyReplies {
  /** The credential of the client that sent the command. */
  readonly credential: string;
  readonly hasWritten: () => boolean;
  /** Replaces the usual time limit. */
  readonly maxMs?: number;
}

export class Scripts {
  readonly #log: NodeLog;
  /** The memory limit for the running script. The same limit applies separately to all idle interpreters together. */
  readonly #maxBytes: number;
  #lua: CompiledLua | undefined;
  #isLoading = false;
  #loadingError: Error | undefined;
  /** The pool of idle interpreters, by credential, the most recently used one last. */
  readonly #interpreters = new Map<string, Interpreter>();
  /** The last one of the pool, and its memory when the size of the pool was checked. */
  #lastUsed: Interpreter | undefined;
  #lastUsedBytes = 0;
  readonly sources: SourceCache;
  /** The running command and its time limit. Both are set only during `withinLimit`. */
  #currentCommand: ScriptRun | undefined;
  #timeLimit: TimeLimit | undefined;

  constructor(log: NodeLog, maxBytes: number) {
    this.#log = log;
    this.#maxBytes = maxBytes;
    this.sources = new SourceCache(CACHE_SHARE * maxBytes);
  }

  /**
   * Whether Lua is loaded. The first call starts loading it in the background, so callers poll. If loading has failed,
   * one call throws the error, and the next call retries.
   */
  isReady(): boolean {
    if (this.#loadingError !== undefined) {
      const error = this.#loadingError;
      this.#loadingError = undefined;
      throw error;
    }
    if (this.#lua === undefined && !this.#isLoading) void this.#load();
    return this.#lua !== undefined;
  }

  async #load(): Promise<void> {
    this.#isLoading = true;
    try {
      this.#lua = await compileLua();
    } catch (error) {
      this.#loadingError = error as Error;
    }
    this.#isLoading = false;
  }

  /** Runs a command under one time limit, which covers both compiling and running its script. */
  withinLimit(run: ScriptRun, command: () => void): void {
    this.#currentCommand = run;
    this.#timeLimit = new TimeLimit(run, run.maxMs);
    try {
      command();
    } finally {
      this.#currentCommand = this.#timeLimit = undefined;
    }
  }

  get #maxMs(): number {
    return (this.#timeLimit ?? SCRIPT_TIME).maxMs;
  }

  /** Whether a script is running, and has changed data. */
  get hasWritten(): boolean {
    return this.#currentCommand?.hasWritten() === true;
  }

  /**
   * SCRIPT KILL: makes the running script stop at its next time check. A long script answers other clients from within
   * these checks, which is how this call can happen. Errors: NOTBUSY, UNKILLABLE; NOT_ALLOWED if the script has another
   * credential and the caller is not an administrator.
   */
  kill({ credential, permissions }: Client): void {
    if (this.#timeLimit === undefined) throw new RedisError('NOTBUSY No scripts in execution right now.');
    if (credential !== this.#currentCommand?.credential) permissions.checkAdmin();
    if (this.hasWritten)
      throw new RedisError(`UNKILLABLE the script has changed data; it ends within ${SCRIPT_TIME.maxMs} ms`);
    this.#timeLimit.isKilled = true;
  }

  /** The size limit for a reply to `redis.call`: half of Lua's memory, because garbage may fill the other half. */
  get maxReplyBytes(): number {
    return Math.floor(this.#maxBytes / 2);
  }

  /** Number of scripts that are kept. */
  get size(): number {
    return this.sources.size;
  }

  /** The source of a script. Errors: NOSCRIPT. */
  textOf(hash: string): Buffer {
    const source = this.sources.get(hash);
    if (source === undefined) throw new RedisError('NOSCRIPT No matching script. Please use EVAL.');
    return source;
  }

  has(hash: string): boolean {
    return this.sources.get(hash) !== undefined;
  }

  /** Compiles and caches a script, evicting old ones if needed. Returns its SHA-1. Errors: ERR if it is invalid. */
  add(credential: string, source: Buffer): string {
    const hash = this.sources.hashOf(source);
    if (this.has(hash)) return hash;
    try {
      this.#withInterpreter(credential, (interpreter) => interpreter.compile(hash, source));
    } catch (error) {
      if (!(error instanceof ScriptTimeout)) throw error;
      throw new RedisError(`ERR compiling the script was interrupted after ${this.#maxMs} ms; send a shorter one`);
    }
    this.sources.add(hash, source);
    return hash;
  }

  clear(): void {
    this.sources.clear();
  }

  /** Executes a cached script, and writes its result as the reply. Errors: NOSCRIPT, and those of the script. */
  run(credential: string, script: ScriptCall, reply: ReplyWriter): void {
    const before = reply.size;
    try {
      this.#execute(credential, script, (stack, respVersion) => writeResult(reply, stack, respVersion === 3));
    } catch (error) {
      reply.truncate(before);
      throw error;
    }
  }

  /** The names, descriptions and flags of the functions in a library of FUNCTION LOAD, as parsed JSON. Errors: ERR. */
  functionsOf(credential: string, hash: string, library: Buffer): unknown {
    const execute: ScriptCall['execute'] = () => {
      throw new RedisError('ERR commands cannot be used while a library is loaded');
    };
    const script = { hash, library, keys: [], parameters: [], functionName: '', execute };
    try {
      return JSON.parse(this.#execute(credential, script, (stack) => stack.bytes(TOP).toString()));
    } finally {
      this.forgetLibrary(library);
    }
  }

  /** Frees the variables of a library in all interpreters. */
  forgetLibrary(source: Buffer): void {
    for (const interpreter of this.#interpreters.values()) interpreter.forgetLibrary(source);
  }

  /** Runs a cached script, and turns a timeout, kill or stack overflow into an error for the client. */
  #execute<T>(credential: string, script: ScriptCall, readResult: ResultReader<T>): T {
    const { hash, library } = script;
    const source = library ?? this.textOf(hash);
    if (library === undefined) this.sources.noteUsed(hash, source);
    try {
      return this.#withInterpreter(credential, (interpreter) => interpreter.run(script, source, readResult));
    } catch (error) {
      const isStackOverflow = error instanceof RangeError;
      if (!isStackOverflow && !(error instanceof ScriptTimeout)) throw error;
      if (this.#timeLimit?.isKilled === true) throw new RedisError(`ERR Script killed by user. script: ${hash}`);
      const cause = isStackOverflow ? 'because it needs too much stack' : `after ${this.#maxMs} ms`;
      throw new RedisError(`ERR script ${hash} was interrupted ${cause}; what it has written remains`);
    }
  }

  /**
   * Calls `work` with the interpreter of a credential. Any error but a `RedisError` leaves the interpreter in an
   * undefined state, so it is dropped.
   */
  #withInterpreter<T>(credential: string, work: (interpreter: Interpreter) => T): T {
    const interpreter =
      this.#interpreters.get(credential) ?? new Interpreter(this.#lua as CompiledLua, this.#log, this.#maxBytes);
    let result: T;
    try {
      result = interpreter.withTimeLimit(this.#timeLimit ?? new TimeLimit(), () => work(interpreter));
    } catch (error) {
      if (error instanceof RedisError) this.#returnToPool(credential, interpreter);
      else this.#drop(credential);
      throw error;
    }
    this.#returnToPool(credential, interpreter);
    return result;
  }

  #drop(credential: string): void {
    this.#interpreters.delete(credential);
    this.#lastUsed = undefined;
  }

  /**
   * Puts an interpreter back. Drops the least recently used ones while there are too many, or they take too much
   * memory.
   */
  #returnToPool(credential: string, interpreter: Interpreter): void {
    // Drop an interpreter that is more than half full, because its garbage could make the next script fail.
    if (interpreter.isCrowded) return this.#drop(credential);
    interpreter.clean();
    if (interpreter === this.#lastUsed && interpreter.usedBytes === this.#lastUsedBytes) return;
    this.#lastUsed = interpreter;
    this.#lastUsedBytes = interpreter.usedBytes;
    this.#interpreters.delete(credential);
    this.#interpreters.set(credential, interpreter);
    let usedBytes = 0;
    for (const each of this.#interpreters.values()) usedBytes += Math.max(INTERPRETER_BYTES, each.usedBytes);
    for (const [oldest, each] of this.#interpreters) {
      if (this.#interpreters.size <= MAX_INTERPRETERS && usedBytes <= this.#maxBytes) break;
      this.#drop(oldest);
      usedBytes -= Math.max(INTERPRETER_BYTES, each.usedBytes);
    }
  }
}
