/**
 * Keeps commands that read many elements, such as LRANGE, SORT and RESTORE, from exhausting the memory of the node.
 *
 * Such a command is a generator that runs in *steps*, and other clients are served between two steps. It holds its
 * elements and its unfinished reply until it ends. `withLimitedMemory` estimates that memory after each step, and
 * applies three limits:
 *
 * 1. A fixed maximum. The command fails if it has read more than `MAX_LISTED_BYTES` from the store.
 * 2. Free memory. The command fails if the process is about to run out of memory (`checkFreeMemory`).
 * 3. One large command at a time. A command that grows large must take a lock, `server.largeReader`, and keeps the lock
 *    until it ends. The client with the lock is the *large reader*.
 *
 * Example: twenty clients send LRANGE for a list of 50 MB. The first becomes the large reader and reads the whole list.
 * The other 19 stop after a small part, and wait for the lock.
 *
 * The commands without the lock count towards the *connection budget*, the memory that all connections may use
 * together. The node closes connections when that budget is exceeded (memory/connection-memory.ts). So the
 * estimate has two parts: `client.commandBytes` counts towards the budget, and `client.unbudgetedBytes` does not. The
 * second part is for commands that must not be disconnected halfway (`countMemory`).
 */
import { MerganserError } from '../../../../base/error.js';
import { type Batches, finish, LATER, type Steps } from '../../../../base/steps.js';
import { heapLimit } from '../../../memory/heap-limit.js';
import type { Client } from '../connections/client.js';
import type { Context } from './command.js';

/** The maximum size of the elements that one command may list, which means read from the store into memory. */
const MAX_LISTED_BYTES = heapLimit() / 4;
/** A command that holds more than this is always large. `isLarge` lowers the threshold while memory is short. */
const LARGE_BYTES = MAX_LISTED_BYTES / 64;
/** `countMemory` and `payloadCounter` check the free memory each time they have counted this many bytes. */
const CHECK_INTERVAL_BYTES = 256 << 10;

/**
 * Runs the steps of a command under the three limits, and keeps the estimate of its memory in `client.commandBytes`.
 * Errors: OUT_OF_MEMORY, and any error of the steps.
 */
export function* withLimitedMemory(context: Context, steps: Steps<void>): Steps<void> {
  const { store, server, client, reply } = context;
  const { replica } = store;
  let listedBytes = 0;
  let hasWritten = false;
  try {
    for (;;) {
      const dotBefore = store.dot;
      const replacementsBefore = replica.replacements.size;
      const bytesBefore = client.commandBytes;

      // Measure one step with two counters: the store adds each listed element to `listedBytes`, and the reply writer
      // adds each part of the reply that is set aside to `cutBytes`. All commands share the counters, so reset them.
      replica.listedBytes = reply.cutBytes = 0;
      const step = steps.next();
      if (step.done === true) return;
      listedBytes += replica.listedBytes;
      client.commandBytes += replica.listedBytes + reply.cutBytes;
      // Reset the counters again. If a script has called this command, the script would count the same bytes twice.
      replica.listedBytes = reply.cutBytes = 0;

      // Limit 1: the fixed maximum.
      if (listedBytes > MAX_LISTED_BYTES) throw tooMuchListed();

      // Limit 2: free memory. A command that has written is exempt, because an error would not undo its writes.
      // `store.dot` advances with each local write. Beginning to replace a key counts as a write too, because the store
      // completes a replacement even if the command fails.
      hasWritten ||= store.dot !== dotBefore || replica.replacements.size > replacementsBefore;
      if (!hasWritten) checkFreeMemory(context, client.commandBytes + client.unbudgetedBytes);

      // Limit 3: one large command at a time.
      const hasGrown = client.commandBytes > bytesBefore;
      if (hasGrown && isLarge(context, client.commandBytes)) yield* becomeLargeReader(context);
      yield step.value;
    }
  } finally {
    try {
      // If the command was aborted, run its own `finally` blocks before the lock is released.
      steps.return();
    } finally {
      client.commandBytes = client.unbudgetedBytes = 0;
      if (server.largeReader === client) server.largeReader = undefined;
    }
  }
}

function tooMuchListed(): MerganserError {
  const remedy = 'read the key in parts, or give Node.js a larger heap';
  return new MerganserError('OUT_OF_MEMORY', `the command would keep more than ${MAX_LISTED_BYTES} bytes; ${remedy}`);
}

/**
 * Runs all steps without a pause, and returns their result. For reads that no other client may interrupt, such as
 * finding the elements to pop. Only the free memory is checked. Errors: OUT_OF_MEMORY, unless the steps have written.
 */
export function finishWithinMemory<T>(context: Context, steps: Steps<T>): T {
  const { store } = context;
  const { replica } = store;
  const dotBefore = store.dot;
  const listedBefore = replica.listedBytes;
  let result: T | undefined;
  // A `for … of` loop discards the return value of a generator, so this wrapper saves it.
  function* savingResult(): Steps<void> {
    result = yield* steps;
  }
  function* checked(): Steps<void> {
    for (const step of savingResult()) {
      const hasWritten = store.dot !== dotBefore;
      if (!hasWritten) checkFreeMemory(context, replica.listedBytes - listedBefore);
      yield step;
    }
  }
  finish(checked());
  return result as T;
}

