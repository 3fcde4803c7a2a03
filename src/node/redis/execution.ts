/**
 * Executes a request: finds its command, checks the number of arguments and the permissions of the client, and runs it.
 * Also notifies the observers of commands: monitors, the audit log, the slow log, blocked clients and subscribers of
 * keyspace notifications. Every error becomes a reply.
 */
import { isSteps, type Steps } from '../../base/steps.js';
import { LONG_ANSWER_BYTES } from '../memory/read-pace.js';
import { auditCommand, auditSteps } from './audit.js';
import { acceptsCount, type Blocked, changesData, type Command, type Context, hasOneKey } from './command.js';
import { findCommand, findSubcommand, type NamedCommand } from './command-table.js';
import { expiredKeyRemoval } from './expired-keys.js';
import { checkMaxMemory, runAsOneWrite } from './full-memory.js';
import { withLimitedMemory } from './large-reads.js';
import { checkLength, executeInParts, splittingIfLong } from './long-requests.js';
import { mayBePaced, runPaced } from './paced-reads.js';
import { isLackOfRoom, RedisError, textOfError } from './redis-error.js';
import type { Request } from './request.js';
import { checkPermissions, keyPositionsIn } from './request-keys.js';

/** An error reply quotes at most this many characters of the request. */
const MAX_QUOTED_CHARACTERS = 128;
/** The error for an unknown command quotes at most this many arguments. */
const MAX_QUOTED_ARGUMENTS = 20;

/** What remains of a request after `execute`: steps that end with the reply, a wait for other clients, or nothing. */
type Remainder = Steps<void> | Blocked | undefined;

/**
 * Executes a request, or queues it if the client has sent MULTI. Returns undefined if the reply is complete.
 * @param isResumed whether this is the second call for the request, after its expired key was removed in steps
 */
