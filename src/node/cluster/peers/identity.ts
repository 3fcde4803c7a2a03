/**
 * Implements `Identity` (sync/wire/identity.ts) with an Ed25519 key pair. Each process generates a new pair and never
 * stores it, so peers can distinguish two processes that use the same node name.
 */
import { createPublicKey, generateKeyPairSync, type KeyObject, randomBytes, sign, verify } from 'node:crypto';
import type { Identity } from '../../../sync/wire/identity.js';

const KEY_BYTES = 32;
/** Matches a public key: its bytes, written as 43 characters of base64url. */
const KEY = /^[\w-]{43}$/;

export function newIdentity(): Identity {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  // Export as DER, which ends with the raw key. An export as JWK can deadlock: Node.js holds the key's lock during it,
  // and a garbage collection at that moment needs the same lock to free the key generation job.
  const encoded = publicKey.export({ type: 'spki', format: 'der' });
  return {
    key: encoded.subarray(-KEY_BYTES).toString('base64url'),
    sign: (text) => sign(null, Buffer.from(text), privateKey).toString('base64url'),
    verify: (key, text, signature) => {
      const signer = publicKeyOf(key);
      const bytes = Buffer.from(signature, 'base64url');
      // Several base64url strings decode to the same bytes. Accept only the canonical one, or a peer could re-encode a
      // valid signature and so make the member tables of nodes differ.
      const isCanonical = bytes.toString('base64url') === signature;
      return signer !== undefined && isCanonical && verify(null, Buffer.from(text), signer, bytes);
    },
    challenge: () => randomBytes(16).toString('base64url'),
  };
}

/** Parses the public key of a peer. Returns undefined if the key is malformed. */
function publicKeyOf(key: string): KeyObject | undefined {
  if (!KEY.test(key)) return undefined;
  try {
    return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: key }, format: 'jwk' });
  } catch {
    return undefined;
  }
}
