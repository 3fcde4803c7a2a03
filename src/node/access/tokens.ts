/**
 * The access tokens of clients. A token has a name, permissions, and a text: the secret string `mgt_name.random` that
 * clients present. To rotate a token is to give it a new text; the previous text stays valid for a while.
 *
 * The store keeps one record for each token, with the hashes of its texts, under a key that clients cannot read or
 * write. Tokens therefore reach every region as all data does. If regions change a record concurrently, the store keeps
 * all versions, and this file decides what they mean together.
 *
 * A revocation wins over every concurrent change of the same token, so a revoked token cannot return. A new token with
 * the same name has a higher generation. Records of earlier generations are ignored, even if another region has changed
 * the revoked token before it learned of the revocation.
 *
 * A text that has ended never becomes valid again. Each record lists the hashes of its ended texts as tombstones, 43
 * bytes each. If concurrent versions disagree on when a text ends, the earliest time wins. So a region that has not
 * learned of a rotation cannot undo it.
 *
 * Each text is signed with the cluster secret, together with its permissions. Replacing a stolen secret outright
 * therefore ends all tokens, including any that the thief has created. In a planned replacement, nodes have the old and
 * the new secret for a while, and sign the tokens with both (`sign`).
 *
 * The versions of a record are narrowed down in this order:
 *
 *   `#storedVersions`             all well-formed versions
 *   `#versionsOfLastGeneration`   without earlier generations, and without unsigned versions if others exist
 *   `#effectiveVersions`          none if any of these versions is a revocation; otherwise newest first
 *   `#signedTexts`                the texts of the effective versions, merged into one list
 *
 * Finding a token costs one look-up by its name. Listing them reads all keys.
 */
import { createHash, randomBytes } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';
import { INTERNAL, LIVE } from '../../store/cells.js';
import type { Engine } from '../../store/engine.js';
import { checkName } from '../config.js';
import { checkRules, Permissions } from './permissions.js';
import { type ClusterSecret, constantTimeEqual } from './secret.js';

/** A token's record is stored in a register under a reserved (hidden) key: this prefix plus the token's name. */
const KEY_PREFIX = 'token/';
/** The prefix of each text. It lets secret scanners find leaked tokens. */
const TEXT_PREFIX = 'mgt_';
/** The capacity of `#verifiedSignatures`. The cache is cleared when it is full. */
const MAX_CACHED_SIGNATURES = 1000;
/** The `until` of a text that a record lists as ended: a time in the past. */
const ENDED = 0;
/** Longer texts cannot be tokens. */
const MAX_CHARACTERS = MAX_NAME_BYTES + 64;

/** The stored form of a text, which has only its hash. Times are in milliseconds since 1970. */
interface TokenText {
  readonly hash: string;
  /** The end of its validity; undefined for never. */
  readonly until?: number;
  /**
   * The signatures (HMACs) of the text, one per cluster secret, under the *fingerprint* that identifies that secret.
   * May be missing if the record was restored from an unsigned backup.
   */
  readonly proofs?: Readonly<Record<string, string>> | undefined;
}

interface TokenRecord {
  /** The number of earlier, revoked tokens with the same name. Undefined means 0. */
  readonly generation?: number;
  /** The permissions, as rules like `read,write:cart/*` (permissions.ts). */
  readonly allow: readonly string[];
  /** When the newest text was created. */
  readonly created: number;
  /** The token's texts (not cluster secrets), newest first. There are several while the token is rotated. */
  readonly secrets: readonly TokenText[];
  /** The hashes of all earlier texts of this name. */
  readonly ended?: readonly string[];
  readonly isRevoked?: boolean;
}

/** The fields that the signature of a text covers, besides the name and the hash. */
type SignedFields = Pick<TokenRecord, 'allow' | 'generation'>;

/** A token as operators see it. */
export interface TokenStatus {
  readonly name: string;
  readonly allow: readonly string[];
  /** When its present text was created. */
  readonly created: number;
  readonly until: number | undefined;
  /** The end of the previous text after a rotation. */
  readonly previousUntil: number | undefined;
  /** Whether the token is unusable because no current cluster secret has signed any of its texts. */
  readonly hasEnded: boolean;
}

export interface ValidToken {
  readonly name: string;
  readonly hash: string;
  readonly until: number | undefined;
  readonly permissions: Permissions;
}

export class Tokens {
  readonly #store: Engine;
  /** The clock against which expiry is checked, in milliseconds since 1970. */
  readonly now: () => number;
  readonly #secret: ClusterSecret | undefined;
  /** A cache of valid signatures, which saves computing an HMAC for every HTTP request. */
  readonly #verifiedSignatures = new Set<string>();

