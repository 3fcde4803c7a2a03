/**
 * One node of the demo, in a process of its own.
 *
 * Invariants:
 * - A node keeps its name and port over a restart, so that peers and pages find it again; it keeps no data.
 * - A node that ends without leaving restarts after a while. If it does not become ready, the demo ends.
 * - The process never outlives the demo: it stops when the channel to its parent closes.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { ServerProcess, type ServerProcessOptions } from '../../node/assembly/server-process.js';
import { post } from '../request.js';
import type { FrozenRights } from '../../node/cluster/frozen-rights.js';
import type { NodeStatus } from '../../node/cluster/status.js';

/** The delay before a restart, long enough for the outage to show on the pages of the other regions. */
const RESTART_MS = 3_000;
const LEAVE_MS = 120_000;

/** Callbacks for an outage: `down` when the process has exited, then `up` or `failed` for the result of the restart. */
export interface RegionReports {
  readonly down: (name: string) => void;
  readonly up: (name: string) => void;
  readonly failed: (error: Error) => void;
  /** The rights of bounded counters that the outage had frozen are usable again. */
  readonly recovered?: (name: string) => void;
}

export class DemoNode {
  /** The only node of a region is called like the region. */
  readonly name: string;
  readonly url: string;
  readonly #options: ServerProcessOptions;
  readonly #reports: RegionReports;
  /** Aborted by `stop` and `abandon`, to prevent further restarts. */
  readonly #ending = new AbortController();
  #process: ServerProcess | undefined;
  #isReady = false;
  /** Set between the signal and the end of the process, so that the next key selects another node. */
  #isKilled = false;
  /** Whether the node was started, and has not left. */
  isMember = false;

  constructor(options: ServerProcessOptions, reports: RegionReports) {
    this.name = options.node ?? options.region;
    this.url = `http://127.0.0.1:${options.port}`;
    this.#options = options;
    this.#reports = reports;
  }

  /** Whether the node serves clients. */
  get isReady(): boolean {
    return this.#isReady && !this.#isKilled;
  }

  /** Resolves when the node serves clients. Errors: NOT_READY. */
  async start(): Promise<void> {
    this.#ending.signal.throwIfAborted();
    this.isMember = true;
    this.#isKilled = false;
    this.#process = new ServerProcess(
      this.#options,
      { onEnd: () => this.#noteEnd() },
      {
        // Drop the MERGANSER_ variables, which are meant for the user's own nodes.
        env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('MERGANSER_'))),
        stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
        // A process group of its own, so that Ctrl-C reaches only the demo, which then stops its nodes gracefully.
        detached: true,
      },
    );
    try {
      await this.#process.awaitReady();
    } catch (error) {
      // Free the name and the port, so that the node can be added again.
      await this.#process.stop();
      this.isMember = false;
      throw error;
    }
    this.#isReady = true;
  }

  /** Hands over the data, and ends the process. After an error, the node stays. */
  async leave(): Promise<void> {
    this.#isReady = false;
    try {
      await post(this.url, '/v1/admin/leave', {}, LEAVE_MS);
    } catch (error) {
      this.#isReady = true;
      if (this.#process?.pid === undefined) this.#noteEnd();
      throw error;
    }
    await this.#process?.stop();
    this.isMember = false;
  }

  /** Does what an operator would do after a crash. The simulated calls have no records to check first. */
  async recoverFrozenRights({ problems }: Pick<NodeStatus, 'problems'>): Promise<void> {
    if (!problems.some((problem) => problem.startsWith('INSUFFICIENT_RIGHTS'))) return;
    // After a failure, such as another kill, the next status shows the problem again.
    const result = await post<FrozenRights>(this.url, '/v1/admin/recover', {}).catch(() => undefined);
    if (result !== undefined && result.count > 0) this.#reports.recovered?.(this.name);
  }

  /** Kills the process without any cleanup. It restarts by itself. */
  kill(): void {
    this.#isKilled = true;
    this.#process?.signal('SIGKILL');
  }

  async stop(): Promise<void> {
    this.#ending.abort();
    await this.#process?.stop();
  }

  /** Ends the process without waiting, when the demo itself ends. */
  abandon(): void {
    this.#ending.abort();
    this.kill();
  }

  /** Called when the process exits. A process that never became ready is not restarted; `start` rejects instead. */
  #noteEnd(): void {
    const wasReady = this.#isReady;
    this.#isReady = false;
    if (wasReady && !this.#ending.signal.aborted) void this.#restart();
  }

  async #restart(): Promise<void> {
    this.#reports.down(this.name);
    try {
      await pause(RESTART_MS, undefined, { signal: this.#ending.signal });
      await this.start();
      this.#reports.up(this.name);
    } catch (error) {
      if (!this.#ending.signal.aborted) this.#reports.failed(error as Error);
    }
  }
}
