/**
 * Executes a request: finds its command, checks the number of arguments and the permissions of the client, and runs it.
 * Also notifies its observers (command-observers.ts) and the audit log. Every error becomes a reply.
 *
 * `execute` has three outcomes:
 *
 *   undefined   the reply is complete, as for GET
 *   `Steps`     long work, as a generator. The connection runs it, and serves other clients at each `yield`
 *   `Blocked`   the command waits, as BLPOP does on an empty list. It is retried with `attempt`
 *
 * Commands append their replies to `context.reply`, a buffer that all clients share. A command can fail after it has
 * written half a reply. So the functions here note `replyStart`, and truncate the buffer there before they write an
 * error.
 */
import { isSteps, type Steps } from '../../../../base/steps.js';
import { LONG_ANSWER_BYTES } from '../../../memory/read-pace.js';
import { auditCommand, auditSteps } from '../server/audit.js';
import {
  countCommand,
  isUntimed,
  observeChanges,
  showMonitors,
  startTiming,
  withObservedChanges,
} from './command-observers.js';
import { acceptsCount, type Blocked, type Context } from './command.js';
import { findCommand, findSubcommand, type NamedCommand } from './command-table.js';
import { expiredKeyRemoval } from './expired-keys.js';
import { checkMaxMemory, runAsOneWrite } from './full-memory.js';
import { withLimitedMemory } from './large-reads.js';
import { executeInParts, splittingIfLong } from './long-requests.js';
import { mayBePaced, runPaced } from './paced-reads.js';
import { isLackOfRoom, RedisError, textOfError } from '../resp/redis-error.js';
import { checkLength } from './request-limits.js';
import type { Request } from '../resp/request.js';
import { checkPermissions } from './request-keys.js';

/** An error reply quotes at most this many characters of the request. */
const MAX_QUOTED_CHARACTERS = 128;
/** The error for an unknown command quotes at most this many arguments. */
const MAX_QUOTED_ARGUMENTS = 20;

/** The unfinished work of a request: one of the three outcomes in the header. */
type Remainder = Steps<void> | Blocked | undefined;

/**
 * Executes a request. Between MULTI and EXEC, `client.queue` exists, and the request is queued there instead.
 * @param isAfterRemoval whether this is the second call for the request, after its expired key was removed in steps
 */
export function execute(context: Context, request: Request, isAfterRemoval = false): Remainder {
  const { client, reply } = context;
  const replyStart = reply.size;
  let named: NamedCommand | undefined;
  // The database that the client has chosen with SELECT is a prefix of its keys in the store.
  request.keyPrefix = client.keyPrefix;
  request.wasQuick = false;
  try {
    named = commandOf(request);
    checkClientState(context, named, request);
    client.lastCommand = named.name;
    const { command } = named;
    if (context.route !== undefined && !isAfterRemoval && !context.route.enter(command, request)) return undefined;
    if (!isAfterRemoval) {
      countCommand(context, named, request);
      showMonitors(context, command, request);
    }
    // Try the command's fast path, which returns false if it cannot handle this request.
    if (command.runQuickly !== undefined && allowsFastPath(context) && command.runQuickly(context, request)) {
      request.wasQuick = true;
      return undefined;
    }
    checkLength(command, request);
    if (!isAfterRemoval) checkMaxMemory(context, request);
    // If the command recreates a large expired key, remove the old elements in steps first, and then start over.
    const removal = isAfterRemoval ? undefined : expiredKeyRemoval(context, named, request);
    if (removal !== undefined) return replyInSteps(context, executeAfter(removal, context, request));
    // A very long request, such as SADD with thousands of elements, runs as several short ones.
    const splitting = client.queue === undefined ? splittingIfLong(command, request) : undefined;
    if (splitting !== undefined) {
      // `executeInParts` checks the permissions, part by part.
      const parts = executeInParts(context, command, splitting, request);
      // If the replies of the parts are joined into one list, that list can grow large, so limit its memory.
      const steps = splitting.combine === 'list' ? withLimitedMemory(context, parts) : parts;
      return replyInSteps(context, steps, observeChanges(context, named, request));
    }
    checkPermissions(client.permissions, command, request);
    if (client.queue !== undefined && command.isNeverQueued !== true) {
      if (command.mustRunAlone === true) throw new RedisError('ERR Command not allowed inside a transaction');
      client.enqueue(request);
      reply.status('QUEUED');
      return undefined;
    }
    return runObserved(context, named, request);
  } catch (error) {
    reply.truncate(replyStart);
    if (named !== undefined) auditCommand(context, named, error);
    // As in Redis, a request that fails to be queued makes EXEC refuse the whole transaction.
    if (client.queue !== undefined && named?.command.isNeverQueued !== true) client.markTransactionFailed();
    replyError(context, error);
    return undefined;
  }
}

