/** A server of the drill: a process with a data folder, a log file beside it, and otherwise default settings. */
import { execFile } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PROGRAM, ServerProcess } from '../../src/node/assembly/server-process.js';

/** What the chart and the systemd unit allow. */
const START_MS = 6 * 3_600_000;

export class DrillNode {
  readonly url: string;
  readonly #region: string;
  readonly #port: number;
  readonly #data: string;
  #process: ServerProcess | undefined;
  /** How the last process has ended. */
  #end = '';

  constructor(region: string, port: number, folder: string) {
    this.url = `ws://127.0.0.1:${port}`;
    this.#region = region;
    this.#port = port;
    this.#data = join(folder, region);
    process.once('exit', () => this.#process?.signal('SIGKILL'));
  }

  async start(seeds: readonly DrillNode[]): Promise<void> {
    const place = { region: this.#region, port: this.#port, cluster: 'drill', join: seeds.map(({ url }) => url) };
    this.#process = new ServerProcess(
      { ...place, flags: ['--data', this.#data] },
      { onOutput: (text) => appendFileSync(`${this.#data}.log`, text), onEnd: (end) => (this.#end = end) },
      { stdio: ['ignore', 'pipe', 'pipe'] },
    );
    await this.#process.awaitReady(START_MS);
  }

  /** Fails unless the process ends as the signal asks. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await this.#process?.end(signal);
    if (!this.#end.includes(`has ended: ${signal === 'SIGTERM' ? 'status 0' : signal}`)) throw new Error(this.#end);
  }

  /** Returns the output of a command, and fails with it unless the exit status is 0. */
  async command(...words: readonly string[]): Promise<string> {
    try {
      return (await promisify(execFile)(process.execPath, [PROGRAM, ...words, '--at', this.url])).stdout;
    } catch (cause) {
      const { message, stdout } = cause as Error & { readonly stdout: string };
      throw new Error(message + stdout, { cause });
    }
  }
}
