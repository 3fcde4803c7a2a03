/**
 * The WebSocket endpoints of a node: `/client` for the SDK, `/doc/KEY` for Yjs editors, and `/peer` for other nodes.
 *
 * Clients and editors connect from web pages, so their host name and origin are checked (hosts.ts, origins.ts). They
 * show their credentials later, in the first message or as a subprotocol. Another node is accepted once it has proved
 * that it has the secret of the cluster; no web page can connect as one.
 *
 * The admission of a peer (`#upgradePeer`):
 *
 *   1. With mutual TLS, this node checks the peer's certificate.
 *   2. The upgrade request has a nonce and the fingerprints of the peer's secrets. `answerPeer` computes this node's
 *      proof, an HMAC, or throws if the two nodes share no secret.
 *   3. The WebSocket opens. This node's proof travels in a header of the upgrade response.
 *   4. The peer sends its own proof as the first message. If it is valid, replication receives the socket.
 *
 * A cluster without a secret skips both proofs.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { type WebSocket, WebSocketServer } from 'ws';
import { MerganserError } from '../../base/error.js';
import { CERTIFICATE_STATUS, TLS_REQUIRED_STATUS } from '../../base/handshake-failure.js';
import { MAX_CLIENT_MESSAGE_BYTES, MAX_EDITOR_MESSAGE_BYTES, MAX_PEER_MESSAGE_BYTES } from '../../base/limits.js';
import type { AccessControl } from '../access/access-control.js';
import { explainVerification, verificationCode } from '../access/certificates.js';
import { noteCredentials } from '../access/strangers.js';
import { isToken } from '../access/token-text.js';
import { type Answer, answer as answerPeer, PROOF_HEADER } from '../cluster/peers/peer-proof.js';
import { CERTIFICATE_HEADER, MEMBER_HEADER, PEER_SOCKET } from '../cluster/peers/peer-socket.js';
import { lacksDocName, onlyYWebsocket } from '../http/doc-address.js';
import type { Hosts } from '../http/hosts.js';
import type { Origins } from '../http/origins.js';
import type { RefusalLog } from '../http/refusal-log.js';
import { refuse } from '../http/refuse-connection.js';
import { PacedSocket } from '../runtime/websocket/paced-socket.js';
import { withShortFrames } from '../runtime/websocket/short-frames.js';
import { limitUnfinishedMessages, LongMessagePace } from '../runtime/websocket/unfinished-message.js';

export interface WebSocketHandlers {
  readonly access: AccessControl;
  /**
   * Connects a client of the SDK.
   * @param refusal if defined, the connection must be closed with this error
   * @param tcp the TCP connection of the WebSocket
   */
  client(socket: WebSocket, refusal: MerganserError | undefined, tcp: Socket): void;
  /**
   * Connects an editor of the doc under `key`; the other parameters are those of `client`.
   * @param token the access token, if the editor has sent one
   */
  doc(socket: WebSocket, refusal: MerganserError | undefined, tcp: Socket, key: string, token?: string): void;
  /**
   * Called when the node at `from` claims that this node is a member of its cluster. The claim is not authenticated.
   */
  memberDialled(from: string): void;
  /** Counts the memory of a connection of another node, which may not have proved the secret yet. */
  peerConnected(socket: WebSocket, tcp: Socket): void;
  /**
   * Connects another node, which has proved the secret if the cluster has one.
   * @param from address of the peer
   * @param certifiedNodes the names of the nodes that the certificate of the peer is for
   */
  peer(socket: WebSocket, from: string, certifiedNodes: ReadonlySet<string> | undefined): void;
}

export interface WebSocketRules {
  /** The allowed values of the `Host` header. */
  readonly hosts: Hosts;
  /** The web pages that may connect. */
  readonly origins: Origins;
  readonly refusals: RefusalLog;
}

const SERVER_OPTIONS = { noServer: true, clientTracking: false, perMessageDeflate: false };

