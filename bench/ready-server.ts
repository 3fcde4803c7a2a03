/** Runs a server in a process of its own, for measurements of its start and its memory. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePort } from '../test/processes/free-port.js';

const PROGRAM = fileURLToPath(new URL('../dist/cli/merganser.js', import.meta.url));

interface ReadyServer {
  readonly pid: number;
  readonly port: number;
  /** From the command until `/readyz` succeeded. */
  readonly seconds: number;
}

/** The arguments of Node.js that start a node. */
export function nodeWords(port: number): string[] {
  return [PROGRAM, 'start', '--listen', `127.0.0.1:${port}`, '--data', 'none'];
}

/** Starts Node.js with the arguments for a free port, and ends it after `measure`. */
export async function withServer<T>(
  wordsFor: (port: number) => string[],
  measure: (server: ReadyServer) => Promise<T>,
): Promise<T> {
  const port = await freePort(new Set());
  const begin = performance.now();
  // Extra certificates would add megabytes to any process.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: undefined };
  const child = spawn(process.execPath, wordsFor(port), { stdio: 'ignore', env });
  try {
    for (;;) {
      if (child.exitCode !== null) throw new Error(`the server ended with status ${child.exitCode}`);
      if (performance.now() - begin > 20_000) throw new Error('the server was not ready within 20 s');
      const response = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined);
      if (response?.ok === true) break;
      // Without a pause, the probes would be a full load for a node that is not ready yet.
      await pause(response === undefined ? 2 : 50);
    }
    return await measure({ pid: child.pid as number, port, seconds: (performance.now() - begin) / 1000 });
  } finally {
    child.kill();
  }
}

export function residentBytes(pid: number): number {
  return Number(/VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024;
}
