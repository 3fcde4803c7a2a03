/**
 * CLIENT and MONITOR: commands that list, configure and watch the clients of a node.
 *
 * In the command tables, `arity` and the positions of arguments include the command's name: in CLIENT SETNAME x, the
 * arity is 3 and x is argument 2. `request.word` returns an argument in lower case. `mergeNote` is a remark for
 * docs/build/redis.md.
 */
import type { Client } from '../connections/client.js';
import { atLeast, type Commands, type Context, withSubcommands } from '../execution/command.js';
import { NOT_INTEGER, RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { TRACKING } from './tracking.js';

/**
 * The types of clients in CLIENT LIST and CLIENT KILL. The last three concern Redis' replication and match no client.
 */
const TYPES: ReadonlySet<string> = new Set(['normal', 'pubsub', 'master', 'replica', 'slave']);

/** Names need a limit, because the memory budget for connections does not count them. */
const MAX_NAME_CHARACTERS = 1024;

type Filter = (client: Client) => boolean;

const SUBCOMMANDS: Commands = {
  ...TRACKING,
  id: { arity: 2, run: ({ client, reply }) => reply.integer(client.id) },
  getname: { arity: 2, run: ({ client, reply }) => reply.bulk(client.name === '' ? undefined : client.name) },
  setname: {
    arity: 3,
    run({ client, reply }, request) {
      client.name = nameIn(request, 2);
      reply.ok();
    },
  },
  setinfo: {
    arity: 4,
    run({ client, reply }, request) {
      const attribute = request.word(2);
      if (attribute === 'lib-name') client.library = nameIn(request, 3);
      else if (attribute === 'lib-ver') client.libraryVersion = nameIn(request, 3);
      else throw new RedisError(`ERR Unrecognized option '${attribute}'`);
      reply.ok();
    },
  },
  info: { arity: 2, run: ({ client, reply }) => reply.bulk(`${describeClient(client)}\n`) },
  list: { arity: atLeast(2), isAdministrative: true, run: list },
  kill: { arity: atLeast(3), isAdministrative: true, run: kill },
  unblock: {
    arity: atLeast(3),
    isAdministrative: true,
    run({ server, reply }, request) {
      const reason = request.count === 3 ? 'timeout' : request.word(3);
      if (request.count > 4 || (reason !== 'timeout' && reason !== 'error'))
        throw new RedisError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
      const error = reason === 'error' ? 'UNBLOCKED client unblocked via CLIENT UNBLOCK' : undefined;
      const target = server.clients.get(request.integer(2));
      // Without an error, the blocked command ends as if it had timed out.
      const wasBlocked = target?.connection.interrupt(error) === true;
      reply.oneOrZero(wasBlocked);
    },
  },
  pause: {
    arity: atLeast(3),
    isAdministrative: true,
    run({ server, reply }, request) {
      if (request.count > 4) throw syntaxError();
      if (!request.endsWithOptional(3, 'write', 'all'))
        throw new RedisError('ERR CLIENT PAUSE mode must be WRITE or ALL');
      const ms = request.integer(2, 'ERR timeout is not an integer or out of range');
      if (ms < 0) throw new RedisError('ERR timeout is negative');
      if (ms > 0) server.pause.begin(ms, /* holdsReads */ request.word(3) !== 'write');
      reply.ok();
    },
  },
  unpause: {
    arity: 2,
    isAdministrative: true,
    run({ server, reply }) {
      server.pause.end();
      reply.ok();
    },
  },
  reply: {
    arity: 3,
    run({ client, reply }, request) {
      const wanted = request.word(2);
      if (wanted !== 'on' && wanted !== 'off' && wanted !== 'skip') throw syntaxError();
      // SKIP suppresses only the next reply. Ignore it unless replies are on, so that it does not cancel OFF.
      if (wanted !== 'skip' || client.replyMode === 'on') client.replyMode = wanted;
      if (wanted === 'on') reply.ok();
    },
  },
  // Accepted without effect: these two configure Redis' eviction, which a node does not use.
  'no-evict': { arity: 3, run: ({ reply }) => reply.ok() },
  'no-touch': { arity: 3, run: ({ reply }) => reply.ok() },
};

export const CLIENTS: Commands = {
  client: withSubcommands(() => SUBCOMMANDS),
  monitor: {
    arity: 1,
    isAdministrative: true,
    isNeverQueued: true,
    mergeNote: 'shows the commands of the clients of this node, up to 4 kB of each',
    run({ server, client, reply }) {
      server.monitors.add(client);
      reply.ok();
    },
  },
};

/** Reads a client's name. Errors: ERR if it is too long, or would break the lines of CLIENT LIST. */
export function nameIn(request: Request, i: number): string {
  if (request.bytesAt(i).length > MAX_NAME_CHARACTERS)
    throw new RedisError(`ERR a name of a client can have at most ${MAX_NAME_CHARACTERS} characters`);
  const name = request.text(i);
  if (/^[!-~]*$/.test(name)) return name;
  throw new RedisError('ERR Client names cannot contain spaces, newlines or special characters.');
}

/** The name of the client's access token without spaces, or `default` at a node that requires none. */
export function userOf({ credential, permissions }: Client): string {
  if (credential === '') return 'default';
  // `owner` is a phrase for error messages, such as "the token billing".
  return permissions.owner.replace(/^the (?:token )?/, '').replaceAll(/\s/g, '_');
}

/** The line of a client in CLIENT LIST and CLIENT INFO, with the field names of Redis. */
export function describeClient(client: Client): string {
  const { idleMs, isBlocked, inputBytes, outputBytes } = client.connection.state;
  // The flags of Redis: P = subscriber, x = within MULTI, b = blocked, N = none of these.
  const flags = [client.isSubscribed && 'P', client.queue !== undefined && 'x', isBlocked && 'b'].filter(Boolean);
  const fields = {
    id: client.id,
    addr: client.connection.address,
    laddr: client.connection.localAddress,
    name: client.name,
    age: Math.round((Date.now() - client.connectedAt) / 1000),
    idle: Math.floor(idleMs / 1000),
    flags: flags.join('') || 'N',
    db: client.database,
    sub: client.subscriptions.channel.size,
    psub: client.subscriptions.pattern.size,
    ssub: client.subscriptions.shard.size,
    multi: client.queue?.length ?? -1,
    watch: client.watched.size,
    qbuf: inputBytes,
    // A node lacks these four buffers of Redis, but redis-py fails without their fields.
    'qbuf-free': 0,
    'argv-mem': 0,
    obl: 0,
    oll: 0,
    'multi-mem': client.queuedBytes,
    omem: outputBytes,
    'tot-mem': client.usedBytes() + inputBytes + outputBytes,
    cmd: client.lastCommand || 'NULL',
    user: userOf(client),
    'lib-name': client.library,
    'lib-ver': client.libraryVersion,
    resp: client.respVersion,
  };
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
}

/** CLIENT LIST [TYPE type] [ID id …] */
function list({ server, reply }: Context, request: Request): void {
  const word = request.word(2);
  let isWanted: Filter = () => true;
  if (word === 'type' && request.count === 4) isWanted = hasType(request.word(3));
  else if (word === 'id' && request.count > 3) {
    const ids = new Set(
      Array.from({ length: request.count - 3 }, (_, i) => request.integer(i + 3, 'ERR Invalid client ID')),
    );
    isWanted = ({ id }) => ids.has(id);
  } else if (request.count > 2) throw syntaxError();
  reply.bulk(
    connected(server, isWanted)
      .map((client) => `${describeClient(client)}\n`)
      .join(''),
  );
}

/** CLIENT KILL ADDRESS replies OK or an error. CLIENT KILL FILTER VALUE … replies with the number of closed clients. */
function kill({ server, client, reply }: Context, request: Request): void {
  const hasFilters = request.count > 3;
  const found = connected(server, hasFilters ? filterIn(request, client) : hasAddress(request.text(2)));
  for (const killed of found) {
    killed.connection.end();
    // Clean up now instead of when the socket closes, because a hung client may never close its half. `shares` are the
    // client's contributions to gauges and presences, which end with its connection.
    server.channels.remove(killed);
    killed.dropShares();
  }
  if (hasFilters) return reply.integer(found.length);
  if (found.length === 0) throw new RedisError('ERR No such client');
  return reply.ok();
}

/** The clients that a filter selects, without those whose connection is ending. */
function connected(server: Context['server'], isWanted: Filter): Client[] {
  return [...server.clients.values()].filter((client) => !client.connection.isEnding && isWanted(client));
}

/** Reads the filters of CLIENT KILL. A client must match all of them. Errors: ERR. */
function filterIn(request: Request, caller: Client): Filter {
  const filters: Filter[] = [];
  let skipsCaller = true;
  for (let i = 2; i < request.count; i += 2) {
    if (i + 1 >= request.count) throw syntaxError();
    const word = request.word(i);
    if (word === 'skipme') skipsCaller = yesOrNo(request.word(i + 1));
    else filters.push(filterNamed(word, request, i + 1));
  }
  if (skipsCaller) filters.push((client) => client !== caller);
  return (client) => filters.every((filter) => filter(client));
}

/** The filter with the name `word`, whose value is argument `i`. Errors: ERR. */
function filterNamed(word: string, request: Request, i: number): Filter {
  switch (word) {
    case 'id': {
      const id = request.integer(i, NOT_INTEGER);
      return (client) => client.id === id;
    }
    case 'addr':
      return hasAddress(request.text(i));
    case 'laddr': {
      const address = request.text(i);
      return ({ connection }) => connection.localAddress === address;
    }
    case 'user': {
      const user = request.text(i);
      return (client) => userOf(client) === user;
    }
    case 'type':
      return hasType(request.word(i));
    case 'maxage': {
      // MAXAGE is the age in seconds that connections may reach, so the filter selects the older ones.
      const minAgeMs = 1000 * request.integer(i, NOT_INTEGER);
      return ({ connectedAt }) => Date.now() - connectedAt >= minAgeMs;
    }
    default:
      throw syntaxError();
  }
}

function hasAddress(address: string): Filter {
  return ({ connection }) => connection.address === address;
}

/** Errors: ERR for an unknown type. */
function hasType(type: string): Filter {
  if (!TYPES.has(type)) throw new RedisError(`ERR Unknown client type '${type}'`);
  return (client) => type === (client.isSubscribed ? 'pubsub' : 'normal');
}

function yesOrNo(word: string): boolean {
  if (word !== 'yes' && word !== 'no') throw syntaxError();
  return word === 'yes';
}
