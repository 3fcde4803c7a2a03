/**
 * Answers a request that arrives while a script has run for longer than `busy-reply-threshold`. The script is in the
 * middle of its work, so only commands that use no data are executed. All others receive BUSY.
 */
import type { Context } from '../execution/command.js';
import { execute } from '../execution/execution.js';
import type { Request } from '../resp/request.js';

const BUSY = 'BUSY The node is busy running a script. You can only call SCRIPT KILL or FUNCTION KILL.';

export function answerWhileBusy(context: Context, request: Request): void {
  const { client, reply } = context;
  const name = request.word(0);
  const isInTransaction = client.queue !== undefined;
  const isKill = (name === 'script' || name === 'function') && request.word(1) === 'kill';
  // MULTI must succeed, or the commands after it would be executed one by one when the script has ended.
  if (name === 'multi' || name === 'discard' || isKill) execute(context, request);
  else if (name === 'exec' && isInTransaction) {
    client.endTransaction();
    reply.error(`EXECABORT Transaction discarded because of: ${BUSY}`);
  } else {
    if (isInTransaction) client.markTransactionFailed();
    reply.error(BUSY);
  }
}
