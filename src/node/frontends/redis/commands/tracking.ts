/** The subcommands of CLIENT for caches in clients (../server/tracking.ts). */
import { atLeast, type Commands, type Context } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import type { TrackingOptions } from '../server/tracking.js';

/** Each changed key is compared with each prefix. */
const [MAX_PREFIXES, MAX_PREFIX_BYTES] = [100, 1024];

export const TRACKING: Commands = {
  tracking: {
    arity: atLeast(3),
    run(context, request) {
      const { server, client, reply } = context;
      if (request.word(2) === 'on') {
        const options = optionsIn(context, request);
        for (const keyspace of server.keyspaces) server.tracking.report(keyspace);
        server.tracking.start(client, options);
      } else if (request.word(2) === 'off') server.tracking.stop(client);
      else throw syntaxError();
      client.hasCachingException = false;
      reply.ok();
    },
  },
  caching: {
    arity: 3,
    run({ server, client, reply }, request) {
      const word = request.word(2);
      if (word !== 'yes' && word !== 'no') throw syntaxError();
      const mode = word === 'yes' ? 'optin' : 'optout';
      if (server.tracking.optionsOf(client)?.mode !== mode)
        throw new RedisError(
          `ERR CLIENT CACHING ${word.toUpperCase()} is only valid when tracking is enabled in ${mode.toUpperCase()} mode.`,
        );
      client.hasCachingException = true;
      reply.ok();
    },
  },
  getredir: {
    arity: 2,
    run: ({ server, client, reply }) => reply.integer(server.tracking.optionsOf(client)?.redirect ?? -1),
  },
  trackinginfo: {
    arity: 2,
    run({ server, client, reply }) {
      const { mode, prefixes = [], redirect = -1, skipsOwnWrites = false } = server.tracking.optionsOf(client) ?? {};
      const flags = [
        redirect < 0 ? 'off' : 'on',
        mode,
        client.hasCachingException && (mode === 'optin' ? 'caching-yes' : 'caching-no'),
        skipsOwnWrites && 'noloop',
        redirect > 0 && !server.clients.has(redirect) && 'broken_redirect',
      ].filter((flag) => typeof flag === 'string');
      reply.map(3);
      reply.bulk('flags');
      reply.set(flags.length);
      for (const flag of flags) reply.bulk(flag);
      reply.fields({ redirect });
      reply.bulk('prefixes');
      reply.bulks(prefixes.map(bytesOfName));
    },
  },
};

/** Reads [REDIRECT id] [PREFIX prefix …] [BCAST | OPTIN | OPTOUT] [NOLOOP]. Errors: ERR, NOPERM. */
function optionsIn({ server, client }: Context, request: Request): TrackingOptions {
  const before = server.tracking.optionsOf(client);
  const prefixes = [...(before?.prefixes ?? [])];
  let mode: TrackingOptions['mode'];
  let [redirect, skipsOwnWrites] = [0, false];
  for (let i = 3; i < request.count; i++) {
    const word = request.word(i);
    if (word === 'noloop') skipsOwnWrites = true;
    else if (word === 'prefix') addPrefix(prefixes, request, ++i);
    else if (word === 'redirect') {
      redirect = request.integer(++i);
      const receiver = server.clients.get(redirect);
      if (receiver === undefined) throw new RedisError('ERR The client ID you want redirect to does not exist');
      if (receiver.credential !== client.credential) client.permissions.checkAdmin();
    } else if (word !== 'bcast' && word !== 'optin' && word !== 'optout') throw syntaxError();
    else if (mode === undefined || mode === word) mode = word;
    else throw new RedisError('ERR BCAST, OPTIN and OPTOUT are not compatible');
  }
  if (before !== undefined && before.mode !== mode && (before.mode !== undefined || mode === 'bcast'))
    throw new RedisError("ERR You can't switch the mode before disabling tracking for this client");
  if (mode !== 'bcast' && prefixes.length > 0)
    throw new RedisError('ERR PREFIX option requires BCAST mode to be enabled');
  if (mode === 'bcast' && prefixes.length === 0) prefixes.push('');
  return { mode, prefixes, redirect, skipsOwnWrites };
}

function addPrefix(prefixes: string[], request: Request, i: number): void {
  if (prefixes.length === MAX_PREFIXES || request.length(i) > MAX_PREFIX_BYTES)
    throw new RedisError(`ERR a client can track ${MAX_PREFIXES} prefixes of ${MAX_PREFIX_BYTES} bytes each`);
  const prefix = request.length(i) === 0 ? '' : request.name(i);
  if (prefixes.includes(prefix)) return;
  const other = prefixes.find((each) => each.startsWith(prefix) || prefix.startsWith(each));
  if (other !== undefined)
    throw new RedisError(`ERR Prefix '${prefix}' overlaps with the prefix '${other}' of this client`);
  prefixes.push(prefix);
}
