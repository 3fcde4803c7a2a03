/**
 * The node of a server process. If the cluster evicts the node (removes it from the members), it starts again by
 * itself: with its data, as a new incarnation at the same address. If it has left its cluster, the process ends. It
 * also ends if another process has its name, so that a supervisor tries again.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../base/error.js';
import {
  admissionOf,
  closeFailureOf,
  closeForRejoin,
  closeForReset,
  createNode,
  promiseSuccessor,
  startSuccessor,
} from '../node/create-node.js';
import { DEFAULT_HOST, DEFAULT_STOP_MS, type ListenAddress, urlHost, WILDCARD_HOSTS } from '../node/runtime/config.js';
import { readLocalNode } from '../node/cluster/node-request.js';
import type { NodeLog } from '../node/runtime/log.js';
import type { MerganserNode } from '../node/assembly/node.js';
import type { NodeEnd, NodeOptions } from '../node/assembly/node-options.js';
import { exitProcess } from './exit-process.js';
import { portOf } from './request.js';
import type { Settings } from './settings/settings.js';
import { thisProcess } from '../node/cluster/process-requests.js';
import { listPartitions, soleCopiesOf } from '../sync/partitions/overview-text.js';
import type { Predecessor } from '../node/assembly/predecessor.js';
import { realTimers } from '../node/runtime/timers.js';

/** The pause between attempts to start the node, or to restart it after an eviction. */
const RETRY_MS = 200;
/** A stopping node can cease to answer before its address is free. `start` then retries this many more times. */
const MAX_RETRIES = 10;
/** The timeout for asking the node that occupies the address whether it is stopping. */
const PROBE_TIMEOUT_MS = 2_000;

const CURED_BY_RESET = /\b(?:DIVERGED_WRITES|EVICTED|CLOCK_SKEW: the start time)\b/;

export class ServerNode {
  readonly #settings: Settings;
  readonly #log: NodeLog;
  readonly #onLeft: () => void;
  /** The address of the node, with its actual port once it has started. */
  #listen: ListenAddress;
  #isStopping = false;
  /** The last restart, up to the start of the new node. It never rejects. */
  #restarting: Promise<void> | undefined;
  /** Whether only this process has the data of an evicted node. */
  #carriesData = false;
  /** The running node; undefined while one starts. */
  node: MerganserNode | undefined;

  /** @param onLeft called once the node has left its cluster, and is closed */
  constructor(settings: Settings, log: NodeLog, onLeft: () => void = () => exitProcess(0)) {
    this.#onLeft = onLeft;
    this.#settings = settings;
    this.#log = log;
    this.#listen = settings.node.listen;
  }