/** Runs a command that has passed all checks. At its end, reports its changes, its duration and its audit entry. */
function runObserved(context: Context, named: NamedCommand, request: Request): Remainder {
  const { command } = named;
  const noteChanges = observeChanges(context, named, request);
  const noteDuration = isUntimed(context, command) ? undefined : startTiming(context, named, request);
  const remainder = runWithinMemory(context, named, request);
  if (remainder === undefined) {
    auditCommand(context, named);
    noteChanges?.();
    noteDuration?.();
    return undefined;
  }
  if (isSteps(remainder)) {
    // Steps can take long, so they are timed for every command.
    const noteEnd = noteDuration ?? startTiming(context, named, request);
    const steps = command.isAdministrative === true ? auditSteps(context, named, remainder) : remainder;
    return replyInSteps(context, steps, () => {
      noteChanges?.();
      noteEnd();
    });
  }
  // A blocking command such as BLPOP: attempt it once, and block the client only if that fails. Copy the request,
  // because the connection reuses the object.
  const waiting = withObservedChanges(remainder, context, named, request.copy());
  const outcome = attempt(context, waiting);
  if (outcome === false) return waiting;
  return outcome === true ? undefined : outcome;
}

/**
 * Runs a command under two memory limits. `withLimitedMemory` limits the memory that its steps hold. `runPaced` delays
 * a read with a long reply while too many other long replies are in flight.
 */
function runWithinMemory(context: Context, { name, command }: NamedCommand, request: Request): Remainder {
  const { reply, server } = context;
  const replyStart = reply.size;
  // This calls `command.run`. For a write of several items, it checks the memory once, so the write cannot fail
  // halfway.
  const remainder = runAsOneWrite(context, name, command, request);
  if (remainder !== undefined && isSteps(remainder)) {
    // Only plain reads outside transactions and scripts may be paced, because pacing aborts and retries the command.
    if (mayBePaced(context, command)) return runPaced(context, command, request, remainder);
    return command.keys === undefined ? remainder : withLimitedMemory(context, remainder);
  }
  const isLong = reply.size - replyStart >= LONG_ANSWER_BYTES;
  const mustRetry = isLong && !server.connectionMemory.readPace.hasRoom && mayBePaced(context, command);
  if (!mustRetry) return remainder ?? undefined;
  // The read has completed, but there is no room for its long reply. Discard the reply, and retry later.
  reply.truncate(replyStart);
  return runPaced(context, command, request);
}

/** Completes the removal of an expired key, and then executes the request. */
function* executeAfter(removal: Steps<void>, context: Context, request: Request): Steps<void> {
  yield* removal;
  const isAfterRemoval = true;
  const remainder = execute(context, request, isAfterRemoval);
  // A generator cannot hand a `Blocked` to the connection, so a command that would block times out at once. An example
  // is a change of a bounded counter that would have to wait for quota ("rights") from other nodes.
  if (isSteps(remainder)) yield* remainder;
  else remainder?.replyTimeout();
}

/** Whether `runQuickly` may be used. It skips queueing, permissions, `maxmemory`, notifications and the slow log. */
function allowsFastPath({ client, server }: Context): boolean {
  return (
    client.queue === undefined &&
    client.permissions.mayUseAllKeys &&
    server.settings.maxMemory === 0 &&
    !server.keyEvents.isEnabled &&
    !server.service.slowLog.timesSmallWrites
  );
}

