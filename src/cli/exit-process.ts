/**
 * Ends a server process even if its disk hangs. `process.exit` waits for all running calls of the file system, and
 * handles no signals meanwhile.
 */
import type { Worker } from 'node:worker_threads';

const DISK_WAIT_MS = 5_000;
const POLL_MS = 10;

const workers = new Set<Worker>();

/** Makes `exitProcess` end a thread first. A thread that does not end is waiting for the disk. */
export function endBeforeExit(worker: Worker): void {
  workers.add(worker);
  worker.once('exit', () => workers.delete(worker));
}

/** Exits as soon as no call of the file system is running. Kills the process if that takes longer than `waitMs`. */
export function exitProcess(status: number, waitMs: number = DISK_WAIT_MS): void {
  for (const worker of workers) void worker.terminate();
  const usesDisk =
    workers.size > 0 || process.getActiveResourcesInfo().some((name) => /^(?:FSReq|CloseReq)/.test(name));
  if (usesDisk && waitMs > 0) {
    setTimeout(exitProcess, POLL_MS, status, waitMs - POLL_MS);
    return;
  }
  // Process 1 of a container ignores this signal, and continues with `exit`.
  if (usesDisk) process.kill(process.pid, 'SIGKILL');
  process.exit(status);
}
