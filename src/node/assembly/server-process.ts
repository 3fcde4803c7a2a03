/**
 * A node in a process of its own: runs `merganser start`, waits until the node serves clients, and ends the process.
 * The regions of the demo and of many tests are such processes.
 */
import { type ChildProcess, spawn, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { join as joinPaths } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { MerganserError } from '../../base/error.js';
import { readLocalNode } from '../cluster/node-request.js';
import { PACKAGE_FOLDER } from '../runtime/package-folder.js';

/** The program `merganser` of this package. */
export const PROGRAM: string = joinPaths(PACKAGE_FOLDER, 'dist/cli/merganser.js');

const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** The timeout of one request to `/readyz`, after which `awaitReady` retries. */
const REQUEST_TIMEOUT_MS = 1_000;
/** A process that takes longer to stop is killed. */
const STOP_TIMEOUT_MS = 6_000;
/** How many of the last lines of output an error message quotes. */
const MAX_LINES = 12;

export interface ServerProcessOptions {
  readonly region: string;
  /** `<region>-1` by default. */
  readonly node?: string;
  readonly port: number;
  /** For each port of another region, the port of the link that leads to it (rerouted-ports.ts). */
  readonly routes?: ReadonlyMap<number, number>;
  readonly cluster: string;
  /** Addresses of the other regions. */
  readonly join: readonly string[];
  /** Further arguments of `merganser start`. Unless they name a data folder, the node has none. */
  readonly flags?: readonly string[];
  /** Options of Node.js itself. */
  readonly nodeFlags?: readonly string[];
  /** The path of the program `merganser`; PROGRAM by default. */
  readonly program?: string;
}

export interface ServerProcessEvents {
  readonly onOutput?: (text: string) => void;
  /** Called when the process has ended, or could not be started. The description contains its last output. */
  readonly onEnd: (description: string) => void;
}

function routingFlags({ routes }: ServerProcessOptions): string[] {
  if (routes === undefined) return [];
  const { href } = pathToFileURL(joinPaths(PACKAGE_FOLDER, 'dist/node/runtime/rerouted-ports.js'));
  return ['--import', `${href}?${[...routes].map((route) => route.join('=')).join('&')}`];
}

export class ServerProcess {
  readonly #region: string;
  readonly #url: string;
  readonly #child: ChildProcess;
  readonly #events: ServerProcessEvents;
  #lastLines: string[] = [];
  #hasEnded = false;

  /** Starts the process. */
  constructor(options: ServerProcessOptions, events: ServerProcessEvents, spawnOptions: SpawnOptions) {
    const { region, port, cluster, join, flags = [], nodeFlags = [], program = PROGRAM } = options;
    const address = `127.0.0.1:${port}`;
    const identity = ['--region', region, '--node', options.node ?? `${region}-1`, '--cluster', cluster];
    const addresses = ['--listen', address, ...join.flatMap((url) => ['--join', url])];
    this.#region = region;
    this.#url = `http://${address}`;
    this.#events = events;
    const settings = [...identity, ...addresses, '--data', 'none', ...flags];
    const argv = [...nodeFlags, ...routingFlags(options), program, 'start', ...settings];
    const child = spawn(process.execPath, argv, spawnOptions);
    this.#child = child;
    for (const stream of [child.stdout, child.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => this.#noteOutput(text));
    child.once('error', (error) => this.#noteEnd(error.message));
    child.once('exit', (code, signal) => this.#noteEnd(signal ?? `status ${code}`));
  }

  /** Undefined if the process has ended. */
  get pid(): number | undefined {
    return this.#hasEnded ? undefined : this.#child.pid;
  }

  /** Resolves when the node serves clients. Errors: NOT_READY if it takes too long, or the process has ended. */
  async awaitReady(timeoutMs: number = READY_TIMEOUT_MS): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    let answer = 'none';
    while (performance.now() < deadline && !this.#hasEnded) {
      try {
        const response = await readLocalNode(`${this.#url}/readyz?verbose`, REQUEST_TIMEOUT_MS);
        answer = await response.text();
        if (response.ok) return;
      } catch {
        // The process does not listen or does not answer yet.
      }
      await pause(POLL_MS);
    }
    throw new MerganserError('NOT_READY', this.#describe(`its last answer: ${answer.trim()}`));
  }

  /** Sends a signal without waiting for its effect. */
  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Sends a signal that ends the process. Resolves when the process has ended. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    if (this.#hasEnded) return;
    const exited = once(this.#child, 'exit');
    this.#child.kill(signal);
    await exited;
  }

  /** Stops the node gracefully, or kills it if that takes too long. Resolves when the process has ended. */
  async stop(timeoutMs: number = STOP_TIMEOUT_MS): Promise<void> {
    const killTimer = setTimeout(() => this.signal('SIGKILL'), timeoutMs);
    await this.end('SIGTERM');
    clearTimeout(killTimer);
  }

  #noteOutput(text: string): void {
    this.#events.onOutput?.(text);
    this.#lastLines.push(...text.split('\n').filter((line) => line !== ''));
    this.#lastLines.splice(0, this.#lastLines.length - MAX_LINES);
  }

  #noteEnd(cause: string): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#events.onEnd(this.#describe(`its process has ended: ${cause}`));
  }

  #describe(state: string): string {
    const lines = this.#lastLines.length === 0 ? ['(none)'] : this.#lastLines;
    return [`the node in ${this.#region}; ${state}; its last output:`, ...lines].join('\n  ');
  }
}