/**
 * Tries to complete a blocked command. Returns false if it must keep waiting, and true if it has replied, possibly with
 * an error. If it has succeeded with a long reply, returns the steps that write the reply.
 */
export function attempt(context: Context, command: Blocked): boolean | Steps<void> {
  const replyStart = context.reply.size;
  // `store.dot` is the number of this node's last write.
  const dotBefore = context.store.dot;
  try {
    const outcome = command.attempt();
    if (typeof outcome === 'boolean') return outcome;
    // A command that has written must deliver its reply, so it is exempt from the memory limit.
    const hasWritten = context.store.dot !== dotBefore;
    return replyInSteps(context, hasWritten ? outcome : withLimitedMemory(context, outcome));
  } catch (error) {
    context.reply.truncate(replyStart);
    replyError(context, error);
    return true;
  }
}

/**
 * Runs the steps of a command, and turns an error into its reply.
 * @param onSuccess is called after the last step
 */
function* replyInSteps(context: Context, steps: Steps<void>, onSuccess?: () => void): Steps<void> {
  const { reply } = context;
  let replyStart = reply.size;
  try {
    for (const step of steps) {
      yield step;
      // Take the position again, because other clients have used the reply buffer during the pause.
      replyStart = reply.size;
    }
    onSuccess?.();
  } catch (error) {
    reply.truncate(replyStart);
    replyError(context, error);
  }
}

function replyError({ client, reply, server }: Context, error: unknown): void {
  // EXEC reads this flag. If a command has lacked memory, EXEC protects its keys from the rest of the transaction.
  if (isLackOfRoom(error)) client.hasLackedRoom = true;
  if (error instanceof RedisError) reply.error(error.message);
  else reply.error(textOfError(server.service.internalErrors.report(error)));
}

/** The command or subcommand of a request. Errors: ERR for an unknown one, or a wrong number of arguments. */
export function commandOf(request: Request): NamedCommand {
  const found = findCommand(request);
  if (found === undefined) throw unknownCommand(request);
  checkArity(found, request.count);
  if (found.command.subcommands === undefined || request.count === 1) return found;
  const subcommand = findSubcommand(found, request);
  if (subcommand === undefined)
    throw new RedisError(`ERR unknown subcommand '${shortText(request, 1)}'. Try ${found.name.toUpperCase()} HELP.`);
  checkArity(subcommand, request.count);
  return subcommand;
}

function unknownCommand(request: Request): RedisError {
  const length = Math.min(request.count - 1, MAX_QUOTED_ARGUMENTS);
  const quoted = Array.from({ length }, (_, i) => `'${shortText(request, i + 1)}' `);
  const detail = `with args beginning with: ${quoted.join('').slice(0, MAX_QUOTED_CHARACTERS)}`;
  return new RedisError(`ERR unknown command '${shortText(request, 0)}', ${detail}`);
}

function shortText(request: Request, i: number): string {
  return request.text(i).slice(0, MAX_QUOTED_CHARACTERS);
}

function checkArity({ name, command }: NamedCommand, count: number): void {
  if (!acceptsCount(command, count)) throw new RedisError(`ERR wrong number of arguments for '${name}' command`);
}

/** Errors: NOAUTH before authentication, LOADING while the node serves no clients, ERR for a subscriber. */
function checkClientState({ client, route, server }: Context, { name, command }: NamedCommand, request: Request): void {
  if (command.allowsAnonymous !== true) {
    if (!client.isAuthenticated) throw new RedisError('NOAUTH Authentication required.');
    // `refusal` is set while the node serves no clients, for example while it stops. The commands of a running EXEC
    // (`mustFinishCommand`) are exempt, so that the transaction does not stay half done.
    if (server.refusal !== undefined && command.isAlwaysServed !== true && !client.mustFinishCommand) {
      const isServed = server.refusal.code === 'SHUTTING_DOWN' && route?.servesWhileStopping(command, request) === true;
      if (!isServed) throw server.refusal;
    }
  }
  if (client.respVersion === 2 && client.isSubscribed && command.isForSubscribers !== true) {
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    throw new RedisError(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }
}
