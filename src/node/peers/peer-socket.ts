/** The options of WebSockets between nodes, for both sides. */
export const PEER_SOCKET = {
  /** message-pace.ts decides how many messages are processed in one turn of the event loop. */
  allowSynchronousEvents: false,
  /**
   * How long a peer may take to answer a close, in milliseconds. The node dials again only after the connection is
   * closed; the default of 30 seconds would delay that if the peer is gone.
   */
  closeTimeout: 2_000,
} as const;

/**
 * The HTTP header with which a node says that it dials a member of its cluster, which may have restarted empty. With
 * TLS, the node also offers this name as an application protocol (ALPN). That offer is in its first message and not
 * encrypted, so it reaches a member that has returned without TLS, or with a certificate that the node refuses.
 */
export const MEMBER_HEADER = 'merganser-member';
export const MEMBER_PROTOCOLS: readonly string[] = ['http/1.1', MEMBER_HEADER];

/** The HTTP status Too Early, with which a starting node refuses links. A stopping node and a proxy answer 503. */
export const STARTING_STATUS = 425;

/** The header with which a node tells a dialling one why it refuses its certificate, as a code of OpenSSL. */
export const CERTIFICATE_HEADER = 'merganser-certificate';
