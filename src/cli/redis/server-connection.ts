/**
 * Connects a Redis client to one end of a copy (copy.ts): a Redis server or a node.
 */
import { once as eventOf } from 'node:events';
import { isIP } from 'node:net';
import { Redis, type RedisOptions } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { checkKnown } from '../../base/known-options.js';
import { maskedAddress, maskedReason } from '../../base/masked-address.js';
import type { ProgressLine } from '../progress-line.js';
import { tokenInEnvironment, trustedAuthorities } from '../environment-credentials.js';
import { portOf, urlOf } from '../request.js';
import { NoAnswer, timeoutMs } from '../silence.js';

/** The pause between two attempts to connect again. */
const RETRY_MS = 500;
/**
 * With `--once`, the copy is abandoned when a server has been unreachable for this multiple of `--timeout`. Without
 * `--once`, the command keeps reconnecting until the operator ends it.
 */
const OUTAGE_FACTOR = 12;

/** The options of ioredis, without the one that would change the types of its replies. */
type Options = Omit<RedisOptions, 'replyMapping'>;
/**
 * One end of the copy. For a Redis server, `address` is a URL with all connection settings, and `options` has TLS. For
 * a node, `options` has the settings, and `address` only appears in messages.
 */
export interface Server {
  readonly address: string;
  readonly options: Options;
}

/**
 * Refuses a Redis URL that selects a database, such as `redis://host/2`. The user would expect only that database to be
 * copied, but the copy replaces keys in all databases. Also refuses unknown query parameters, because ioredis would use
 * them as its options. Errors: BAD_ARGUMENT.
 */
export function checkAddress(server: string): void {
  if (!URL.canParse(server))
    throw new MerganserError('BAD_ARGUMENT', 'the address is invalid; it looks like redis://user:password@host:6379');
  const { pathname, search, searchParams } = new URL(server);
  if (pathname.length > 1 || searchParams.has('db'))
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the address names a database, but the command copies all of them; nothing was copied. Omit the number',
    );
  const known = { family: true, username: true, password: true, servername: true } as const;
  // Before an `@`, an unknown parameter is probably part of a password, so the error must not name it.
  if (search.includes('@') && [...searchParams.keys()].some((name) => !Object.hasOwn(known, name)))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${maskedAddress(server)} has an unknown parameter; in a password, write ? as %3F`,
    );
  checkKnown(Object.fromEntries(searchParams), known, 'parameter');
}

/** One end of the copy for a Redis URL. Errors: BAD_ARGUMENT. */
export function redisServer(address: string): Server {
  checkAddress(address);
  const { protocol, hostname, searchParams } = new URL(address);
  const tls = serverName(searchParams.get('servername') ?? hostname);
  return { address, options: protocol === 'rediss:' ? { tls } : {} };
}

/** Managed services route by the server name of TLS (SNI), which ioredis does not send by itself. */
export function serverName(host: string): { readonly servername?: string } {
  return isIP(host) === 0 && !host.startsWith('[') ? { servername: host } : {};
}

/** One end of the copy for a node, which serves Redis on its HTTP port. Errors: BAD_ARGUMENT, BAD_CONFIG. */
export async function nodeAsServer(node: string): Promise<Server> {
  const url = urlOf(node);
  const { protocol, hostname } = url;
  if (url.pathname !== '/')
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the Redis protocol cannot pass the path of a proxy; name a node with --at',
    );
  const token = tokenInEnvironment();
  const options: Options = {
    // Strip the brackets of an IPv6 address.
    host: hostname.replaceAll(/[[\]]/g, ''),
    port: portOf(url),
  };
  if (token !== undefined) options.password = token;
  if (protocol === 'https:') options.tls = { ...serverName(hostname), ...(await trustedAuthorities(url)) };
  return { address: node, options };
}

/** Opens a connection that reconnects by itself later. Errors: CONNECT_FAILED, NOT_AUTHENTICATED. */
export async function connectTo({ address, options }: Server): Promise<Redis> {
  // With `maxRetriesPerRequest: null`, commands wait for the reconnect instead of failing.
  const settings = { ...options, lazyConnect: true, maxRetriesPerRequest: null, retryStrategy: () => RETRY_MS };
  const isRedisServer = /^rediss?:\/\//.test(address);
  const redis = isRedisServer ? new Redis(address, settings) : new Redis(settings);
  let reason = '';
  redis.on('error', (error: Error) => (reason = error.message));
  const signal = AbortSignal.timeout(timeoutMs());
  try {
    await Promise.race([redis.connect(), eventOf(signal, 'abort').then(() => signal.throwIfAborted())]);
    return redis;
  } catch (error) {
    redis.disconnect();
    const shown = maskedAddress(address);
    if (signal.aborted) throw new NoAnswer(shown, timeoutMs());
    if (/^(?:NOAUTH|WRONGPASS)/.test(reason)) {
      const remedy = isRedisServer
        ? 'a user and a password in its address'
        : 'an access token in MERGANSER_TOKEN; the secret of the cluster does not suffice';
      throw new MerganserError('NOT_AUTHENTICATED', `${shown} needs ${remedy}`);
    }
    const cause = maskedReason(reason || (error as Error).message, address);
    throw new MerganserError('CONNECT_FAILED', `${shown} does not answer (${cause})`);
  }
}

/** Reports a lost connection unless the first attempt restores it. Calls `giveUp` if the outage lasts. */
export function reportOutages(
  redis: Redis,
  { address }: Server,
  line: ProgressLine,
  giveUp: (() => void) | undefined,
): void {
  let [attempts, lostAt] = [0, 0];
  redis.on('ready', () => (attempts = 0));
  redis.on('reconnecting', () => {
    attempts += 1;
    if (attempts === 1) lostAt = performance.now();
    else if (attempts === 2) {
      line.clear();
      process.stderr.write(`the connection to ${maskedAddress(address)} is lost; connecting again\n`);
    } else if (performance.now() - lostAt > OUTAGE_FACTOR * timeoutMs()) giveUp?.();
  });
}
