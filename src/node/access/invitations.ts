/**
 * Invitations bring the secret of the cluster to a new machine. An operator copies the code of an invitation there. The
 * new machine sends only a fingerprint of the code, and the node encrypts its answer with a key derived from it. The
 * connection therefore needs no certificate that the new machine knows, and a man in the middle learns nothing.
 *
 * The key also depends on random keys of both sides (Diffie-Hellman), which the code authenticates. A used code is
 * therefore worthless, even together with a recording of the messages.
 *
 * A code works once, for a limited time, and only at the node that issued it, until that node stops. It also becomes
 * invalid if the secret changes, or if the operator's access token expires or is revoked (access-control.ts).
 *
 *   request   FINGERPRINT.PUBLIC_KEY.PROOF
 *   answer    the node's public key, nonce, authentication tag, encrypted JSON; together in base64url
 */
import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
} from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { constantTimeEqual } from './secret.js';

/** The prefix lets secret scanners find leaked codes. */
const PREFIX = 'mgi_';
const KEY_BYTES = 32;
const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** Length of an encoded key of X25519. */
const PUBLIC_KEY_BYTES = 44;

/** Everything that a new node needs to join its cluster. */
export interface ClusterAccess {
  readonly cluster: string;
  /** None if the cluster requires no credentials. */
  readonly secrets: readonly string[];
  /** Addresses of running nodes. */
  readonly join: readonly string[];
  /** The options `partitions` and `copies`, if the cluster has partitions. */
  readonly partitioning?: { readonly count: number; readonly copies: number } | undefined;
}

interface Invitation {
  /** The random bytes of the code. */
  readonly key: Buffer;
  /** The expiry time, on the clock `#now`. */
  readonly until: number;
  readonly isValid: () => boolean;
}

/** The node's side: creates invitations, and answers the new machines that redeem them. */
export class Invitations {
  readonly #now: () => number;
  /** The unused invitations, by the fingerprints of their codes. */
  readonly #open = new Map<string, Invitation>();

  /** @param now a monotonic clock, in milliseconds */
  constructor(now: () => number) {
    this.#now = now;
  }

  /** Returns the code of a new invitation. It can be accepted only while `isValid` returns true. */
  create(ttlMs: number, isValid: () => boolean = () => true): string {
    const now = this.#now();
    for (const [fingerprint, { until }] of this.#open) if (until <= now) this.#open.delete(fingerprint);
    const key = randomBytes(KEY_BYTES);
    this.#open.set(fingerprintOf(key), { key, until: now + ttlMs, isValid });
    return PREFIX + key.toString('base64url');
  }

  /**
   * Redeems an invitation, and returns `access` encrypted for the new machine. Errors: BAD_INVITATION.
   * @param request the message from `InvitationCode.request`
   */
  accept(request: string, access: ClusterAccess): string {
    const [fingerprint = '', theirKey = '', proof = ''] = request.split('.');
    const invitation = this.#open.get(fingerprint);
    const isValid = invitation !== undefined && invitation.until > this.#now() && invitation.isValid();
    if (!isValid || !constantTimeEqual(proof, proofOf(invitation.key, theirKey))) {
      const message = 'the invitation is unknown, expired or used; merganser invite prints another one';
      throw new MerganserError('BAD_INVITATION', message);
    }
    const { key } = invitation;
    this.#open.delete(fingerprint);
    const ownPair = generateKeyPairSync('x25519');
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(
      CIPHER,
      encryptionKey(key, ownPair.privateKey, Buffer.from(theirKey, 'base64url')),
      nonce,
    );
    const content = Buffer.concat([cipher.update(JSON.stringify(access), 'utf8'), cipher.final()]);
    return Buffer.concat([exported(ownPair.publicKey), nonce, cipher.getAuthTag(), content]).toString('base64url');
  }
}

/** The new machine's side of an invitation. */
export class InvitationCode {
  readonly #key: Buffer;
  readonly #ownPair = generateKeyPairSync('x25519');

  /** Errors: BAD_INVITATION. */
  constructor(code: string) {
    this.#key = Buffer.from(code.slice(PREFIX.length), 'base64url');
    if (!code.startsWith(PREFIX) || this.#key.length !== KEY_BYTES)
      throw new MerganserError(
        'BAD_INVITATION',
        'this is no complete invitation; copy the whole line of merganser invite',
      );
  }

  /** The message that the new machine sends to the node. */
  get request(): string {
    const ownKey = exported(this.#ownPair.publicKey).toString('base64url');
    return [fingerprintOf(this.#key), ownKey, proofOf(this.#key, ownKey)].join('.');
  }

  /** Decrypts the answer of the node. Errors: BAD_INVITATION if another server has sent it. */
  open(sealed: string): ClusterAccess {
    const [theirKey, bytes] = split(Buffer.from(sealed, 'base64url'), PUBLIC_KEY_BYTES);
    const [nonce, rest] = split(bytes, NONCE_BYTES);
    const [tag, content] = split(rest, TAG_BYTES);
    try {
      const decipher = createDecipheriv(CIPHER, encryptionKey(this.#key, this.#ownPair.privateKey, theirKey), nonce);
      decipher.setAuthTag(tag);
      return JSON.parse(Buffer.concat([decipher.update(content), decipher.final()]).toString()) as ClusterAccess;
    } catch {
      throw new MerganserError('BAD_INVITATION', 'the answer does not come from the node that issued the invitation');
    }
  }
}

function fingerprintOf(key: Buffer): string {
  return derive(key, 'fingerprint').toString('base64url');
}

/** Proves that the holder of the code has sent this public key. */
function proofOf(key: Buffer, publicKey: string): string {
  return derive(key, 'request', publicKey).toString('base64url');
}

/** The key for the answer, from the key in the code and the Diffie-Hellman secret of both sides. */
function encryptionKey(key: Buffer, ownKey: KeyObject, theirKey: Buffer): Buffer {
  const publicKey = createPublicKey({ key: theirKey, type: 'spki', format: 'der' });
  return derive(key, 'encryption', diffieHellman({ privateKey: ownKey, publicKey }));
}

function exported(key: KeyObject): Buffer {
  return key.export({ type: 'spki', format: 'der' });
}

function split(bytes: Buffer, at: number): [Buffer, Buffer] {
  return [bytes.subarray(0, at), bytes.subarray(at)];
}

function derive(key: Buffer, use: string, content: string | Buffer = ''): Buffer {
  return createHmac('sha256', key).update(`merganser invitation ${use}`).update(content).digest();
}
