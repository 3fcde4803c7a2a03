/**
 * Commands for data types that Redis lacks: gauges, presences, leases and bounded counters. Their names begin with
 * `MG.`.
 *
 * A gauge is a sum, and a presence is a set of members, to which each connection contributes a *share*. The share is
 * removed when the connection closes (service/shares.ts). `Shares.change` takes two callbacks: the first creates
 * the share on its first use, and the second changes it.
 *
 * A bounded counter stays between a minimum and a maximum.
 *
 * The comment of each handler begins with the syntax of its arguments. Argument 0 is the command, and 1 is the key.
 */
import { clearTimeout, setTimeout } from '../../../runtime/real-time.js';
import type { MerganserError } from '../../../../base/error.js';
import { Bounded, noSuchLease, Presence, type PresenceShare } from '../../../../store/api/handles.js';
import { atLeast, type Blocked, type Command, type Commands, type Context, ONE_KEY } from '../execution/command.js';
import { toValue } from '../../../../base/value.js';
import { LEASE_ARRIVAL_MS, mayStillArrive, mustCreateLater } from '../../../service/leases.js';
import { amountIn } from './live-arguments.js';
import { LOGS_AND_WINDOWS } from './logs-and-windows.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError, textOfError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { storedValueOf, textOf } from '../strings/stored-text.js';
import { RIGHTS_MS, RightsRetry } from '../../../cluster/rights-retry.js';
import { performance } from '../../../runtime/real-time.js';
import type { Timers } from '../../../runtime/timers.js';

/** Values of `mergeNote`: texts for docs/build/redis.md on the outcome if several regions write concurrently. */
const GAUGE_NOTE = 'the shares of all connections add up, wherever they are';
const LEASE_POLL_MS = 5;
const PRESENCE_NOTE = 'a member is present while any of its connections or leases is';
const BOUNDED_NOTE = 'the bounds hold for all regions together; each spends its own part';

/** A command that changes a key, and replies with the number that `run` returns. */
function numericWrite(mergeNote: string, run: (context: Context, request: Request) => number): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote,
    run: (context, request) => context.reply.integer(run(context, request)),
  };
}

function boundedWrite(method: 'increment' | 'decrement'): Command {
  return {
    arity: atLeast(2),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    mergeNote: BOUNDED_NOTE,
    run: (context, request) => addToBounded(context, request, method),
  };
}

/** A command whose only argument is a key, and which replies with the number that `read` returns. */
function numericRead(read: (context: Context, key: string) => number): Command {
  return {
    arity: 2,
    keys: ONE_KEY,
    effects: ['read'],
    run: (context, request) => context.reply.integer(read(context, request.key(1))),
  };
}

export const LIVE_TYPES: Commands = {
  'mg.gauge.incr': numericWrite(GAUGE_NOTE, (context, request) => addToGauge(context, request, 1)),
  'mg.gauge.decr': numericWrite(GAUGE_NOTE, (context, request) => addToGauge(context, request, -1)),
  'mg.gauge.get': numericRead(({ store }, key) => store.gauge(key).value()),
  'mg.presence.join': {
    arity: atLeast(3),
    keys: ONE_KEY,
    effects: ['read', 'write'],
    targetAt: 0,
    mergeNote: PRESENCE_NOTE,
    run: join,
  },
  'mg.presence.leave': { ...numericWrite(PRESENCE_NOTE, leave), arity: 3, targetAt: 0 },
  'mg.presence.has': {
    arity: 3,
    keys: ONE_KEY,
    effects: ['read'],
    run: ({ store, reply }, request) => reply.oneOrZero(store.presence(request.key(1)).has(request.name(2))),
  },
  'mg.lease': {
    arity: 3,
    keys: ONE_KEY,
    effects: ['write'],
    mergeNote: 'the longer renewal holds, unless the other ends the lease',
    run: renewLease,
  },
  'mg.presence.count': numericRead(({ store }, key) => store.presence(key).count()),
  'mg.presence.members': { arity: atLeast(2), keys: ONE_KEY, effects: ['read'], run: members },
  'mg.bounded.incr': boundedWrite('increment'),
  'mg.bounded.decr': boundedWrite('decrement'),
  'mg.bounded.get': numericRead(({ store }, key) => store.bounded(key).value()),
  'mg.bounded.available': numericRead(({ store }, key) => store.bounded(key).available()),
  ...LOGS_AND_WINDOWS,
};

/** KEY [n]. Changes the client's share. Replies with the sum of all shares. */
function addToGauge({ store, keyspace, client }: Context, request: Request, sign: 1 | -1): number {
  const key = request.key(1);
  const { amount } = amountIn(request, []);
  const gauge = store.gauge(key);
  // A share may be negative, because a pool can increment on one connection and decrement on another.
  if (sign * amount < 0 && gauge.value() + sign * amount < 0)
    throw new RedisError(
      'ERR the gauge would fall below zero; a share ends with its connection, so add it again after a reconnect',
    );
  client.sharesAt(keyspace.service).change(
    'gauge',
    key,
    () => gauge.newShare(),
    (share) => share.add(sign * amount),
  );
  return gauge.value();
}

/**
 * NAME ms. Replies whether the lease was valid. With partitions, the reply to a creation waits for the nodes of the
 * region, because a join in a transaction or script cannot wait for its lease.
 */
