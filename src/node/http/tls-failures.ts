/** Explains to the operator why the TLS connection of a client has failed. */
import type { Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { tcpOf } from '../runtime/private-apis/node/sockets.js';

export function reportTlsFailures(server: TlsServer, refused: (error: MerganserError) => void): void {
  const report = (error: Error, socket: Socket): void => {
    const failure = tlsFailure(error, socket.remoteAddress ?? tcpOf(socket).remoteAddress);
    if (failure !== undefined) refused(failure);
  };
  server.on('tlsClientError', (error, socket: Socket) => {
    if (!hasLeftAfterCertificate(error, socket)) return report(error, socket);
    const cause = `a client at ${tcpOf(socket).remoteAddress} disconnected when it had received the certificate of this node`;
    refused(new MerganserError('BAD_CERTIFICATE', `${cause}; if that repeats, check its authority (ca) and its clock`));
  });
  // Keep listening after the handshake, because a client's rejection of the certificate can arrive that late.
  server.on('secureConnection', (socket) => socket.on('error', (error) => report(error, socket)));
}

/**
 * Whether the client has disconnected in mid-handshake, after this node had sent its certificate. Node.js clients
 * reject a certificate in this way, without a TLS alert. Health checks do not match, because they either complete the
 * handshake or never begin it.
 */
function hasLeftAfterCertificate({ code, syscall }: NodeJS.ErrnoException, socket: Socket): boolean {
  const isClosedByClient = code === 'ECONNRESET' && (socket.readableEnded || syscall === 'read');
  return isClosedByClient && tcpOf(socket).bytesWritten > 0;
}

/** The reason why a client and the node do not agree on TLS; undefined for an error that is not one of TLS. */
function tlsFailure(
  error: Error & { code?: string; reason?: string },
  from = 'an unknown address',
): MerganserError | undefined {
  const { code = '', reason = error.message } = error;
  if (!code.startsWith('ERR_SSL_')) return undefined;
  return /CERT|UNKNOWN_CA/.test(code)
    ? new MerganserError(
        'BAD_CERTIFICATE',
        `a client at ${from} does not accept the certificate of this node: ${reason}`,
      )
    : new MerganserError('TLS_REQUIRED', `a client at ${from} has no version or cipher of TLS that is safe: ${reason}`);
}
