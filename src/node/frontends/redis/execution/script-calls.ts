/** Checks and executes the commands that a script sends with `redis.call`. */
import { acceptsCount, changesData, type Command, type Context, subcommandOf } from './command.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import type { ScriptCall } from '../scripts/interpreter.js';

/**
 * Returns the callback behind `redis.call`. It runs one command, which writes to the client's reply writer as usual.
 * The callback then cuts that reply out of the writer, and returns the bytes to the script.
 */
export function commandCallerFor(context: Context, isReadOnly: boolean): ScriptCall['execute'] {
  const { server, reply, client, findCommand, call } = context;
  return (request, scriptRespVersion) => {
    const { respVersion, size: replyStart, errorCounts } = reply;
    reply.respVersion = scriptRespVersion;
    // Disable the error statistics. An error counts only if the script passes it on to its client.
    reply.errorCounts = undefined;
    client.isInScript = true;
    try {
      checkCommand(findCommand(request), request, isReadOnly);
      // Limit the reply to the size that Lua can receive, so that a larger pop fails before it removes anything.
      reply.withLimit(server.scripts.maxReplyBytes, () => call(request));
    } catch (error) {
      if (!(error instanceof RedisError)) throw error;
      reply.error(error.message);
    } finally {
      client.isInScript = false;
      reply.respVersion = respVersion;
      reply.errorCounts = errorCounts;
    }
    return reply.cutInPlace(replyStart);
  };
}

/** Scripts cannot use commands that change the state of the connection, or that concern scripts. */
function isAllowedInScript(name: string, command: Command): boolean {
  // `allowsAnonymous` marks commands such as AUTH and HELLO, and `isNeverQueued` commands such as EXEC.
  const changesConnection = command.allowsAnonymous === true || command.isNeverQueued === true || name === 'client';
  const changesSubscriptions = command.isForSubscribers === true && name !== 'ping';
  // A command with `isReady` may have to wait, or is a script itself.
  const concernsScripts = command.isReady !== undefined;
  return !changesConnection && !changesSubscriptions && !concernsScripts && command.mustRunAlone !== true;
}

/** Errors: ERR if the script may not send this request. */
function checkCommand(found: ReturnType<Context['findCommand']>, request: Request, isReadOnly: boolean): void {
  if (found === undefined) throw new RedisError('ERR Unknown command called from script');
  const { name, command } = found;
  if (!isAllowedInScript(name, command)) throw new RedisError('ERR This Redis command is not allowed from script');
  if (!acceptsCount(command, request.count))
    throw new RedisError('ERR Wrong number of args calling command from script');
  if (isReadOnly && changesData(subcommandOf(command, request.word(1)) ?? command))
    throw new RedisError('ERR Write commands are not allowed from read-only scripts.');
}
