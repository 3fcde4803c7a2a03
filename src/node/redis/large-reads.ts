/**
 * Limits the memory of commands that read many elements. Such a command holds all its elements, and the parts of its
 * reply, until it ends.
 *
 * Only one command at a time, that of the *large reader*, may hold more than some megabytes; the others wait for its
 * end. It is refused before it fills the heap. The memory of all others counts towards the budget of connections
 * (memory/connection-memory.ts). Example: twenty clients send LRANGE for a list of 50 MB. The node holds the whole list
 * once, and a small part of it 19 times.
 *
 * The store adds the size of each element that it lists to the counter `replica.listedBytes`, and the writer that of
 * each part to `reply.cutBytes`. All commands share these counters, so they are reset before each step and read after it.
 */
import { getHeapStatistics } from 'node:v8';
import { MerganserError } from '../../base/error.js';
import { LATER, type Steps } from '../../base/steps.js';
import type { Client } from './client.js';
import type { Context } from './command.js';

/** The elements that one command may hold, in bytes. */
const MAX_BYTES = getHeapStatistics().heap_size_limit / 4;
/** A command that holds more must be that of the large reader. */
const LARGE_BYTES = MAX_BYTES / 64;

/** Runs the steps of a command. Errors: OUT_OF_MEMORY, and those of the steps. */
export function* withLimitedMemory({ store, server, client, reply }: Context, steps: Steps<void>): Steps<void> {
  const { replica } = store;
  const tryToBecomeLargeReader = (): boolean => (server.largeReader ??= client) === client;
  // If the large reader waits for keys that this client holds, waiting for it would be a deadlock.
  const isAwaitedByLargeReader = (): boolean =>
    server.heldKeys.current?.client === client && server.heldKeys.waiters.has(server.largeReader as Client);
  let listedBytes = 0;
  try {
    replica.listedBytes = reply.cutBytes = 0;
    for (const step of steps) {
      const growth = replica.listedBytes + reply.cutBytes;
      listedBytes += replica.listedBytes;
      client.commandBytes += growth;
      // Otherwise a script that has called this command would count the same bytes again.
      replica.listedBytes = reply.cutBytes = 0;
      if (listedBytes > MAX_BYTES) {
        const remedy = 'read the key in parts, or give Node.js a larger heap';
        throw new MerganserError('OUT_OF_MEMORY', `the command would keep more than ${MAX_BYTES} bytes; ${remedy}`);
      }
      // Transactions and scripts cannot wait.
      const canWait = !client.mustFinishCommand && !client.isInScript;
      const isLarge = growth > 0 && client.commandBytes > LARGE_BYTES;
      if (isLarge && canWait) while (!tryToBecomeLargeReader() && !isAwaitedByLargeReader()) yield LATER;
      else if (isLarge) tryToBecomeLargeReader();
      yield step;
      replica.listedBytes = reply.cutBytes = 0;
    }
  } finally {
    client.commandBytes = 0;
    if (server.largeReader === client) server.largeReader = undefined;
  }
}
