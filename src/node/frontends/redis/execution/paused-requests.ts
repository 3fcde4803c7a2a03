/** Which requests CLIENT PAUSE holds back (server/client-pause.ts). */
import type { Context } from './command.js';
import { mayWrite } from './request-keys.js';
import type { Request } from '../resp/request.js';

/** Unlike in Redis, an administrator can connect and end a pause of all commands. A Sentinel would answer too. */
const NEVER_PAUSED = /^(?:auth|hello|sentinel|client\|unpause)$/;
/** These change something without declaring a write. */
const ALSO_WRITES = /^(?:s?publish|function\|(?:load|delete|flush|restore))$/;

/** The end of the pause, if the request must wait for it. */
export function endOfPause(context: Context, request: Request): Promise<void> | undefined {
  const { present } = context.server.pause;
  return present !== undefined && isHeld(present.holdsReads, context, request) ? present.ended : undefined;
}

function isHeld(holdsReads: boolean, context: Context, request: Request): boolean {
  const { client, commands } = context;
  const nameOf = (one: Request): string =>
    commands.get(one.word(0))?.subcommands === undefined ? one.word(0) : `${one.word(0)}|${one.word(1)}`;
  const writes = (one: Request): boolean => mayWrite(context, one) || ALSO_WRITES.test(nameOf(one));
  if (!client.isAuthenticated || client.port === 'sentinel') return false;
  if (holdsReads) return !NEVER_PAUSED.test(request.word(0)) && !NEVER_PAUSED.test(nameOf(request));
  return request.word(0) === 'exec' ? (client.queue ?? []).some(writes) : writes(request);
}
