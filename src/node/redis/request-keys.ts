/** Finds the keys of a request, and checks whether its client may use them. */
import { checkKey } from '../../base/key.js';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import type { Permissions } from '../access/permissions.js';
import {
  acceptsCount,
  changesData,
  type Command,
  type Context,
  endOfCountedKeys,
  type KeyPositions,
} from './command.js';
import { ITEMS_AT_ONCE } from './long-replies.js';
import { RedisError } from './redis-error.js';
import type { Request } from './request.js';

/** Checks whether a client may execute a request. Errors: NOT_ALLOWED. */
export function checkPermissions(permissions: Permissions, command: Command, request: Request): void {
  if (permissions.isAdmin) return;
  if (command.isAdministrative === true) permissions.checkAdmin();
  const { effects = [], keys } = command;
  for (const effect of effects) {
    // A command without keys, such as FLUSHALL, needs the permission for all keys: those with the empty prefix.
    if (keys === undefined) permissions.checkAll(effect, '');
    else for (const i of keyPositionsIn(request, keys)) permissions.check(effect, request.key(i));
  }
}

/**
 * Checks the keys of a request with several, before the first is written. Errors: KEY_TOO_LONG.
 * @param step the distance between two keys, the first of which is argument 1
 */
export function checkKeys(request: Request, step = 1): void {
  // An escaped byte takes four bytes in the store (names.ts), and so does the prefix of a database.
  for (let i = 1; i < request.count; i += step) if (request.length(i) >= MAX_KEY_BYTES / 4) checkKey(request.key(i));
}

/** Whether a request must neither begin nor continue, because another client holds keys (held-keys.ts). */
export function mayWriteHeldKey(context: Context, request: Request): boolean {
  const hold = context.server.heldKeys.current;
  if (hold === undefined || hold.client === context.client) return false;
  const needsHold = context.client.queue === undefined && commandFor(context, request)?.holdsTarget === true;
  return needsHold || mayWrite(context, request, hold.includes);
}

/** Whether a request may change one of some keys, if it is executed now. */
export function mayWrite(context: Context, request: Request, includes: (key: string) => boolean): boolean {
  const command = commandFor(context, request);
  if (command === undefined || (context.client.queue !== undefined && command.isNeverQueued !== true)) return false;
  if (command.mayWriteAnyKey !== true && !changesData(command)) return false;
  return keysOf(context, request)?.some(includes) ?? true;
}

/** The keys that a request uses; undefined if it may use any, or has very many. None for a malformed request. */
export function keysOf(context: Context, request: Request): readonly string[] | undefined {
  const command = commandFor(context, request);
  if (command === undefined) return [];
  if (command.mayWriteAnyKey === true || command.keys === undefined) return undefined;
  request.keyPrefix = context.client.keyPrefix;
  try {
    const positions = keyPositionsIn(request, command.keys);
    // A long command is examined after each pause, which would take too long for very many keys.
    return positions.length > ITEMS_AT_ONCE ? undefined : positions.map((i) => request.key(i));
  } catch (error) {
    if (error instanceof RedisError) return [];
    throw error;
  }
}

/** Undefined for a malformed request, whose execution reports the error. */
function commandFor({ commands }: Context, request: Request): Command | undefined {
  const parent = commands.get(request.word(0));
  const command = parent?.subcommands?.()[request.word(1)] ?? parent;
  return command !== undefined && acceptsCount(command, request.count) ? command : undefined;
}

/** The positions of the arguments that are keys. */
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
