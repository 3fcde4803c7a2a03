/**
 * Commands that execute scripts in Lua (scripts/scripts.ts). Each command in a script needs its own permissions.
 *
 * EVAL takes this path: `inLua` starts the time limit. Each `redis.call` in the script comes back to
 * `commandCallerFor`.
 */
import {
  atLeast,
  type Command,
  type Commands,
  type Context,
  countedKeys,
  isMerged,
  withSubcommands,
} from '../execution/command.js';
import { checkMaxMemory } from '../execution/full-memory.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { commandCallerFor } from '../execution/script-calls.js';
import { flagsOf } from '../scripts/first-line.js';
import type { ScriptCall } from '../scripts/interpreter.js';
import type { ScriptRun } from '../scripts/scripts.js';
import type { Span } from '../../../../base/span.js';
import { undoIfOutOfRoom, withDeliverableReply } from '../execution/rollback.js';

/** A `mergeNote`: the text in docs/build/redis.md about the use of a command in several regions. */
const RUNS_IN_ONE_REGION =
  'the script runs in one region, and its effects merge with changes elsewhere like those of its commands';

export const SCRIPTS: Commands = {
  eval: scriptCommand(scriptBySource, { isReadOnly: false }),
  evalsha: scriptCommand(scriptByHash, { isReadOnly: false }),
  eval_ro: scriptCommand(scriptBySource, { isReadOnly: true }),
  evalsha_ro: scriptCommand(scriptByHash, { isReadOnly: true }),
  script: {
    ...withSubcommands(() => SUBCOMMANDS),
    isReady,
    mergeNote: 'each node has its own scripts; clients send a missing one again',
  },
};

/**
 * SCRIPT KILL and FUNCTION KILL. A script blocks the node, so these commands can reach a running script only after it
 * has exceeded `busy-reply-threshold`.
 */
export const KILL: Command = {
  arity: 2,
  run({ server, client, reply }) {
    server.scripts.kill(client);
    reply.ok();
  },
};