/**
 * Refuses the current command with OUT_OF_MEMORY if the process is running out of memory. There are three cases:
 *
 * - Normally, the command is refused before the process reaches its memory limit.
 * - If a refusal would leave a transaction or script half done, the command may use up that safety margin (the *last
 *   room*). It is refused only when the process has exceeded its limit or the heap is nearly exhausted, because a crash
 *   would be worse.
 * - Within `withoutRefusal`, the command is never refused.
 *
 * @param heldBytes a low estimate of the command's memory. It only serves to exempt small commands; the decision is
 *   based on the measured memory of the process
 * @param neededBytes further memory that the command will allocate later
 */
export function checkFreeMemory(context: Context, heldBytes: number, neededBytes?: number): void {
  const { replica } = context.store;
  if (isRefusalHarmless(context)) replica.checkRoomForCommand(heldBytes, neededBytes);
  else if (!context.client.ignoresFreeMemory) replica.checkLastRoomForCommand(heldBytes, neededBytes);
}

/**
 * Whether refusing the current command is harmless. False within `withoutRefusal`, in a transaction that may write, and
 * in a script that has written: there is no rollback, so the work would stay half done.
 */
export function isRefusalHarmless({ client, server }: Context): boolean {
  return !client.ignoresFreeMemory && !client.isInWritingTransaction && !server.scripts.hasWritten;
}

/** Runs steps with `checkFreeMemory` disabled, for work that must complete, such as swapping two keys in SWAPDB. */
export function* withoutRefusal<T>({ client }: Context, steps: Steps<T>): Steps<T> {
  const before = client.ignoresFreeMemory;
  client.ignoresFreeMemory = true;
  try {
    return yield* steps;
  } finally {
    client.ignoresFreeMemory = before;
  }
}

/**
 * Passes on batches of listed elements without counting them as memory of the command. For commands that drop each
 * batch before they read the next one.
 */
export function* uncounted<T>({ store }: Context, batches: Batches<T>): Batches<T> {
  for (const batch of batches) {
    store.replica.listedBytes = 0;
    yield batch;
  }
}

/**
 * Whether a command of this size needs the lock. The threshold is at most half of the connection budget, which shrinks
 * while memory is short. Otherwise a command could exceed the budget, and be disconnected, before it counts as large.
 */
export function isLarge({ server }: Context, bytes: number): boolean {
  return bytes > Math.min(LARGE_BYTES, server.connectionMemory.budgetBytes / 2);
}

/**
 * Whether the large reader is waiting for keys that `client` has locked, as RENAME does while it copies (held-keys.ts).
 * If `client` in turn waited for the large reader, the two would deadlock. So `client` may be large at the same time.
 */
export function isAwaitedByLargeReader({ heldKeys, largeReader }: Context['server'], client: Client): boolean {
  return heldKeys.current?.client === client && heldKeys.waiters.has(largeReader as Client);
}

/**
 * Takes the lock of the large reader. If another client has the lock, waits for it, or continues without it if waiting
 * is impossible. Must run within `withLimitedMemory`, which releases the lock.
 */
export function* becomeLargeReader({ server, client }: Context): Steps<void> {
  // Transactions and scripts cannot wait.
  const canWait = !client.mustFinishCommand && !client.isInScript;
  while (server.largeReader !== undefined && server.largeReader !== client) {
    if (!canWait || isAwaitedByLargeReader(server, client)) return;
    // Retry after the other clients have been served.
    yield LATER;
  }
  server.largeReader = client;
}

/**
 * Adds memory to the estimate that `withLimitedMemory` cannot see by itself, such as the values that MGET has read.
 * Must be called within `withLimitedMemory`, and before the command writes. Errors: OUT_OF_MEMORY.
 */
export function countMemory(context: Context, bytes: number): void {
  const { client } = context;
  const heldBefore = client.commandBytes + client.unbudgetedBytes;
  // If the command should not fail, keep its bytes out of the connection budget. Exceeding the budget would close the
  // connection, and the client would lose the replies of its transaction.
  if (isRefusalHarmless(context)) client.commandBytes += bytes;
  else client.unbudgetedBytes += bytes;
  // Check whenever the total crosses a multiple of CHECK_INTERVAL_BYTES.
  const isCheckDue = (heldBefore % CHECK_INTERVAL_BYTES) + bytes >= CHECK_INTERVAL_BYTES;
  if (isCheckDue) checkFreeMemory(context, heldBefore + bytes);
}

/**
 * Returns the callback with which RESTORE counts memory while it unpacks its payload, which can grow a hundredfold.
 *
 * The callback is `countMemory`, with one exception: in a transaction, RESTORE does not get the last room (see
 * `checkFreeMemory`). An early refusal loses no data there, because the client still has the payload. A script that has
 * written does get the last room, because it may have the only copy, as after DUMP and DEL.
 */
export function payloadCounter(context: Context): (bytes: number) => void {
  let heldBytes = 0;
  let heldAtLastCheck = 0;
  return (bytes) => {
    if (isRefusalHarmless(context) || context.server.scripts.hasWritten) return countMemory(context, bytes);
    // In a transaction: bypass `checkFreeMemory`, which would grant the last room.
    heldBytes += bytes;
    if (heldBytes - heldAtLastCheck < CHECK_INTERVAL_BYTES) return;
    heldAtLastCheck = heldBytes;
    context.store.replica.checkRoomForCommand(heldBytes);
  };
}
