/**
 * `fresh`, `waitFor`, `durable` and `acquire` for a program that embeds a node with partitions. They concern the stores
 * that `node.storeOf` returns, so the partitions that this node serves.
 */
import { randomUUID } from 'node:crypto';
import { json } from 'node:stream/consumers';
import { MerganserError } from '../../base/error.js';
import { checkKey } from '../../base/key.js';
import { splitToken } from '../../protocol/partitions/compound-token.js';
import type { Store } from '../../store/api/store.js';
import { DEFAULT_WAIT_MS, type Fresh, type KeyedWaitOptions, type WaitOptions, type Waits } from '../cluster/waits.js';
import type { Copy } from './copy.js';
import { errorIn } from './http/call.js';
import { Forwarder } from './http/forwarder.js';
import type { Partitions } from './partitions.js';
import type { PartitionWaits } from '../assembly/partition-ports.js';
import type { Durability } from '../../protocol/request.js';

export class EmbeddedWaits implements PartitionWaits {
  readonly #partitions: Partitions;
  /** The partitions to which the program may have written. */
  readonly #used = new Set<number>();

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
  }

  /** Errors: BAD_KEY, WRONG_NODE, PARTITION_UNAVAILABLE. */
  copyOf(key: string): Copy {
    const partition = this.#partitions.of(checkKey(key));
    const copy = this.#partitions.local(partition);
    if (copy !== undefined) {
      this.#used.add(partition);
      copy.isUsedByProgram = true;
      copy.keptShares?.catchUp();
      return copy;
    }
    const [other] = this.#partitions.remote(partition);
    if (other === undefined) throw this.#partitions.unavailable(partition);
    throw new MerganserError('WRONG_NODE', `the key is in partition ${partition}, which ${other.node} serves`);
  }

  async fresh(options: WaitOptions): Promise<Fresh> {
    const { host, map } = this.#partitions;
    const ofCopies = map.partitions.map((partition) => this.#whileServed(partition, (waits) => waits.fresh(options)));
    const results = await Promise.all([host.waits.fresh(options), ...ofCopies]);
    return { unreachable: [...new Set(results.flatMap((result) => result?.unreachable ?? []))].sort() };
  }

  async waitForToken(token: string, options: KeyedWaitOptions): Promise<void> {
    if (options.key !== undefined) return this.copyOf(options.key).parts.waits.waitForToken(token, options);
    const tokens = [...splitToken(token, this.#partitions.count)];
    await Promise.all(
      tokens.map(([partition, part]) => this.#whileServed(partition, (waits) => waits.waitForToken(part, options))),
    );
  }

  async waitForCopies(copies: Durability, options: WaitOptions): Promise<void> {
    const { host, map } = this.#partitions;
    const ofCopies = map.partitions.map(async (partition) => {
      const isDurable = await this.#whileServed(partition, (waits) =>
        waits.waitForCopies(copies, options).then(() => true),
      );
      if (isDurable === undefined && this.#used.has(partition)) await this.#waitAtSuccessor(partition, copies, options);
    });
    await Promise.all([host.waits.waitForCopies(copies, options), ...ofCopies]);
  }

  acquire<T>(work: (store: Store) => T, options: KeyedWaitOptions): Promise<T> {
    if (options.key === undefined)
      throw new MerganserError(
        'CROSS_PARTITION',
        'with partitions, name a key of the transaction: node.acquire(work, { key })',
      );
    const { node, parts } = this.copyOf(options.key);
    return parts.waits.retryWithRights(() => work(node.store), options);
  }

  /** Waits at this node's copy. Resolves with undefined if there is none, or if it is dropped meanwhile. */
  async #whileServed<T>(partition: number, wait: (waits: Waits) => Promise<T>): Promise<T | undefined> {
    const copy = this.#partitions.local(partition);
    try {
      return copy && (await wait(copy.parts.waits));
    } catch (error) {
      const isDropped = this.#partitions.held.get(partition)?.state === 'dropping';
      if (isDropped && error instanceof MerganserError && error.code === 'SHUTTING_DOWN') return undefined;
      throw error;
    }
  }

  /**
   * Makes the writes to a dropped copy durable. Its successor has them, and writes replicate in causal order, so one more
   * durable write there covers them. An empty transaction with an idempotency key is such a write, and changes no key.
   */
  async #waitAtSuccessor(partition: number, copies: Durability, options: WaitOptions): Promise<void> {
    const { timeoutMs = DEFAULT_WAIT_MS, signal } = options;
    const partitions = this.#partitions;
    const isHandedOver = (): boolean => partitions.held.get(partition)?.state !== 'dropping';
    await partitions.host.waits.waitUntil(isHandedOver, timeoutMs);
    if (!isHandedOver())
      throw new MerganserError('TIMEOUT', `after ${timeoutMs} ms partition ${partition} is still moving`);
    const write = { method: 'POST', path: `/v1/transaction?durable=${copies}`, body: '[]', signal, timeoutMs };
    const answer = await new Forwarder(partitions).send(partition, {
      ...write,
      headers: { 'idempotency-key': randomUUID() },
    });
    if (answer.statusCode !== 204) throw errorIn(await json(answer));
    answer.resume();
  }
}