export function execute(context: Context, request: Request, isResumed = false): Remainder {
  const { client, reply } = context;
  const before = reply.size;
  let named: NamedCommand | undefined;
  request.keyPrefix = client.keyPrefix;
  request.wasQuick = false;
  try {
    named = commandOf(request);
    checkClientState(context, named);
    client.lastCommand = named.name;
    const { command } = named;
    if (!isResumed) showMonitors(context, command, request);
    if (command.runQuickly !== undefined && allowsFastPath(context) && command.runQuickly(context, request)) {
      request.wasQuick = true;
      return undefined;
    }
    checkLength(command, request);
    if (!isResumed) checkMaxMemory(context, request);
    // If the command recreates a large expired key, remove the old elements in steps first, and then start over.
    const removal = isResumed ? undefined : expiredKeyRemoval(context, named, request);
    if (removal !== undefined) return replyInSteps(context, executeAfter(removal, context, request));
    // A very long request, such as SADD with thousands of elements, runs as several short ones.
    const splitting = client.queue === undefined ? splittingIfLong(command, request) : undefined;
    if (splitting !== undefined) {
      // `executeInParts` checks the permissions, part by part.
      const parts = executeInParts(context, command, splitting, request);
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
    reply.truncate(before);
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
  const rest = runWithinMemory(context, named, request);
  if (rest === undefined) {
    auditCommand(context, named);
    noteChanges?.();
    noteDuration?.();
    return undefined;
  }
  if (isSteps(rest)) {
    // Steps can take long, so they are timed for every command.
    const noteEnd = noteDuration ?? startTiming(context, named, request);
    const steps = command.isAdministrative === true ? auditSteps(context, named, rest) : rest;
    return replyInSteps(context, steps, () => {
      noteChanges?.();
      noteEnd();
    });
  }
  // A blocking command such as BLPOP: attempt it once, and block the client only if that fails.
  const waiting = withObservedChanges(rest, context, named, request.copy());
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
  const before = reply.size;
  const rest = runAsOneWrite(context, name, command, request);
  if (rest !== undefined && isSteps(rest)) {
    if (mayBePaced(context, command)) return runPaced(context, command, request, rest);
    return command.keys === undefined ? rest : withLimitedMemory(context, rest);
  }
  const isLong = reply.size - before >= LONG_ANSWER_BYTES;
  if (!isLong || server.connectionMemory.readPace.hasRoom || !mayBePaced(context, command)) return rest ?? undefined;
  // The read has completed, but there is no room for its long reply. Discard the reply, and retry later.
  reply.truncate(before);
  return runPaced(context, command, request);
}

/** Completes the removal of an expired key, and then executes the request. */
function* executeAfter(removal: Steps<void>, context: Context, request: Request): Steps<void> {
  yield* removal;
  const isResumed = true;
  const rest = execute(context, request, isResumed);
  // Steps cannot block the connection, so a command that would block times out at once. This concerns bounded counters,
  // where a command can wait for rights from other nodes.
  if (isSteps(rest)) yield* rest;
  else rest?.replyTimeout();
}

/**
 * Shows a request to the clients that have sent MONITOR. Administrative commands are secret, and so are those that can
 * contain credentials. The commands of a transaction are shown when EXEC runs them.
 */
function showMonitors({ server, client }: Context, command: Command, request: Request): void {
  const isSecret = command.isAdministrative === true || command.allowsAnonymous === true;
  if (!server.monitors.isEmpty && !isSecret && client.queue === undefined) server.monitors.show(client, request);
}

/** Whether `runQuickly` may be used. It skips queueing, permissions, `maxmemory`, notifications and the slow log. */
function allowsFastPath({ client, server }: Context): boolean {
  return (
    client.queue === undefined &&
    client.permissions.mayUseAllKeys &&
    server.settings.maxMemory === 0 &&
    !server.keyEvents.isEnabled &&
    !server.gateway.slowLog.timesSmallWrites
  );
}

/**
 * Must be called before a command. Returns a function to call after it, which tells blocked clients and subscribers
 * which keys have changed. Undefined if there are no such clients, or if the command only reads.
 */
function observeChanges(
  { server }: Context,
  { name, command }: NamedCommand,
  request: Request,
): (() => void) | undefined {
  const { keyEvents, waiting } = server;
  if (!keyEvents.isEnabled && waiting.count === 0) return undefined;
  if (command.keys === undefined || !changesData(command)) return undefined;
  const positions = keyPositionsIn(request, command.keys);
  const keys = positions.map((i) => request.key(i));
  const noteEvents = keyEvents.isEnabled ? keyEvents.observe(name, request, positions) : undefined;
  return () => {
    for (const key of keys) waiting.noteChange(key);
    noteEvents?.();
  };
}

/** Applies `observeChanges` to a blocked command: the attempt that succeeds may change keys. */
function withObservedChanges(blocked: Blocked, context: Context, named: NamedCommand, request: Request): Blocked {
  return {
    ...blocked,
    attempt() {
      const noteChanges = observeChanges(context, named, request);
      const outcome = blocked.attempt();
      if (outcome !== false) noteChanges?.();
      return outcome;
    },
  };
}

/** Whether a command is not timed, because it takes less than a millisecond unless it returns steps. */
function isUntimed({ server }: Context, command: Command): boolean {
  const hasFixedArity = command.arity > 0;
  return hasFixedArity && hasOneKey(command) && !server.gateway.slowLog.timesSmallWrites;
}

/** Returns a function to call when the command ends, which adds the command to the slow log if it was slow. */
function startTiming({ client, server }: Context, { name, command }: NamedCommand, request: Request): () => void {
  const { slowLog } = server.gateway;
  const began = performance.now();
  const first = command.keys?.first ?? 0;
  const key = first > 0 && first < request.count ? request.key(first) : '';
  return () => {
    const entry = { type: 'redis', method: name, key, from: client.connection.address };
    slowLog.noteCommand(entry, performance.now() - began);
  };
}

/**
 * Tries to complete a command that waits for other clients. Returns whether it has replied, possibly with an error, or
 * the steps that write a long reply.
 */
export function attempt(context: Context, command: Blocked): boolean | Steps<void> {
  const before = context.reply.size;
  const dotBefore = context.store.dot;
  try {
    const outcome = command.attempt();
    if (typeof outcome === 'boolean') return outcome;
    // A command that has written must deliver its reply, so it is exempt from the memory limit.
    const hasWritten = context.store.dot !== dotBefore;
    return replyInSteps(context, hasWritten ? outcome : withLimitedMemory(context, outcome));
  } catch (error) {
    context.reply.truncate(before);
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
  let before = reply.size;
  try {
    for (const step of steps) {
      yield step;
      // Other clients have used the shared writer during the pause.
      before = reply.size;
    }
    onSuccess?.();
  } catch (error) {
    reply.truncate(before);
    replyError(context, error);
  }
}

function replyError({ client, reply, server }: Context, error: unknown): void {
  if (isLackOfRoom(error)) client.hasLackedRoom = true;
  if (error instanceof RedisError) reply.error(error.message);
  else reply.error(textOfError(server.gateway.internalErrors.report(error)));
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
function checkClientState({ client, server }: Context, { name, command }: NamedCommand): void {
  if (command.allowsAnonymous !== true) {
    if (!client.isAuthenticated) throw new RedisError('NOAUTH Authentication required.');
    // A transaction that has begun is completed before the node stops.
    if (server.refusal !== undefined && command.isAlwaysServed !== true && !client.mustFinishCommand)
      throw server.refusal;
  }
  if (client.respVersion === 2 && client.isSubscribed && command.isForSubscribers !== true) {
    const allowed = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
    throw new RedisError(`ERR Can't execute '${name}': only ${allowed} are allowed in this context`);
  }
}
