/**
 * Undoes a transaction or script that runs out of memory, or of room in its reply, after it has written. Other errors
 * undo nothing, as in Redis.
 */
import { isLackOfRoom } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import type { Context } from './command.js';
import { mayWrite } from './request-keys.js';

/** Commands with a short reply, which need no more memory than `checkMemoryFor` has admitted for their arguments. */
const BOUNDED: ReadonlySet<string> = new Set(
  [
    'del unlink exists type expire pexpire expireat pexpireat persist ttl pttl select ping publish',
    'setex psetex setnx mset msetnx incr incrby decr decrby strlen',
    'hset hmset hsetnx hdel hincrby hexists hlen sadd srem scard sismember lpush rpush ltrim llen',
    'zadd zincrby zrem zcard zscore zcount zremrangebyscore zremrangebyrank xadd xack xdel xlen',
  ].flatMap((names) => names.split(' ')),
);

/** Whether a command of a transaction can lack room after an earlier one has written. Only then is an undo log kept. */
export function needsUndoLog(context: Context, queue: readonly Request[]): boolean {
  const firstWrite = queue.findIndex((request) => mayWrite(context, request));
  return firstWrite >= 0 && queue.some((request, i) => i > firstWrite && !isBounded(request));
}

function isBounded(request: Request): boolean {
  const name = request.word(0);
  return name === 'set' ? !request.hasWord('get', 3) : BOUNDED.has(name);
}

/** Runs `work`, and undoes its writes if it throws because it, or one of its commands, has lacked room. */
export function undoIfOutOfRoom({ client, store }: Context, work: () => void): void {
  const failure = store.atomically(() => {
    try {
      work();
      return undefined;
    } catch (error) {
      if (client.hasLackedRoom || isLackOfRoom(error)) throw error;
      return { error };
    }
  });
  if (failure !== undefined) throw failure.error;
}

/** Runs a write, whose reply is refused if the node could not hold it until it is sent (memory/deliveries.ts). */
export function withDeliverableReply<T>({ reply, server }: Context, write: () => T): T {
  const { deliveries } = server.connectionMemory;
  return deliveries.isEmpty ? write() : reply.withLimit(deliveries.roomBytes, write);
}
