/**
 * Reports the commands that execution.ts runs to their observers: monitors, blocked clients, subscribers of keyspace
 * notifications, and the slow log.
 */
import { type Blocked, type Command, type Context, hasOneKey, type KeyPositions } from './command.js';
import type { NamedCommand } from './command-table.js';
import type { Request } from '../resp/request.js';
import { keyPositionsIn } from './request-keys.js';

const FIRST_ARGUMENT: readonly number[] = [1];
const ONLY_INSPECT: ReadonlySet<string> = new Set(['exists', 'type', 'ttl', 'pttl', 'del', 'unlink', 'memory|usage']);

/** Counts a command for the metrics. A queued one is counted when EXEC runs it. */
export function countCommand(
  { server, client }: Context,
  { code, command, isWrite }: NamedCommand,
  request: Request,
): void {
  if (client.queue !== undefined && command.isNeverQueued !== true) return;
  const { recorder } = server.service;
  if (isWrite) recorder.countWrite(code, (request.ends[request.count - 1] as number) - (request.starts[0] as number));
  else recorder.count(code);
}

/**
 * Shows a request to the clients that have sent MONITOR. Omits administrative commands. Also omits the commands that
 * are allowed before authentication, such as AUTH, because they can contain credentials. The commands of a transaction
 * are shown when EXEC runs them.
 */
export function showMonitors({ server, client }: Context, command: Command, request: Request): void {
  const isSecret = command.isAdministrative === true || command.allowsAnonymous === true;
  if (!server.monitors.isEmpty && !isSecret && client.queue === undefined) server.monitors.show(client, request);
}

/**
 * Must be called before a command. Returns a function to call after it, which tells blocked clients and subscribers
 * which keys have changed. Undefined if there are no such clients, or if the command only reads.
 */
export function observeChanges({ keyspace }: Context, named: NamedCommand, request: Request): (() => void) | undefined {
  const { command } = named;
  const { keyEvents, waiting } = keyspace;
  if (!keyEvents.isEnabled) {
    if (waiting.count === 0) return undefined;
    if (command.isQuick === true && command.wakesClients !== true && waiting.neededKeyCount === 0) return undefined;
  }
  return observeKeys(keyspace, named, request);
}

function observeKeys(
  { keyEvents, waiting }: Context['keyspace'],
  { name, command, isWrite }: NamedCommand,
  request: Request,
): (() => void) | undefined {
  if (command.keys === undefined || !isWrite) return undefined;
  const positions = keyPositionsIn(request, command.keys);
  const keys = positions.map((i) => request.key(i));
  const noteEvents = keyEvents.isEnabled ? keyEvents.observe(name, request, positions) : undefined;
  return () => {
    for (const key of keys) waiting.noteChange(key);
    noteEvents?.();
  };
}

/** Applies `observeChanges` to a blocked command: the attempt that succeeds may change keys. */
export function withObservedChanges(
  blocked: Blocked,
  context: Context,
  named: NamedCommand,
  request: Request,
): Blocked {
  return {
    ...blocked,
    attempt() {
      const noteChanges = observeChanges(context, named, request);
      const outcome = blocked.attempt();
      if (outcome) noteChanges?.();
      return outcome;
    },
  };
}

/** Adds a command that has just ended to the slow log, if it was slow. */
export function noteDuration(
  { client, server }: Context,
  { code, command }: NamedCommand,
  request: Request,
  ms: number,
): void {
  const { slowLog } = server.service;
  if (ms < slowLog.thresholdMs && !slowLog.timesSmallWrites) return;
  const keyPosition = command.keys?.first ?? 0;
  const hasKey = keyPosition > 0 && keyPosition < request.count;
  slowLog.note(code, hasKey ? request.key(keyPosition) : '', ms, client.connection.address);
}

/** Must be called before a command while keys may be evicted. */
export function noteUses({ store }: Context, { name, command }: NamedCommand, request: Request): void {
  if (command.keys === undefined || command.effects === undefined || ONLY_INSPECT.has(name)) return;
  for (const i of hasOneKey(command) ? FIRST_ARGUMENT : keyPositionsIn(request, command.keys))
    store.eviction.noteUse(request.keySpan(i));
}

/** Counts the keys of a read as hits or misses, and remembers them for a client that caches them. */
export function noteReads({ server, store, client }: Context, command: Command, request: Request): void {
  const { statistics, tracking } = server;
  const isCounted = command.countsLookups === true;
  if (isCounted && tracking.clientCount === 0) return;
  for (const i of hasOneKey(command) ? FIRST_ARGUMENT : keyPositionsIn(request, command.keys as KeyPositions)) {
    if (!isCounted) statistics.countLookup(store.byteKeys.has(request.keySpan(i)));
    if (tracking.clientCount > 0) tracking.noteRead(client, request.key(i));
  }
}
