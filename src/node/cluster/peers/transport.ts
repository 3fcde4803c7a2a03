/**
 * The interface between the driver and a transport for messages between nodes. A link is one connection to one peer,
 * identified by a number that this node assigns. All transports must pass the contract tests in
 * test/testing/transport-contract.ts.
 */

/** Events of a transport. Only `writable(link, false)` may be called from within `send` or `close`. */
export interface TransportEvents {
  /**
   * Called first, once per link.
   * @param dialled whether this side opened the connection
   * @param isConfigured whether an operator configured the dialled address
   * @param certifiedNodes the names of the nodes that the peer's certificate is for; undefined: it is for every node
   * @param address the dialled address
   */
  opened(
    link: number,
    dialled: boolean,
    isConfigured?: boolean,
    certifiedNodes?: ReadonlySet<string>,
    address?: string,
  ): void;
  /** A complete message. The receiver owns the bytes. */
  received(link: number, bytes: Uint8Array): void;
  /**
   * Backpressure. After `false`, the driver should build no more frames (batches of changes) for this link until `true`
   * follows. `send` still accepts messages meanwhile.
   */
  writable(link: number, isWritable: boolean): void;
  /** The peer has begun or ended a long command, during which it sends nothing. */
  busy?(link: number, isBusy: boolean): void;
  /** Called last, once per link, regardless of which side closed it. */
  closed(link: number): void;
}

/** Calls for closed or unknown links have no effect. */
export interface Transport {
  /** Sends one message. The transport takes ownership of the bytes, so the caller must not change them afterwards. */
  send(link: number, bytes: Uint8Array): void;
  /** Closes a link after all messages have been sent. `code` and `message` are the reason, for operators. */
  close(link: number, code: string, message: string): void;
}
