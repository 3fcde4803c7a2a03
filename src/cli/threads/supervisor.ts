/**
 * The main thread of a server with `--threads`. It runs one node in each worker thread (worker.ts), and makes them one
 * unit for the operator: it writes their log, passes on signals and orders, and tells each whether all are ready. No
 * request of a client passes through it.
 *
 * If a thread crashes, the others stop in order, and the process ends with an error.
 */
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { NodeLog } from '../../node/runtime/log.js';
import { oldGenerationLimit } from '../../node/memory/heap-limit.js';
import { totalBytes } from '../../node/memory/system-memory.js';
import { PACKAGE_FOLDER } from '../../node/runtime/package-folder.js';
import { endBeforeExit, exitProcess } from '../exit-process.js';
import type { ListeningOptions, Settings } from '../settings/settings.js';
import { JointOrders } from './joint-orders.js';
import {
  errorOf,
  type Failure,
  type FromThread,
  type StartedNode,
  STARTING,
  type ThreadData,
  type ToThread,
  type Unready,
} from './messages.js';
import { optionsOfFirst, optionsOfThread, type ThreadPlan } from './plan.js';

const WORKER = join(PACKAGE_FOLDER, 'dist/bundle/thread.cjs');

export class Supervisor {
  readonly #settings: Settings;
  readonly #plan: ThreadPlan;
  readonly #log: NodeLog;
  /** The running threads, by number. */
  readonly #workers = new Map<number, Worker>();
  readonly #states = new Map<number, Unready | undefined>();
  readonly #needs: Float64Array;
  readonly #orders = new JointOrders(
    () => this.#workers.keys(),
    (thread, message) => this.#send(thread, message),
  );
  #failure: Failure | undefined;
  #hasStarted = false;
  #isStopping = false;

  constructor(settings: Settings, plan: ThreadPlan, log: NodeLog) {
    this.#settings = settings;
    this.#plan = plan;
    this.#log = log;
    const indexes = [...Array(plan.count).keys(), ...plan.retiring];
    for (const index of indexes) this.#states.set(index, STARTING);
    this.#needs = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT * (Math.max(...indexes) + 1)));
  }

  /** The state of the first thread that is not ready. */
  get unready(): Unready | undefined {
    return [...this.#states.values()].find((state) => state !== undefined);
  }

  /** Starts all threads, and returns the node of the first. Errors: as `createNode`, after the others have stopped. */
  async start(): Promise<StartedNode> {
    try {
      const options = optionsOfFirst(this.#settings.node, this.#plan.count);
      const first = await this.#startThread(0, options);
      const others = this.#isStopping ? [] : [...this.#states.keys()].slice(1);
      await Promise.all(
        others.map((index) =>
          this.#startThread(index, optionsOfThread(options, first.name, first.url as string, index)),
        ),
      );
      if (this.#failure !== undefined) throw errorOf(this.#failure);
      this.#hasStarted = true;
      return first;
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /** Stops all threads at the same time. Errors: the first failure of a thread. */
  async stop(): Promise<void> {
    this.#beginStop();
    await Promise.all([...this.#workers.values()].map((worker) => new Promise((ended) => worker.once('exit', ended))));
    if (this.#failure !== undefined) throw errorOf(this.#failure);
  }

  reload(): void {
    this.#broadcast({ kind: 'reload' });
  }

  #beginStop(): void {
    if (!this.#isStopping) this.#broadcast({ kind: 'stop' });
    this.#isStopping = true;
  }

  #startThread(index: number, node: ListeningOptions): Promise<StartedNode> {
    const { count } = this.#plan;
    const workerData: ThreadData = { settings: { ...this.#settings, node }, index, count, needs: this.#needs };
    // Node.js would size each heap as if it were the only one on the machine. `--max-old-space-size` overrides this.
    const maxOldGenerationSizeMb = Math.floor(Math.min(oldGenerationLimit(), totalBytes() / count) / 2 ** 20);
    const worker = new Worker(WORKER, { workerData, resourceLimits: { maxOldGenerationSizeMb } });
    this.#workers.set(index, worker);
    endBeforeExit(worker);
    worker.on('error', (error: Error) =>
      this.#log.error({ code: 'INTERNAL_ERROR', thread: index, error: error.stack }, 'a thread has crashed'),
    );
    return new Promise((resolve, reject) => {
      worker.on('message', (message: FromThread) =>
        message.kind === 'started' ? resolve(message.node) : this.#receive(index, message),
      );
      worker.once('exit', (status) => {
        this.#noteEnd(index, status);
        if (this.#failure !== undefined) reject(errorOf(this.#failure));
      });
    });
  }

  #receive(thread: number, message: Exclude<FromThread, { kind: 'started' }>): void {
    switch (message.kind) {
      case 'log':
        return this.#log[message.level]({ thread, ...(JSON.parse(message.json) as object) }, message.text);
      case 'failed':
        this.#failure ??= message.failure;
        return;
      case 'state':
        return this.#noteState(thread, message.unready);
      case 'request':
        return this.#orders.request(message.order);
      case 'waiting':
        return this.#orders.noteWaiting(thread, message.slices);
      case 'done':
        return this.#orders.noteDone(thread, message.failure);
    }
  }

  #noteState(thread: number, unready: Unready | undefined): void {
    this.#states.set(thread, unready);
    this.#broadcast({ kind: 'state', unready: this.unready });
  }

  /** A thread ends with status 0 if it was stopped, or has left its cluster. */
  #noteEnd(thread: number, status: number): void {
    this.#workers.delete(thread);
    this.#needs[thread] = 0;
    const message = `thread ${thread} has ended: see the log, and start the server again`;
    if (status !== 0) this.#failure ??= { code: 'INTERNAL_ERROR', message };
    this.#orders.noteDone(thread, { code: 'SHUTTING_DOWN', message });
    if (this.#isStopping) return;
    if (status === 0) {
      if (this.#workers.size === 0) exitProcess(0);
    } else if (this.#hasStarted) {
      this.#log.error({ code: 'INTERNAL_ERROR' }, `stopping, because ${message}`);
      this.stop().catch(() => exitProcess(1));
    }
  }

  #broadcast(message: ToThread): void {
    for (const thread of this.#workers.keys()) this.#send(thread, message);
  }

  #send(thread: number, message: ToThread): void {
    this.#workers.get(thread)?.postMessage(message, []);
  }
}
