/**
 * Applies backpressure to read-only commands with long replies. `ReadPace` (memory/read-pace.ts) limits the memory of
 * all long replies that are being built or sent. If a reply turns out to be long while that memory is used up,
 * `ReadPace` discards the attempt and retries the read later. This file wraps a Redis command as such an `Attempt`.
 */
import type { Steps } from '../../../../base/steps.js';
import type { Attempt } from '../../../memory/read-pace.js';
import { changesData, type Command, type Context } from './command.js';
import { withLimitedMemory } from './large-reads.js';
import type { Request } from '../resp/request.js';

/** Whether the command can be aborted and retried later. Only commands that read keys and change nothing qualify. */
export function mayBePaced({ client }: Context, command: Command): boolean {
  const { keys, effects } = command;
  const onlyReadsKeys = keys !== undefined && effects !== undefined && !changesData(command);
  // Only XREAD and XREADGROUP have `streamsFrom`. They are excluded, because a retry might block.
  const mayBlock = keys?.streamsFrom !== undefined;
  // A command inside EXEC (`mustFinishCommand`) or inside a script cannot wait for a retry.
  return onlyReadsKeys && !mayBlock && !client.mustFinishCommand && !client.isInScript;
}

/**
 * Runs a read, and retries it later if there is no room for its reply. The caller has already called `command.run`.
 * @param steps the steps that this call returned. Omitted if the command completed at once, and the caller has
 * discarded its reply for lack of room
 */
export function runPaced(context: Context, command: Command, request: Request, steps?: Steps<void>): Steps<void> {
  const { readPace } = context.server.connectionMemory;
  const retry = (): Attempt<void> => attemptOf(context, runAgain(context, command, request));
  const firstAttempt = steps && attemptOf(context, steps);
  return readPace.run(firstAttempt, retry);
}

/** Runs the command from its beginning, as steps even if it completes at once. */
function* runAgain(context: Context, command: Command, request: Request): Steps<void> {
  yield* (command.run(context, request) as Steps<void> | undefined) ?? [];
}

/** Wraps the steps of a command, so that `ReadPace` can measure their memory and discard their reply. */
function attemptOf(context: Context, steps: Steps<void>): Attempt<void> {
  const { client, reply } = context;
  /** The bytes of the complete reply, which the last step writes. */
  let replyBytes = 0;
  function* measured(): Steps<void> {
    let sizeBeforeStep = reply.size;
    // `withLimitedMemory` enforces the memory limits of one command. It also keeps `client.commandBytes` up to date:
    // the memory of the elements read so far, and of the unfinished reply.
    for (const step of withLimitedMemory(context, steps)) {
      yield step;
      // All clients share the writer `reply`, so its size may have changed during the pause.
      sizeBeforeStep = reply.size;
    }
    replyBytes = reply.size - sizeBeforeStep;
  }
  return {
    steps: measured(),
    bytes: () => client.commandBytes + replyBytes,
    withdraw: () => reply.truncate(reply.size - replyBytes),
  };
}
