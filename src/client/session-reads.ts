/**
 * Shows a session its own writes, and everything that it has read, also after it has moved to another node.
 *
 * The session requests a token from its node: a short text that stands for all data that the node shows. With the
 * option `read: 'session'`, it does so after each turn of the event loop with calls; otherwise only before a planned
 * move. At another node, reads and subscriptions wait until that node shows everything that the token covers. Writes do
 * not wait. Example:
 *
 *     node A   increment `calls`, then read the token: T
 *     node B   1. wait for T; meanwhile a read of `calls` waits in the client
 *              2. B receives the increment from A and answers; now the client sends the read, and B answers 1
 */
import { MerganserError } from '../base/error.js';
import { Op } from '../protocol/methods.js';
import type { Call } from './pending.js';
import type { Subscription } from './subscriptions.js';

/** The functions of the session that `SessionReads` uses. */
export interface ReadSender {
  /** Sends a read for the session's own use. The promise never settles if the connection is lost. */
  request<T>(code: number, operands: readonly unknown[]): Promise<T>;
  /** Sends reads that have waited. @param error rejects them instead; subscriptions are sent nevertheless */
  release(waiting: readonly (Call | Subscription)[], error: MerganserError | undefined): void;
}

export class SessionReads {
  /** Whether the session has the option `read: 'session'`. */
  readonly isAlwaysOn: boolean;
  readonly #sender: ReadSender;
  /**
   * Together, these cover everything that the session had written and read when it requested the last one. There are
   * several only if the session has written at a node that had not caught up.
   */
  #tokens: readonly string[] = [];
  /** The tokens that the present node must cover before it receives reads. */
  #awaited: readonly string[] = [];
  /** Whether something was written or read since the token was requested. */
  #isTokenOutdated = false;
  /** Reads and subscriptions that wait for the node; undefined if they are sent at once. */
  #waiting: (Call | Subscription)[] | undefined;

  constructor(isAlwaysOn: boolean, sender: ReadSender) {
    this.isAlwaysOn = isAlwaysOn;
    this.#sender = sender;
  }

  /** Whether reads wait until the node has caught up. */
  get areWaiting(): boolean {
    return this.#waiting !== undefined;
  }

  /** Notes that the session has written or read something. */
  noteCall(): void {
    this.#isTokenOutdated = true;
  }

  /** Ends a turn of the event loop: reads a new token if the session needs one. */
  endTurn(): void {
    if (!this.isAlwaysOn || !this.#isTokenOutdated) return;
    // After an error, the previous token stays, and the next turn tries again.
    this.readToken().catch(() => this.noteCall());
  }

  async readToken(): Promise<void> {
    this.#isTokenOutdated = false;
    const notCovered = this.areWaiting ? this.#awaited : [];
    this.#tokens = [...notCovered, await this.#sender.request<string>(Op.store.token, [])];
  }

  /** Forgets the token of a planned move, which has ended or was given up. Does nothing with `read: 'session'`. */
  endMove(): void {
    if (!this.isAlwaysOn) this.#tokens = [];
  }

  /** Keeps a new read or subscription while the node catches up. Returns whether it did. */
  keep(item: Call | Subscription): boolean {
    this.#waiting?.push(item);
    return this.areWaiting;
  }

  /**
   * Decides after a reconnect whether reads must wait, and keeps them if so. They wait if there is a token, and the
   * node's process either is another one or had not caught up before the interruption.
   */
  resume(isOtherProcess: boolean, reads: (Call | Subscription)[]): void {
    this.#awaited = this.#tokens;
    this.#waiting = this.#tokens.length > 0 && (isOtherProcess || this.areWaiting) ? reads : undefined;
    // The last request for a token may have been lost with the connection.
    this.#isTokenOutdated = true;
  }

  /** Releases the waiting reads once the node shows everything that the tokens cover. */
  async catchUp(): Promise<void> {
    let failure: MerganserError | undefined;
    try {
      for (const token of this.#awaited) await this.#sender.request(Op.store.waitFor, [token]);
    } catch (error) {
      const { code, message } = error as MerganserError;
      // Tries again without a limit, because the waiting reads have time limits of their own.
      if (code === 'TIMEOUT') return this.catchUp();
      failure = new MerganserError(code, message);
    }
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    // With `read: 'session'`, the old tokens stay until the next one arrives, because this node may fail before that.
    if (failure === undefined) this.endMove();
    else this.#tokens = [];
    this.#isTokenOutdated = true;
    this.#sender.release(waiting, failure);
  }
}
