/** The messages and signals that copies from Redis and from another cluster have in common. */
import { printable } from '../base/printable.js';
import { onStopSignals, SAME_SIGNAL_MS } from './shutdown.js';

const MAX_LISTED_KEYS = 10;
export const WARNING =
  'Write to the target only after this command has ended: it replaces whole keys there, so writes to them are lost\n';
export const EQUAL = 'both sides were compared, and are equal\n';

export function shownKey(key: Buffer | string, database: number): string {
  return database === 0 ? key.toString() : `${key.toString()} (database ${database})`;
}

/** Lists keys with their causes. Returns whether there are any. */
export function reportKeys(causes: ReadonlyMap<string, string>, predicate: string): boolean {
  if (causes.size === 0) return false;
  const keys = [...causes].slice(0, MAX_LISTED_KEYS).map(([key, cause]) => `  ${printable(`${key}: ${cause}`)}\n`);
  const rest = causes.size > MAX_LISTED_KEYS ? `  and ${causes.size - MAX_LISTED_KEYS} others\n` : '';
  process.stderr.write(`${causes.size} keys ${predicate}:\n${keys.join('')}${rest}`);
  return true;
}

export function reportFirstCopy(copied: number, refused: ReadonlyMap<string, string>): void {
  const advice = reportKeys(refused, 'were not copied')
    ? 'The target lacks the refused keys: remove the cause, and repeat the copy'
    : 'To switch: stop the clients that write, press Ctrl-C, and only then start them at the new address';
  process.stdout.write(`${copied} keys copied; following changes. ${advice}\n`);
}

/**
 * Installs signal handlers, and returns a function that removes them. The first signal stops the copy gracefully, and a
 * second signal abandons it. Signals within `SAME_SIGNAL_MS` count as one, because npm forwards Ctrl-C a second time.
 */
export function stopOnSignals(copier: { stop(): void; abandon(): void }): () => void {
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
