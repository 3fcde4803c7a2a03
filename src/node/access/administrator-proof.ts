/**
 * Proves that the sender of an HTTP request has the secret of the cluster. The command line and other nodes administer
 * a node in this way, and never send the secret itself. The proof is an HMAC of the request, in this header:
 *
 *   Authorization: Merganser TIME NONCE PORT BODY_DIGEST FINGERPRINT PROOF [FINGERPRINT PROOF]
 *
 * A FINGERPRINT identifies the secret with which the PROOF after it was made.
 *
 * A proof covers one request, is valid for a minute, and is accepted only once. While a node is stopped, another
 * program on the machine can take its port and capture requests. That program cannot misuse their proofs:
 *
 * - The stopped node refuses them when it starts again, because they were made before its start.
 * - Other nodes refuse them, because they are bound to the TLS session (channel.ts), or without TLS to the port.
 * - The program cannot change the body. An upload is the exception: its body is unknown when the request begins.
 */
import { createHash, randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { MerganserError } from '../../base/error.js';
import { channelId } from './channel.js';
import { type ClusterSecret, constantTimeEqual } from './secret.js';

/** The scheme in the `Authorization` header. */
const PROOF_SCHEME = 'Merganser';
/** A proof is accepted if its timestamp differs from the node's clock by at most this much, in either direction. */
const PROOF_MS = 60_000;
/** How long a nonce is kept. If the sender's clock is ahead, its proof stays valid for up to twice PROOF_MS. */
const NONCE_MS = 2 * PROOF_MS;
/** Stands for a port or a body that the proof does not cover. */
const NOT_COVERED = '-';

export interface ProvenRequest {
  readonly method?: string | undefined;
  /** The path and the query. */
  readonly target: string;
  /** Identifies the TLS session (channel.ts); empty without TLS. */
  readonly channel?: string;
  /** The port to which the request is sent; undefined: every node may accept the request. */
  readonly port?: string | undefined;
  /** The proof covers the body only if it is a string or bytes. A stream is still unknown when the header is built. */
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array> | undefined;
}

/**
 * Builds the `Authorization` header of a request. It contains one proof per secret, because during a rotation of the
 * secret the receiving node may have only one of them.
 */
export function administratorHeader(secret: ClusterSecret, request: ProvenRequest): string {
  const { method = 'GET', target, channel = '', port = NOT_COVERED, body } = request;
  const digest = typeof body === 'string' || body instanceof Uint8Array ? digestOf(body) : NOT_COVERED;
  const sent = [String(Date.now()), randomBytes(16).toString('base64url'), port, digest];
  const covered = [method, target, channel, ...sent];
  const proofs = secret.fingerprints.flatMap((fingerprint) => [
    fingerprint,
    secret.prove('administrator', covered, fingerprint),
  ]);
  return [PROOF_SCHEME, ...sent, ...proofs].join(' ');
}

/** Checks the proofs that a node receives. */
export class AdministratorProofs {
  /** Detects replays: the nonce of each accepted proof → the time when it may be forgotten. Usually oldest first. */
  readonly #usedNonces = new Map<string, number>();
  readonly #startedAt = Date.now();

  /**
   * Verifies the proof of a request, and returns the fingerprint of the secret that it proves. The body has not arrived
   * yet, so `checkProvenBody` verifies it later. Errors: NOT_AUTHENTICATED.
   */
  accept(secret: ClusterSecret, { headers, method = '', url = '', socket }: IncomingMessage): string {
    const [, time = '', nonce = '', port = '', digest = '', ...proofs] = words(headers.authorization);
    const channel = channelId(socket);
    const covered = [method, url, channel, time, nonce, port, digest];
    // In `proofs`, each fingerprint is followed by its proof.
    const provenFingerprint = secret.fingerprints.find((fingerprint) => {
      const proof = proofs[proofs.indexOf(fingerprint) + 1] ?? '';
      return secret.isProof(proof, 'administrator', covered, fingerprint);
    });
    if (provenFingerprint === undefined)
      throw refusal(
        'the command does not have the secret of this cluster, or a proxy relays its request: then use an access token',
      );
    const now = Date.now();
    const skewMs = Math.abs(now - Number(time));
    // Negated, so that a time that is not a number is refused too.
    if (!(skewMs <= PROOF_MS))
      throw refusal(
        `the clock of the command and that of the node differ by ${Math.round(skewMs / 1000)} s; synchronise them`,
      );
    if (port !== NOT_COVERED && port !== String(socket.localPort))
      throw refusal(
        `the request was sent to port ${port}, and another program relays it to port ${socket.localPort}: use an address with https://, or an access token`,
      );
    // A restart loses `#usedNonces`, so a proof from before the start may be a replay. Refuse it, with two exceptions:
    // - With TLS (`channel` is not empty), the proof is bound to its session, so it cannot be replayed.
    // - The proof is dated more than PROOF_MS before the start. It has passed the time check above, so the start lies
    //   in the future: the clock was set back since, and `#startedAt` is meaningless.
    const msBeforeStart = this.#startedAt - Number(time);
    const predatesStart = msBeforeStart >= 0 && msBeforeStart <= PROOF_MS;
    if (channel === '' && predatesStart) throw refusal('this request was sent before the node started');
    this.#forgetOldNonces(now);
    if (this.#usedNonces.has(nonce)) throw refusal('this request was sent before');
    this.#usedNonces.set(nonce, now + NONCE_MS);
    return provenFingerprint;
  }

  /** Deletes expired nonces from the front of `#usedNonces`, up to the first one that is still needed. */
  #forgetOldNonces(now: number): void {
    for (const [nonce, until] of this.#usedNonces) {
      const hasExpired = until < now;
      const wasClockSetBack = until > now + NONCE_MS;
      if (!hasExpired && !wasClockSetBack) return;
      this.#usedNonces.delete(nonce);
      if (wasClockSetBack) {
        // Keep this nonce, because its proof becomes valid again when the clock catches up. Move it to the back, so
        // that it does not block the deletion of the others.
        this.#usedNonces.set(nonce, until);
        return;
      }
    }
  }
}

/** Checks the body against BODY_DIGEST in a header that `accept` has verified. Errors: NOT_AUTHENTICATED. */
export function checkProvenBody(authorization: string, body: string | Uint8Array): void {
  const [, , , , digest = ''] = words(authorization);
  if (!constantTimeEqual(digest, digestOf(body))) throw refusal('another program has changed the body of this request');
}

/** Returns the first of this node's secret fingerprints that also appears in the request's `Authorization` header. */
export function sharedFingerprint(secret: ClusterSecret | undefined, { headers }: IncomingMessage): string | undefined {
  return secret?.fingerprints.find((fingerprint) => words(headers.authorization).includes(fingerprint));
}

export function isAdministratorProof(authorization = ''): boolean {
  return words(authorization)[0] === PROOF_SCHEME;
}

function words(authorization = ''): string[] {
  return authorization.split(' ');
}

/** The BODY_DIGEST of a body. An empty body has no hash, and uses the placeholder NOT_COVERED. */
function digestOf(body: string | Uint8Array): string {
  return body.length === 0 ? NOT_COVERED : createHash('sha256').update(body).digest('base64url');
}

function refusal(message: string): MerganserError {
  return new MerganserError('NOT_AUTHENTICATED', message);
}
