/**
 * The secret that all nodes of a cluster share. Both sides of a connection prove that they know it, with an HMAC over
 * random numbers of both. The secret itself is sent only to a new machine, encrypted, in the answer to an invitation
 * (invitations.ts).
 *
 * A cluster can have several secrets at a time, so that an operator can replace the secret on one node after the other.
 * Two nodes use the first secret that both have. A fingerprint identifies a secret and reveals nothing about it.
 *
 * A proof allows an offline brute-force attack on the secret. Secrets are therefore random and at least 32 characters
 * long.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { type Dependant, Dependants } from './dependants.js';

const MIN_CHARACTERS = 32;
const FINGERPRINT_CHARACTERS = 12;

/** The purpose of a proof. A proof for one purpose is worthless for another one. */
export type Purpose =
  | 'dialling node'
  | 'answering node'
  | 'administrator'
  | 'eviction orders'
  | 'split'
  | 'access token'
  | 'S3 client'
  | 'backup'
  | 'key';

interface Secret {
  readonly key: Buffer;
  readonly fingerprint: string;
}

export class ClusterSecret {
  #secrets: readonly Secret[];
  /** The connections that were opened with a proof, by the fingerprint of its secret. */
  readonly #dependants = new Dependants();
  readonly #listeners = new Set<() => void>();

  /** Errors: BAD_CONFIG. */
  constructor(texts: readonly string[]) {
    this.#secrets = parseSecrets(texts);
  }

  /** Replaces all secrets. Errors: BAD_CONFIG; the previous secrets then stay. */
  replace(texts: readonly string[]): void {
    this.#secrets = parseSecrets(texts);
    for (const changed of this.#listeners) changed();
  }

  /** Calls `changed` after each replacement. Returns a function that removes the listener. */
  watch(changed: () => void): () => void {
    this.#listeners.add(changed);
    return () => void this.#listeners.delete(changed);
  }

  /**
   * Ties a connection to the secret that authenticated it: calls `end` once the secret with this fingerprint is
   * removed. Returns a function that cancels the call.
   * @param dependant the kind of connection that `end` closes
   */
  follow(fingerprint: string, dependant: Dependant, end: (error: MerganserError) => void): () => void {
    const endIfRemoved = (): void => {
      const replaced = new MerganserError('NOT_AUTHENTICATED', 'the secret of the cluster was replaced');
      if (!this.fingerprints.includes(fingerprint)) this.#dependants.end(fingerprint, replaced);
    };
    // All connections with this fingerprint share one watcher: `add` calls this function only for the first of them.
    const startWatching = (): (() => void) => {
      // Run a first check, because the secret may have been replaced since the node accepted the proof.
      setImmediate(endIfRemoved);
      return this.watch(endIfRemoved);
    };
    return this.#dependants.add(fingerprint, dependant, end, startWatching);
  }

  /** The secrets themselves. */
  get texts(): readonly string[] {
    return this.#secrets.map(({ key }) => key.toString());
  }

  get fingerprints(): readonly string[] {
    return this.#secrets.map(({ fingerprint }) => fingerprint);
  }

  /**
   * Returns a proof: the HMAC of the purpose and the parts. Errors: WRONG_SECRET if the secret was removed.
   * @param fingerprint selects a secret; the first one by default
   */
  prove(purpose: Purpose, parts: readonly string[], fingerprint: string = this.fingerprints[0] as string): string {
    const secret = this.#secrets.find((one) => one.fingerprint === fingerprint);
    if (secret === undefined) throw new MerganserError('WRONG_SECRET', 'the secret was replaced meanwhile');
    return sign(secret.key, [purpose, ...parts]);
  }

  /** Derives a 32-byte key, which differs for each label `use`. The secret cannot be computed from the key. */
  derive(use: string, fingerprint: string): Buffer {
    return Buffer.from(this.prove('key', [use], fingerprint), 'base64url');
  }

  /** Whether a proof was made with the secret that has this fingerprint. Takes the same time for all wrong proofs. */
  isProof(proof: string, purpose: Purpose, parts: readonly string[], fingerprint: string): boolean {
    const secret = this.#secrets.find((one) => one.fingerprint === fingerprint);
    return secret !== undefined && constantTimeEqual(proof, sign(secret.key, [purpose, ...parts]));
  }
}

/** A new random secret. The prefix lets secret scanners find leaked secrets. */
export function newSecret(): string {
  return `mgs_${randomBytes(32).toString('base64url')}`;
}

/** Compares strings in constant time, to prevent timing attacks. */
export function constantTimeEqual(given: string, expected: string): boolean {
  const [a, b] = [Buffer.from(given), Buffer.from(expected)];
  return a.length === b.length && timingSafeEqual(a, b);
}

/** Returns the HMAC of the parts. They are joined as JSON, so that two different lists never give the same text. */
function sign(key: Buffer, parts: readonly string[]): string {
  return createHmac('sha256', key).update(JSON.stringify(parts)).digest('base64url');
}

/** Validates the secrets, and computes their fingerprints. Errors: BAD_CONFIG. */
function parseSecrets(texts: readonly string[]): readonly Secret[] {
  const remedy = 'merganser secret prints a new one';
  if (texts.length === 0) throw new MerganserError('BAD_CONFIG', `there is no cluster secret; ${remedy}`);
  return texts.map((text) => {
    if (text.length < MIN_CHARACTERS)
      throw new MerganserError(
        'BAD_CONFIG',
        `the cluster secret has ${text.length} characters; at least ${MIN_CHARACTERS} are needed; ${remedy}`,
      );
    const key = Buffer.from(text);
    return { key, fingerprint: sign(key, ['fingerprint']).slice(0, FINGERPRINT_CHARACTERS) };
  });
}

/** The secrets in the content of a file. Errors: BAD_CONFIG, with the name of the file, if they are not valid. */
export function secretsOfFile(file: string, content: string): string[] {
  const texts = splitSecrets(content);
  try {
    parseSecrets(texts);
  } catch (error) {
    throw new MerganserError('BAD_CONFIG', `${file}: ${(error as Error).message}`);
  }
  return texts;
}

/** The secrets in the content of a file or variable, which are separated by white space. */
export function splitSecrets(content: string): string[] {
  return content.split(/\s+/).filter((text) => text !== '');
}
