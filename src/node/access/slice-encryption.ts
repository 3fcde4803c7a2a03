/**
 * Encrypts the slices (parts) of objects for other nodes, with a key derived from the secret of the cluster. TLS alone
 * is not enough: nodes usually accept any certificate, so a man in the middle could read and replace the slices.
 *
 *   encrypted slice = IV (12 bytes), authentication tag (16 bytes), the bytes encrypted with AES-256-GCM
 *
 * While the secret is being rotated, a `ClusterSecret` holds several secrets, each identified by its *fingerprint*. An
 * encrypted slice does not name its secret, so the receiver tries each one.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import type { ClusterSecret } from './secret.js';

const IV_BYTES = 12;
const TAG_BYTES = 16;
/** The overhead that encryption adds to a slice. */
export const ENCRYPTION_BYTES: number = IV_BYTES + TAG_BYTES;
/** An input of the key derivation, so that this key differs from the other keys derived from the same secret. */
const KEY_PURPOSE = 'slices';

/**
 * Encrypts bytes that are given in pieces. The first piece of the result has the IV and the tag. Without a secret,
 * returns the pieces as they are.
 * @param label names the bytes. Decryption needs the same label, so one slice cannot be passed off as another
 * @param fingerprint selects a secret, which the receiver must have too; the first one by default
 */
export function encryptSlice(
  secret: ClusterSecret | undefined,
  label: string,
  pieces: readonly Buffer[],
  fingerprint: string | undefined = secret?.fingerprints[0],
): readonly Buffer[] {
  if (secret === undefined || fingerprint === undefined) return pieces;
  const iv = randomBytes(IV_BYTES);
  const cipher = createCipheriv('aes-256-gcm', secret.derive(KEY_PURPOSE, fingerprint), iv).setAAD(Buffer.from(label));
  const encrypted = pieces.map((piece) => cipher.update(piece));
  // In GCM, `final` only computes the tag, and returns no further bytes.
  cipher.final();
  return [Buffer.concat([iv, cipher.getAuthTag()]), ...encrypted];
}

/** Decrypts bytes. Returns undefined unless a node of this cluster has encrypted them with this label. */
export function decryptSlice(secret: ClusterSecret | undefined, label: string, encrypted: Buffer): Buffer | undefined {
  if (secret === undefined) return encrypted;
  for (const fingerprint of secret.fingerprints) {
    try {
      const key = secret.derive(KEY_PURPOSE, fingerprint);
      const decipher = createDecipheriv('aes-256-gcm', key, encrypted.subarray(0, IV_BYTES), {
        authTagLength: TAG_BYTES,
      })
        .setAAD(Buffer.from(label))
        .setAuthTag(encrypted.subarray(IV_BYTES, ENCRYPTION_BYTES));
      const bytes = decipher.update(encrypted.subarray(ENCRYPTION_BYTES));
      // Throws if the tag is wrong.
      decipher.final();
      return bytes;
    } catch {
      // Try the next secret: during a rotation, the sender may have used either one.
    }
  }
  return undefined;
}
