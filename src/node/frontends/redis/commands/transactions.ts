/**
 * MULTI, EXEC and WATCH. EXEC executes the queued requests in one turn of the event loop, so other clients see all of
 * their effects or none, in every region. As in Redis, a request that fails does not undo the others.
 *
 * The exception is a long transaction, which pauses so that other clients are served. If it writes, it continues after
 * its client has gone, or a part of its writes would be missing. The replies are kept until it is complete.
 *
 * After a request has run out of memory, later ones must not change its keys (protected-keys.ts).
 *
 * Generators (`Steps`) pause by yielding. A plain `yield` only offers a pause; `yield LATER` must wait for other work.
 */
import { checkKey } from '../../../../base/key.js';
import { isSteps, LATER, type Steps } from '../../../../base/steps.js';
import { atLeast, type Commands, type Context } from '../execution/command.js';
import { checkMemoryFor } from '../execution/full-memory.js';
import { ReplyParts } from '../execution/long-replies.js';
import { ProtectedKeys } from '../execution/protected-keys.js';
import { RedisError } from '../resp/redis-error.js';
import { checkKeyCount } from '../execution/request-limits.js';
import type { Request } from '../resp/request.js';
import { TransactionReplies } from '../execution/transaction-replies.js';

/** A transaction that takes longer pauses, so that other clients are served. They may then see a part of it. */
const LONG_MS = 50;
const NOT_EXECUTED = 'OOM not executed, because an earlier command of the transaction needed too much memory';

/**
 * `isNeverQueued` makes a command run at once even after MULTI. `mayWriteAnyKey` makes it wait while a long command of
 * another client has locked any key. `mergeNote` is text for docs/build/redis.md on concurrent use in two regions.
 */
export const TRANSACTIONS: Commands = {
  multi: {
    arity: 1,
    isNeverQueued: true,
    mergeNote: 'other regions see the effects of EXEC as a whole',
    run({ client, reply }) {
      if (client.queue !== undefined) {
        client.markTransactionFailed();
        throw new RedisError('ERR MULTI calls can not be nested');
      }
      client.queue = [];
      reply.ok();
    },
  },
  exec: {
    arity: 1,
    isNeverQueued: true,
    mayWriteAnyKey: true,
    mergeNote: 'both are executed, and their effects merge',
    run: exec,
  },
  discard: {
    arity: 1,
    isNeverQueued: true,
    run({ client, reply }) {
      if (client.queue === undefined) throw new RedisError('ERR DISCARD without MULTI');
      client.endTransaction();
      reply.ok();
    },
  },
  watch: {
    arity: atLeast(2),
    keys: { first: 1, last: -1 },
    effects: ['read'],
    isNeverQueued: true,
    mergeNote: 'sees changes that have arrived in this region',
    *run({ store, client, reply }, request): Steps<void> {
      if (client.queue !== undefined) throw new RedisError('ERR WATCH inside MULTI is not allowed');
      checkKeyCount('WATCH', client.watched.size + request.count - 1);
      const keys = request.keys(1).map((key) => checkKey(key));
      // Wait until any large transfer from another node (the `overlay`) is merged. Its writes arrived before WATCH, so
      // merging them must not count as a change of the watched keys.
      while (store.replica.overlay !== undefined) yield LATER;
      for (const key of keys) if (!client.watched.has(key)) client.watched.set(key, store.keyWatches.add(key));
      reply.ok();
    },
  },
  unwatch: {
    arity: 1,
    run({ client, reply }) {
      client.unwatch();
      reply.ok();
    },
  },
};

