/** A transaction with MG.ONCE counts once. Unlike others, it is undone if a command fails, so that its id stays unused. */
import { nameOfId } from '../../../service/once.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import type { Context } from './command.js';
import { keyPositionsIn, mayWrite } from './request-keys.js';
import { operationsOf } from './request-operations.js';

export function isOnce(request: Request): boolean {
  return request.length(0) === 'mg.once'.length && request.word(0) === 'mg.once';
}

/** For a duplicate, MG.ONCE replies 0, and the other commands null. Errors: EXECABORT, ID_REUSED. */
export function runQueueOnce(context: Context, queue: readonly Request[]): void {
  const { client, reply, store } = context;
  const [naming, second] = queue.filter(isOnce) as [Request, Request?];
  if (second !== undefined) throw discarded('it has two MG.ONCE');
  if (queue.some((request) => request.word(0) === 'select'))
    throw discarded('SELECT must come before MULTI with MG.ONCE');
  const hasScope = naming.count === 4 && naming.word(2) === 'scope';
  if (naming.count !== 2 && !hasScope) throw discarded('the syntax is MG.ONCE ID [SCOPE NAME]');
  if (hasScope && naming.length(3) === 0) throw discarded('the scope of MG.ONCE is empty; name it, or leave SCOPE out');
  const id = { id: naming.name(1), scope: hasScope ? naming.name(3) : undefined };
  const writes = queue.filter((request) => mayWrite(context, request));
  const keys = writes.map((request) => keysOf(context, request));
  const operations = writes.flatMap((request, i) => operationsOf(request, keys[i] as string[]));
  reply.array(queue.length);
  const outcome = store.ids.once.execute(nameOfId(client.permissions, id), { operations, keys: keys.flat() }, () => {
    for (const request of queue) {
      reply.lastError = undefined as string | undefined;
      context.call(request);
      if (reply.lastError !== undefined) throw discarded(reply.lastError);
    }
  });
  if (outcome === 'executed') return;
  for (const request of queue) {
    if (request === naming) reply.integer(0);
    else reply.null();
  }
}

function keysOf({ client, commands }: Context, request: Request): string[] {
  const keys = commands.get(request.word(0))?.keys;
  request.keyPrefix = client.keyPrefix;
  if (keys === undefined || (keys.countAt !== undefined && request.text(keys.countAt) === '0')) return [];
  return keyPositionsIn(request, keys).map((i) => request.key(i));
}

function discarded(cause: string): RedisError {
  return new RedisError(`EXECABORT Transaction discarded because of: ${cause}`);
}