const SUBCOMMANDS: Commands = {
  load: {
    arity: 3,
    ...inLua((context, request) => context.reply.bulk(cacheScript(context, request.bytesAt(2)))),
  },
  show: {
    arity: 3,
    ...inLua(({ server, reply }, request) => reply.bulk(server.scripts.textOf(request.word(2)))),
  },
  exists: {
    arity: atLeast(3),
    run({ server, reply }, request) {
      reply.array(request.count - 2);
      for (let i = 2; i < request.count; i++) reply.oneOrZero(server.scripts.has(request.word(i)));
    },
  },
  // For administrators only, because all clients of a node share its script cache.
  flush: {
    arity: atLeast(2),
    isAdministrative: true,
    ...inLua(({ server, reply }, request) => {
      if (!request.endsWithOptional(2, 'sync', 'async'))
        throw new RedisError('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
      server.scripts.clear();
      reply.ok();
    }),
  },
  kill: KILL,
};

function scriptBySource(context: Context, request: Request): Callee {
  return { hash: cacheScript(context, request.bytesAt(1)) };
}

function scriptByHash(_: Context, request: Request): Callee {
  return { hash: request.word(1) };
}

/** The script or library function that a request executes. */
export interface Callee {
  /** The SHA-1 of the script or library. */
  readonly hash: string;
  /** The source of a library, and the function to call. */
  readonly library?: Buffer;
  readonly functionName?: string;
  /** The flags of a function. Absent for a script, which declares its flags in a shebang line: `#!lua flags=…`. */
  readonly flags?: readonly string[];
}

/**
 * EVAL, FCALL and their variants: SCRIPT NUMKEYS KEY … ARG …
 * @param find returns the script that argument 1 stands for
 */
export function scriptCommand(
  find: (context: Context, request: Request, isReadOnly: boolean) => Callee,
  { isReadOnly }: { readonly isReadOnly: boolean },
): Command {
  return {
    arity: atLeast(3),
    keys: countedKeys(2),
    ...(isReadOnly ? {} : { mergeNote: RUNS_IN_ONE_REGION }),
    ...inLua((context, request) => {
      const { keys, parameters } = argumentsOfScript(request);
      const { server, client, reply } = context;
      const { database } = client;
      const script = find(context, request, isReadOnly);
      const flags = script.flags ?? flagsOf(server.scripts.textOf(script.hash));
      const mustOnlyRead = isReadOnly || flags?.includes('no-writes') === true;
      const allowsOom = flags?.includes('allow-oom') === true;
      // As in Redis, above `maxmemory` a function or a script with a shebang is refused before it starts. A script
      // without a shebang has no `flags`, and is refused only when it writes.
      if (flags !== undefined && !mustOnlyRead && !allowsOom) checkMaxMemory(context);
      const execute = commandCallerFor(context, mustOnlyRead);
      client.ignoresMaxMemory = allowsOom;
      if (!client.isInExec) client.hasLackedRoom = false;
      const { hash, library, functionName } = script;
      const call = { hash, library, functionName, keys, parameters, execute };
      const run = (): void => server.scripts.run(client.credential, call, reply);
      try {
        if (mustOnlyRead) run();
        else withDeliverableReply(context, () => undoIfOutOfRoom(context, run));
      } finally {
        // SELECT in a script applies to the script only.
        client.select(database);
        client.ignoresMaxMemory = false;
      }
    }),
  };
}

/** Reads NUMKEYS KEY … ARG …. Errors: ERR. */
function argumentsOfScript(request: Request): Pick<ScriptCall, 'keys' | 'parameters'> {
  const keyCount = request.integer(2);
  if (keyCount < 0) throw new RedisError("ERR Number of keys can't be negative");
  const firstKey = 3;
  const length = request.count - firstKey;
  if (keyCount > length) throw new RedisError("ERR Number of keys can't be greater than number of args");
  const keys: Span[] = [];
  const parameters: Span[] = [];
  for (let i = 0; i < length; i++) (i < keyCount ? keys : parameters).push(request.span(firstKey + i));
  return { keys, parameters };
}

/** Adds a script to the cache, and returns its SHA-1. Errors: ERR if the script is invalid. */
function cacheScript({ server, client }: Context, source: Buffer): string {
  // Called only for its errors: it refuses an invalid first line.
  flagsOf(source);
  return server.scripts.add(client.credential, source);
}

/**
 * Whether a script can run. A script cannot wait, so Lua must be loaded, and no large transfer from another node (the
 * `overlay`) may still be merging.
 */
export function isReady(context: Context): boolean {
  return context.server.scripts.isReady() && isMerged(context);
}

/** For each client with the short time limit: how long the scripts of its last command have run. */
const readerTimes = new WeakMap<object, { readonly command: number; readonly ms: number }>();

/**
 * Makes a command wait for `isReady`, and then call `execute` under the time limit for scripts. The
 * client needs a permission for at least one key, because even a script without commands can block the node.
 */
export function inLua(execute: (context: Context, request: Request) => void): Pick<Command, 'isReady' | 'run'> {
  const run = (context: Context, request: Request): void => {
    context.client.permissions.checkAny(['read', 'write', 'delete']);
    const { server, client, store } = context;
    // `store.dot` advances with each local write.
    const lastWrite = store.dot;
    const scriptRun: ScriptRun = {
      credential: client.credential,
      hasWritten: () => store.dot !== lastWrite,
      busyAfterMs: server.settings.busyAfterMs,
      answerOthers: () => server.clients.forEach(({ connection }) => connection.answerWhileBusy()),
    };
    const mayRunLong = client.permissions.allowsAny(['write', 'delete']) && !client.permissions.isOfUser;
    if (mayRunLong) return server.scripts.withinLimit(scriptRun, () => execute(context, request));
    // The scripts of one EXEC share the time, because no other client is served between them.
    const spent = readerTimes.get(client);
    const spentMs = client.isInExec && spent?.command === server.commandCount ? spent.ms : 0;
    const maxMs = Math.floor(server.service.access.readScriptMs - spentMs);
    if (maxMs <= 0) throw new RedisError('ERR the scripts of this transaction have used up their time');
    const began = performance.now();
    try {
      server.scripts.withinLimit({ ...scriptRun, maxMs }, () => execute(context, request));
    } finally {
      readerTimes.set(client, { command: server.commandCount, ms: spentMs + performance.now() - began });
    }
  };
  return { isReady, run };
}