  /** @param secret undefined if the node requires no credentials */
  constructor(store: Engine, now: () => number, secret: ClusterSecret | undefined) {
    this.#store = store;
    this.now = now;
    this.#secret = secret;
  }

  /**
   * Creates a token, and returns its text. Only the hash is stored, so the text cannot be retrieved later.
   * Errors: BAD_ARGUMENT, BAD_CONFIG for the name.
   * @param ttl the lifetime in milliseconds; unlimited by default
   */
  create(name: string, allow: readonly string[], ttl?: number): string {
    checkName(name);
    if (allow.length === 0) throw new MerganserError('BAD_ARGUMENT', `the token ${name} needs at least one permission`);
    checkRules(allow);
    if (this.#effectiveVersions(name).length > 0)
      throw new MerganserError('BAD_ARGUMENT', `there is a token ${name} already; rotate or revoke it`);
    const created = this.now();
    const until = ttl === undefined ? {} : { until: created + ttl };
    // There is no effective version, so any version that remains belongs to a revoked token of this name.
    const [revoked] = this.#versionsOfLastGeneration(name);
    const generation = revoked === undefined ? 0 : generationOf(revoked) + 1;
    const { text, hash, proofs } = this.#newText(name, { allow, generation });
    this.#write(name, { generation, allow, created, secrets: [{ hash, proofs, ...until }] });
    return text;
  }

  /**
   * Returns a new text for a token, even if the token has expired. The previous text stays valid for `overlapMs`.
   * Errors: NOT_FOUND.
   * @param ttl the lifetime of the new text in milliseconds; by default the lifetime of the previous text
   */
  rotate(name: string, overlapMs: number, ttl?: number): string {
    const [newest] = this.#effectiveVersions(name);
    if (newest === undefined) throw new MerganserError('NOT_FOUND', `there is no token ${name}`);
    const created = this.now();
    const overlapEnd = created + overlapMs;
    // The texts that have not expired stay valid until the end of the overlap at the latest.
    const earlier = this.#signedTexts(name)
      .filter(({ until = overlapEnd }) => until > created)
      .map((previous) => ({ ...previous, until: Math.min(previous.until ?? overlapEnd, overlapEnd) }));
    const { text, hash, proofs } = this.#newText(name, newest);
    const validMs = ttl ?? lifetimeOf(newest.created, newest.secrets[0]?.until);
    const until = validMs === undefined ? {} : { until: created + validMs };
    this.#write(name, { ...newest, created, secrets: [{ hash, proofs, ...until }, ...earlier] });
    return text;
  }

  /** Ends all texts of a token at once. Errors: NOT_FOUND. */
  revoke(name: string): void {
    const [newest] = this.#effectiveVersions(name);
    if (newest === undefined) throw new MerganserError('NOT_FOUND', `there is no token ${name}`);
    this.#write(name, { ...newest, allow: [], secrets: [], isRevoked: true });
  }

  /** Adds missing signatures, so that every valid token is signed with every current cluster secret. Scans all keys. */
  sign(): void {
    const { fingerprints = [] } = this.#secret ?? {};
    for (const name of this.#scanNames()) {
      const texts = this.#signedTexts(name);
      const isFullySigned = texts.every(({ proofs = {} }) => fingerprints.every((one) => one in proofs));
      if (isFullySigned) continue;
      const newest = this.#effectiveVersions(name)[0] as TokenRecord;
      const secrets = texts.map((text) => ({ ...text, proofs: this.#newProofs(name, newest, text.hash) }));
      this.#write(name, { ...newest, secrets });
    }
  }

  list(): TokenStatus[] {
    return this.#scanNames().flatMap((name) => this.status(name) ?? []);
  }

  /** Scans the store for the names of all tokens, including revoked ones. */
  #scanNames(): string[] {
    const { cells } = this.#store.replica;
    const names = new Set<string>();
    cells.forEach((cell) => {
      const isLiveReservedKey = (cells.flags(cell) & (LIVE | INTERNAL)) === (LIVE | INTERNAL);
      if (!isLiveReservedKey) return;
      // Strip the first character, which marks the key as reserved.
      const name = cells.name(cell).slice(1);
      if (name.startsWith(KEY_PREFIX)) names.add(name.slice(KEY_PREFIX.length));
    });
    return [...names].sort();
  }

  /** Undefined if there is no such token. */
  status(name: string): TokenStatus | undefined {
    const [newest] = this.#effectiveVersions(name);
    if (newest === undefined) return undefined;
    const [current, previous] = newest.secrets;
    const { allow, created } = newest;
    const hasEnded = this.#signedTexts(name).length === 0;
    return { name, allow, created, until: current?.until, previousUntil: previous?.until, hasEnded };
  }

  /** The token with this text; undefined if there is none, or if it has expired or was revoked. */
  find(text: string): ValidToken | undefined {
    const separatorAt = text.lastIndexOf('.');
    if (!isToken(text) || separatorAt < TEXT_PREFIX.length || text.length > MAX_CHARACTERS) return undefined;
    return this.valid(text.slice(TEXT_PREFIX.length, separatorAt), hashOf(text));
  }

  /** The token with this name and hash, if it is still valid. */
  valid(name: string, hash: string): ValidToken | undefined {
    const records = this.#effectiveVersions(name);
    for (const record of records) {
      const text = record.secrets.find((one) => constantTimeEqual(one.hash, hash));
      if (text === undefined || !this.#isSigned(name, record, text)) continue;
      const until = earliestExpiry(text, records);
      if (until !== undefined && until <= this.now()) return undefined;
      return { name, hash, until, permissions: new Permissions(`the token ${name}`, record.allow) };
    }
    return undefined;
  }

  /**
   * Returns the valid texts of a token, each with the S3 secret keys that a client may sign its requests with. There is
   * one key per cluster secret. The keys are derived on demand and never stored, so a backup does not contain them.
   */
  signers(name: string): { readonly valid: ValidToken; readonly secretKeys: readonly string[] }[] {
    const { fingerprints = [] } = this.#secret ?? {};
    const hashes = this.#effectiveVersions(name).flatMap(({ secrets }) => secrets.map(({ hash }) => hash));
    return [...new Set(hashes)].flatMap((hash) => {
      const valid = this.valid(name, hash);
      const keyFor = (fingerprint: string): string =>
        (this.#secret as ClusterSecret).prove('S3 client', [name, hash], fingerprint);
      return valid === undefined ? [] : { valid, secretKeys: fingerprints.map(keyFor) };
    });
  }

  /** Calls `changed` after each change of the token. Returns a function that removes the listener. */
  watch(name: string, changed: () => void): () => void {
    return this.#store.watchReserved('register', KEY_PREFIX + name, changed);
  }

  /** The concurrent versions of the token's last generation, newest first. Empty if the token is unknown or revoked. */
  #effectiveVersions(name: string): readonly TokenRecord[] {
    return newestFirstUnlessRevoked(this.#versionsOfLastGeneration(name));
  }

  /** The versions with the highest generation, including revocations. Signed versions take precedence over unsigned. */
  #versionsOfLastGeneration(name: string): readonly TokenRecord[] {
    const versions = this.#storedVersions(name);
    const signed = this.#withoutUnsigned(name, versions);
    // If the cluster secret was replaced without an overlap, no version is signed. Fall back to the unsigned versions,
    // so that operators can still list and rotate the token.
    return lastGeneration(signed.length > 0 ? signed : versions);
  }

  /** Leaves out the versions without a signed text, such as those from an unsigned backup. Revocations stay. */
  #withoutUnsigned(name: string, versions: readonly TokenRecord[]): readonly TokenRecord[] {
    return versions.filter(
      (record) => record.isRevoked === true || record.secrets.some((text) => this.#isSigned(name, record, text)),
    );
  }

  /** All concurrent versions of a record, as the store has them. */
  #storedVersions(name: string): readonly TokenRecord[] {
    return this.#store
      .reservedRegister<TokenRecord>(KEY_PREFIX + name)
      .values()
      .filter(isTokenRecord);
  }

  /**
   * Merges the texts of all concurrent versions into one list without duplicates, newest first. A text is included if
   * its signature is valid for the permissions of the newest version, and no version lists it as ended. Its `until` is
   * the earliest one in any version, and may be in the past.
   */
  #signedTexts(name: string, records = this.#effectiveVersions(name)): TokenText[] {
    const [newest] = records;
    if (newest === undefined) return [];
    const texts = records.flatMap(({ secrets }) => secrets).filter((text) => this.#isSigned(name, newest, text));
    const distinct = texts.filter(({ hash }, i) => texts.findIndex((text) => text.hash === hash) === i);
    return distinct.flatMap((text) => {
      const until = earliestExpiry(text, records);
      if (until === ENDED) return [];
      return until === undefined ? text : { ...text, until };
    });
  }

  /** Whether one of the present secrets has signed this text with these permissions. */
  #isSigned(name: string, record: SignedFields, { hash, proofs = {} }: TokenText): boolean {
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
  #newProofs(name: string, record: SignedFields, hash: string): TokenText['proofs'] {
    const secret = this.#secret;
    if (secret === undefined) return {};
    const covered = signedContent(name, record, hash);
    const sign = (fingerprint: string): string => secret.prove('access token', covered, fingerprint);
    return Object.fromEntries(secret.fingerprints.map((fingerprint) => [fingerprint, sign(fingerprint)]));
  }

  #newText(name: string, record: SignedFields): Omit<TokenText, 'until'> & { readonly text: string } {
    const text = `${TEXT_PREFIX}${name}.${randomBytes(32).toString('base64url')}`;
    const hash = hashOf(text);
    return { text, hash, proofs: this.#newProofs(name, record, hash) };
  }

  /** Replaces all concurrent versions with `record`. Every earlier text that `record` omits is added to `ended`. */
  #write(name: string, record: TokenRecord): void {
    const register = this.#store.reservedRegister<TokenRecord>(KEY_PREFIX + name);
    if (record.isRevoked === true) {
      // A revocation needs no list of ended texts, because a new token of this name has another generation. So the
      // record is small, and revoking cannot fail because of its size.
      const { generation = 0, created } = record;
      return register.set({ generation, allow: [], created, secrets: [], isRevoked: true });
    }
    const known = this.#storedVersions(name).flatMap(({ secrets, ended = [] }) => [
      ...secrets.map(({ hash }) => hash),
      ...ended,
    ]);
    const valid = new Set(record.secrets.map(({ hash }) => hash));
    register.set({ ...record, ended: [...new Set(known)].filter((hash) => !valid.has(hash)) });
  }
}

