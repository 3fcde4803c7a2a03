/**
 * Implements `read: 'session'`: read-your-writes and monotonic reads, even after a failover to another node.
 *
 * The node ends its messages to such a session with a token: a short text that stands for all data that the node shows
 * (protocol/answer.ts). At another node, reads and subscriptions wait until that node shows everything that the token
 * covers. Writes do not wait. Other sessions receive no tokens, so nothing waits. Example:
 *
 *     node A   increment `calls`; the answer comes with the token T
 *     node B   1. wait for T; meanwhile a read of `calls` waits in the client
 *              2. B receives the increment from A and answers; now the client sends the read, and B answers 1
 */
import type { MerganserError } from '../base/error.js';
import { Op } from '../protocol/methods.js';
import type { Item } from './outbox.js';

/** The functions of the session that `SessionReads` uses. */
export interface ReadSender {
  /** Sends a read for the session's own use. The promise never settles if the connection is lost. */
  request<T>(code: number, operands: readonly unknown[]): Promise<T>;
  /**
   * Sends the reads and subscriptions that were held back.
   * @param error if set, the reads are rejected with it, and only the subscriptions are sent
   */
  release(waiting: readonly Item[], error: MerganserError | undefined): void;
}

export class SessionReads {
  readonly #sender: ReadSender;
  /** The latest session token from a node. The session sets it whenever a token arrives. */
  lastToken: string | undefined;
  /**
   * The tokens that the present node must cover before it receives reads. Each failover adds one, so there are several
   * only if the session failed over again before a node had caught up.
   */
  #awaited: string[] = [];
  /** The reads and subscriptions that are held back until the node covers the tokens in `#awaited`. */
  #waiting: Item[] = [];

  constructor(sender: ReadSender) {
    this.#sender = sender;
  }

  /** Whether reads wait until the node has caught up. */
  get areWaiting(): boolean {
    return this.#awaited.length > 0;
  }

  /** Holds back a new read or subscription while the node catches up. Returns false if it can be sent now. */
  keep(item: Item): boolean {
    if (this.areWaiting) this.#waiting.push(item);
    return this.areWaiting;
  }

  /**
   * Called after a reconnect. Holds back `reads` if the node may lack data that the session has seen: either the node
   * process is a different one, or it was still catching up when the connection broke.
   * @param isOtherProcess whether the session is now at another node, or its node has restarted
   */
  resume(isOtherProcess: boolean, reads: Item[]): void {
    if (isOtherProcess && this.lastToken !== undefined) this.#awaited.push(this.lastToken);
    if (!this.areWaiting) return;
    this.#waiting = reads;
    void this.#catchUp();
  }

  /** Releases the waiting reads once the node shows everything that the tokens cover. */
  async #catchUp(): Promise<void> {
    let failure: MerganserError | undefined;
    try {
      for (const token of this.#awaited) await this.#sender.request(Op.store.waitFor, [token]);
    } catch (error) {
      failure = error as MerganserError;
      // Retry after a transient error. The retries need no limit, because the waiting reads have their own timeouts.
      if (['TIMEOUT', 'SHUTTING_DOWN', 'OVER_BUDGET'].includes(failure.code)) return this.#catchUp();
    }
    // Drop the awaited tokens. After a success, the node's answer has brought a `lastToken` that covers them all.
    this.#awaited = [];
    this.#sender.release(this.#waiting.splice(0), failure);
  }
}
