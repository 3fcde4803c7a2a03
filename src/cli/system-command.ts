/**
 * Runs the programs with which service.ts manages a service, such as systemctl.
 */
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { MerganserError } from '../base/error.js';

/** Runs a command of the system, with its output on this terminal. Errors: SERVICE_FAILED. */
export function runCommand(command: string, args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(command, args, {
    stdio: ['inherit', 'inherit', 'pipe'],
    encoding: 'utf8',
  });
  if (status === 0) process.stderr.write(stderr);
  else throw new MerganserError('SERVICE_FAILED', `${command} ${args.join(' ')}: ${error?.message ?? stderr.trim()}`);
}

/** Runs a command of the system, and returns its output. */
export function captureOutput(command: string, args: readonly string[]): SpawnSyncReturns<string> {
  return spawnSync(command, args, { encoding: 'utf8' });
}
