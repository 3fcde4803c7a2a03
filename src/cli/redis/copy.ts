/**
 * `merganser import redis://…` and `merganser export redis://…`: copy the data of a running Redis server to a cluster,
 * and back. After the first copy, both commands keep copying changed keys (key-copier.ts) until the operator has
 * stopped the writing clients and ends the command.
 *
 * A node speaks the Redis protocol too, so both directions use the same code with two Redis clients. Changes are found
 * through the source's keyspace notifications. A key is *refused* if either server answers its copy with an error; the
 * other keys are still copied.
 */
import { once as eventOf } from 'node:events';
import { Redis, type RedisOptions } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { checkKnown } from '../../base/known-options.js';
import { maskedAddress } from '../../node/masked-address.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS, portOf, tokenInEnvironment, trustedAuthorities, urlOf } from '../request.js';
import { onStopSignals, SAME_SIGNAL_MS } from '../shutdown.js';
import { NoAnswer, timeoutMs } from '../silence.js';
import { isRefusal, KeyCopier, NOTIFY_SETTING } from './key-copier.js';

export interface RedisFlags {
  /** The address of the Merganser node. */
  readonly at?: string;
  /** Whether to end after the first copy, without following changes. */
  readonly once?: boolean;
  /** Whether to copy the libraries of Redis functions too. */
  readonly functions?: boolean;
}

/** The pause between two attempts to connect again. */
const RETRY_MS = 500;
/**
 * With `--once`, the copy is abandoned when a server has been unreachable for this multiple of `--timeout`. Without
 * `--once`, the command keeps reconnecting until the operator ends it.
 */
const OUTAGE_FACTOR = 12;
/** Interval at which the progress line is updated. */
const REFRESH_MS = 250;
/** The most refused keys that the report lists. */
const MAX_LISTED_KEYS = 10;
const WARNING =
  'Write to the target only after this command has ended: it replaces whole keys there, so writes to them are lost\n';
const INCOMPLETE =
  'the copy is incomplete: it was interrupted, a connection broke, or clients still write to the source. Repeat it before clients write to the target\n';

/** Errors: those of `checkAddress` and `copy`. */
export async function copyFromRedis(server: string, flags: RedisFlags): Promise<void> {
  hideArguments('import');
  checkAddress(server);
  const { at = DEFAULT_ADDRESS } = flags;
  await copy([server, {}], [at, await nodeOptions(at)], flags);
}

/** Errors: those of `checkAddress` and `copy`. */
export async function copyToRedis(server: string, flags: RedisFlags): Promise<void> {
  hideArguments('export');
  checkAddress(server);
  const { at = DEFAULT_ADDRESS } = flags;
  await copy([at, await nodeOptions(at)], [server, {}], flags);
}

/** Overwrites the command line that "ps" shows to all users, because the Redis URL can contain a password. */
function hideArguments(command: string): void {
  process.title = `merganser ${command}`;
}

/**
 * Refuses a Redis URL that selects a database, such as `redis://host/2`. The user would expect only that database to be
 * copied, but the copy replaces keys in all databases. Also refuses unknown query parameters, because ioredis would use
 * them as its options. Errors: BAD_ARGUMENT.
 */
function checkAddress(server: string): void {
  if (!URL.canParse(server))
    throw new MerganserError('BAD_ARGUMENT', 'the address is invalid; it looks like redis://user:password@host:6379');
  const { pathname, searchParams } = new URL(server);
  if (pathname.length > 1 || searchParams.has('db'))
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the address names a database, but the command copies all of them; nothing was copied. Omit the number',
    );
  checkKnown(Object.fromEntries(searchParams), { family: true, username: true, password: true }, 'parameter');
}

/** The options of a Redis client for a node, which serves Redis on its HTTP port. Errors: BAD_ARGUMENT, BAD_CONFIG. */
async function nodeOptions(node: string): Promise<Options> {
  const url = urlOf(node);
  const { protocol, hostname } = url;
  const token = tokenInEnvironment();
  return {
    // Strip the brackets of an IPv6 address.
    host: hostname.replaceAll(/[[\]]/g, ''),
    port: portOf(url),
    ...(token !== undefined && { password: token }),
    ...(protocol === 'https:' && { tls: await trustedAuthorities(url) }),
  };
}

/** The options of ioredis, without the one that would change the types of its replies. */
type Options = Omit<RedisOptions, 'replyMapping'>;
/**
 * One end of the copy. For a Redis server, `address` is a URL with all connection settings, and `options` is empty. For
 * a node, `options` has the settings, and `address` only appears in messages.
 */
type Server = readonly [address: string, options: Options];

/**
 * Copies all keys, follows changes until a signal arrives, and prints a summary. Sets the exit code to 1 if the copy is
 * incomplete. Errors: those of `connectTo`; NOT_ALLOWED if a server refuses a command that the whole copy needs.
 */
