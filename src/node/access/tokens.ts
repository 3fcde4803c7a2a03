/**
 * The access tokens of clients. A token has a name, permissions, and a text: the secret string `mgt_name.random` that
 * clients present. To rotate a token is to give it a new text; the previous text stays valid for a while.
 *
 * The store keeps one record for each token, with the hashes of its texts, under a key that clients cannot read or
 * write. Tokens therefore reach every region as all data does. If regions change a record concurrently, the store keeps
 * all versions, and token-record.ts decides what they mean together. A text is valid only if it is signed with the
 * cluster secret (token-signatures.ts).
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
import { randomBytes } from 'node:crypto';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';
import { INTERNAL, LIVE } from '../../store/replica/cells/cells.js';
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import { checkName } from '../runtime/config.js';
import { checkRules, Permissions } from './permissions.js';
import { type ClusterSecret, constantTimeEqual } from './secret.js';
import {
  earliestExpiry,
  ENDED,
  generationOf,
  isTokenRecord,
  lastGeneration,
  newestFirstUnlessRevoked,
  type SignedFields,
  type TokenRecord,
  type TokenText,
} from './token-record.js';
import { TokenSignatures } from './token-signatures.js';
import { hashOf, TEXT_PREFIX } from './token-text.js';

/** A token's record is stored in a register under a reserved (hidden) key: this prefix plus the token's name. */
const KEY_PREFIX = RESERVED.token.prefix;
/** Longer texts cannot be tokens. */
const MAX_CHARACTERS = MAX_NAME_BYTES + 64;

const TEXT = new RegExp(String.raw`^${TEXT_PREFIX}([\w.-]+)\.[\w-]{43}$`);

const DAY_MS = 86_400_000;
/** The record of an expired token is kept so long, for clocks that are ahead and for the sessions of its clients. */
const KEPT_MS = DAY_MS;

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
  readonly #signatures: TokenSignatures;

  /** @param secret undefined if the node requires no credentials */
  constructor(store: Engine, now: () => number, secret: ClusterSecret | undefined) {
    this.#store = store;
    this.now = now;
    this.#secret = secret;
    this.#signatures = new TokenSignatures(secret);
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
    const versions = this.#effectiveVersions(name);
    if (versions.length > 0 && expiryOf(versions) > this.now())
      throw new MerganserError('BAD_ARGUMENT', `there is a token ${name} already; rotate or revoke it`);
    const created = this.now();
    const until = ttl === undefined ? {} : { until: created + ttl };
    // Any version that remains belongs to a revoked or expired token of this name.
    const [former] = this.#versionsOfLastGeneration(name);
    const generation = former === undefined ? 0 : generationOf(former) + 1;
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
      .filter(({ until }) => (until ?? overlapEnd) > created)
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
    const fingerprints = this.#secret?.fingerprints ?? [];
    for (const name of this.#scanNames()) {
      const texts = this.#signedTexts(name);
      const isFullySigned = texts.every(({ proofs = {} }) => fingerprints.every((one) => one in proofs));
      if (isFullySigned) continue;
      const newest = this.#effectiveVersions(name)[0] as TokenRecord;
      const secrets = texts.map((text) => ({ ...text, proofs: this.#signatures.sign(name, newest, text.hash) }));
      this.#write(name, { ...newest, secrets });
    }
  }

  /** Omits expired tokens after their warning period. */
  list(): TokenStatus[] {
    return this.#scanNames().flatMap((name) => (this.#listedUntil(name) > this.now() && this.status(name)) || []);
  }

  /**
   * Deletes the records of tokens that are no longer listed. A record stays if it ends earlier texts of its name,
   * because a region that was cut off may still have those. Errors: those of writes.
   */
  deleteExpired(): void {
    for (const name of this.#scanNames()) {
      const [record, ...others] = this.#storedVersions(name);
      if (record === undefined || others.length > 0 || generationOf(record) > 0) continue;
      const isFirstText = record.secrets.length === 1 && (record.ended ?? []).length === 0;
      if (isFirstText && this.#listedUntil(name) + KEPT_MS < this.now())
        this.#store.reservedRegister(KEY_PREFIX + name).delete();
    }
  }

  #listedUntil(name: string): number {
    const versions = this.#effectiveVersions(name);
    const until = expiryOf(versions);
    return until + warningMs(until - (versions[0]?.created ?? until));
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
    const name = nameIn(text);
    return name === undefined ? undefined : this.valid(name, hashOf(text));
  }

  /** The name in a well-formed text that no record mentions, so that it may still arrive from another node. */
  nameIfUnknown(text: string): string | undefined {
    const name = nameIn(text);
    if (name === undefined) return undefined;
    const hash = hashOf(text);
    const isKnown = this.#storedVersions(name).some(
      ({ secrets, ended }) => secrets.some((one) => one.hash === hash) || ended?.includes(hash) === true,
    );
    return isKnown ? undefined : name;
  }

  /** The token with this name and hash, if it is still valid. */
  valid(name: string, hash: string): ValidToken | undefined {
    const records = this.#effectiveVersions(name);
    for (const record of records) {
      const text = record.secrets.find((one) => constantTimeEqual(one.hash, hash));
      if (text === undefined || !this.#signatures.isSigned(name, record, text)) continue;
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
    const fingerprints = this.#secret?.fingerprints ?? [];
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
      (record) =>
        record.isRevoked === true || record.secrets.some((text) => this.#signatures.isSigned(name, record, text)),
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
  #signedTexts(name: string): TokenText[] {
    const records = this.#effectiveVersions(name);
    const [newest] = records;
    if (newest === undefined) return [];
    const texts = records
      .flatMap(({ secrets }) => secrets)
      .filter((text) => this.#signatures.isSigned(name, newest, text));
    const distinct = texts.filter(({ hash }, i) => texts.findIndex((text) => text.hash === hash) === i);
    return distinct.flatMap((text) => {
      const until = earliestExpiry(text, records);
      if (until === ENDED) return [];
      return until === undefined ? text : { ...text, until };
    });
  }

  #newText(name: string, record: SignedFields): Omit<TokenText, 'until'> & { readonly text: string } {
    const text = `${TEXT_PREFIX}${name}.${randomBytes(32).toString('base64url')}`;
    const hash = hashOf(text);
    return { text, hash, proofs: this.#signatures.sign(name, record, hash) };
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

/** How long a text is valid; undefined for ever. */
export function lifetimeOf(created: number, until: number | undefined): number | undefined {
  return until === undefined ? undefined : until - created;
}

/** How long before and after its expiry operators are warned of a token. Tokens for less than a day are temporary. */
export function warningMs(lifetimeMs: number): number {
  return lifetimeMs >= DAY_MS ? Math.min(10 * DAY_MS, lifetimeMs / 10) : 0;
}

/** When the last text of a token expires. */
function expiryOf(versions: readonly TokenRecord[]): number {
  const texts = versions.flatMap(({ secrets }) => secrets);
  return Math.max(0, ...texts.map((text) => earliestExpiry(text, versions) ?? Number.POSITIVE_INFINITY));
}

function nameIn(text: string): string | undefined {
  return text.length > MAX_CHARACTERS ? undefined : TEXT.exec(text)?.[1];
}
