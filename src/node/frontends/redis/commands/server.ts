/**
 * Commands with which clients and tools examine the server.
 *
 * Each entry is a `Command` (../execution/command.ts). Argument 0 is the name of the command, and `arity` includes it.
 * `request.word(i)` returns an argument in lower case. `mergeNote` is only documentation: the text in docs/build/redis.md on
 * how the command differs from Redis.
 */
import {
  atLeast,
  type Blocked,
  type Command,
  type Commands,
  type Context,
  KEY_OF_SUBCOMMAND,
  refused,
  withSubcommands,
} from '../execution/command.js';
import { infoText } from '../server/info.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { COMMAND } from './command-info.js';
import type { Service } from '../../../service/service.js';
import { countForWait, levelOfWait } from '../../../cluster/durability.js';
import { SAVING } from './saving.js';
import { coverMovedWrites } from '../relay/session.js';

const NO_FILES = refused('a node saves all the time, and `merganser backup` writes a backup');
const NO_REPLICAS = refused(
  '`merganser export redis://HOST` copies the data to Redis, and `merganser backup` to a file',
);
const NO_MASTER = refused('a node joins others with `--join`, and `merganser import redis://HOST` copies from Redis');

export const SERVER: Commands = {
  info: {
    arity: atLeast(1),
    // Served even while the node starts, because client libraries check the field `loading` before other commands.
    isAlwaysServed: true,
    run({ server, reply, client }, request) {
      const wanted = Array.from({ length: request.count - 1 }, (_, i) => request.word(i + 1));
      reply.bulk(infoText(server, client, wanted));
    },
  },
  wait: {
    arity: 3,
    mergeNote: 'returns when so many other regions have all writes of this node; with only one region, other nodes',
    run: waitForRegions,
  },
  time: {
    arity: 1,
    run({ store, reply }) {
      const now = Math.floor(store.commands.wallTime);
      const seconds = Math.floor(now / 1000);
      const microseconds = (now % 1000) * 1000;
      reply.bulks([`${seconds}`, `${microseconds}`]);
    },
  },
  config: withSubcommands(() => CONFIG),
  command: COMMAND,
  object: withSubcommands(() => OBJECT),
  slowlog: withSubcommands(() => SLOWLOG),
  latency: withSubcommands(() => LATENCY),
  module: withSubcommands(() => MODULE),
  ...SAVING,
  save: NO_FILES,
  shutdown: refused('the signal SIGTERM stops a node'),
  sync: NO_REPLICAS,
  psync: NO_REPLICAS,
  replconf: NO_REPLICAS,
  migrate: NO_REPLICAS,
  replicaof: NO_MASTER,
  slaveof: NO_MASTER,
  failover: refused('the primary hands its role over when it stops or is drained'),
};

/**
 * WAIT NUMREPLICAS TIMEOUT. Replies with the number of other regions that have all earlier writes of this node, or of
 * other nodes if there is one region. With partitions, only those count that the client has used.
 *
 * The command blocks: the connection calls `attempt` now and whenever `watch` reports a change, until it returns true.
 * If the timeout comes first, the connection calls `replyTimeout`.
 */
function waitForRegions({ server, route, client, reply }: Context, request: Request): Blocked {
  const wanted = request.integer(1);
  const timeoutMs = request.integer(2, 'ERR timeout is not an integer or out of range');
  if (timeoutMs < 0) throw new RedisError('ERR timeout is negative');
  coverMovedWrites(client, server);
  const used = (): Service[] => [server.keyspace, ...(route?.used() ?? [])].map(({ service }) => service);
  // The map is weak, because a copy may be dropped during the wait.
  const lastWrites = new WeakMap(used().map((service) => [service, service.store.dot]));
  let ofMoved = Number.POSITIVE_INFINITY;
  const count = (): number => {
    ofMoved = Math.min(ofMoved, route?.takeRegionsOfMoved() ?? ofMoved);
    return Math.min(
      ofMoved,
      ...used().map((service) => countForWait(service.durability.copies, lastWrites.get(service) as number)),
    );
  };
  const replyCount = (): void => reply.integer(count());
  return {
    timeoutMs,
    attempt() {
      const isDone = count() >= wanted;
      if (isDone) replyCount();
      else if (ofMoved < wanted)
        throw new RedisError(
          `ERR WRONG_NODE a partition has moved when ${ofMoved} replicas had its writes; they still replicate, but this node cannot confirm that`,
        );
      return isDone;
    },
    replyTimeout: replyCount,
    watch(changed) {
      const waiter = { becameDurable: changed };
      // Calls `changed` once `wanted` regions have the writes. The last two arguments are only passed back to the
      // waiter. SDK connections use them to identify their writes; WAIT does not need them.
      for (const service of used()) service.durability.wait(levelOfWait(wanted), service.store.dot, waiter, 0, 0);
      client.onUsedCopyEnd = changed;
      return () => {
        client.onUsedCopyEnd = undefined;
        for (const service of used()) service.durability.forget(waiter);
      };
    },
  };
}

