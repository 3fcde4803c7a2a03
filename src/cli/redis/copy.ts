/**
 * `merganser import redis://…` and `merganser export redis://…`: copy the data of a running Redis server to a cluster,
 * and back. After the first copy, both commands keep copying changed keys (key-copier.ts) until the operator has
 * stopped the writing clients and ends the command.
 *
 * A node speaks the Redis protocol too, so both directions use the same code with two Redis clients. Changes are found
 * through the source's keyspace notifications. A key is *refused* if either server answers its copy with an error; the
 * other keys are still copied.
 */
import { MerganserError } from '../../base/error.js';
import { maskedAddress } from '../../base/masked-address.js';
import { bar, ProgressLine } from '../progress-line.js';
import { DEFAULT_ADDRESS } from '../request.js';
import { onStopSignals, SAME_SIGNAL_MS } from '../shutdown.js';
import { isRefusal, KeyCopier, NOTIFY_SETTING } from './key-copier.js';
import { checkAddress, connectTo, nodeAsServer, reportOutages, type Server } from './server-connection.js';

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
  await copy({ address: server, options: {} }, await nodeAsServer(flags.at ?? DEFAULT_ADDRESS), flags);
}

/** Errors: those of `checkAddress` and `copy`. */
export async function copyToRedis(server: string, flags: RedisFlags): Promise<void> {
  hideArguments('export');
  checkAddress(server);
  await copy(await nodeAsServer(flags.at ?? DEFAULT_ADDRESS), { address: server, options: {} }, flags);
}

/** Overwrites the command line that "ps" shows to all users, because the Redis URL can contain a password. */
function hideArguments(command: string): void {
  process.title = `merganser ${command}`;
}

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
    const isFollowing = !once && (await tryWatch(copier, maskedAddress(from.address)));
    if (functions) await copyFunctions(copier);
    if (!(await copier.copyAll())) return false;
    if (!isFollowing) return true;
    line.clear();
    reportFirstCopy(copier);
    return copier.follow();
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
  if (!(await copier.canFollow())) {
    process.stderr.write(`${address} divides its keys among nodes: they are copied once, without later changes\n`);
    return false;
  }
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

function reportFirstCopy(copier: KeyCopier): void {
  const hasRefusedKeys = reportRefused(copier);
  const advice = hasRefusedKeys
    ? 'The target lacks the refused keys: remove the cause, and repeat the copy'
    : 'To switch: stop the clients that write, press Ctrl-C, and only then start them at the new address';
  process.stdout.write(`${copier.progress.copied} keys copied; following changes. ${advice}\n`);
}

/** Prints the summary, and sets the exit code. */
function reportResult(copier: KeyCopier, isComplete: boolean): void {
  const { copied, total, followed } = copier.progress;
  process.stdout.write(`${copied} of ${total} keys copied, and ${followed} that changed meanwhile\n`);
  if (!isComplete) process.stderr.write(INCOMPLETE);
  const hasRefusedKeys = reportRefused(copier);
  if (hasRefusedKeys || !isComplete) process.exitCode = 1;
}

/** Lists the refused keys. Returns whether there are any. */
function reportRefused({ refused }: KeyCopier): boolean {
  if (refused.size === 0) return false;
  const keys = [...refused].slice(0, MAX_LISTED_KEYS).map(([key, error]) => `  ${key}: ${error}\n`);
  const rest = refused.size > MAX_LISTED_KEYS ? `  and ${refused.size - MAX_LISTED_KEYS} others\n` : '';
  process.stderr.write(`${refused.size} keys were not copied:\n${keys.join('')}${rest}`);
  return true;
}
