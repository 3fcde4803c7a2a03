/**
 * The program of a worker thread: runs one node, and follows the main thread (supervisor.ts). In a worker,
 * `exitProcess` ends only the thread.
 *
 * A *retiring* thread runs only because an earlier start had more threads. It leaves the cluster by itself, and then
 * deletes its data folder. It is the only kind of thread that may hand its data to the others.
 */
import { rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { MerganserError } from '../../base/error.js';
import { exitOf } from '../../node/create-node.js';
import type { NodeLog } from '../../node/runtime/log.js';
import { HAND_OVER_MS } from '../../node/assembly/node.js';
import type { NodeStatus } from '../../node/cluster/status.js';
import { thisProcess } from '../../node/cluster/process-requests.js';
import { thisThread } from '../../node/runtime/this-thread.js';
import { exitProcess } from '../exit-process.js';
import { ServerNode } from '../server-node.js';
import { startDedicated } from '../dedicated.js';
import {
  errorOf,
  failureOf,
  type FromThread,
  type Order,
  STARTING,
  type ThreadData,
  type ToThread,
  type Unready,
} from './messages.js';
import { serverOf } from './plan.js';
import { rename } from '../../system/rename.js';

/** How often the thread checks whether its readiness has changed. */
const REPORT_MS = 100;
/** The pause of a retiring thread after it has failed to leave. */
const RETRY_MS = 10_000;

interface Waiter {
  readonly resolve: (slices: number) => void;
  readonly reject: (error: unknown) => void;
}

class NodeThread {
  readonly #data: ThreadData;
  readonly #log: NodeLog;
  readonly #server: ServerNode;
  /** The operators that wait at this thread's port for the result of an order. */
  readonly #requests: Record<Order, Waiter[]> = { drain: [], leave: [], 'leave by force': [] };
  /** Set while this thread waits for the others. */
  #meeting: Waiter | undefined;
  #processState: Unready | undefined = STARTING;
  #reported = JSON.stringify(STARTING);
  #isStopping = false;
  #hasBegunToRetire = false;

  constructor(data: ThreadData) {
    const { settings, index, count, needs } = data;
    this.#data = data;
    this.#log = threadLog(settings.logLevel);
    this.#server = new ServerNode(settings, this.#log, () => void this.#end(() => this.#removeRetiredFolder()));
    thisThread.count = count;
    thisThread.needs = { bytes: needs, index };
    thisThread.isSibling = (node) =>
      (!this.#isRetiring || this.#isStopping) && serverOf(node) === serverOf(this.#server.node?.name ?? '');
    thisProcess.requests = (node, readiness) => ({
      isReady: () => node.isReady && this.#processState === undefined,
      readiness: () => this.#statusOfProcess(readiness()),
      status: () => this.#statusOfProcess(node.status()),
      leave: (force) => this.#request(force ? 'leave by force' : 'leave'),
      drain: async () => void (await this.#request('drain')),
    });
  }

  get #isRetiring(): boolean {
    return this.#data.index >= this.#data.count;
  }

  async run(): Promise<void> {
    parentPort?.on('message', (message: ToThread) => this.#receive(message));
    try {
      const { name, region, cluster, url, storage } = await startDedicated(this.#server, this.#log);
      send({ kind: 'started', node: { name, region, cluster, url, storage } });
      setInterval(() => this.#report(), REPORT_MS);
    } catch (error) {
      fail(error);
    }
  }

  #receive(message: ToThread): void {
    switch (message.kind) {
      case 'stop':
        this.#isStopping = true;
        return void this.#end(() => this.#server.stop());
      case 'reload':
        return void this.#server.node?.reloadCredentials();
      case 'state':
        this.#processState = message.unready;
        if (this.#isRetiring && message.unready === undefined && !this.#hasBegunToRetire) void this.#retire();
        return;
      case 'order':
        return void this.#carryOut(message.order);
      case 'proceed':
        if (message.failure === undefined) this.#meeting?.resolve(message.slices);
        else this.#meeting?.reject(errorOf(message.failure));
    }
  }

  async #end(lastWork: () => Promise<void>): Promise<void> {
    await lastWork().then(() => exitProcess(0), fail);
  }

  #report(): void {
    const { node } = this.#server;
    if (node === undefined) return;
    const named = (reason: string | undefined): string | undefined => reason && `thread ${this.#data.index}: ${reason}`;
    const unready =
      node.isReady || this.#hasBegunToRetire
        ? undefined
        : {
            joining: named(node.joiningReason),
            refused: named(node.status().refused),
            stopping: named(node.stoppingReason),
          };
    if (JSON.stringify(unready) === this.#reported) return;
    this.#reported = JSON.stringify(unready);
    send({ kind: 'state', unready });
  }

  #statusOfProcess<T extends Pick<NodeStatus, 'ready'>>(own: T): T {
    return own.ready && this.#processState !== undefined ? { ...own, ...this.#processState, ready: false } : own;
  }

  #request(order: Order): Promise<number> {
    send({ kind: 'request', order });
    return new Promise((resolve, reject) => this.#requests[order].push({ resolve, reject }));
  }

  async #carryOut(order: Order): Promise<void> {
    const answer = (slices: number): void => {
      for (const { resolve } of this.#requests[order].splice(0)) resolve(slices);
    };
    const meet = (slices: number): Promise<number> => {
      send({ kind: 'waiting', slices });
      return new Promise((resolve, reject) => (this.#meeting = { resolve, reject }));
    };
    try {
      const { node } = this.#server;
      if (node === undefined || this.#isRetiring) {
        const state = node === undefined ? 'starting' : 'handing its data to the others';
        throw new MerganserError('NOT_READY', `thread ${this.#data.index} is still ${state}; repeat the command later`);
      }
      // After a successful leave, the thread ends.
      if (order !== 'drain') return await exitOf(node).leave(HAND_OVER_MS, order === 'leave by force', answer, meet);
      await exitOf(node).drain(HAND_OVER_MS, meet);
      answer(await meet(0));
      send({ kind: 'done', failure: undefined });
    } catch (error) {
      this.#log.error({ error: String(error) }, `could not ${order}`);
      this.#report();
      send({ kind: 'done', failure: failureOf(error) });
      for (const { reject } of this.#requests[order].splice(0)) reject(error);
    }
  }

  async #retire(): Promise<void> {
    this.#hasBegunToRetire = true;
    this.#log.info({}, 'this thread hands over its data and ends, because the server has fewer threads than before');
    while (!this.#isStopping) {
      try {
        return await this.#server.node?.leave();
      } catch (error) {
        this.#log.warn({ cause: String(error) }, 'this thread cannot end yet, and continues to serve');
        await pause(RETRY_MS);
      }
    }
  }

  async #removeRetiredFolder(): Promise<void> {
    const { data } = this.#data.settings.node;
    if (!this.#isRetiring || data === undefined) return;
    // After a crash, the next start must not find half a folder.
    const retired = `${data}.retired`;
    await rm(retired, { recursive: true, force: true });
    await rename(data, retired);
    await rm(retired, { recursive: true });
  }
}

function send(message: FromThread): void {
  parentPort?.postMessage(message, []);
}

function fail(error: unknown): void {
  send({ kind: 'failed', failure: failureOf(error) });
  exitProcess(1);
}

function threadLog(leastLevel: string): NodeLog {
  const at = (level: keyof NodeLog) => (context: object, text: string) =>
    send({ kind: 'log', level, json: JSON.stringify(context), text });
  const debug = leastLevel === 'debug' ? at('debug') : () => undefined;
  return { debug, info: at('info'), warn: at('warn'), error: at('error') };
}

void new NodeThread(workerData as ThreadData).run();
