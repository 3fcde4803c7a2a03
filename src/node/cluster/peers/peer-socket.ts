/** The options of WebSockets between nodes, for both sides. */
export const PEER_SOCKET = {
  /**
   * How long a peer may take to answer a close, in milliseconds. The node dials again only after the connection is
   * closed; the default of 30 seconds would delay that if the peer is gone.
   */
  closeTimeout: 2_000,
  /** The signals of a busy peer are pings. They pile up while this node stalls, and ws answers them all at once. */
  maxPendingAutoPongs: 1000,
} as const;

/**
 * The HTTP header with which a dialling node states that it knows the dialled node as a member of its cluster. A member
 * that has restarted empty learns from the header that its cluster still exists.
 */
export const MEMBER_HEADER = 'merganser-member';
/**
 * With TLS, the dialling node also offers the name of the header as an application protocol (ALPN). The offer is in the
 * first, unencrypted message of the handshake. It therefore arrives even if the handshake fails, because the member has
 * restarted without TLS or with an unacceptable certificate.
 */
export const MEMBER_PROTOCOLS: readonly string[] = ['http/1.1', MEMBER_HEADER];

/** The HTTP status Too Early, with which a starting node refuses links. A stopping node and a proxy answer 503. */
export const STARTING_STATUS = 425;

/** The response header that explains why the certificate of the dialling node was refused: an OpenSSL error code. */
export const CERTIFICATE_HEADER = 'merganser-certificate';
