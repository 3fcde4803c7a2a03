/**
 * Explains why a connection to a node could not be opened in Node.js, and recognises causes that further attempts do
 * not remove: another server, a certificate that is not accepted, and a node that requires TLS. Callers report these at
 * once.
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
/** Statuses with which a proxy answers while its node starts or is busy, besides 500 and above. */
const TEMPORARY: ReadonlySet<number> = new Set([408, 425, 429]);

/** @param caOption where the caller takes the authorities that it trusts */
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

/** The status that an error of `ws` quotes. Without one it is 500, because the cause may then be temporary as well. */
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
