/**
 * Ends a server process even if its disk hangs. `process.exit` waits for all running calls of the file system, and
 * handles no signals meanwhile.
 */

const DISK_WAIT_MS = 5_000;
const POLL_MS = 10;

/** Exits as soon as no call of the file system is running. Kills the process if that takes longer than `waitMs`. */
export function exitProcess(status: number, waitMs: number = DISK_WAIT_MS): void {
  const usesDisk = process.getActiveResourcesInfo().some((name) => /^(?:FSReq|CloseReq)/.test(name));
  if (usesDisk && waitMs > 0) {
    setTimeout(exitProcess, POLL_MS, status, waitMs - POLL_MS);
    return;
  }
  // Process 1 of a container ignores this signal, and continues with `exit`.
  if (usesDisk) process.kill(process.pid, 'SIGKILL');
  process.exit(status);
}