async function copy(from: Server, to: Server, { once = false, functions = false }: RedisFlags): Promise<void> {
  const source = await connectTo(from);
  const target = await connectTo(to);
  process.stdout.write(WARNING);
  const copier = new KeyCopier(source, target);
  const line = new ProgressLine(process.stderr);
  const refresh = setInterval(() => line.show(progressText(copier)), REFRESH_MS);
  const removeHandlers = stopOnSignals(copier);
  const giveUp = once ? () => copier.abandon() : undefined;
  reportOutages(source, from, line, giveUp);
  reportOutages(target, to, line, giveUp);
  // Resolves with whether the copy is complete. Watching begins first, so that no change during `copyAll` is missed.
  const transfer = async (): Promise<boolean> => {
    const isFollowing = !once && (await tryWatch(copier, maskedAddress(from[0])));
    if (functions) await copyFunctions(copier);
    if (!(await copier.copyAll())) return false;
    if (!isFollowing) return true;
    line.clear();
    const hasRefusedKeys = reportRefused(copier);
    const advice = hasRefusedKeys
      ? 'The target lacks the refused keys: remove the cause, and repeat the copy'
      : 'To switch: stop the clients that write, press Ctrl-C, and only then start them at the new address';
    process.stdout.write(`${copier.progress.copied} keys copied; following changes. ${advice}\n`);
    return copier.follow();
  };
  try {
    // `transfer` hangs while a server is unreachable. `abandoned` ends the wait with false after `copier.abandon`.
    const isComplete = await Promise.race([transfer(), copier.abandoned]);
    line.clear();
    const { copied, total, followed } = copier.progress;
    process.stdout.write(`${copied} of ${total} keys copied, and ${followed} that changed meanwhile\n`);
    if (!isComplete) process.stderr.write(INCOMPLETE);
    const hasRefusedKeys = reportRefused(copier);
    if (hasRefusedKeys || !isComplete) process.exitCode = 1;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    throw new MerganserError('NOT_ALLOWED', `a server refuses to copy: ${error.message}`);
  } finally {
    clearInterval(refresh);
    line.clear();
    // Watching has enabled notifications at the source. If `close` cannot undo that, it returns the original setting.
    const unrestoredSetting = await copier.close();
    if (unrestoredSetting !== undefined)
      process.stderr.write(
        `the source may still send notifications; end that with CONFIG SET ${NOTIFY_SETTING} "${unrestoredSetting}"\n`,
      );
    removeHandlers();
    source.disconnect();
    target.disconnect();
  }
}

/** Reports a lost connection unless the first attempt restores it. Calls `giveUp` if the outage lasts. */
function reportOutages(redis: Redis, [address]: Server, line: ProgressLine, giveUp: (() => void) | undefined): void {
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

/**
 * Installs signal handlers, and returns a function that removes them. The first signal stops the copy gracefully, and a
 * second signal abandons it. Signals within `SAME_SIGNAL_MS` count as one, because npm forwards Ctrl-C a second time.
 */
function stopOnSignals(copier: KeyCopier): () => void {
  let stoppedAt: number | undefined;
  const onSignal = (): void => {
    if (stoppedAt === undefined) copier.stop();
    else if (performance.now() - stoppedAt > SAME_SIGNAL_MS) copier.abandon();
    stoppedAt ??= performance.now();
  };
  // Ignore write errors. After SIGHUP the terminal is gone, and an unhandled error would end the process.
  process.stderr.on('error', () => undefined);
  return onStopSignals(onSignal);
}

/** Opens a connection that reconnects by itself later. Errors: CONNECT_FAILED, NOT_AUTHENTICATED. */
async function connectTo([address, options]: Server): Promise<Redis> {
  // With `maxRetriesPerRequest: null`, commands wait for the reconnect instead of failing.
  const settings = { ...options, lazyConnect: true, maxRetriesPerRequest: null, retryStrategy: () => RETRY_MS };
  const isRedisServer = address.startsWith('redis');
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
    throw new MerganserError('CONNECT_FAILED', `${shown} does not answer (${reason || (error as Error).message})`);
  }
}

async function copyFunctions(copier: KeyCopier): Promise<void> {
  try {
    await copier.copyFunctions();
  } catch (error) {
    if (!isRefusal(error)) throw error;
    process.stderr.write(`the functions were not copied: ${error.message}\n`);
    process.exitCode = 1;
  }
}

/** Begins to watch for changes. Returns false if the source refuses notifications, as managed servers can. */
async function tryWatch(copier: KeyCopier, address: string): Promise<boolean> {
  try {
    await copier.watch();
    return true;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    process.stderr.write(`${address} sends no notifications (${error.message}): its keys are copied once\n`);
    return false;
  }
}

function progressText({ progress: { total, visited, followed, pending } }: KeyCopier): string {
  if (visited < total) return `${bar(visited / total)}  ${visited} of ${total} keys`;
  return `${followed} changed keys copied, ${pending} pending`;
}

/** Lists the refused keys. Returns whether there are any. */
function reportRefused({ refused }: KeyCopier): boolean {
  if (refused.size === 0) return false;
  const keys = [...refused].slice(0, MAX_LISTED_KEYS).map(([key, error]) => `  ${key}: ${error}\n`);
  const rest = refused.size > MAX_LISTED_KEYS ? `  and ${refused.size - MAX_LISTED_KEYS} others\n` : '';
  process.stderr.write(`${refused.size} keys were not copied:\n${keys.join('')}${rest}`);
  return true;
}
