/**
 * `merganser ready`: waits until a node serves clients. Service managers, containers and scripts use it between a start
 * and the next step. The node asks for no credentials, but the command reads the secret that merganser.toml names, to
 * check the certificate. Exit status: 0 the node is ready, 1 it was not in time, or the process of its service has ended.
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
  const end = timeout === undefined ? Number.POSITIVE_INFINITY : performance.now() + timeOf('--timeout', timeout);
  let lastReason: string | undefined;
  for (;;) {
    const reason = await readiness(at);
    // A node that is ready at once causes no output.
    if (reason !== lastReason && !quiet) process.stderr.write(`${reason ?? 'ready'}\n`);
    if (reason === undefined) return;
    lastReason = reason;
    if (performance.now() >= end || hasServiceEnded()) break;
    await pause(CHECK_MS);
  }
  process.exitCode = 1;
}

/** systemd names the process of a service in MAINPID, and waits for this command even after that process has ended. */
function hasServiceEnded(): boolean {
  const pid = Number(process.env.MAINPID);
  try {
    if (pid > 0) process.kill(pid, 0);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
}
