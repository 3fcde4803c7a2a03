/**
 * Sends a request for data to a copy of a partition, and finds another copy if that one has moved.
 *
 * Only the node that the client has called chooses copies, so stale maps cause no loops. A write is sent again only if
 * it was certainly not executed: no connection was open, or the other node has refused it before any copy executed it.
 *
 * A client must not go back behind its writes and reads, also after a move. So before the node turns to another copy,
 * that copy fetches the latest writes of those that the node has used (catch-up.ts). No timeout skips this: the request
 * goes to the previous copy, or fails. Only a copy that no longer runs is not awaited.
 */
import type { IncomingMessage } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { MerganserError } from '../../../base/error.js';
import type { MapNode } from '../../../sync/partitions/partition-map.js';
import { isBackingUrl } from '../../frontends/rest/backing.js';
import { NodeUnreachable, type RequestToNode } from '../node-requests.js';
import type { Partitions } from '../partitions.js';
import { COPY_HEADER, isRead } from './call.js';
import { requestCatchUp } from './catch-up.js';

/** How long a request waits for a copy that serves after its first attempts have failed, and the pause between attempts. */
const MOVE_MS = 2000;
const RETRY_MS = 20;
/** How long a copy may take to answer a write. Longer than the wait of a durable one. A read can scan for longer. */
const ANSWER_MS = 60_000;
/** How many attempts to catch up may time out. Together they outlast the link to a frozen node. */
const CATCH_UP_ATTEMPTS = 4;

export class Forwarder {
  readonly partitions: Partitions;
  /** By partition: the nodes whose copies together have all that clients have seen, with the number of their last use. */
  readonly #used = new Map<number, Map<string, number>>();
  /** The running catch-ups, by partition and node. */
  readonly #catchUps = new Map<string, Promise<MerganserError | undefined>>();
  #uses = 0;

  constructor(partitions: Partitions) {
    this.partitions = partitions;
  }

  /** Resolves with the answer of a copy. Errors: PARTITION_UNAVAILABLE; TIMEOUT if a write may have been executed. */
  async send(partition: number, message: RequestToNode): Promise<IncomingMessage> {
    return (await this.#send(partition, message)).answer;
  }

  /** Like `send`, for a request whose answer does not end. It breaks off once a nearer copy can continue it. */
  async follow(partition: number, message: RequestToNode): Promise<IncomingMessage> {
    const { answer, node } = await this.#send(partition, message);
    if (answer.destroyed) return answer;
    const leave = (): void => {
      // The next copy must have the events that have come since it caught up.
      this.noteUse(partition, node);
      answer.destroy();
    };
    return answer.once('close', this.partitions.remoteRoutes.add(partition, node, leave));
  }

  async #send(partition: number, message: RequestToNode): Promise<{ answer: IncomingMessage; node: string }> {
    const { partitions } = this;
    let deadline: number | undefined;
    let failure: MerganserError | undefined;
    do {
      const others = partitions.remote(partition).map(({ node }) => node);
      for (const node of partitions.local(partition) === undefined ? others : [partitions.self, ...others]) {
        const outcome = await this.#attempt(node, partition, message);
        if (!(outcome instanceof MerganserError)) return { answer: outcome, node };
        // A copy that lags explains more than one that refuses.
        if (failure === undefined || failure instanceof NodeUnreachable) failure = outcome;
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

  /** Whether the copy at `node` has all that the clients of this node have written and read. */
  isUpToDate(partition: number, node: string): boolean {
    const used = this.#used.get(partition);
    return used === undefined || (used.size === 1 && used.has(node));
  }

  noteUse(partition: number, node: string): void {
    let used = this.#used.get(partition);
    if (used === undefined) this.#used.set(partition, (used = new Map<string, number>()));
    used.set(node, ++this.#uses);
  }

  /** Returns an error if the request may be sent again, and throws it otherwise. */
  async #attempt(node: string, partition: number, message: RequestToNode): Promise<IncomingMessage | MerganserError> {
    const lag = this.isUpToDate(partition, node) ? undefined : await this.#catchUp(partition, node);
    if (lag !== undefined) return lag;
    try {
      const timeoutMs = isBackingUrl(message.path) || isRead(message) ? undefined : ANSWER_MS;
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
      this.noteUse(partition, node);
      return answer;
    } catch (error) {
      if (!(error instanceof NodeUnreachable)) throw error;
      if (!error.wasSent || isRead(message)) return error;
      // The next copy must know the write, or its repetition would count twice.
      this.noteUse(partition, node);
      throw new MerganserError(
        'TIMEOUT',
        `the write may be done, but ${error.message}; repeat it only with its Idempotency-Key`,
      );
    }
  }

  /** Returns an error unless the copy at `node` has caught up. Concurrent requests share the work. */
  async #catchUp(partition: number, node: string): Promise<MerganserError | undefined> {
    const label = `${partition} ${node}`;
    // A running catch-up may have begun before the client's last write.
    const failure = await this.#catchUps.get(label);
    if (failure !== undefined || this.isUpToDate(partition, node)) return failure;
    if (!this.#catchUps.has(label))
      this.#catchUps.set(
        label,
        this.#fetchWrites(partition, node).finally(() => this.#catchUps.delete(label)),
      );
    return this.#catchUps.get(label);
  }

  async #fetchWrites(partition: number, node: string): Promise<MerganserError | undefined> {
    const used = this.#used.get(partition) as Map<string, number>;
    const before = new Map(used);
    const sources = (): MapNode[] =>
      [...before.keys()].flatMap((one) => this.#sourcesFor(partition, one)).filter((one) => one.node !== node);
    const { region } = this.partitions.map.nodes.get(node) ?? this.partitions.options;
    // Two successors without a link must not wait for each other, or neither would serve.
    const isNeeded = (one: MapNode): boolean => before.has(one.node) || one.region !== region;
    try {
      for (let attempts = 1; ; attempts++) {
        const { received, hasTimedOut } = await requestCatchUp(this.partitions.requests, node, partition, sources());
        const lacking = sources().find((one) => !received.includes(one.node) && (hasTimedOut || isNeeded(one)));
        if (lacking === undefined) break;
        if (hasTimedOut && attempts < CATCH_UP_ATTEMPTS) continue;
        const cause = `${node} has not received the last writes to partition ${partition} from ${lacking.node}`;
        return new MerganserError(
          'PARTITION_UNAVAILABLE',
          `${cause}: repeat the request, and check their link with merganser status`,
        );
      }
    } catch (error) {
      if (error instanceof NodeUnreachable) return error;
      throw error;
    }
    for (const [one, use] of before) if (used.get(one) === use) used.delete(one);
    this.noteUse(partition, node);
    return undefined;
  }

  /** The running copies that have the writes of the one at `node`: itself, or those that may have succeeded it. */
  #sourcesFor(partition: number, node: string): readonly MapNode[] {
    const { map } = this.partitions;
    const staying = map.keepers(partition).filter((one) => one.node === node);
    if (staying.length > 0) return staying;
    const region = map.nodes.get(node)?.region ?? map.settings.region;
    return map.servers(partition).filter((one) => one.region === region);
  }
}
