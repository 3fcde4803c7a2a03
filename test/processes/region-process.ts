/**
 * The server process of one region, controlled only by its command line, as in production.
 *
 * Invariants:
 * - A region keeps its name and its port across restarts, so that peers and clients find it again. It
 *   keeps its data only if `flags` name a folder for it.
 * - The process never outlives the test that started it (`abandon`).
 */
import { PROGRAM, ServerProcess, type ServerProcessOptions } from '../../src/node/assembly/server-process.js';

export interface RegionOptions<Region extends string = string> extends ServerProcessOptions {
  readonly region: Region;
  /** Receives the output of the process. */
  readonly onOutput?: (region: Region, text: string) => void;
}

export class RegionProcess<Region extends string = string> {
  readonly region: Region;
  readonly port: number;
  /** The path of the `merganser` program for the next start. A test of upgrades changes it. */
  program: string;
  readonly #options: RegionOptions<Region>;
  readonly #onFailure: (reason: Error) => void;
  #process: ServerProcess | undefined;
  /** Set when the test itself ends the process, so that the exit is not reported to `#onFailure`. */
  #isEndExpected = false;

  /** @param onFailure called when the process ends unexpectedly */
  constructor(options: RegionOptions<Region>, onFailure: (reason: Error) => void) {
    this.region = options.region;
    this.port = options.port;
    this.program = options.program ?? PROGRAM;
    this.#options = options;
    this.#onFailure = onFailure;
  }

  get clientUrl(): string {
    return `ws://127.0.0.1:${this.port}/client`;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** Undefined if the process does not run. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** Starts the process, and waits until it serves clients. */
  async start(): Promise<void> {
    this.spawn();
    await this.waitUntilReady();
  }

  /** Starts the process without waiting for it to become ready. */
  spawn(): void {
    const { region, onOutput } = this.#options;
    this.#isEndExpected = false;
    this.#process = new ServerProcess(
      { ...this.#options, program: this.program },
      {
        onOutput: (text) => onOutput?.(region, text),
        onEnd: (description) => {
          if (!this.#isEndExpected) this.#onFailure(new Error(description));
        },
      },
      // Advertise no address, because peers would dial it directly and bypass the test's latency proxies. Use a stop
      // timeout of 0, because tests stop all nodes at once, so a stopping node should not wait for its peers.
      {
        stdio: ['ignore', 'pipe', 'pipe'],
        env: { ...process.env, MERGANSER_ADVERTISE: 'none', MERGANSER_STOP_TIMEOUT: '0' },
      },
    );
  }

  async waitUntilReady(timeoutMs?: number): Promise<void> {
    await this.#process?.awaitReady(timeoutMs);
  }

  /** Confirms to the node that its cluster is new, as an operator does with `merganser bootstrap`. */
  async bootstrap(): Promise<void> {
    await (await fetch(`${this.url}/v1/admin/bootstrap`, { method: 'POST' })).text();
  }

  /** Pauses the process with SIGSTOP; its sockets stay open. */
  pause(): void {
    this.#process?.signal('SIGSTOP');
  }

  /** Continues a paused process. */
  resume(): void {
    this.#process?.signal('SIGCONT');
  }

  /** Kills the process with SIGKILL, so that it sends nothing more. */
  async kill(): Promise<void> {
    this.#isEndExpected = true;
    await this.#process?.end('SIGKILL');
  }

  /** Shuts the process down gracefully, and waits for its exit. */
  async stop(timeoutMs?: number): Promise<void> {
    this.#isEndExpected = true;
    await this.#process?.stop(timeoutMs);
  }

  /** Kills the process without waiting, when the test itself ends. */
  abandon(): void {
    this.#isEndExpected = true;
    this.#process?.signal('SIGKILL');
  }
}