export class WebSocketEndpoints {
  // The limits of clients and peers are twice those of the protocol. A message between the two limits is answered with
  // an error code; a larger one ends the connection.
  readonly #clientServer = new WebSocketServer({ ...SERVER_OPTIONS, maxPayload: MAX_CLIENT_MESSAGE_BYTES + (4 << 20) });
  readonly #peerServer = new WebSocketServer({
    ...SERVER_OPTIONS,
    ...PEER_SOCKET,
    WebSocket: PacedSocket,
    maxPayload: 2 * MAX_PEER_MESSAGE_BYTES,
  });
  /**
   * Limits how many bytes of long messages are read per turn of the event loop, so that other clients do not starve.
   */
  readonly #longMessagePace = new LongMessagePace();
  readonly #editorServer = new WebSocketServer({
    ...SERVER_OPTIONS,
    maxPayload: MAX_EDITOR_MESSAGE_BYTES,
    WebSocket: PacedSocket,
    // An editor offers its access token as a subprotocol (`editorToken`), which must not be chosen and sent back.
    handleProtocols: (offered) => [...offered].find((name) => !isToken(name)) ?? false,
  });
  readonly #rules: WebSocketRules;
  /**
   * This node's proof of the secret for each upgrade request. `#upgradePeer` sets it, and the `headers` listener sends
   * it.
   */
  readonly #proofs = new WeakMap<IncomingMessage, Answer>();

  constructor(rules: WebSocketRules) {
    this.#rules = rules;
    this.#peerServer.on('headers', (headers, request) => {
      const proof = this.#proofs.get(request);
      if (proof !== undefined) headers.push(`${PROOF_HEADER}: ${proof.header}`);
    });
  }

  /** Answers a request for a WebSocket. */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer, handlers: WebSocketHandlers): void {
    const target = request.url ?? '/';
    if (!URL.canParse(target, 'http://node')) {
      refuse(socket, 400, 'MALFORMED_MESSAGE', 'the URL of the request is invalid');
      return;
    }
    const path = new URL(target, 'http://node').pathname;
    // Peers skip the check of the host name, because nodes may dial any name. A web page cannot take this path, because
    // browsers always send an origin.
    const mayBePeer =
      request.headers.origin === undefined && this.#rules.hosts.proxyRefusal(request.headers) === undefined;
    if (path === '/peer' && mayBePeer) this.#upgradePeer(request, socket, head, handlers);
    else this.#upgradeClient(path, request, socket, head, handlers);
  }

  /** Answers a request that may come from a web page: connects a client or an editor, and refuses all other paths. */
  #upgradeClient(
    path: string,
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    handlers: WebSocketHandlers,
  ): void {
    const { origin, host } = request.headers;
    const { hosts, origins, refusals } = this.#rules;
    const refusal = hosts.proxyRefusal(request.headers) ?? hosts.refusal(host) ?? origins.refusal(origin, host);
    if (refusal !== undefined) refusals.note(refusal);
    const key = lacksDocName(path) ? '' : documentKey(path);
    // Browsers hide the reason for a refused upgrade from the page. The sockets of clients and editors are therefore
    // opened, and closed with the reason.
    if (path === '/client')
      this.#clientServer.handleUpgrade(request, request.socket, head, (client) => {
        limitUnfinishedMessages(client, request.socket, this.#longMessagePace);
        handlers.client(client, refusal, request.socket);
      });
    else if (key !== undefined) {
      const token = editorToken(request);
      const upgrade = (): void =>
        this.#openEditorSocket(request, head, (editor) =>
          handlers.doc(editor, refusal ?? (key === '' ? onlyYWebsocket() : undefined), request.socket, key, token),
        );
      const preparing = refusal === undefined ? handlers.access.prepare(token) : undefined;
      if (preparing === undefined) upgrade();
      else preparing.then(upgrade).catch(() => socket.destroy());
    } else if (path === '/peer') {
      const { code, message } = refusal ?? { code: 'ORIGIN_REFUSED', message: 'web pages cannot connect as peers' };
      refuse(socket, 403, code, message);
    } else {
      const message = `no WebSocket endpoint at ${path}; clients connect to /client, Yjs providers to /doc/KEY`;
      refuse(socket, 404, 'NOT_FOUND', message);
    }
  }

  #openEditorSocket(request: IncomingMessage, head: Buffer, opened: (editor: WebSocket) => void): void {
    const stream = withShortFrames(request.socket, head, MAX_EDITOR_MESSAGE_BYTES);
    this.#editorServer.handleUpgrade(request, stream, Buffer.alloc(0), (editor) => {
      // Deliver a long message as a list of fragments, because joining them at once would block the node.
      editor.binaryType = 'fragments';
      limitUnfinishedMessages(editor, stream, this.#longMessagePace);
      opened(editor);
    });
  }

  /** Admits or refuses another node, in the steps that the header lists. */
  #upgradePeer(request: IncomingMessage, socket: Duplex, head: Buffer, handlers: WebSocketHandlers): void {
    const { secret, failures, timers, credentials } = handlers.access;
    const from = request.socket.remoteAddress ?? '?';
    if (request.headers[MEMBER_HEADER] !== undefined) handlers.memberDialled(from);
    const isPlain = !(request.socket instanceof TLSSocket);
    // Mutual TLS needs the peer's certificate. This refusal makes the peer retry with TLS.
    if (isPlain && credentials.certificates?.isMutual === true)
      return refuse(socket, TLS_REQUIRED_STATUS, 'TLS_REQUIRED', 'nodes with --tls-ca link with wss://');
    let certifiedNodes: ReadonlySet<string> | undefined;
    try {
      certifiedNodes = handlers.access.admitCertificate(request.socket);
    } catch (error) {
      failures.noteFailure(from, 'BAD_CERTIFICATE');
      return this.#refuseCertificate(request.socket, from, error as MerganserError);
    }
    /** Opens the WebSocket and counts its memory. This does not admit the peer yet. */
    const openPeerSocket = (opened: (peer: WebSocket) => void): void =>
      this.#peerServer.handleUpgrade(request, request.socket, head, (peer) => {
        limitUnfinishedMessages(peer, request.socket);
        handlers.peerConnected(peer, request.socket);
        opened(peer);
      });
    const admit = (peer: WebSocket): void => {
      // Exempt the connection from the limits for unauthenticated connections.
      noteCredentials(request.socket);
      // Remember that this peer links without TLS, which allows dialling it without TLS too.
      if (isPlain && secret !== undefined) handlers.access.notePlainPeer(from);
      handlers.peer(peer, from, certifiedNodes);
    };
    if (secret === undefined) {
      openPeerSocket(admit);
      return;
    }
    try {
      // Step 2.
      const proof = answerPeer(secret, request);
      if (handlers.access.requiresPeerTls && isPlain)
        return refuse(socket, TLS_REQUIRED_STATUS, 'TLS_REQUIRED', 'nodes with a secret link with wss://');
      this.#proofs.set(request, proof);
      const refused = ({ code }: MerganserError): void => {
        failures.noteFailure(from, code);
      };
      // Steps 3 and 4: `proof.await` verifies the peer's first message, and calls one of the two callbacks.
      openPeerSocket((peer) => proof.await(peer, () => admit(peer), refused));
    } catch (error) {
      const { code, message } = error as MerganserError;
      // The refusal is delayed, because the sender may be guessing the secret.
      const delayMs = failures.noteFailure(from, code);
      timers.after(delayMs, () => refuse(socket, 401, code, message));
    }
  }

  /** Refuses a peer's certificate. If TLS verification has found the fault, logs it and reports it to the peer. */
  #refuseCertificate(socket: Socket, from: string, { code, message }: MerganserError): void {
    const fault = verificationCode(socket);
    if (fault === undefined) return refuse(socket, CERTIFICATE_STATUS, code, message);
    const reason = `refused the certificate of a node at ${from}: ${explainVerification(fault)}`;
    this.#rules.refusals.note(new MerganserError(code, reason));
    refuse(socket, CERTIFICATE_STATUS, code, reason, [`${CERTIFICATE_HEADER}: ${fault}`]);
  }
}

/**
 * The access token of an editor. Yjs providers cannot send headers, and URLs appear in the logs of proxies, so it is
 * one of the names of subprotocols that the provider offers.
 */
function editorToken({ headers }: IncomingMessage): string | undefined {
  return headers['sec-websocket-protocol']
    ?.split(',')
    .map((name) => name.trim())
    .find(isToken);
}

/**
 * The key in `/doc/KEY`. Yjs providers do not encode the name of a doc in the URL, so a percent sign that is not part
 * of a valid escape sequence is kept.
 */
function documentKey(path: string): string | undefined {
  if (!path.startsWith('/doc/')) return undefined;
  return path.slice('/doc/'.length).replaceAll(/(?:%[\da-f]{2})+/gi, (codes) => {
    try {
      return decodeURIComponent(codes);
    } catch {
      return codes;
    }
  });
}
