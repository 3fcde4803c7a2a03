/**
 * Limits the memory of commands that read many elements, from the store or from a payload of RESTORE. Such a command
 * holds all its elements, and the parts of its reply, until it ends.
 *
 * Only one command at a time, that of the *large reader*, may hold more than some megabytes; the others wait for its
 * end. The memory of all others counts towards the budget of connections (memory/connection-memory.ts). Example: twenty
 * clients send LRANGE for a list of 50 MB. The node holds the whole list once, and a small part of it 19 times.
 *
 * `client.commandBytes` is a low estimate of what a command holds. The store adds the size of each element that it lists
 * to the counter `replica.listedBytes`, and the writer that of each part to `reply.cutBytes`. All commands share these
 * counters, so they are reset before each step and read after it. Commands report other memory with `countMemory`.
 *
 * The estimate only shows which commands are large, because SORT, for example, takes several times as much. After each
 * step of a large command, the node measures its real memory, and refuses the command before that runs out. Once a
 * command has begun to write, only the store refuses it, like any other write.
 */
import { getHeapStatistics } from 'node:v8';
import { MerganserError } from '../../base/error.js';
import { finish, LATER, type Steps } from '../../base/steps.js';
import type { Client } from './client.js';
import type { Context } from './command.js';

/** The elements of the store that one command may hold, in bytes. */
const MAX_BYTES = getHeapStatistics().heap_size_limit / 4;
/** So many commands that are just not large fit into the budget of connections. */
const COMMANDS_PER_BUDGET = 32;
/** `countMemory` measures the memory again after this many bytes. */
const UNCHECKED_BYTES = 256 << 10;

/** Runs the steps of a command. Errors: OUT_OF_MEMORY, and those of the steps. */
export function* withLimitedMemory(context: Context, steps: Steps<void>): Steps<void> {
  const { store, server, client, reply } = context;
  const { replica } = store;
  let listedBytes = 0;
  let hasWritten = false;
  try {
    for (;;) {
      const { dot } = store;
      const replacements = replica.replacements.size;
      const bytesBefore = client.commandBytes;
      replica.listedBytes = reply.cutBytes = 0;
      const step = steps.next();
      if (step.done === true) return;
      listedBytes += replica.listedBytes;
      client.commandBytes += replica.listedBytes + reply.cutBytes;
      // Otherwise a script that has called this command would count the same bytes again.
      replica.listedBytes = reply.cutBytes = 0;
      if (listedBytes > MAX_BYTES) {
        const remedy = 'read the key in parts, or give Node.js a larger heap';
        throw new MerganserError('OUT_OF_MEMORY', `the command would keep more than ${MAX_BYTES} bytes; ${remedy}`);
      }
      // The replacement of a key is completed even if the command ends before its first write.
      hasWritten ||= store.dot !== dot || replica.replacements.size > replacements;
      if (!hasWritten) replica.checkRoomForCommand(client.commandBytes);
      if (client.commandBytes > bytesBefore && isLarge(context, client.commandBytes)) yield* becomeLargeReader(context);
      yield step.value;
    }
  } finally {
    try {
      steps.return();
    } finally {
      client.commandBytes = 0;
      if (server.largeReader === client) server.largeReader = undefined;
    }
  }
}

/** Like `finish`, for steps that list elements and must not pause. Errors: OUT_OF_MEMORY, unless they have written. */
export function finishWithinMemory<T>({ store }: Context, steps: Steps<T>): T {
  const { replica, dot } = store;
  const { listedBytes } = replica;
  let result: T | undefined;
  function* run(): Steps<void> {
    result = yield* steps;
  }
  function* checked(): Steps<void> {
    for (const step of run()) {
      if (store.dot === dot) replica.checkRoomForCommand(replica.listedBytes - listedBytes);
      yield step;
    }
  }
  finish(checked());
  return result as T;
}

/** Whether only the large reader may hold so many bytes. */
export function isLarge({ server }: Context, bytes: number): boolean {
  return bytes > Math.min(MAX_BYTES / 2, server.connectionMemory.budgetBytes) / COMMANDS_PER_BUDGET;
}

/** Waits for the end of the present large reader, if the client can wait. Must run within `withLimitedMemory`. */
export function* becomeLargeReader({ server, client }: Context): Steps<void> {
  // Transactions and scripts cannot wait.
  const canWait = !client.mustFinishCommand && !client.isInScript;
  // If the large reader waits for keys that this client holds, waiting for it would be a deadlock.
  const isAwaitedByLargeReader = (): boolean =>
    server.heldKeys.current?.client === client && server.heldKeys.waiters.has(server.largeReader as Client);
  const tryToBecomeLargeReader = (): boolean => (server.largeReader ??= client) === client;
  if (canWait) while (!tryToBecomeLargeReader() && !isAwaitedByLargeReader()) yield LATER;
  else tryToBecomeLargeReader();
}

/**
 * Counts memory that a command holds besides listed elements and its reply. Must be called within `withLimitedMemory`,
 * and before the command writes. Errors: OUT_OF_MEMORY.
 */
export function countMemory({ store, client }: Context, bytes: number): void {
  const uncheckedBytes = client.commandBytes % UNCHECKED_BYTES;
  client.commandBytes += bytes;
  if (uncheckedBytes + bytes >= UNCHECKED_BYTES) store.replica.checkRoomForCommand(client.commandBytes);
}
