/**
 * Applies backpressure to read-only commands with long replies. `ReadPace` (memory/read-pace.ts) limits the memory of
 * all long replies that are being built or sent. If a reply turns out to be long while that memory is used up,
 * `ReadPace` discards the attempt and retries the read later. This file wraps a Redis command as such an `Attempt`.
 */
import type { Steps } from '../../base/steps.js';
import type { Attempt } from '../memory/read-pace.js';
import { changesData, type Command, type Context } from './command.js';
import { withLimitedMemory } from './large-reads.js';
import type { Request } from './request.js';

/**
 * Whether the command can be aborted and retried later, which holds for plain reads of keys. XREAD (`streamsFrom`) is
 * excluded because its retry might block. Commands in transactions and scripts are excluded because they cannot wait.
 */
export function mayBePaced({ client }: Context, command: Command): boolean {
  const { keys, effects } = command;
  const isPlainRead = effects !== undefined && !changesData(command) && keys?.streamsFrom === undefined;
  return isPlainRead && keys !== undefined && !client.mustFinishCommand && !client.isInScript;
}

/**
 * Runs a read, and retries it later if there is no room for its reply.
 * @param steps the first attempt, as `command.run` has returned it; undefined if the caller has already discarded it
 */
export function runPaced(context: Context, command: Command, request: Request, steps?: Steps<void>): Steps<void> {
  const { readPace } = context.server.connectionMemory;
  const retry = (): Attempt<void> => attemptOf(context, execution(context, command, request));
  return readPace.run(steps && attemptOf(context, steps), retry);
}

/** Runs the command from its beginning, as steps even if it completes at once. */
function* execution(context: Context, command: Command, request: Request): Steps<void> {
  yield* (command.run(context, request) as Steps<void> | undefined) ?? [];
}

/** Wraps the steps of a command, so that `ReadPace` can measure their memory and discard their reply. */
function attemptOf(context: Context, steps: Steps<void>): Attempt<void> {
  const { client, reply } = context;
  /** The bytes of the complete reply, which the last step writes. */
  let replyBytes = 0;
  function* measured(): Steps<void> {
    let before = reply.size;
    for (const step of withLimitedMemory(context, steps)) {
      yield step;
      // Other clients have used the shared writer during the pause.
      before = reply.size;
    }
    replyBytes = reply.size - before;
  }
  return {
    steps: measured(),
    bytes: () => client.commandBytes + replyBytes,
    withdraw: () => reply.truncate(reply.size - replyBytes),
  };
}
