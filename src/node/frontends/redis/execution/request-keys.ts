/**
 * Finds the keys among the arguments of a Redis request, using the command's entry in the command table. The keys
 * decide whether the client has permission for the request, and whether the request must wait for a *hold*: the write
 * lock that a long command, such as RENAME of a large key, keeps between its steps (held-keys.ts).
 */
import { checkKey } from '../../../../base/key.js';
import { MAX_KEY_BYTES } from '../../../../base/limits.js';
import type { Permissions } from '../../../access/permissions.js';
import {
  acceptsCount,
  changesData,
  type Command,
  type Context,
  endOfCountedKeys,
  type KeyPositions,
  subcommandOf,
} from './command.js';
import { ITEMS_AT_ONCE } from './long-replies.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';

/** Checks whether a client may execute a request. Errors: NOT_ALLOWED. */
export function checkPermissions(permissions: Permissions, command: Command, request: Request): void {
  if (permissions.isAdmin) return;
  if (command.isAdministrative === true) permissions.checkAdmin();
  // The *effects* of a command are the permissions that it needs for each of its keys, such as `read` or `write`.
  const { effects = [], keys } = command;
  for (const effect of effects) {
    // A command without keys, such as FLUSHALL, needs the permission for all keys: those with the empty prefix.
    if (keys === undefined) permissions.checkAll(effect, '');
    else for (const i of keyPositionsIn(request, keys)) permissions.check(effect, request.key(i));
  }
}

/**
 * Checks the length of all keys of a multi-key request, before the first key is written. Errors: KEY_TOO_LONG.
 * @param step the distance between two keys, such as 2 for MSET. The first key is argument 1
 */
export function checkKeys(request: Request, step = 1): void {
  // Skip keys below a quarter of the limit, which always fit. Escaping turns a byte into at most four bytes (names.ts),
  // which still leaves four bytes for the prefix of the database.
  for (let i = 1; i < request.count; i += step) if (request.length(i) >= MAX_KEY_BYTES / 4) checkKey(request.key(i));
}

/** Whether a request must wait, because another client holds (has locked) keys that it may write (held-keys.ts). */
export function mustWaitForHold(context: Context, request: Request): boolean {
  const hold = context.server.heldKeys.current;
  if (hold === undefined || hold.client === context.client) return false;
  // After MULTI, the request is only queued, so it takes no hold now.
  const isInMulti = context.client.queue !== undefined;
  // A command with `holdsTarget`, such as SUNIONSTORE, locks its destination key. Only one client can hold keys at a
  // time, so that command waits even if the held keys are unrelated.
  const needsHold = !isInMulti && commandFor(context, request)?.holdsTarget === true;
  return needsHold || mayWrite(context, request, hold.includes);
}

/** Whether executing a request now may change a key that `includes` selects. False if MULTI only queues the request. */
export function mayWrite(context: Context, request: Request, includes: (key: string) => boolean): boolean {
  const command = commandFor(context, request);
  if (command === undefined) return false;
  // After MULTI, only commands such as EXEC (`isNeverQueued`) run at once.
  const isOnlyQueued = context.client.queue !== undefined && command.isNeverQueued !== true;
  if (isOnlyQueued) return false;
  if (command.mayWriteAnyKey !== true && !changesData(command)) return false;
  return keysOf(context, request)?.some(includes) ?? true;
}

/** The keys that a request uses; empty if it is malformed. Undefined means that the caller must assume any key. */
export function keysOf(context: Context, request: Request): readonly string[] | undefined {
  const command = commandFor(context, request);
  if (command === undefined) return [];
  if (command.mayWriteAnyKey === true || command.keys === undefined) return undefined;
  // Make `request.key` return the names in the store, which begin with the prefix of the client's selected database.
  request.keyPrefix = context.client.keyPrefix;
  try {
    const positions = keyPositionsIn(request, command.keys);
    // Do not decode very many keys, because this function runs again after each pause of a long command.
    return positions.length > ITEMS_AT_ONCE ? undefined : positions.map((i) => request.key(i));
  } catch (error) {
    if (error instanceof RedisError) return [];
    throw error;
  }
}

/** The command or subcommand of a request. Undefined for a malformed request; executing it reports the error. */
function commandFor({ commands }: Context, request: Request): Command | undefined {
  const parent = commands.get(request.word(0));
  const command = subcommandOf(parent, request.word(1)) ?? parent;
  return command !== undefined && acceptsCount(command, request.count) ? command : undefined;
}

/**
 * The positions of the arguments that are keys. The command's name has position 0. A command can declare:
 *
 *   `first`, `last`, `step`   fixed positions. `first` is 0 if there are none; a negative `last` counts from the end
 *   `countAt`                 the position of NUMKEYS: a count, followed by that many keys
 *   `streamsFrom`             the earliest position of the word STREAMS, as in XREAD
 */
export function keyPositionsIn(
  request: Request,
  { first, last, step = 1, countAt, streamsFrom }: KeyPositions,
): number[] {
  const positions: number[] = [];
  const lastKey = last < 0 ? request.count + last : last;
  if (first > 0) for (let i = first; i <= lastKey; i += step) positions.push(i);
  if (countAt !== undefined) {
    const end = endOfCountedKeys(request, countAt);
    for (let i = countAt + 1; i < end; i++) positions.push(i);
  }
  if (streamsFrom !== undefined) {
    let streamsAt = streamsFrom;
    while (streamsAt < request.count && request.word(streamsAt) !== 'streams') streamsAt++;
    // The first half of the arguments after STREAMS are keys, and the second half their IDs.
    const keyCount = (request.count - streamsAt - 1) / 2;
    for (let i = 1; i <= keyCount; i++) positions.push(streamsAt + i);
  }
  return positions;
}
