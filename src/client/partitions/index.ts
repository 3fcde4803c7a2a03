/**
 * Switches a client to partitions, after a node has refused its plain session (protocol/partitions/frames.ts). The
 * database loads this folder only then.
 *
 * For web pages, the folder is a bundle of its own, with its own copy of everything that it imports. So it takes the
 * classes whose identity matters (sessions, connections, errors and encoded values) from the objects that it receives.
 */
import { MerganserError } from '../../base/error.js';
import { partitionsIn } from '../../protocol/partitions/frames.js';
import { durabilityOf } from '../../protocol/request.js';
import type { CallSink } from '../calls.js';
import type { Connection } from '../connection.js';
import type { Call } from '../pending.js';
import type { Session } from '../session.js';
import type { Subscription } from '../subscriptions.js';
import { Router } from './router.js';
import { type Client, hasEnded, Sessions } from './sessions.js';
import { settleWith, takeOver, writesOf } from './fork.js';
import { Op } from '../../protocol/methods.js';
import { partitionOfKey } from '../../base/hash-slot.js';

/** Returns the replacements for the session and the connection. Throws `refusal` if it has another cause. */
export function connect(refusal: MerganserError, ...client: Client): [Session, Connection] {
  const [first] = client;
  const count = partitionsIn(refusal);
  if (count === 0 || first instanceof Sessions) throw refusal;
  const ClientError = refusal.constructor as typeof MerganserError;
  const sessions = new Sessions(count, client);
  const router = new Router(sessions);
  sessions.onSplit = (parents) => router.succeed(parents, new ClientError('DISCONNECTED', 'the partition was split'));
  const withClientErrors =
    (method: Router['write']): Router['write'] =>
    (target, operation, options) => {
      try {
        return method(target, operation, options);
      } catch (error) {
        if (!(error instanceof MerganserError)) throw error;
        return Promise.reject(new ClientError(error.code, error.message));
      }
    };
  // The handles keep calling the first session.
  Object.assign(first, {
    write: withClientErrors(router.write.bind(router)),
    read: withClientErrors(router.read.bind(router)),
    subscribe: router.subscribe.bind(router),
    isConnected: () => sessions.link !== undefined,
    partitionOf: (key) => partitionOfKey(key, sessions.count),
  } as CallSink);
  // Unless it is new, the session has used the cluster before its split.
  const writes = writesOf(first);
  if (writes.size === 0 || writes.answeredUpTo > 0 || writes.all().some(({ sent }) => sent)) {
    for (const write of writes.all()) if (write.operation.code === Op.store.take) searchOnIfEmpty(first, write);
    router.fork(first, 0, 1);
  }
  for (const item of first.all().sort((a, b) => a.sequence - b.sequence)) {
    if (item.kind === 'subscription') moveSubscription(first, item);
    else if (!item.isInternal) moveCall(first, router, item);
  }
  // No read has this id. The answer wakes a `close` that waits for the first session.
  first.readDone(0, undefined);
  sessions.connection.start();
  return [sessions as unknown as Session, sessions.connection];
}

/** Repeats a call that the first session has queued. That session still handles its signal. */
function moveCall(first: Session, router: Router, call: Call): void {
  const { id, kind, promise, target, operation } = call;
  call.sent = true;
  const outcome = first[kind](target, operation, takeOver(call));
  const settleRead = (): void => first.readDone(id, outcome);
  if (kind === 'read') return void outcome.then(settleRead, settleRead);
  const writes = router.declarations.get(outcome);
  if (writes !== undefined) router.declarations.set(promise, writes);
  writesOf(first).declarations.delete(promise);
  writesOf(first).forget(id);
  settleWith(call, outcome);
}

/** A take that was under way continues in one partition. If that has no match, others may. */
function searchOnIfEmpty(first: Session, take: Call): void {
  const { settle, target, operation, durable } = take;
  take.settle = (taken) =>
    settle(
      taken ?? (take.isCancelled ? undefined : first.write(target, operation, { durable: durabilityOf(durable) })),
    );
}

/** Repeats a subscription of the first session. That session still handles its timeout and its signal. */
function moveSubscription(first: Session, subscription: Subscription): void {
  const { id, target, operation, settings } = subscription;
  const received = (value: unknown): void => first.subscriptionValue(id, value);
  const end = first.subscribe(target, operation, received, { ...settings, timeout: undefined, signal: undefined });
  // Each of the two subscriptions ends with the other one.
  const link = {
    get isCancelled(): boolean {
      return hasEnded(end);
    },
    set isCancelled(_: boolean) {
      end();
    },
  };
  Object.defineProperties(subscription, Object.getOwnPropertyDescriptors(link));
}
