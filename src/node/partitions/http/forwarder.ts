/**
 * Sends a request for data to a copy of a partition, and finds another copy if that one has moved.
 *
 * Only the node that the client has called chooses copies, so stale maps cause no loops. A write is sent again only if
 * it was certainly not executed: no connection was open, or the other node has refused it before any copy executed it.
 *
 * A client must read its own writes, also after a move. So before the node turns to another copy than the one that took
 * its last write, that copy fetches the latest writes of the others.
 */
import type { IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../../../base/error.js';
import { isBackingUrl } from '../../http/data/backing.js';
import { FRESH_MS } from '../../http/data/requests.js';
import { NodeUnreachable, type RequestToNode } from '../node-requests.js';
import type { Partitions } from '../partitions.js';
import { COPY_HEADER, isRead, UNREACHABLE_HEADER } from './call.js';

/** How long a request waits for a copy that serves after its first attempts have failed, and the pause between attempts. */
const MOVE_MS = 2000;
const RETRY_MS = 20;
/** How long a copy may take to answer. Longer than the wait of a durable write. */
const ANSWER_MS = 60_000;
/** The longest wait for the latest writes if other regions take part, because they must not delay clients. */
const CATCH_UP_MS = 250;
/** How many fresh reads may time out within a region. Together they outlast the link to a frozen node. */
const CATCH_UP_READS = 4;
/** Only the wait of this read matters, not its result. */
const FRESH_READ = { path: '/v1/keys/-', headers: { 'cache-control': 'no-cache' } };

/** The node whose copy has all writes that were routed here, once `pending` is over. Undefined if no copy has. */
interface UpToDate {
  node: string | undefined;
  pending?: Promise<unknown> | undefined;
}

export class Forwarder {
  readonly partitions: Partitions;
  readonly #upToDate = new Map<number, UpToDate>();

  constructor(partitions: Partitions) {
    this.partitions = partitions;
  }

  /** Resolves with the answer of a copy. Errors: PARTITION_UNAVAILABLE; TIMEOUT if a write may have been executed. */
  async send(partition: number, message: RequestToNode): Promise<IncomingMessage> {
    const { partitions } = this;
    let deadline: number | undefined;
    let failure: MerganserError | undefined;
    do {
      const others = partitions.remote(partition).map(({ node }) => node);
      for (const node of partitions.local(partition) === undefined ? others : [partitions.self, ...others]) {
        const outcome = await this.#attempt(node, partition, message);
        if (!(outcome instanceof MerganserError)) return outcome;
        failure = outcome;
      }
      // No move is under way if all holders are down.
      if (partitions.moves !== undefined && !partitions.map.holders(partition).some(({ isUp }) => isUp))
        throw partitions.unavailable(partition);
      await pause(RETRY_MS);
      message.signal?.throwIfAborted();
      deadline ??= performance.now() + MOVE_MS;
    } while (performance.now() < deadline);
    throw failure ?? partitions.unavailable(partition);
  }

  /** Whether the copy at `node` has all writes that this node has routed. */
  isUpToDate(partition: number, node: string): boolean {
    const known = this.#upToDate.get(partition);
    return known === undefined || (known.node === node && known.pending === undefined);
  }

  noteWrite(partition: number, node: string): void {
    const known = this.#upToDate.get(partition);
    if (known?.node !== node) this.#upToDate.set(partition, { node: known === undefined ? node : undefined });
  }

  /** Returns an error if the request may be sent again, and throws it otherwise. */
  async #attempt(node: string, partition: number, message: RequestToNode): Promise<IncomingMessage | MerganserError> {
    if (!this.isUpToDate(partition, node)) await this.#catchUp(partition, node);
    try {
      const timeoutMs = isBackingUrl(message.path) ? undefined : ANSWER_MS;
      const answer = await this.partitions.requests.send(node, { timeoutMs, ...message, partition });
      if (answer.headers[COPY_HEADER] === undefined) {
        // Any other answer than a problem document comes from a proxy, which may have passed the request on.
        const isFromNode = answer.resume().headers['content-type'] === 'application/problem+json';
        throw new NodeUnreachable(
          node,
          `it refuses partition ${partition} with status ${answer.statusCode}`,
          !isFromNode,
        );
      }
      if (!isRead(message)) this.noteWrite(partition, node);
      return answer;
    } catch (error) {
      if (!(error instanceof NodeUnreachable)) throw error;
      if (!error.wasSent || isRead(message)) return error;
      throw new MerganserError(
        'TIMEOUT',
        `the write may be done, but ${error.message}; repeat it only with its Idempotency-Key`,
      );
    }
  }

  async #catchUp(partition: number, node: string): Promise<void> {
    if (this.#upToDate.get(partition)?.node !== node) {
      const known: UpToDate = { node };
      known.pending = this.#readFresh(partition, node)
        .catch((error: unknown) => error instanceof NodeUnreachable && error.wasSent)
        .then((wasReached) => Object.assign(known, { node: wasReached ? node : undefined, pending: undefined }));
      this.#upToDate.set(partition, known);
    }
    await this.#upToDate.get(partition)?.pending;
  }

  /** Lets the copy at `node` fetch the writes of the others. Returns false if that node has no copy. */
  async #readFresh(partition: number, node: string): Promise<boolean> {
    const { map, options, requests } = this.partitions;
    const isNear = map.servers(partition).every(({ region }) => region === options.region);
    const read = { ...FRESH_READ, partition, timeoutMs: isNear ? ANSWER_MS : CATCH_UP_MS };
    for (let reads = 1; ; reads++) {
      const began = performance.now();
      const { headers } = (await requests.send(node, read)).resume();
      // A quick answer with this header only means that a copy is down.
      const hasTimedOut = headers[UNREACHABLE_HEADER] !== undefined && performance.now() - began > FRESH_MS / 2;
      if (!hasTimedOut || reads === CATCH_UP_READS) return headers[COPY_HEADER] !== undefined;
    }
  }
}
