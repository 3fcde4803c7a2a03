/**
 * Commands for messages between clients (../pubsub/channels.ts). A channel needs the same permissions as a key with its name:
 * `write` to publish, `read` to subscribe.
 *
 * A subscription is to a 'channel', to a glob 'pattern' of channels, or to a 'shard' channel (SSUBSCRIBE and SPUBLISH
 * of Redis Cluster). `isForSubscribers` marks the commands that a RESP2 client may send while it has subscriptions.
 */
import { MAX_SUBSCRIPTIONS } from '../../../../base/limits.js';
import { finish } from '../../../../base/steps.js';
import type { Permissions } from '../../../access/permissions.js';
import type { SubscriptionKind } from '../connections/client.js';
import { atLeast, type Command, type Commands, type Context, isMerged, withSubcommands } from '../execution/command.js';
import { Glob } from '../keys/glob.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { isSentinelChannel } from '../server/sentinel-channels.js';

/** The note in docs/build/redis.md on how publishing differs from Redis. */
const EVERYWHERE = 'subscribers in all regions receive the message at most once; the reply counts those of this node';

const MAX_PATTERN_CHARACTERS = 100_000;

export const PUBSUB: Commands = {
  publish: publish('channel'),
  spublish: publish('shard'),
  subscribe: subscribe('channel', 'subscribe'),
  psubscribe: subscribe('pattern', 'psubscribe'),
  ssubscribe: subscribe('shard', 'ssubscribe'),
  unsubscribe: unsubscribe('channel', 'unsubscribe'),
  punsubscribe: unsubscribe('pattern', 'punsubscribe'),
  sunsubscribe: unsubscribe('shard', 'sunsubscribe'),
  pubsub: withSubcommands(() => SUBCOMMANDS),
};

const SUBCOMMANDS: Commands = {
  channels: { arity: atLeast(2), run: listChannels('channel') },
  shardchannels: { arity: atLeast(2), run: listChannels('shard') },
  numsub: { arity: atLeast(2), run: countSubscribers('channel') },
  shardnumsub: { arity: atLeast(2), run: countSubscribers('shard') },
  numpat: { arity: 2, run: countPatterns },
};

/** Checks the permissions for the channels of a request, if it publishes or subscribes. Errors: NOT_ALLOWED. */
export function checkChannels(permissions: Permissions, request: Request): void {
  if (permissions.isAdmin) return;
  const word = request.word(0);
  if (word.endsWith('publish')) permissions.check('write', request.name(1));
  if (!/^[ps]?subscribe$/.test(word)) return;
  for (const name of request.names(1)) {
    if (isSentinelChannel(name)) continue;
    // A pattern needs the permission for all names with its literal prefix: `news.` for `news.*`.
    if (word === 'psubscribe') permissions.checkAll('read', new Glob(name).prefix);
    else permissions.check('read', name);
  }
}

function publish(kind: 'channel' | 'shard'): Command {
  return {
    arity: 3,
    mergeNote: EVERYWHERE,
    run({ server, client, reply }, request) {
      const channel = request.name(1);
      checkChannels(client.permissions, request);
      if (isSentinelChannel(channel)) throw new RedisError(`ERR only nodes publish to ${channel}; use another channel`);
      reply.integer(finish(server.channels.publish(kind, channel, request.bytesAt(2))));
      // Backpressure: if the outbox of published messages is full, the client's next request waits for room.
      client.hasFilledOutbox = server.channels.outbox.isFull();
    },
  };
}

/** Builds SUBSCRIBE or one of its variants. Each confirmation begins with `commandName`. */
function subscribe(kind: SubscriptionKind, commandName: string): Command {
  return {
    arity: atLeast(2),
    isForSubscribers: true,
    // A large transfer can contain messages from before the subscription, which the client must not receive.
    isReady: isMerged,
    run({ server, client, reply }, request) {
      finish(server.keyspace.store.indexReservedNames());
      const names = request.names(1);
      if (names.length + client.subscriptionCount > MAX_SUBSCRIPTIONS)
        throw new RedisError(`ERR a client can have at most ${MAX_SUBSCRIPTIONS} subscriptions`);
      if (kind === 'pattern') checkPatternLength(client.subscriptions.pattern, names);
      // The Sentinel port delivers only Sentinel's events.
      if (client.port !== 'sentinel') checkChannels(client.permissions, request);
      for (const name of names) {
        server.channels.subscribe(client, kind, name);
        confirm({ client, reply }, kind, commandName, name);
      }
    },
  };
}

/** Throws ERR if the existing and the requested patterns together exceed `MAX_PATTERN_CHARACTERS`. */
function checkPatternLength(existing: ReadonlySet<string>, requested: readonly string[]): void {
  let characters = 0;
  for (const pattern of requested) characters += pattern.length;
  const repeated = new Set(requested);
  for (const pattern of existing) if (!repeated.has(pattern)) characters += pattern.length;
  if (characters > MAX_PATTERN_CHARACTERS)
    throw new RedisError(`ERR the patterns of a client can have at most ${MAX_PATTERN_CHARACTERS} characters together`);
}

/** Builds UNSUBSCRIBE or one of its variants. A request without names ends all subscriptions of this kind. */
function unsubscribe(kind: SubscriptionKind, commandName: string): Command {
  return {
    arity: atLeast(1),
    isForSubscribers: true,
    run({ server, client, reply }, request) {
      const names = request.count > 1 ? request.names(1) : [...client.subscriptions[kind]];
      for (const name of names) {
        server.channels.unsubscribe(client, kind, name);
        confirm({ client, reply }, kind, commandName, name);
      }
      if (names.length === 0) confirm({ client, reply }, kind, commandName, undefined);
    },
  };
}

/**
 * Confirms one subscribe or unsubscribe, with the client's new number of subscriptions. Redis counts sharded channels
 * separately from channels and patterns.
 * @param name undefined if the client has unsubscribed without having a subscription
 */
function confirm(
  { client, reply }: Pick<Context, 'client' | 'reply'>,
  kind: SubscriptionKind,
  commandName: string,
  name: string | undefined,
): void {
  const { channel, pattern, shard } = client.subscriptions;
  // The header of a push message with three elements.
  reply.push(3);
  reply.bulk(commandName);
  reply.bulk(name === undefined ? undefined : bytesOfName(name));
  reply.integer(kind === 'shard' ? shard.size : channel.size + pattern.size);
}

/** Lists the channels that the client may read. */
function listChannels(kind: SubscriptionKind) {
  return ({ server, reply, client }: Context, request: Request): void => {
    const pattern = request.count > 2 ? new Glob(request.name(2)) : undefined;
    const found: string[] = [];
    for (const name of finish(server.channels.subscribersByName(kind)).keys()) {
      if (client.permissions.allows('read', name) && (pattern?.matches(name) ?? true)) found.push(name);
    }
    reply.bulks(found.map(bytesOfName));
  };
}

function countPatterns({ server, reply }: Context): void {
  const { size } = finish(server.channels.subscribersByName('pattern'));
  reply.integer(size);
}

function countSubscribers(kind: SubscriptionKind) {
  return ({ server, reply, client }: Context, request: Request): void => {
    const subscribers = finish(server.channels.subscribersByName(kind));
    const names = request.names(2);
    for (const name of names) client.permissions.check('read', name);
    reply.array(2 * names.length);
    for (const name of names) {
      reply.bulk(bytesOfName(name));
      reply.integer(subscribers.get(name)?.size ?? 0);
    }
  };
}
