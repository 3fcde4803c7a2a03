/** A front end translates one protocol, and gets everything else from the service, which stops all of them alike. */
import type { MerganserError } from '../../base/error.js';

/** A front end that keeps connections. Those that only answer HTTP requests need just the service's `refusal`. */
export interface Frontend {
  /** Sends what has changed in the last step of the driver. */
  push?(): void;
  /** Called periodically: sends keep-alives, and disconnects the clients that were silent since the last call. */
  probe?(): void;
  /** Holds back further requests until `resume` or `disconnect`. */
  stopExecuting?(): void;
  resume?(): void;
  /** Before a partition moves: stores the shares of clients that cannot restore them by themselves. */
  keepShares?(): void;
  /** Ends all connections in a way that makes clients reconnect. */
  disconnect(reason: MerganserError): void;
  /** Resolves once all connections have ended. Terminates those that remain after the timeout. */
  close(timeoutMs: number): Promise<void> | void;
}
