/**
 * One attempt to connect to another node: the handshake of the WebSocket, and the proof that both nodes have the secret
 * of their cluster (peer-proof.ts).
 *
 * A successful attempt passes through these events of the socket:
 *
 *   connect   the TCP connection is open (`#noteReached`)
 *   upgrade   the other node has answered; `#checkCredentials` verifies its certificate and proof
 *   open      this node sends its own proof, and calls `events.opened`
 *
 * Every attempt ends with `close`, which calls `events.ended`. The *target* stands for the dialled address, and
 * outlives the attempt. The attempt records its findings there, such as whether later attempts must use TLS.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { PacedSocket } from '../../runtime/websocket/paced-socket.js';
import type { ErrorCode, MerganserError } from '../../../base/error.js';
import { CERTIFICATE_STATUS, handshakeFailure, NO_TLS } from '../../../base/handshake-failure.js';
import { MAX_PEER_MESSAGE_BYTES } from '../../../base/limits.js';
import type { AccessControl } from '../../access/access-control.js';
import { explainVerification } from '../../access/certificates.js';
import type { DialTarget } from './dial-target.js';
import { type Challenge, challenge } from './peer-proof.js';
import { CERTIFICATE_HEADER, MEMBER_HEADER, MEMBER_PROTOCOLS, PEER_SOCKET, STARTING_STATUS } from './peer-socket.js';
import { DIAL_OPTIONS } from '../../../base/name-lookup.js';

/** How long the handshake may take. */
const HANDSHAKE_MS = 5_000;
/** The error message of `ws` after a refusal because of credentials. */
const UNAUTHORISED = 'Unexpected server response: 401';
/** The error message of `ws` if the other node is still starting. */
const STARTING = `Unexpected server response: ${STARTING_STATUS}`;
/** The error message of `ws` after a timeout of the handshake. */
const TIMED_OUT = 'Opening handshake has timed out';
/** Reported instead of NO_TLS if this node has switched to TLS by itself, so that changing the URL would not help. */
const NO_TLS_ANY_MORE =
  'the node required TLS before, and no longer accepts it; start it with the secret of the cluster and without --no-tls, or restart this node if the change is intended';

/** The credentials for other nodes. */
export type DialCredentials = Pick<AccessControl, 'secret' | 'peerTls' | 'admitCertificate' | 'isPlainPeer'>;

export interface AttemptEvents {
  /** @param certifiedNodes the names of the nodes that the certificate of the other side is for */
  opened(socket: WebSocket, certifiedNodes?: ReadonlySet<string>): void;
  /** Called last, also after a connection that was open. `reason` is empty if it was closed properly. */
  ended(reason: string): void;
}

export class DialAttempt {
  readonly #target: DialTarget;
  /** This node's side of the exchange in which both nodes prove the secret; undefined without a secret. */
  readonly #challenge: Challenge | undefined;
  readonly #socket: WebSocket;
  /** The proof of this node, which is its first message. */
  #ownProof: string | undefined;
  #certifiedNodes: ReadonlySet<string> | undefined;
  /** Whether the other side has accepted the TCP connection. */
  #wasReached = false;
  #wasOpen = false;
  /** Why one of the two nodes has refused the connection. */
  #refusalCode: ErrorCode | undefined;
  /** Why the attempt has failed; empty if it has not. */
  #failureReason = '';

