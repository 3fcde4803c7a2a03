/**
 * Finds the keys among the arguments of a Redis request, using the command's entry in the command table.
 */
import { checkElement } from '../../../../base/element.js';
import { checkKey } from '../../../../base/key.js';
import { MAX_ELEMENT_BYTES, MAX_KEY_BYTES } from '../../../../base/limits.js';
import type { Permissions } from '../../../access/permissions.js';
import {
  changesData,
  type Command,
  type Context,
  endOfCountedKeys,
  type KeyPositions,
  subcommandOf,
} from './command.js';
import type { Request } from '../resp/request.js';

/** Checks whether a client may execute a request. Errors: NOT_ALLOWED. */
export function checkPermissions(permissions: Permissions, command: Command, request: Request): void {
  if (permissions.isAdmin) return;
  if (command.isAdministrative === true) permissions.checkAdmin();
  // The *effects* of a command are the permissions that it needs for each of its keys, such as `read` or `write`.
  const { effects = [], keys, targetAt } = command;
  for (const effect of effects) {
    // A command without keys, such as FLUSHALL, needs the permission for all keys: those with the empty prefix.
    if (keys === undefined) permissions.checkAll(effect, '');
    else
      for (const i of keyPositionsIn(request, keys))
        if (effect === 'read' || i === (targetAt ?? i)) permissions.check(effect, request.key(i));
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

/** Whether a request may change data. */
export function mayWrite({ commands }: Context, request: Request): boolean {
  const name = request.word(0);
  const parent = commands.get(name);
  const command = parent?.subcommands === undefined ? parent : (subcommandOf(parent, request.word(1)) ?? parent);
  return ['eval', 'evalsha', 'fcall'].includes(name) || (command !== undefined && changesData(command));
}

/**
 * Checks the elements, members or fields of a request, before the first is written. Errors: KEY_TOO_LONG.
 * @param step the distance between two names in the request
 */
export function checkNames(request: Request, first: number, step = 1): void {
  // Escaping turns a byte into at most four.
  for (let i = first; i < request.count; i += step)
    if (request.length(i) > MAX_ELEMENT_BYTES / 4) checkElement(request.name(i));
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
