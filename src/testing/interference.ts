/**
 * What happens to the writes of one operation of `checkProperty`: an interrupt strikes one of them, and those that wait
 * for a region out of reach time out early.
 *
 * Invariant: a write ends only in a way that a real fault can cause. Only the wait for its time limit is left out.
 */
import { onAbort } from '../base/abort.js';
import { MerganserError } from '../base/error.js';
import { type ClientWrite, settlesWithin } from './real/test-client.js';
import type { TestCluster } from './test-cluster.js';

/** An operation that still runs after this time may be waiting for a durable write. */
const BLOCKED_MS = 50;

export interface Interrupt {
  /** The number of the write in its operation, from 1; 0 for none. */
  readonly at: number;
  /** Whether the region dies before any other has that write. Otherwise the answer is lost. */
  readonly kills: boolean;
}

/** The faults of the run so far. */
export interface Surroundings {
  readonly cluster: TestCluster;
  /** The running regions that a region reaches, including itself. */
  sideOf(region: string): string[];
  /** Kills a region, heals all cuts, and restarts it. */
  crash(region: string): Promise<void>;
  /** Adds a text to the description of the step. */
  note(text: string): void;
}

export class Interference {
  readonly #run: Surroundings;
  readonly #interrupt: Interrupt;
  #writes = 0;
  /** Set once the interrupt has struck. Resolves when its region serves again. */
  #strike: Promise<unknown> | undefined;
  readonly #unconfirmed = new Map<ClientWrite, AbortController>();

  constructor(run: Surroundings, interrupt: Interrupt = { at: 0, kills: false }) {
    this.#run = run;
    this.#interrupt = interrupt;
  }

  /** After the interrupt, an error of the operation is expected, unless it is a failed assertion. */
  async during(operation: () => unknown): Promise<void> {
    const { cluster } = this.#run;
    cluster.intercept({ write: (write) => this.#carry(write), breaksAfterWrite: (region) => this.#breaks(region) });
    try {
      const work = (async () => operation())();
      while (!(await settlesWithin(BLOCKED_MS, work))) await this.#timeOutUnconfirmable();
      await work;
    } catch (error) {
      if (this.#strike === undefined || isAssertion(error)) throw error;
    } finally {
      cluster.intercept(undefined);
      await this.#strike;
    }
  }

  /** Regions without disks that fail together lose everything. */
  get #kills(): boolean {
    const { regions, running } = this.#run.cluster;
    return this.#interrupt.kills && running.length === regions.length;
  }

  #carry(write: ClientWrite): Promise<unknown> {
    const { at } = this.#interrupt;
    const { cluster } = this.#run;
    const { region } = write.client;
    if (!cluster.running.includes(region) || ++this.#writes > at) return this.#send(write);
    if (this.#writes < at) return this.#replicate(write);
    if (this.#kills) return this.#killAfter(write);
    return write.hasTimeLimit ? this.#loseAnswer(write) : this.#send(write);
  }

  /** Delays the answer, or chance would decide whether a write before the interrupt survives it. */
  async #replicate(write: ClientWrite): Promise<unknown> {
    const answer = await this.#send(write);
    // It fails if the operation itself has cut a region off, and stalls if a concurrent write is struck.
    const replicated = this.#run.cluster.replicated(this.#run.sideOf(write.client.region));
    while (!(await settlesWithin(BLOCKED_MS, replicated))) if (this.#strike !== undefined) break;
    return answer;
  }

  #send(write: ClientWrite): Promise<unknown> {
    if (write.durable === 0 || !write.hasTimeLimit) return write.send();
    const { signal } = write;
    const limit = new AbortController();
    const forget = signal && onAbort(signal, () => limit.abort(signal.reason));
    this.#unconfirmed.set(write, limit);
    return write.send(limit.signal).finally(() => {
      forget?.();
      this.#unconfirmed.delete(write);
    });
  }

  async #loseAnswer(write: ClientWrite): Promise<never> {
    this.#run.note(`and the answer to write ${this.#writes} is lost`);
    this.#strike = Promise.resolve();
    await Promise.allSettled([this.#send(write)]);
    throw timeout('the node has not answered');
  }

  async #killAfter(write: ClientWrite): Promise<unknown> {
    const { client } = write;
    this.#run.note(`and ${client.region} crashes and restarts after write ${this.#writes}`);
    this.#run.cluster.cut(client.region);
    const answer = this.#send(write);
    this.#strike = (async () => {
      await client.roundTrip();
      this.#unconfirmed.get(write)?.abort(timeout('the connection to the node is lost'));
      await this.#run.crash(client.region);
    })();
    await Promise.allSettled([answer, this.#strike]);
    return answer;
  }

  #breaks(region: string): boolean {
    if (++this.#writes !== this.#interrupt.at) return false;
    const event = this.#kills ? `${region} crashes and restarts` : `the connections to ${region} break`;
    this.#run.note(`and ${event} before the answer to write ${this.#writes}`);
    this.#strike = this.#kills ? Promise.resolve().then(() => this.#run.crash(region)) : Promise.resolve();
    return true;
  }

  async #timeOutUnconfirmable(): Promise<void> {
    for (const [{ client, durable }, limit] of this.#unconfirmed) {
      if (typeof durable !== 'number' || durable < this.#run.sideOf(client.region).length) continue;
      await client.roundTrip();
      limit.abort(timeout(`the write still waits for other regions (durable: ${durable})`));
    }
  }
}

function timeout(cause: string): MerganserError {
  return new MerganserError('TIMEOUT', `${cause}; the write may be done`, /* mayBeDone */ true);
}

/** Of `node:assert`, Chai and Vitest, or of Jest. */
function isAssertion(error: unknown): boolean {
  return (error as Error | undefined)?.name === 'AssertionError' || 'matcherResult' in Object(error);
}
