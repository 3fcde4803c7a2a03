/**
 * Limits the memory of commands that read many elements, from the store or from a payload of RESTORE. Such a command
 * holds all its elements, and the parts of its reply, until it ends.
 *
 * Only one command at a time, that of the *large reader*, may hold much memory (`isLarge`); the others wait for its
 * end. The memory of all others counts towards the budget of connections (memory/connection-memory.ts). Example: twenty
 * clients send LRANGE for a list of 50 MB. The node holds the whole list once, and a small part of it 19 times.
 *
 * `client.commandBytes` is a low estimate of what a command holds. The store adds the size of each element that it lists
 * to the counter `replica.listedBytes`, and the writer that of each part to `reply.cutBytes`. All commands share these
 * counters, so they are reset before each step and read after it. Commands report other memory with `countMemory`.
 *
 * The estimate only shows which commands are large, because SORT, for example, takes several times as much. After each
 * step of a large command, the node measures its real memory, and refuses the command before that runs out, unless the
 * command has written. The fixed limit MAX_BYTES applies to such a command too.
 *
 * A refusal can leave a script that has written, or a transaction that may change data, half done. Their commands
 * therefore get the *last room*: they are refused only when the process has exceeded its limit. The end of the process
 * would cost more, and a write of their result would fail by then as well.
 */
import { MerganserError } from '../../base/error.js';
import { type Batches, finish, LATER, type Steps } from '../../base/steps.js';
import { heapLimit } from '../memory/heap-limit.js';
import type { Client } from './client.js';
import type { Context } from './command.js';

/** The elements of the store that one command may hold, in bytes. */
const MAX_BYTES = heapLimit() / 4;
/** A command that holds more is large, however much memory is free. */
const LARGE_BYTES = MAX_BYTES / 64;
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
      if (!hasWritten) checkRoom(context, client.commandBytes + client.unbudgetedBytes);
      if (client.commandBytes > bytesBefore && isLarge(context, client.commandBytes)) yield* becomeLargeReader(context);
      yield step.value;
    }
  } finally {
    try {
      steps.return();
    } finally {
      client.commandBytes = client.unbudgetedBytes = 0;
      if (server.largeReader === client) server.largeReader = undefined;
    }
  }
}

/** Like `finish`, for steps that list elements and must not pause. Errors: OUT_OF_MEMORY, unless they have written. */
export function finishWithinMemory<T>(context: Context, steps: Steps<T>): T {
  const { store } = context;
  const { replica, dot } = store;
  const { listedBytes } = replica;
  let result: T | undefined;
  function* run(): Steps<void> {
    result = yield* steps;
  }
  function* checked(): Steps<void> {
    for (const step of run()) {
      if (store.dot === dot) checkRoom(context, replica.listedBytes - listedBytes);
      yield step;
    }
  }
  finish(checked());
  return result as T;
}

/**
 * Errors: OUT_OF_MEMORY if the node has no room for a command that holds so many bytes.
 * @param neededBytes memory that the command will take later
 */
export function checkRoom(context: Context, heldBytes: number, neededBytes?: number): void {
  const { replica } = context.store;
  if (mayRefuse(context)) replica.checkRoomForCommand(heldBytes, neededBytes);
  else if (!context.client.ignoresFreeMemory) replica.checkLastRoomForCommand(heldBytes, neededBytes);
}

/** Whether the present command may be refused before the last room is used, because that leaves no work half done. */
export function mayRefuse({ client, server }: Context): boolean {
  return !client.ignoresFreeMemory && !client.isInWritingTransaction && !server.scripts.hasWritten;
}

/** Runs steps whose commands `checkRoom` does not refuse. */
export function* withoutRefusal<T>({ client }: Context, steps: Steps<T>): Steps<T> {
  const before = client.ignoresFreeMemory;
  client.ignoresFreeMemory = true;
  try {
    return yield* steps;
  } finally {
    client.ignoresFreeMemory = before;
  }
}

/** The same batches, for a command that holds only one at a time. They do not count as its memory. */
export function* uncounted<T>({ store }: Context, batches: Batches<T>): Batches<T> {
  for (const batch of batches) {
    store.replica.listedBytes = 0;
    yield batch;
  }
}

/**
 * Whether only the large reader may hold so many bytes. While memory is short, a command would otherwise exceed the
 * budget of connections, and lose its connection, before it is large.
 */
export function isLarge({ server }: Context, bytes: number): boolean {
  return bytes > Math.min(LARGE_BYTES, server.connectionMemory.budgetBytes / 2);
}

/** Whether the large reader waits for keys that a client holds. That client cannot wait for it, and may be large too. */
export function isAwaitedByLargeReader({ heldKeys, largeReader }: Context['server'], client: Client): boolean {
  return heldKeys.current?.client === client && heldKeys.waiters.has(largeReader as Client);
}

/** Waits for the end of the present large reader, if the client can wait. Must run within `withLimitedMemory`. */
export function* becomeLargeReader({ server, client }: Context): Steps<void> {
  // Transactions and scripts cannot wait.
  const canWait = !client.mustFinishCommand && !client.isInScript;
  const tryToBecomeLargeReader = (): boolean => (server.largeReader ??= client) === client;
  if (canWait) while (!tryToBecomeLargeReader() && !isAwaitedByLargeReader(server, client)) yield LATER;
  else tryToBecomeLargeReader();
}

/**
 * Counts memory that a command holds besides listed elements and its reply. Must be called within `withLimitedMemory`,
 * and before the command writes. Errors: OUT_OF_MEMORY.
 */
export function countMemory(context: Context, bytes: number): void {
  const { client } = context;
  const heldBefore = client.commandBytes + client.unbudgetedBytes;
  if (mayRefuse(context)) client.commandBytes += bytes;
  // The budget of connections could otherwise close the connection, which loses the replies of a transaction.
  else client.unbudgetedBytes += bytes;
  if ((heldBefore % UNCHECKED_BYTES) + bytes >= UNCHECKED_BYTES) checkRoom(context, heldBefore + bytes);
}

/**
 * Like `countMemory`, for the content of a payload, which can unpack to a hundred times its length. In a transaction it
 * does not get the last room, because the client has the payload. A script may have the only copy.
 */
export function payloadCounter(context: Context): (bytes: number) => void {
  let [heldBytes, checkedBytes] = [0, 0];
  return (bytes) => {
    if (mayRefuse(context) || context.server.scripts.hasWritten) return countMemory(context, bytes);
    heldBytes += bytes;
    if (heldBytes - checkedBytes >= UNCHECKED_BYTES)
      context.store.replica.checkRoomForCommand((checkedBytes = heldBytes));
  };
}