/** Whether a value has the form of a record. An unsigned backup can contain any value. */
function isTokenRecord(value: unknown): boolean {
  const { generation = 0, allow, created, secrets, ended = [] } = Object(value) as Partial<TokenRecord>;
  const areStrings = (list: unknown): boolean => Array.isArray(list) && list.every((one) => typeof one === 'string');
  const isTokenText = (text: unknown): boolean => {
    const { hash, until = 0, proofs = {} } = Object(text) as Partial<TokenText>;
    return typeof hash === 'string' && Number.isFinite(until) && areStrings(Object.values(Object(proofs)));
  };
  return (
    areStrings(allow) &&
    areStrings(ended) &&
    Array.isArray(secrets) &&
    secrets.every(isTokenText) &&
    Number.isFinite(created) &&
    Number.isSafeInteger(generation)
  );
}

/** The earliest end of a text in all versions of its token; undefined for never. */
function earliestExpiry({ hash }: TokenText, records: readonly TokenRecord[]): number | undefined {
  if (records.some(({ ended = [] }) => ended.includes(hash))) return ENDED;
  const texts = records.flatMap(({ secrets }) => secrets).filter((text) => text.hash === hash);
  const end = Math.min(...texts.map(({ until = Infinity }) => until));
  return end === Infinity ? undefined : end;
}

