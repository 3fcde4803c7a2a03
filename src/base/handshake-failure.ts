/**
 * Explains why a connection to a node could not be opened in Node.js, and separates transient failures (CONNECT_FAILED)
 * from permanent ones: the server is not a node, a certificate is rejected, or the node requires TLS. Callers report a
 * permanent failure at once, because retrying would not help.
 */

/** An error of Node.js or of the `ws` package. */
export interface HandshakeError {
  readonly message?: string | undefined;
  /** Absent if `ws` refused the response. */
  readonly code?: string | undefined;
  /** One error for each address of the host, if it has several. The error itself then has no message. */
  readonly errors?: readonly HandshakeError[];
}

export interface HandshakeFailure {
  readonly code: 'CONNECT_FAILED' | 'NOT_A_NODE' | 'BAD_CERTIFICATE' | 'TLS_REQUIRED';
  readonly reason: string;
}

/** The HTTP status with which a node refuses connections without TLS. */
export const TLS_REQUIRED_STATUS = 426;
/** The status with which a node refuses a peer that has no certificate from its authority. nginx uses the same one. */
export const CERTIFICATE_STATUS = 495;
/** The reason if the server answers a TLS handshake in plain text. */
export const NO_TLS = 'the server does not accept TLS; begin its address with ws:// or http://';
/** HTTP statuses below 500 that are transient: a proxy sends them while the node behind it is starting or busy. */
const TEMPORARY: ReadonlySet<number> = new Set([408, 425, 429]);

/**
 * Classifies the error of a failed connection attempt, and adds a remedy to its message.
 * @param caOption the name of the caller's option for trusted certificate authorities, to be quoted in the remedy
 */
export function handshakeFailure(error: HandshakeError, caOption: string = '--ca or the option ca'): HandshakeFailure {
  const { errors = [error], code = '' } = error;
  const message = errors.map((one) => one.message).join(', ');
  const status = httpStatusIn(message);
  const certificate =
    status === CERTIFICATE_STATUS
      ? 'the other node requires a certificate from its authority; see --tls-ca'
      : certificateProblem(message, code, caOption);
  if (certificate !== undefined) return { code: 'BAD_CERTIFICATE', reason: certificate };
  if (status === TLS_REQUIRED_STATUS)
    return { code: 'TLS_REQUIRED', reason: 'the node accepts only encrypted connections; use wss:// or https://' };
  const reason = whyNotANode(message, code, status);
  if (reason !== undefined) return { code: 'NOT_A_NODE', reason };
  const hint = code === 'ECONNRESET' ? ' (the server closed the connection; if it expects TLS, use wss://)' : '';
  return { code: 'CONNECT_FAILED', reason: message + hint };
}

/** Extracts the HTTP status from an error message of `ws`. Defaults to 500, which `whyNotANode` treats as transient. */
function httpStatusIn(message: string): number {
  return Number(/^Unexpected server response: (?<status>\d+)$/.exec(message)?.groups?.status ?? 500);
}

/** What is wrong with the certificate of the node; undefined if that is not the cause. */
function certificateProblem(message: string, code: string, caOption: string): string | undefined {
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `${message}; renew the certificate of the node, or correct the clock that is wrong`;
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const remedy = 'use one of them, or add the name to the certificate';
    return `the certificate of the node is for other names: ${message}; ${remedy}`;
  }
  if (code === 'INVALID_PURPOSE')
    return `${message}; the certificate of the node and its issuers must allow the usage serverAuth`;
  if (!/CERT|SELF_SIGNED|LEAF_SIGNATURE|INVALID_CA/.test(code)) return undefined;
  const cause = `the certificate of the node comes from an unknown authority or another cluster (${message})`;
  return `${cause}; pass its authority in ${caOption}. A new secret of the cluster also changes its authority`;
}

/** Why the server cannot be a node; undefined if it can be one. */
function whyNotANode(message: string, code: string, status: number): string | undefined {
  // The codes of the HTTP parser of Node.js begin with HPE_.
  if (code.startsWith('HPE_')) return 'the server does not speak HTTP; check the port';
  if (code === 'EPROTO' || code === 'ERR_SSL_WRONG_VERSION_NUMBER') return NO_TLS;
  if (/^Invalid (?:Upgrade|Sec-WebSocket)/.test(message)) return 'the server does not accept WebSockets';
  if (status >= 500 || TEMPORARY.has(status)) return undefined;
  return `the server answers with HTTP status ${status} instead of a WebSocket; check the port and the path`;
}
