/**
 * `merganser ready`: waits until a node serves clients. Service managers, containers and scripts run it after starting
 * a node. The check needs no credentials.
 *
 * Exit status: 0 if the node is ready; 1 after the timeout, or if the node's systemd service has exited.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { timeOf } from './duration.js';
import { DEFAULT_ADDRESS, readiness } from './request.js';

export interface ReadyFlags {
  readonly at?: string;
  readonly timeout?: string;
  readonly quiet?: boolean;
}

const CHECK_MS = 200;

export async function ready({ at = DEFAULT_ADDRESS, timeout, quiet = false }: ReadyFlags): Promise<void> {
  const deadline = timeout === undefined ? Number.POSITIVE_INFINITY : performance.now() + timeOf('--timeout', timeout);
  let lastReason: string | undefined;
  for (;;) {
    const reason = await readiness(at);
    // `reason` says why the node is not ready. Print only its changes, so a node that is ready at once prints nothing.
    if (reason !== lastReason && !quiet) process.stderr.write(`${reason ?? 'ready'}\n`);
    if (reason === undefined) return;
    lastReason = reason;
    if (performance.now() >= deadline || hasServiceEnded()) break;
    await pause(CHECK_MS);
  }
  process.exitCode = 1;
}

/**
 * Whether the node's process, which systemd passes in MAINPID, has exited. The command must then give up, because
 * systemd would keep waiting for it.
 */
function hasServiceEnded(): boolean {
  const pid = Number(process.env.MAINPID);
  try {
    // Signal 0 only tests whether the process exists, and throws ESRCH if it does not.
    if (pid > 0) process.kill(pid, 0);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}