  /**
   * Starts the node. If another node still listens on the address but is stopping, waits until its process has ended.
   * This happens when a script does not wait for the end of a process. Errors: as `createNode`.
   */
  async start(): Promise<MerganserNode> {
    // An address in use normally fails at once. Retries are granted only when a stopping node answers at the address.
    let retriesLeft = 0;
    for (;;) {
      try {
        return await this.#open();
      } catch (error) {
        if (!(error instanceof MerganserError) || error.code !== 'ADDRESS_IN_USE') throw error;
        if (await isStoppingNodeAt(this.#listen)) {
          if (retriesLeft === 0)
            this.#log.warn({}, `waiting for the node at ${urlHost(this.#listen)}, which is stopping`);
          retriesLeft = MAX_RETRIES;
        } else if (retriesLeft === 0) throw error;
        else retriesLeft--;
        await pause(RETRY_MS);
      }
    }
  }

  /**
   * Stops the node for good. Does nothing if the node has not opened its listener yet. Errors: DISK_FAILED,
   * LOST_WRITES or OBJECT_UNAVAILABLE, after all resources are released.
   */
  async stop(): Promise<void> {
    this.#isStopping = true;
    if (this.#restarting !== undefined) await this.#finishRejoin();
    const { node } = this;
    await node?.close();
    // `close` only logs its failure. Throw it here, so that the process exits with an error.
    const failure = closeFailureOf(node);
    if (failure !== undefined) throw failure;
    if (this.#carriesData)
      throw new MerganserError(
        'LOST_WRITES',
        'the node was evicted, and has stopped before it could rejoin with its writes',
      );
  }

  /** A node that has rejoined hands its data over when it closes. */
  async #finishRejoin(): Promise<void> {
    await this.#restarting;
    const end = performance.now() + (this.#settings.node.stopMs ?? DEFAULT_STOP_MS);
    while (this.#isRejoining() && performance.now() < end) await pause(RETRY_MS);
  }

  #isRejoining(): boolean {
    const { node } = this;
    this.#carriesData &&= !(node?.isReady === true && node.members().some(({ linked }) => linked));
    return this.#carriesData && node !== undefined;
  }

  #watchRejoin(): void {
    if (!this.#isStopping && this.#isRejoining()) realTimers.after(RETRY_MS, () => this.#watchRejoin());
  }

  /** Creates the node, without waiting until it is ready (`eager`). */
  async #open(predecessor?: Predecessor): Promise<MerganserNode> {
    const listen = this.#listen;
    const options: NodeOptions = {
      ...this.#settings.node,
      listen,
      log: this.#log,
      eager: true,
      ended: (end) => this.#handleEnd(end),
    };
    const node = await (predecessor === undefined ? createNode(options) : startSuccessor(predecessor, options));
    this.node = node;
    promiseSuccessor(node);
    thisProcess.resets.set(node, () => this.#reset(node));
    this.#listen = { ...listen, port: portOf(new URL(node.url as string)) };
    this.#watchAdmission(node);
    return node;
  }

  /** A node that was refused as a duplicate never links again, even after the other process has ended. */
  #watchAdmission(node: MerganserNode): void {
    // An exit would lose the writes that an evicted node carries in memory. It stays up, so that it can be backed up.
    if (this.#isStopping || this.node !== node || this.#carriesData) return;
    const admission = admissionOf(node);
    if (admission === 'pending') realTimers.after(RETRY_MS, () => this.#watchAdmission(node));
    if (typeof admission === 'string') return;
    this.#log.error({ code: 'DUPLICATE_NODE' }, `${admission.duplicate}. This process ends`);
    const exit = (): void => exitProcess(1);
    this.stop().then(exit, exit);
  }

  /** Ends the process after the node has left its cluster, and restarts the node after an eviction. */
  #handleEnd({ reason, unsynced }: NodeEnd): void {
    if (this.#isStopping) return;
    if (reason === 'left') {
      this.#log.info({}, 'this node has left its cluster for good');
      return this.#onLeft();
    }
    this.#log.warn({ unsynced }, `rejoining with all data, including ${unsynced} writes that no other node has`);
    this.#exitUnless(closeForRejoin(this.node as MerganserNode).then((closed) => this.#restart(closed)));
  }

  /** Errors: BAD_ARGUMENT, PARTITION_UNAVAILABLE. */
  #reset(node: MerganserNode): void {
    const status = node.status();
    // A seed that refuses this node runs, and will accept it once it is empty.
    const isRefused = status.refused !== undefined || status.problems.some((problem) => CURED_BY_RESET.test(problem));
    // Without a folder, nothing would be kept aside.
    if (
      !(isRefused && status.storage !== undefined) &&
      !status.members.some(({ linked, state }) => linked && state === 'alive')
    )
      throw new MerganserError(
        'BAD_ARGUMENT',
        `no other node could give ${node.name} its data back: link one first, or with --data none restart the process`,
      );
    const sole = status.partitions === undefined ? [] : soleCopiesOf(status.partitions, node.name);
    if (sole.length > 0) {
      const cause = `${node.name} has the only copy of ${listPartitions(sole)}`;
      throw new MerganserError('PARTITION_UNAVAILABLE', `${cause}: run merganser drain first`);
    }
    thisProcess.resets.set(node, () => undefined);
    this.#log.warn({}, 'restarting empty, by order of an operator');
    // The pause lets the answer leave before the listener closes.
    this.#exitUnless(
      pause(RETRY_MS)
        .then(() => closeForReset(node))
        .then((closed) => this.#restart(closed)),
    );
  }

  #exitUnless(restart: Promise<void>): void {
    this.#restarting = restart.catch((error: unknown) => {
      this.#log.error({ error: String(error) }, 'could not restart');
      exitProcess(1);
    });
  }

  /** Starts a new incarnation at the same address. */
  async #restart(predecessor: Predecessor): Promise<void> {
    this.#carriesData = predecessor.data !== undefined || (predecessor.copies?.size ?? 0) > 0;
    if (this.#isStopping && !this.#carriesData) return;
    // The new node needs the memory of the closed one.
    this.node = undefined;
    for (let attempt = 0; attempt === 0 || !this.#isStopping; attempt++) {
      try {
        const watch = (): void => this.#watchRejoin();
        void (await this.#open(predecessor)).ready().then(watch, watch);
        return;
      } catch (error) {
        // An exit would lose the writes that only this process has.
        if (!this.#carriesData) throw error;
        if (attempt === 0) this.#log.error({ error: String(error) }, 'cannot restart yet; the node tries again');
        await pause(RETRY_MS);
      }
    }
  }
}

/** Whether the node at an address is stopping. */
async function isStoppingNodeAt({ host, port }: ListenAddress): Promise<boolean> {
  const address = urlHost({ host: WILDCARD_HOSTS.has(host) ? DEFAULT_HOST : host, port });
  try {
    const response = await readLocalNode(`http://${address}/readyz`, PROBE_TIMEOUT_MS);
    return (await response.text()).startsWith('stopping:');
  } catch {
    return false;
  }
}
