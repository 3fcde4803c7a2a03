/**
 * Lets two nodes prove to each other that they know the secret of their cluster, before replication sees the
 * connection:
 *
 * 1. The dialling node sends the fingerprints of its secrets and a random number (nonce) with its request.
 * 2. The answering node selects a secret that both have, and answers with a nonce of its own and its proof.
 * 3. The dialling node checks it, and sends its own proof as the first message.
 *
 * A proof is an HMAC with the secret. It covers both nonces, so that it cannot be replayed, and the role of its sender,
 * so that it cannot be reflected. With TLS it also covers the TLS session (`channelId`): a man in the middle has two
 * different sessions, and so cannot pass a proof on. Therefore even a self-signed certificate is safe.
 *
 * While the secret is being rotated, a node has several secrets. A *fingerprint* identifies a secret without revealing
 * it. A connection ends when the secret that authenticated it is removed. Otherwise a node with only a stolen, replaced
 * secret would stay a member. Two nodes that have the new secret reconnect at once.
 */
import { randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { WebSocket } from 'ws';
import { MerganserError } from '../../../base/error.js';
import { channelId } from '../../access/channel.js';
import type { ClusterSecret } from '../../access/secret.js';
import { limitStranger } from '../../access/stranger-limit.js';

/** The HTTP header of steps 1 and 2. Spaces separate its parts. */
export const PROOF_HEADER = 'merganser-proof';
/** How long the dialling node may take to send its proof. */
const PROOF_MS = 5_000;
/** The WebSocket close code after a wrong proof. */
const POLICY_VIOLATION = 1008;

/** The dialling node's side of the handshake. */
export interface Challenge {
  /** The headers to send with the WebSocket upgrade request. */
  readonly headers: Readonly<Record<string, string>>;
  /** Step 3: checks the proof of the other side, and returns the proof to send. Errors: WRONG_SECRET. */
  respond(response: IncomingMessage, socket: WebSocket): string;
}

/** Step 1, at the dialling node. */
export function challenge(secret: ClusterSecret): Challenge {
  const ownNonce = randomBytes(16).toString('base64url');
  return {
    headers: { [PROOF_HEADER]: [ownNonce, ...secret.fingerprints].join(' ') },
    respond(response, socket) {
      const [theirNonce = '', fingerprint = '', proof = ''] = words(response.headers[PROOF_HEADER]);
      const transcript = [ownNonce, theirNonce, channelId(response.socket)];
      if (proof === '') throw new MerganserError('WRONG_SECRET', 'the other node has no secret');
      if (!secret.isProof(proof, 'answering node', transcript, fingerprint))
        throw new MerganserError(
          'WRONG_SECRET',
          'the other node does not have the secret of this cluster, or another program relays the connection',
        );
      terminateOnSecretRemoval(socket, secret, fingerprint);
      return secret.prove('dialling node', transcript, fingerprint);
    },
  };
}

/** The answering node's side of the handshake. */
export interface Answer {
  /** The value of `PROOF_HEADER` in the response. */
  readonly header: string;
  /** Calls `accepted` once the first message has proved the secret, and closes the connection if it does not. */
  await(socket: WebSocket, accepted: () => void, refused: (error: MerganserError) => void): void;
}

/** Step 2, at the answering node. Errors: WRONG_SECRET if the two nodes have no secret in common. */
export function answer(secret: ClusterSecret, request: IncomingMessage): Answer {
  const [theirNonce = '', ...theirFingerprints] = words(request.headers[PROOF_HEADER]);
  const fingerprint = secret.fingerprints.find((one) => theirFingerprints.includes(one));
  if (theirNonce === '') throw new MerganserError('WRONG_SECRET', 'the other node has no secret');
  if (fingerprint === undefined)
    throw new MerganserError('WRONG_SECRET', 'the other node has another secret than this cluster');
  const ownNonce = randomBytes(16).toString('base64url');
  const transcript = [theirNonce, ownNonce, channelId(request.socket)];
  return {
    header: [ownNonce, fingerprint, secret.prove('answering node', transcript, fingerprint)].join(' '),
    await(socket, accepted, refused) {
      let isAccepted = false;
      // Until the other side has proved the secret, limit both the bytes that it may send and the time it may take.
      limitStranger(socket, request.socket, () => isAccepted);
      const timer = setTimeout(() => socket.terminate(), PROOF_MS);
      socket.on('error', () => socket.terminate());
      socket.once('close', () => clearTimeout(timer));
      socket.once('message', (data) => {
        clearTimeout(timer);
        isAccepted = secret.isProof((data as Buffer).toString(), 'dialling node', transcript, fingerprint);
        if (isAccepted) {
          terminateOnSecretRemoval(socket, secret, fingerprint);
          accepted();
        } else {
          const error = new MerganserError('WRONG_SECRET', 'the other node did not prove that it has the secret');
          refused(error);
          socket.close(POLICY_VIOLATION, error.code);
        }
      });
    },
  };
}

/**
 * Terminates the connection when its secret is removed. A proper close would let the other side send further messages
 * meanwhile.
 */
function terminateOnSecretRemoval(socket: WebSocket, secret: ClusterSecret, fingerprint: string): void {
  // 'link' names the kind of connection that depends on the secret.
  const stop = secret.follow(fingerprint, 'link', () => socket.terminate());
  socket.once('close', stop);
}

function words(header: string | readonly string[] | undefined): string[] {
  return String(header ?? '')
    .split(' ')
    .filter((part) => part !== '');
}