/** EXEC: checks whether the transaction may run, leaves the MULTI state in any case, and executes the queue. */
function* exec(context: Context): Steps<void> {
  const { client, reply, server } = context;
  const { queue, queuedBytes, watched, hasQueueFailed } = client;
  if (queue === undefined) throw new RedisError('ERR EXEC without MULTI');
  try {
    if (hasQueueFailed) throw new RedisError('EXECABORT Transaction discarded because of previous errors.');
    yield* waitUntilReady(context, queue);
    // The node may have begun to stop meanwhile.
    if (server.refusal !== undefined) throw server.refusal;
    checkMemoryFor(context, queue);
    if ([...watched.values()].some((watch) => watch.hasChanged())) return reply.nullArray();
  } finally {
    client.endTransaction();
  }
  // From here on, a transaction that writes runs to its end even if the client disconnects.
  client.mustFinishCommand = true;
  // Charge the requests to the client's memory again. `endTransaction` has reset the count, but they are still held.
  client.queuedBytes = queuedBytes;
  client.isInReadingTransaction = queue.every((request) => onlyReads(request.word(0), context.commands));
  // A writing transaction may use the node's last reserve of memory, because a refusal would leave it half done.
  client.isInWritingTransaction = !client.isInReadingTransaction;
  const parts = new ReplyParts(reply);
  client.discardReplies = () => parts.discard();
  try {
    yield* executeAll(context, queue, parts);
  } finally {
    client.mustFinishCommand = client.isInWritingTransaction = client.isInReadingTransaction = false;
    client.discardReplies = undefined;
    client.lastCommand = 'exec';
    // Monitors see EXEC after the commands of the transaction, as in Redis.
    server.monitors.showText(client, '"EXEC"');
    client.queuedBytes = 0;
    reply.keptBytes = 0;
  }
  return undefined;
}

/**
 * Does all waiting before the transaction begins, because a wait in its middle would let other clients run. Waits until
 * any large transfer from another node (the `overlay`) is merged, and each command's own `isReady` is true.
 */
function* waitUntilReady(context: Context, queue: readonly Request[]): Steps<void> {
  const { store, commands } = context;
  const conditions = queue.flatMap((request) => commands.get(request.word(0))?.isReady ?? []);
  while (store.replica.overlay !== undefined || !conditions.every((isReady) => isReady(context))) yield LATER;
}

/**
 * Executes the queued requests, and replies with an array of their replies.
 *
 * `call` starts a request, and returns its unfinished part:
 *
 *   undefined           the request is complete, and has written its reply
 *   steps               a long command. Its optional pauses are skipped until the transaction has taken LONG_MS
 *   a blocked command   such as BLPOP on an empty list. A transaction cannot block, so the command times out at once
 */
function* executeAll(context: Context, queue: readonly Request[], parts: ReplyParts): Steps<void> {
  const { client, reply, commands, call } = context;
  const began = performance.now();
  const isLong = (): boolean => performance.now() - began > LONG_MS;
  const replies = new TransactionReplies(context, parts);
  reply.array(queue.length);
  const protectedKeys = new ProtectedKeys(context);
  let hasOnlyRead = true;
  for (const request of queue) {
    // The node has closed the connection to free memory. If nothing was written yet, it is safe to stop here.
    if (client.isOverBudget && hasOnlyRead) return;
    const isRead = onlyReads(request.word(0), commands);
    hasOnlyRead &&= isRead;
    const isUselessRead = (): boolean => !client.connection.isReachable && isRead;
    if (isUselessRead()) continue;
    const error = replies.memoryError ?? (protectedKeys.mayBeChangedBy(request) ? NOT_EXECUTED : undefined);
    // A request refused with NOT_EXECUTED protects its own keys too. For an executed request, `call` may set the flag.
    client.hasLackedRoom = error === NOT_EXECUTED;
    if (error !== undefined) reply.error(error);
    const unfinished = error === undefined ? call(request) : undefined;
    if (isSteps(unfinished)) {
      for (const step of unfinished) {
        if (step === LATER || isLong()) yield* replies.pause(step);
        if (isUselessRead()) break;
      }
    } else unfinished?.replyTimeout();
    if (client.hasLackedRoom) protectedKeys.add(request);
    if (isLong()) yield* replies.pause();
    else replies.moveOutIfLarge();
  }
  yield* replies.putBack();
}

/**
 * Whether a command has no effect except its reply, so that it can be skipped if the client has gone. KEYS and SCAN
 * declare no effects, because they check permissions by themselves.
 */
function onlyReads(name: string, commands: Context['commands']): boolean {
  return (
    name === 'keys' || name === 'scan' || commands.get(name)?.effects?.every((effect) => effect === 'read') === true
  );
}
