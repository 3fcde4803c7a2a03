/**
 * The signatures in a backup. Each record is followed by an HMAC of all records up to it, with the secret of the
 * cluster. A node with several secrets signs with each, and accepts a signature of any.
 *
 * The signatures prove that a node has written the backup, and that it is unchanged. They cover all data, not only
 * access tokens and Merganser's other internal keys: a changed version vector can remove keys, and the values of
 * counters and objects are partly in internal keys.
 *
 * Invariant: a node uses no record before it has checked the signature. Only the header is parsed earlier, so that a
 * file of another kind or a newer format is refused with that reason.
 * Cost: SHA-256 over the backup, about a millisecond per megabyte.
 */
import { createHash } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import type { ClusterSecret } from '../access/secret.js';

/** Signs or verifies the records of one backup. Pass every record, in the order of the file. */
export class SignedRecords {
  readonly #secret: ClusterSecret;
  readonly #hash = createHash('sha256');

  constructor(secret: ClusterSecret) {
    this.#secret = secret;
  }

  /** Signs the next record. Returns the signatures, by the fingerprint of the secret. */
  sign(record: Uint8Array): Readonly<Record<string, string>> {
    const covered = this.#add(record);
    const sign = (fingerprint: string): string => this.#secret.prove('backup', covered, fingerprint);
    return Object.fromEntries(this.#secret.fingerprints.map((fingerprint) => [fingerprint, sign(fingerprint)]));
  }

  /** Checks the next record. Errors: BAD_BACKUP if none of the signatures is valid. */
  verify(record: Uint8Array, signatures: Readonly<Record<string, unknown>>): void {
    const covered = this.#add(record);
    const isValid = (fingerprint: string): boolean => {
      const signature = signatures[fingerprint];
      return typeof signature === 'string' && this.#secret.isProof(signature, 'backup', covered, fingerprint);
    };
    if (this.#secret.fingerprints.some(isValid)) return;
    const cause = 'the backup is not signed with the secret of this cluster, or was changed later';
    const remedy = 'if nobody else could change the file, restore it with --unsigned';
    throw new MerganserError('BAD_BACKUP', `${cause}; ${remedy}`);
  }

  /** Adds a record to the running hash. Returns the text to sign: the hash of all records so far. */
  #add(record: Uint8Array): string[] {
    this.#hash.update(`${record.length} `).update(record);
    return [this.#hash.copy().digest('base64url')];
  }
}
