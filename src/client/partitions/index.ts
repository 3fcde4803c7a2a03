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

/** Returns the replacements for the session and the connection. Throws `refusal` if it has another cause. */
export function connect(refusal: MerganserError, ...client: Client): [Session, Connection] {
  const [first] = client;
  const count = partitionsIn(refusal);
  if (count === 0 || first instanceof Sessions) throw refusal;
  const items = first.all().sort((a, b) => a.sequence - b.sequence);
  // Such a session has used a cluster without partitions.
  if (items.some(({ sent }) => sent) || first.position.highestAnswered > 0) throw refusal;
  const sessions = new Sessions(count, client);
  const router = new Router(sessions);
  const withClientErrors =
    (method: Router['write']): Router['write'] =>
    (target, operation, options) => {
      try {
        return method(target, operation, options);
      } catch (error) {
        if (!(error instanceof MerganserError)) throw error;
        return Promise.reject(new (refusal.constructor as typeof MerganserError)(error.code, error.message));
      }
    };
  // The handles keep calling the first session.
  Object.assign(first, {
    write: withClientErrors(router.write.bind(router)),
    read: withClientErrors(router.read.bind(router)),
    subscribe: router.subscribe.bind(router),
  } as CallSink);
  for (const item of items) {
    if (item.kind === 'subscription') moveSubscription(first, item);
    else moveCall(first, router, item);
  }
  sessions.connection.start();
  return [sessions as unknown as Session, sessions.connection];
}

/** Repeats a call that the first session has queued. That session still handles its signal. */
function moveCall(first: Session, router: Router, call: Call): void {
  const { id, target, operation, durable } = call;
  const aborted = new AbortController();
  const limits = {
    timeout: Math.max(1, Math.ceil(call.calledAt + call.timeout - performance.now())),
    signal: aborted.signal,
  };
  call.timeout = Number.POSITIVE_INFINITY;
  call.sent = true;
  call.promise.catch(() => aborted.abort());
  const isWrite = call.kind === 'write';
  const outcome = isWrite
    ? first.write(target, operation, {
        ...limits,
        ...operation.expiry,
        durable: durabilityOf(durable),
      })
    : first.read(target, operation, limits);
  const writes = router.declarations.get(outcome);
  if (writes !== undefined) router.declarations.set(call.promise, writes);
  const settle = (): void => {
    if (!isWrite) return first.readDone(id, outcome);
    first.writeResult(id, outcome);
    first.writesDone(id, id);
  };
  outcome.then(settle, settle);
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
