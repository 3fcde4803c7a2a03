/**
 * Signs and verifies the *texts* of access tokens: the secret strings that clients present (tokens.ts).
 *
 * Each text is signed with the cluster secret, together with its permissions. Replacing a stolen secret outright
 * therefore ends all tokens, including any that the thief has created. In a planned replacement, nodes have the old and
 * the new secret for a while, and sign the tokens with both (`Tokens.sign`).
 */
import type { ClusterSecret } from './secret.js';
import { generationOf, type SignedFields, type TokenText } from './token-record.js';

/** The capacity of `#verifiedSignatures`. The cache is cleared when it is full. */
const MAX_CACHED_SIGNATURES = 1000;

export class TokenSignatures {
  readonly #secret: ClusterSecret | undefined;
  /** A cache of valid signatures, which saves computing an HMAC for every HTTP request. */
  readonly #verifiedSignatures = new Set<string>();

  /** @param secret undefined if the node requires no credentials */
  constructor(secret: ClusterSecret | undefined) {
    this.#secret = secret;
  }

  /** Whether one of the present secrets has signed this text with these permissions. */
  isSigned(name: string, record: SignedFields, { hash, proofs = {} }: TokenText): boolean {
    const secret = this.#secret;
    if (secret === undefined) return true;
    const covered = signedContent(name, record, hash);
    return secret.fingerprints.some((fingerprint) => {
      const proof = String(proofs[fingerprint]);
      const cacheKey = JSON.stringify([fingerprint, proof, covered]);
      if (this.#verifiedSignatures.has(cacheKey)) return true;
      if (!secret.isProof(proof, 'access token', covered, fingerprint)) return false;
      if (this.#verifiedSignatures.size >= MAX_CACHED_SIGNATURES) this.#verifiedSignatures.clear();
      this.#verifiedSignatures.add(cacheKey);
      return true;
    });
  }

  /** Signs a text with each current cluster secret. */
  sign(name: string, record: SignedFields, hash: string): TokenText['proofs'] {
    const secret = this.#secret;
    if (secret === undefined) return {};
    const covered = signedContent(name, record, hash);
    const prove = (fingerprint: string): string => secret.prove('access token', covered, fingerprint);
    return Object.fromEntries(secret.fingerprints.map((fingerprint) => [fingerprint, prove(fingerprint)]));
  }
}

/** The strings that a text's signature covers. Generation 0 is omitted, so records without `generation` stay valid. */
function signedContent(name: string, record: SignedFields, hash: string): string[] {
  const generation = generationOf(record);
  return [name, hash, ...record.allow, ...(generation === 0 ? [] : [`generation ${generation}`])];
}