const CONFIG: Commands = {
  get: {
    arity: atLeast(3),
    run({ server, reply }, request) {
      const found = new Map<string, string>();
      for (let i = 2; i < request.count; i++) {
        for (const [name, value] of server.settings.matching(request.word(i))) found.set(name, value);
      }
      reply.map(found.size);
      reply.fields(Object.fromEntries(found));
    },
  },
  set: {
    arity: atLeast(4),
    isAdministrative: true,
    run({ client, server, reply }, request) {
      if (request.count % 2 !== 0) throw new RedisError("ERR wrong number of arguments for 'config|set' command");
      const wanted = new Map<string, string>();
      for (let i = 2; i < request.count; i += 2) {
        if (wanted.has(request.word(i)))
          throw new RedisError(
            `ERR CONFIG SET failed (possibly related to argument '${request.word(i)}') - duplicate parameter`,
          );
        wanted.set(request.word(i), request.text(i + 1));
      }
      server.settings.change(wanted);
      reply.ok();
      if (!client.isInExec && !client.isInScript) server.eviction.makeRoom();
    },
  },
  rewrite: refused('give lasting settings to `merganser start`'),
  resetstat: {
    arity: 2,
    isAdministrative: true,
    run({ server, reply }) {
      server.resetStatistics();
      reply.ok();
    },
  },
};

/** A node keeps no reference counts or access statistics, so those subcommands reply with constants. */
const OBJECT: Commands = {
  encoding: keySubcommand(({ reply }, type) => reply.bulk(ENCODINGS[type] ?? type)),
  refcount: keySubcommand(({ reply }) => reply.integer(1)),
  idletime: keySubcommand(({ reply }) => reply.integer(0)),
  freq: keySubcommand(({ reply }) => reply.integer(0)),
};

/** Commands that SLOWLOG GET lists by default. */
const DEFAULT_SLOWLOG_ENTRIES = 10;

/** The slow log of the node, with commands of all clients. */
const SLOWLOG: Commands = {
  get: {
    arity: atLeast(2),
    isAdministrative: true,
    run({ server, reply }, request) {
      // `commands` has the newest entry first. `count` includes the entries that were dropped, so it is the newest ID.
      const { count, commands } = server.service.slowLog.status;
      const wanted = request.count > 2 ? request.clamped(2) : DEFAULT_SLOWLOG_ENTRIES;
      if (wanted < -1) throw new RedisError('ERR count should be greater than or equal to -1');
      const shown = commands.slice(0, wanted < 0 ? commands.length : wanted);
      reply.array(shown.length);
      for (const [i, { at, durationMs, method, key, from }] of shown.entries()) {
        // ID, Unix time, duration in microseconds, arguments, and the client's address and name.
        reply.array(6);
        reply.integer(count - i);
        reply.integer(Math.floor(at / 1000));
        reply.integer(Math.round(durationMs * 1000));
        reply.bulks(key === '' ? [method] : [method, bytesOfName(key)]);
        reply.bulk(from);
        reply.bulk('');
      }
    },
  },
  len: {
    arity: 2,
    isAdministrative: true,
    run: ({ server, reply }) => reply.integer(server.service.slowLog.status.commands.length),
  },
  reset: {
    arity: 2,
    isAdministrative: true,
    run({ server, reply }) {
      server.service.slowLog.clear();
      reply.ok();
    },
  },
};

/** Stubs that report no samples. A node exposes its latency in other ways (docs/operate/monitoring.md). */
const LATENCY: Commands = {
  latest: { arity: 2, run: ({ reply }) => reply.array(0) },
  history: { arity: 3, run: ({ reply }) => reply.array(0) },
  reset: { arity: atLeast(2), run: ({ reply }) => reply.integer(0) },
};

/** Tools call MODULE LIST to detect features. The list is empty, because a node cannot load Redis modules. */
const MODULE: Commands = {
  list: { arity: 2, run: ({ reply }) => reply.array(0) },
};

/** Type of the store → the name of a similar encoding of Redis, which tools show. */
const ENCODINGS: Readonly<Record<string, string>> = {
  register: 'raw',
  counter: 'int',
  map: 'hashtable',
  set: 'hashtable',
  sorted: 'skiplist',
  stream: 'stream',
};

/** A subcommand about one key. It replies with null if the key does not exist. */
function keySubcommand(show: (context: Context, type: string) => void): Command {
  return {
    arity: 3,
    keys: KEY_OF_SUBCOMMAND,
    effects: ['read'],
    run(context, request: Request) {
      const type = context.store.type(request.key(2));
      if (type === undefined) context.reply.null();
      else show(context, type);
    },
  };
}
