/**
 * `merganser import redis://…` and `merganser export redis://…`: copy the data of a running Redis server to a cluster,
 * and back. After the first copy, both commands keep copying changed keys (key-copier.ts) until the operator has
 * stopped the writing clients and ends the command.
 *
 * A node speaks the Redis protocol too, so both directions use the same code with two Redis clients. Changes are found
 * through the source's keyspace notifications. A key is *refused* if either server answers its copy with an error; the
 * other keys are still copied.
 */
import type { Redis } from 'ioredis';
import { MerganserError } from '../../base/error.js';
import { maskedAddress } from '../../base/masked-address.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS } from '../request.js';
import { canFollow, copyCluster } from '../cluster-copy/copy.js';
import { EQUAL, reportFirstCopy, reportKeys, stopOnSignals, WARNING } from '../copy-report.js';
import { isRefusal } from './plain-reads.js';
import { KeyCopier, NOTIFY_SETTING } from './key-copier.js';
import { connectTo, nodeAsServer, redisServer, reportOutages, type Server } from './server-connection.js';

export interface RedisFlags {
  /** The address of the Merganser node. */
  readonly at?: string;
  /** Whether to end after the first copy, without following changes. */
  readonly once?: boolean;
  /** Whether to copy the libraries of Redis functions too. */
  readonly functions?: boolean;
}

/** Interval at which the progress line is updated. */
const REFRESH_MS = 250;
const INCOMPLETE =
  'the copy is incomplete: it was interrupted, a connection broke, or clients still write to the source. Repeat it before clients write to the target\n';

/** Errors: those of `redisServer` and `copy`. */
export async function copyFromRedis(server: string, flags: RedisFlags): Promise<void> {
  hideArguments('import');
  const { at = DEFAULT_ADDRESS, once, functions } = flags;
  const from = redisServer(server);
  const source = await connectTo(from);
  // A node notifies only of the writes of Redis clients, so it is followed like any other cluster where possible.
  if (
    once !== true &&
    functions !== true &&
    /^server_name:merganser/m.test(await source.info('server').catch(() => ''))
  ) {
    const { tls, port, password } = source.options;
    const cluster = { address: `http${tls ? 's' : ''}://${new URL(server).hostname}:${port}`, token: password || null };
    // Without the permission `admin` on both sides, the Redis protocol remains.
    if (await canFollow(cluster, at).catch(() => false)) {
      source.disconnect();
      return copyCluster(cluster, flags);
    }
  }
  await copy(source, from, await nodeAsServer(at), flags);
}

/** Errors: those of `redisServer` and `copy`. */
export async function copyToRedis(server: string, flags: RedisFlags): Promise<void> {
  hideArguments('export');
  const [to, from] = [redisServer(server), await nodeAsServer(flags.at ?? DEFAULT_ADDRESS)];
  await copy(await connectTo(from), from, to, flags);
}

/** Overwrites the command line that "ps" shows to all users, because the Redis URL can contain a password. */
function hideArguments(command: string): void {
  process.title = `merganser ${command}`;
}

/**
 * Copies all keys, follows changes until a signal arrives, and prints a summary. Sets the exit code to 1 unless both sides
 * are equal. Errors: those of `connectTo`; NOT_ALLOWED if a server refuses a command that the whole copy needs.
 */
async function copy(
  source: Redis,
  from: Server,
  to: Server,
  { once = false, functions = false }: RedisFlags,
): Promise<void> {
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
    const isFollowing = !once && (await tryWatch(copier, maskedAddress(from.address)));
    if (functions) await copyFunctions(() => copier.copyFunctions());
    if (!(await copier.copyAll())) return false;
    if (!isFollowing) return copier.compare();
    line.clear();
    reportFirstCopy(copier.progress.copied, copier.refused);
    return (await copier.follow()) && copier.compare();
  };
  try {
    // `transfer` hangs while a server is unreachable. `abandoned` ends the wait with false after `copier.abandon`.
    const isComplete = await Promise.race([transfer(), copier.abandoned]);
    line.clear();
    reportResult(copier, isComplete);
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

export async function copyFunctions(transfer: () => Promise<unknown>): Promise<void> {
  try {
    await transfer();
  } catch (error) {
    if (!isRefusal(error)) throw error;
    process.stderr.write(`the functions were not copied: ${error.message}\n`);
    process.exitCode = 1;
  }
}

/** Begins to watch for changes. Returns false if the source refuses notifications, as managed servers can. */
async function tryWatch(copier: KeyCopier, address: string): Promise<boolean> {
  if (!(await copier.canFollow())) {
    process.stderr.write(`${address} divides its keys among nodes: they are copied once, without later changes\n`);
    return false;
  }
  try {
    if (!(await copier.watch()))
      process.stderr.write(
        `${address} refuses CONFIG: unless its ${NOTIFY_SETTING} has KA, changes are copied only at the end\n`,
      );
    return true;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    process.stderr.write(`${address} sends no notifications (${error.message}): its keys are copied once\n`);
    return false;
  }
}

function progressText({ progress: { total, visited, followed, pending }, compared }: KeyCopier): string {
  if (compared > 0) return `comparing ${bar(compared / total)}`;
  if (visited < total) return `${bar(visited / total)}  ${visited} of ${total} keys`;
  return `${followed} changed keys copied, ${pending} pending`;
}

/** Prints the summary, and sets the exit code. */
function reportResult(copier: KeyCopier, isComplete: boolean): void {
  const { copied, total, followed } = copier.progress;
  process.stdout.write(`${copied} of ${total} keys copied, and ${followed} that changed meanwhile\n`);
  if (!isComplete) process.stderr.write(INCOMPLETE);
  const hasRefusedKeys = reportKeys(copier.refused, 'were not copied');
  if (reportKeys(copier.differing, 'differ') || hasRefusedKeys || !isComplete) process.exitCode = 1;
  else process.stdout.write(EQUAL);
}