function lastGeneration(records: readonly TokenRecord[]): readonly TokenRecord[] {
  const last = Math.max(...records.map(generationOf));
  return records.filter((record) => generationOf(record) === last);
}

/** The versions of a token, the one with the newest text first; none if one of them revokes it. */
function newestFirstUnlessRevoked(records: readonly TokenRecord[]): readonly TokenRecord[] {
  if (records.some(({ isRevoked }) => isRevoked === true)) return [];
  return records.toSorted((a, b) => b.created - a.created);
}

function generationOf({ generation = 0 }: SignedFields): number {
  return generation;
}

/** The strings that a text's signature covers. Generation 0 is omitted, so records without `generation` stay valid. */
function signedContent(name: string, record: SignedFields, hash: string): string[] {
  const generation = generationOf(record);
  return [name, hash, ...record.allow, ...(generation === 0 ? [] : [`generation ${generation}`])];
}

/** How long a text is valid; undefined for ever. */
export function lifetimeOf(created: number, until: number | undefined): number | undefined {
  return until === undefined ? undefined : until - created;
}

/** Whether a text looks like an access token. */
export function isToken(text: string): boolean {
  return text.startsWith(TEXT_PREFIX);
}

/** Hashes a text. A slow password hash is unnecessary, because the text is random and cannot be guessed. */
function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url');
}
