/**
 * Keeps commands, transactions and scripts from losing data while memory is full. A full node refuses writes, but still
 * accepts removals. Example: `DEL list` followed by `RPUSH list …` would delete the list and fail to write it again.
 *
 * A full node still has *headroom*, which it keeps for the writes of other nodes. `store.withReplicationMemoryLimit`
 * lets local writes use that headroom, so that work that has begun can complete.
 *
 * - A command that adds several items, such as `RPUSH list a b c`, is checked before its first item. If it takes
 *   several steps, it continues in the headroom.
 * - A transaction is refused as a whole, unless it only reads and removes.
 * - The commands of a script are not known in advance. Once a script has removed something, it may use the headroom.
 *
 * The setting `maxmemory` is a second limit, only for the Redis clients of this node. It is checked before a command.
 * The two limits treat the commands of a transaction differently:
 *
 *                                   above `maxmemory`   node is full
 *   reads and REMOVALS              allowed             allowed
 *   METADATA_WRITES, like EXPIRE    allowed             refused
 *   other writes (`addsData`)       refused             refused
 */
import { MerganserError } from '../../../../base/error.js';
import { isSteps, type Steps } from '../../../../base/steps.js';
import type { Engine } from '../../../../store/engine.js';
import { changesData, type Command, type Context, subcommandOf } from './command.js';
import { sumOver } from '../keys/keyspace.js';
import { RedisError, textOfError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

const ABOVE_MAX_MEMORY = "OOM command not allowed when used memory > 'maxmemory'.";

/** The commands that change keys only by removing something. */
export const REMOVALS: ReadonlySet<string> = new Set(
  [
    'del unlink getdel flushdb flushall hdel srem spop xdel xtrim xack',
    'lpop rpop lmpop blpop brpop blmpop lrem ltrim',
    'zrem zremrangebyrank zremrangebyscore zremrangebylex zpopmin zpopmax zmpop bzpopmin bzpopmax bzmpop',
  ].flatMap((names) => names.split(' ')),
);

/** The commands that write only a little metadata. They work above `maxmemory`, so that clients can free memory. */
const METADATA_WRITES: ReadonlySet<string> = new Set(
  [
    'expire pexpire expireat pexpireat persist getex',
    'xreadgroup xclaim xautoclaim xgroup|destroy xgroup|delconsumer xgroup|setid',
  ].flatMap((names) => names.split(' ')),
);

/**
 * Calls `Command.run`. If the command adds items, memory is checked once for all of them, so that the command does not
 * fail halfway. One check is enough, because a very long request does not get here whole: long-requests.ts splits it
 * into short ones.
 */
export function runAsOneWrite(
  context: Context,
  name: string,
  command: Command,
  request: Request,
): ReturnType<Command['run']> {
  if (!addsItems(name, command)) return command.run(context, request);
  const rest = context.store.withCheckedMemory(() => command.run(context, request));
  // A command that is not finished returns a generator with its remaining steps.
  return rest !== undefined && isSteps(rest) ? completeWrites(context.store, rest) : rest;
}

/** Whether a command writes a list of items, as RPUSH, SADD and HSET do. */
export function addsItems(name: string, command: Command): boolean {
  // Only commands that take a list of items have `splitting`, the rule for dividing a long request.
  return command.splitting !== undefined && changesData(command) && !REMOVALS.has(name);
}

/**
 * Runs the steps of a write that has passed the memory check. If memory becomes full, they continue in the headroom.
 * Errors: OUT_OF_MEMORY if the headroom is used up too; the message states if a part of the command has taken effect.
 */
export function* completeWrites(store: Engine, steps: Steps<void>): Steps<void> {
  let hasWritten = false;
  // `store.dot` advances with each local write. Read it again after each pause, to ignore the writes of other clients.
  let { dot } = store;
  try {
    for (;;) {
      const step = store.withReplicationMemoryLimit(() => steps.next());
      if (step.done === true) return;
      hasWritten ||= store.dot !== dot;
      yield step.value;
      ({ dot } = store);
    }
  } catch (error) {
    const isFull = error instanceof MerganserError && error.code === 'OUT_OF_MEMORY';
    const isHalfDone = isFull && (hasWritten || store.dot !== dot);
    if (!isHalfDone) throw error;
    throw new MerganserError('OUT_OF_MEMORY', `a part of the command has taken effect, but ${error.message}`);
  } finally {
    steps.return();
  }
}

/**
 * Refuses a transaction with EXECABORT if it may add data above `maxmemory`, or may write while the node is full. A
 * script is assumed to do both.
 */
export function checkMemoryFor(context: Context, queue: readonly Request[]): void {
  const runsScript = (request: Request): boolean => ['eval', 'evalsha', 'fcall'].includes(request.word(0));
  const anyRequest = (test: typeof writesBeyondRemovals): boolean =>
    queue.some((request) => test(context, request) || runsScript(request));
  if (isAboveMaxMemory(context) && anyRequest(addsData)) throw execAbort(ABOVE_MAX_MEMORY);
  const refusal = refusalIfFull(context.store);
  if (refusal !== undefined && anyRequest(writesBeyondRemovals)) throw execAbort(refusal);
}

function execAbort(refusal: string): RedisError {
  return new RedisError(`EXECABORT Transaction discarded because of: ${refusal}`);
}

/**
 * Throws OOM if the store is above `maxmemory`. Exempt are a running transaction and a script that has already written,
 * because both would be left half done, and a script with the flag `allow-oom`.
 * @param request if given, it is refused only if it adds data
 */
export function checkMaxMemory(context: Context, request?: Request): void {
  if (!isAboveMaxMemory(context)) return;
  const { client, server } = context;
  if (client.mustFinishCommand || client.ignoresMaxMemory || server.scripts.hasWritten) return;
  if (request === undefined || addsData(context, request)) throw new RedisError(ABOVE_MAX_MEMORY);
}

function isAboveMaxMemory({ server, store }: Context): boolean {
  const { maxMemory } = server.settings;
  if (maxMemory === 0) return false;
  if (server.cluster === undefined) return store.usedBytes > maxMemory;
  return sumOver(server.keyspaces, (keyspace) => keyspace.store.usedBytes) > maxMemory;
}

/** The error reply with which the store refuses writes for lack of memory, if it does. */
function refusalIfFull(store: Engine): string | undefined {
  try {
    store.checkMemory();
    return undefined;
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    return textOfError(error);
  }
}

/** Whether a request may write anything except removals. */
function writesBeyondRemovals({ commands }: Context, request: Request): boolean {
  const name = request.word(0);
  const command = commands.get(name);
  // A subcommand, such as XGROUP CREATE, has its own effects. An unknown command has none.
  const subcommand = subcommandOf(command, request.word(1));
  const { effects = [] } = subcommand ?? command ?? {};
  return effects.includes('write') && !REMOVALS.has(name);
}

/** Whether a request may write more than removals and metadata, and so is refused above `maxmemory`. */
function addsData(context: Context, request: Request): boolean {
  const name = request.word(0);
  if (name === 'function') return ['load', 'restore'].includes(request.word(1));
  const fullName = name === 'xgroup' ? `${name}|${request.word(1)}` : name;
  return writesBeyondRemovals(context, request) && !METADATA_WRITES.has(fullName);
}

/** Runs the commands of one script. After the first removal, all further commands may use the headroom. */
export class ScriptWrites {
  readonly #store: Engine;
  #hasRemoved = false;

  constructor(store: Engine) {
    this.#store = store;
  }

  /** @param name of the command that `execute` runs, in lower case */
  run(name: string, execute: () => void): void {
    if (this.#hasRemoved) return this.#store.withReplicationMemoryLimit(execute);
    const dotBefore = this.#store.dot;
    execute();
    // `dot` advances only if the command has changed data, so DEL of an absent key does not count.
    this.#hasRemoved = this.#store.dot !== dotBefore && REMOVALS.has(name);
  }
}