  /** Throws an error of `ws` if the URL is invalid. */
  constructor(target: DialTarget, credentials: DialCredentials | undefined, events: AttemptEvents) {
    this.#target = target;
    this.#challenge = credentials?.secret && challenge(credentials.secret);
    const socket = this.#openSocket(credentials?.peerTls);
    this.#socket = socket;
    socket.on('error', (error) => this.#noteError(error, credentials));
    socket.once('upgrade', (response: IncomingMessage) => this.#checkCredentials(response, credentials));
    socket.once('open', () => {
      this.#wasOpen = true;
      target.isSilent = false;
      if (this.#ownProof !== undefined) socket.send(this.#ownProof);
      events.opened(socket, this.#certifiedNodes);
    });
    socket.once('close', () => {
      // Overwrite the target's error code, because the code of an earlier connection does not explain this failure.
      if (!this.#wasOpen) target.noteFailedAttempt(this.#refusalCode);
      // A silent node accepts the TCP connection and does not answer the handshake.
      target.isSilent = this.#wasReached && this.#failureReason === TIMED_OUT;
      events.ended(this.#failureReason);
    });
  }

  cancel(): void {
    this.#socket.terminate();
  }

  #openSocket(tls: DialCredentials['peerTls'] | undefined): WebSocket {
    const { actualUrl, ownAddresses, isMember } = this.#target;
    // If the address has belonged to a member, announce that in a header and through ALPN. The ALPN list is sent in
    // plain text, so it reaches the other node even if the TLS handshake fails.
    const tlsOptions = isMember ? { ...tls, ALPNProtocols: MEMBER_PROTOCOLS } : tls;
    return new PacedSocket(actualUrl, {
      ...PEER_SOCKET,
      ...DIAL_OPTIONS,
      ...(actualUrl.startsWith('wss:') ? tlsOptions : {}),
      headers: { ...this.#challenge?.headers, ...(isMember && { [MEMBER_HEADER]: 'yes' }) },
      perMessageDeflate: false,
      // Above the protocol's limit, so that a slightly oversized message can be refused with an error code.
      maxPayload: 2 * MAX_PEER_MESSAGE_BYTES,
      handshakeTimeout: HANDSHAKE_MS,
      // A DNS lookup that skips the IP addresses at which this node has reached itself.
      lookup: ownAddresses.lookup,
      // Turns masking off. It protects proxies from web pages, and only costs time between servers.
      generateMask: (mask) => mask.fill(0),
      finishRequest: (request) => {
        request.once('socket', (socket) => socket.once('connect', () => this.#noteReached(socket)));
        // Read the headers of a refusal before `ws` handles it, because the error of `ws` contains only the status.
        request.prependOnceListener('response', (response) => this.#noteCertificateFault(response));
        request.end();
      },
    });
  }

  /** Records that the TCP connection is open. The other node counts as silent until it answers the handshake. */
  #noteReached({ remoteAddress }: Socket): void {
    this.#wasReached = true;
    this.#target.ipAddress = remoteAddress;
    this.#target.isSilent = true;
  }

  /** If the other node has refused this node's certificate, records the reason from the header of its response. */
  #noteCertificateFault({ statusCode, headers }: IncomingMessage): void {
    const fault = String(headers[CERTIFICATE_HEADER]);
    // Accept only a plain error code: the other side is unauthenticated, and the text appears in this node's status.
    if (statusCode !== CERTIFICATE_STATUS || !/^[A-Z_]{1,64}$/.test(fault)) return;
    this.#noteRefusal(
      'BAD_CERTIFICATE',
      `the other node refuses the certificate of this one: ${explainVerification(fault)}`,
    );
  }

  #noteError(error: Error, credentials: DialCredentials | undefined): void {
    // After a refusal, the error only reports that this node has terminated the socket.
    if (this.#refusalCode === undefined) this.#noteFailureAndChooseTls(error, credentials);
    if (error.message === STARTING) this.#noteRefusal('NOT_READY', 'the other node is starting');
    if (error.message === UNAUTHORISED)
      this.#noteRefusal('WRONG_SECRET', 'the other node does not accept the secret of this one');
  }

  #noteFailureAndChooseTls(error: Error, credentials: DialCredentials | undefined): void {
    // The second argument is the option that the error message recommends for an untrusted certificate.
    const { code, reason } = handshakeFailure(error, '--tls-ca, once every node has a --tls-cert');
    this.#failureReason = this.#wasOpen ? error.message : reason;
    if (reason === NO_TLS && this.#target.isEncrypted) {
      // The other node required TLS earlier, and now rejects it. This may be a downgrade attack, so fall back to
      // plain text only if this node has already accepted an authenticated plain-text link from that IP address.
      if (credentials?.isPlainPeer(this.#target.ipAddress ?? '') === true) this.#target.isEncrypted = false;
      this.#failureReason = NO_TLS_ANY_MORE;
    }
    if (code === 'BAD_CERTIFICATE') this.#noteRefusal(code, reason);
    // Encrypts further attempts, so that an attacker cannot force plain text later.
    if (code === 'TLS_REQUIRED') this.#target.isEncrypted = true;
  }

  /**
   * Checks the certificate and the proof of the other node, and prepares this node's proof. A failure ends the attempt.
   */
  #checkCredentials(response: IncomingMessage, credentials: DialCredentials | undefined): void {
    try {
      this.#certifiedNodes = credentials?.admitCertificate(response.socket);
      this.#ownProof = this.#challenge?.respond(response, this.#socket);
    } catch (error) {
      const { code, message } = error as MerganserError;
      this.#noteRefusal(code, message);
      this.#socket.terminate();
    }
  }

  #noteRefusal(code: ErrorCode, message: string): void {
    this.#refusalCode = code;
    this.#failureReason = `${code}: ${message}`;
  }
}
