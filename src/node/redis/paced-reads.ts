/** Lets commands that only read wait for room if their reply is long (memory/read-pace.ts). */
import type { Steps } from '../../base/steps.js';
import type { Attempt } from '../memory/read-pace.js';
import { changesData, type Command, type Context } from './command.js';
import { withLimitedMemory } from './large-reads.js';
import type { Request } from './request.js';

/**
 * Whether the command can be ended and executed again later. Transactions and scripts cannot wait, and XREAD may block
 * at its second execution.
 */
export function mayBePaced({ client }: Context, command: Command): boolean {
  const { keys, effects } = command;
  const isPlainRead = effects !== undefined && !changesData(command) && keys?.streamsFrom === undefined;
  return isPlainRead && keys !== undefined && !client.mustFinishCommand && !client.isInScript;
}

/** @param steps those that the command has returned; without them, it is executed anew */
export function runPaced(context: Context, command: Command, request: Request, steps?: Steps<void>): Steps<void> {
  const { readPace } = context.server.connectionMemory;
  const again = (): Attempt<void> => attemptOf(context, execution(context, command, request));
  return readPace.run(steps && attemptOf(context, steps), again);
}

function* execution(context: Context, command: Command, request: Request): Steps<void> {
  yield* (command.run(context, request) as Steps<void> | undefined) ?? [];
}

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
