/**
 * Commands for the connection of a client: credentials, version of the protocol, and its name.
 *
 * The fields of a command:
 *
 *   arity              the number of arguments. Like `request.count`, it includes the name of the command
 *   allowsAnonymous    allowed before authentication
 *   isForSubscribers   allowed while a RESP2 client has subscriptions
 *   isNeverQueued      runs at once, even after MULTI
 *   mergeNote          text for docs/build/redis.md, here about a difference from Redis
 */
import { atLeast, type Commands, type Context } from '../execution/command.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import { REDIS_VERSION } from '../server/redis-version.js';
import { shownRole } from '../server/replication-info.js';
import type { Request } from '../resp/request.js';
import { nameIn } from './clients.js';

export const CONNECTION: Commands = {
  auth: {
    arity: atLeast(2),
    allowsAnonymous: true,
    // Unlike in Redis, so that a subscriber can renew its token.
    isForSubscribers: true,
    mergeNote: 'the password is an access token; the user name is not checked',
    run({ client, reply }, request) {
      if (request.count > 3) throw syntaxError();
      // AUTH [user] token
      client.connection.authenticate(request.text(request.count - 1));
      reply.ok();
    },
  },
  hello: { arity: atLeast(1), allowsAnonymous: true, run: hello },
  ping: {
    arity: atLeast(1),
    isForSubscribers: true,
    run({ client, reply }, request) {
      if (request.count > 2) throw new RedisError("ERR wrong number of arguments for 'ping' command");
      const text = request.count === 2 ? request.bytesAt(1) : undefined;
      // A RESP2 subscriber expects every reply in the form of a published message: an array.
      if (client.respVersion === 2 && client.isSubscribed) reply.bulks(['pong', text ?? '']);
      else if (text === undefined) reply.status('PONG');
      else reply.bulk(text);
    },
  },
  echo: { arity: 2, run: ({ reply }, request) => reply.bulk(request.bytesAt(1)) },
  quit: {
    arity: atLeast(1),
    allowsAnonymous: true,
    isNeverQueued: true,
    isForSubscribers: true,
    run({ client, reply }) {
      reply.ok();
      client.connection.end();
    },
  },
  reset: {
    arity: 1,
    allowsAnonymous: true,
    isNeverQueued: true,
    isForSubscribers: true,
    run({ server, client, reply }) {
      server.tracking.stop(client);
      client.reset();
      reply.respVersion = client.respVersion;
      reply.status('RESET');
    },
  },
};

/** The access token in AUTH or HELLO; undefined for other requests. */
export function accessTokenIn(request: Request): string | undefined {
  if (request.count < 2 || (request.length(0) !== 4 && request.length(0) !== 5)) return undefined;
  const name = request.word(0);
  if (name === 'auth') return request.text(request.count - 1);
  if (name !== 'hello') return undefined;
  for (let i = 2; i + 2 < request.count; i += 2) if (request.word(i) === 'auth') return request.text(i + 2);
  return undefined;
}

/** HELLO [VERSION [AUTH user token] [SETNAME name]] */
function hello({ client, reply, server }: Context, request: Request): void {
  let version = client.respVersion;
  if (request.count > 1) {
    const wanted = request.integer(1, 'ERR Protocol version is not an integer or out of range');
    if (wanted !== 2 && wanted !== 3) throw new RedisError('NOPROTO unsupported protocol version');
    version = wanted;
  }
  for (let i = 2; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'auth' && i + 2 < request.count) {
      // The user name is ignored.
      client.connection.authenticate(request.text(i + 2));
      i += 2;
    } else if (word === 'setname' && i + 1 < request.count) client.name = nameIn(request, ++i);
    else throw new RedisError(`ERR Syntax error in HELLO option '${word}'`);
  }
  if (!client.isAuthenticated)
    throw new RedisError(
      'NOAUTH HELLO must be called with the client already authenticated, or with AUTH <user> <token>',
    );
  client.respVersion = version;
  reply.respVersion = version;
  const role = shownRole(server.sentinel, client).name === 'master' ? 'master' : 'replica';
  const mode = server.modeFor(client);
  const fields = { server: 'redis', version: REDIS_VERSION, proto: version, id: client.id, mode };
  reply.map(mode === 'sentinel' ? 6 : 7);
  reply.fields(mode === 'sentinel' ? fields : { ...fields, role });
  reply.bulk('modules');
  reply.array(0);
}