function renewLease({ store, keyspace, reply }: Context, request: Request): Blocked | void {
  const [name, ms] = [request.key(1), request.integer(2)];
  if (ms === 0 || !mayStillArrive(store, name)) return reply.oneOrZero(store.leaseSource.renew(name, ms));
  const createAt = performance.now() + (mustCreateLater(store, name) ? LEASE_ARRIVAL_MS : 0);
  let wasValid: boolean | undefined;
  const answer = (): void => {
    if (wasValid === undefined) reply.error('TRYAGAIN the lease has just ended; create it again in a moment');
    else reply.oneOrZero(wasValid);
  };
  const attempt = (): boolean => {
    if (performance.now() < createAt) return false;
    wasValid ??= store.leaseSource.renew(name, ms);
    if (store.leaseSource.isCreationInTransit && performance.now() < createAt + LEASE_ARRIVAL_MS) return false;
    answer();
    return true;
  };
  if (attempt()) return undefined;
  return { timeoutMs: 0, attempt, replyTimeout: answer, watch: (changed) => poll(keyspace.service.timers, changed) };
}

/** Returns a function that ends the calls. */
function poll(timers: Timers, task: () => void): () => void {
  const run = (): void => {
    cancel = timers.after(LEASE_POLL_MS, run);
    task();
  };
  let cancel = timers.after(LEASE_POLL_MS, run);
  return () => cancel();
}

/** KEY MEMBER [data] [LEASE name]. Replies with the number of members. */
function join(context: Context, request: Request): Blocked | void {
  const hasLease = request.count > 4 && request.word(request.count - 2) === 'lease';
  const count = hasLease ? request.count - 2 : request.count;
  if (count > 4) throw syntaxError();
  const data = count === 4 ? storedValueOf(request.bytesAt(3)) : {};
  if (hasLease) return joinLeased(context, request, data);
  context.reply.integer(changeMember(context, request, (share, member) => share.join(member, data)));
}

function joinLeased({ store, client, reply }: Context, request: Request, data: unknown): Blocked | undefined {
  const [key, member, lease] = [request.key(1), request.name(2), request.key(request.count - 1)];
  client.permissions.checkMember(key, member);
  client.permissions.check('write', lease);
  // The bytes of the request do not outlast a wait.
  const meta = toValue(data);
  const attempt = (): boolean => {
    if (mayStillArrive(store, lease)) return false;
    store.presence(key).join(member, meta, { lease });
    reply.integer(store.presence(key).count());
    return true;
  };
  if (attempt()) return undefined;
  const replyTimeout = (): void => reply.error(textOfError(noSuchLease(lease)));
  return {
    timeoutMs: LEASE_ARRIVAL_MS,
    attempt,
    replyTimeout,
    watch: (changed) => store.leaseSource.listen(changed),
  };
}

/** KEY MEMBER. Replies with the number of members. */
function leave(context: Context, request: Request): number {
  return changeMember(context, request, (share, member) => {
    const isOwn = share.has(member);
    share.leave(member);
    if (isOwn) Presence.leaveLeased(context.store.presence(request.key(1)), member, /* hasLeft */ true);
  });
}

function changeMember(
  { store, keyspace, client }: Context,
  request: Request,
  change: (share: PresenceShare, member: string) => void,
): number {
  const key = request.key(1);
  const member = request.name(2);
  client.permissions.checkMember(key, member);
  const presence = store.presence(key);
  client.sharesAt(keyspace.service).change(
    'presence',
    key,
    () => presence.newShare(),
    (share) => {
      const wasOwn = share.has(member);
      change(share, member);
      if (!wasOwn) keyspace.supersedeMember?.(key, member, client.identity);
    },
  );
  return presence.count();
}

/** KEY [AFTER member] [COUNT n]. Replies with the members, by name, and their data. */
function members({ store, reply }: Context, request: Request): void {
  let after: string | undefined;
  let count = Number.POSITIVE_INFINITY;
  for (let i = 2; i < request.count; i += 2) {
    if (i + 1 >= request.count) throw syntaxError();
    const word = request.word(i);
    if (word === 'after') after = request.name(i + 1);
    else if (word === 'count') count = request.clamped(i + 1);
    else throw syntaxError();
  }
  const page = store.presence(request.key(1)).listPage(after, count).toArray();
  reply.map(page.length);
  for (const { member, meta } of page) {
    reply.bulk(bytesOfName(member));
    reply.bulk(textOf(meta));
  }
}

/**
 * KEY [n] [MIN n] [MAX n] [INITIAL n]. The first write defines the bounds. Replies with the new value.
 *
 * The distance to each bound is divided among the nodes as *rights* (escrow). If this node has too few rights, the
 * command blocks and retries until other nodes have sent some. If the change would cross the bound itself, the command
 * fails at once, because a wait would delay all later commands of the connection.
 */
function addToBounded(
  { store, reply }: Context,
  request: Request,
  method: 'increment' | 'decrement',
): Blocked | undefined {
  const { amount, options } = amountIn(request, ['min', 'max', 'initial']);
  const counter = store.bounded(request.key(1), options);
  /** The error of the last attempt, which becomes the reply after a timeout. */
  let refusal: MerganserError;
  const retry = new RightsRetry();
  let timer: NodeJS.Timeout | undefined;
  let wake: (() => void) | undefined;
  const attempt = (): boolean => {
    try {
      counter[method](amount);
    } catch (error) {
      const pauseMs = retry.pauseAfter(error);
      if (pauseMs === undefined || !Bounded.hasRoomFor(counter, method === 'increment' ? amount : -amount)) throw error;
      refusal = error as MerganserError;
      clearTimeout(timer);
      timer = setTimeout(() => wake?.(), pauseMs);
      return false;
    }
    reply.integer(counter.value());
    return true;
  };
  if (attempt()) return undefined;
  return {
    timeoutMs: RIGHTS_MS,
    attempt,
    replyTimeout: () => reply.error(textOfError(refusal)),
    watch(changed) {
      wake = changed;
      return () => (wake = undefined);
    },
  };
}
