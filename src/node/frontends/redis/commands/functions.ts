/**
 * The Redis commands FUNCTION and FCALL. A *library* is a Lua script that registers named functions. FUNCTION manages
 * the libraries, which are replicated to all nodes (scripts/functions.ts). FCALL runs a function as EVAL runs a script.
 *
 * `isReady` tells whether scripts can run: Lua is loaded, and no large transfer from another node is being merged.
 * `inLua` delays a command until then. `mergeNote` is only text for docs/build/redis.md.
 */
import { atLeast, type Command, type Commands, type Context, withSubcommands } from '../execution/command.js';
import { librariesIn, payloadOfLibraries } from '../dump/payload.js';
import { Glob } from '../keys/glob.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import type { Library } from '../scripts/functions.js';
import { type Callee, scriptCommand, isReady, KILL, inLua } from './scripts.js';

/** The flag of a function that changes nothing. */
const NO_WRITES = 'no-writes';
const LAST_LOADED_WINS = 'all regions have the libraries; of two with the same name, the last one that was loaded wins';

export const FUNCTIONS: Commands = {
  fcall: scriptCommand(functionIn, { isReadOnly: false }),
  fcall_ro: scriptCommand(functionIn, { isReadOnly: true }),
  function: { ...withSubcommands(() => SUBCOMMANDS), isReady, mergeNote: LAST_LOADED_WINS },
};

const SUBCOMMANDS: Commands = {
  load: changeLibraries(atLeast(3), ({ server, reply }, request) => {
    const replaces = request.word(2) === 'replace' && request.count === 4;
    if (request.count > 3 && !replaces) throw new RedisError(`ERR Unknown option given: ${request.text(2)}`);
    const [name] = server.functions.add([request.bytesAt(request.count - 1)], { replaces, removesOthers: false });
    reply.bulk(name);
  }),
  delete: changeLibraries(3, ({ server, reply }, request) => {
    server.functions.delete(request.text(2));
    reply.ok();
  }),
  flush: changeLibraries(atLeast(2), ({ server, reply }, request) => {
    if (!request.endsWithOptional(2, 'sync', 'async'))
      throw new RedisError('ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
    server.functions.clear();
    reply.ok();
  }),
  restore: changeLibraries(atLeast(3), ({ store, server, reply }, request) => {
    const policy = request.word(3);
    if (!request.endsWithOptional(3, 'flush', 'append', 'replace'))
      throw new RedisError('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
    let heldBytes = 0;
    // The payload can be compressed, so check the free memory while it is unpacked.
    const countMemory = (bytes: number): void => {
      heldBytes += bytes;
      store.commands.checkRoom(heldBytes);
    };
    const sources = librariesIn(Buffer.from(request.bytesAt(2)), countMemory);
    server.functions.add(sources, { replaces: policy === 'replace', removesOthers: policy === 'flush' });
    reply.ok();
  }),
  dump: {
    arity: 2,
    ...inLua(({ server, reply }) =>
      reply.bulk(payloadOfLibraries([...server.functions.libraries.values()].map(({ source }) => source))),
    ),
  },
  list: { arity: atLeast(2), ...inLua(list) },
  stats: {
    arity: 2,
    ...inLua(({ server, reply }) => {
      const libraries = [...server.functions.libraries.values()];
      reply.map(2);
      // The reply is { running_script: null, engines: { LUA: { libraries_count, functions_count } } }.
      reply.bulk('running_script');
      reply.null();
      reply.bulk('engines');
      reply.map(1);
      reply.bulk('LUA');
      reply.map(2);
      reply.fields({
        libraries_count: libraries.length,
        functions_count: libraries.flatMap((each) => each.functions).length,
      });
    }),
  },
  kill: KILL,
};

/**
 * Builds a subcommand that changes the libraries. It is for administrators only, because other clients will execute the
 * code.
 */
function changeLibraries(arity: number, run: (context: Context, request: Request) => void): Command {
  return { arity, isAdministrative: true, ...inLua(run) };
}

/**
 * Looks up the function that FCALL names. Errors: ERR if it is unknown, or if FCALL_RO calls a function without the
 * flag `no-writes`.
 */
function functionIn({ server }: Context, request: Request, mustBeReadOnly: boolean): Callee {
  const functionName = request.word(1);
  const { library, found } = server.functions.find(functionName);
  const isReadOnly = found.flags.includes(NO_WRITES);
  if (mustBeReadOnly && !isReadOnly)
    throw new RedisError('ERR Can not execute a script with write flag using *_ro command.');
  return { hash: library.hash, library: library.source, functionName, flags: found.flags };
}

/** FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE] */
function list({ server, reply }: Context, request: Request): void {
  let pattern: Glob | undefined;
  let withCode = false;
  for (let i = 2; i < request.count; i++) {
    if (request.word(i) === 'withcode') withCode = true;
    else if (request.word(i) === 'libraryname' && i + 1 < request.count) pattern = new Glob(request.text(++i));
    else throw syntaxError();
  }
  const libraries = [...server.functions.libraries.values()].filter(({ name }) => pattern?.matches(name) ?? true);
  reply.array(libraries.length);
  for (const library of libraries) writeLibrary(reply, library, withCode);
}

function writeLibrary(reply: Context['reply'], { name, source, functions }: Library, withCode: boolean): void {
  reply.map(withCode ? 4 : 3);
  reply.fields({ library_name: name, engine: 'LUA' });
  reply.bulk('functions');
  reply.array(functions.length);
  for (const { name: functionName, description, flags } of functions) {
    reply.map(3);
    reply.fields({ name: functionName });
    reply.bulk('description');
    reply.bulk(description);
    reply.bulk('flags');
    reply.set(flags.length);
    for (const flag of flags) reply.bulk(flag);
  }
  if (!withCode) return;
  reply.bulk('library_code');
  reply.bulk(source);
}
