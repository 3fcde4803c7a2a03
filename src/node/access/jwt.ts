/**
 * Accepts the JSON Web Tokens that an application gives its users (RFC 7519). Nothing of them is stored.
 *
 * Verifying is asynchronous, and logins are not. So a front end first awaits `prepare`, which caches the outcome for
 * `find`. A token without a cached outcome is refused.
 */
import { decodeProtectedHeader, errors, type JWTPayload, jwtVerify } from 'jose';
import { MerganserError } from '../../base/error.js';
import { MAX_ACCESS_TOKEN_BYTES } from '../../protocol/request.js';
import type { NodeLog } from '../runtime/log.js';
import { ClaimRules } from './claim-rules.js';
import { IssuerKeys } from './jwt-keys.js';
import type { JwtOptions } from './jwt-options.js';
import type { Permissions } from './permissions.js';
import { hashOf } from './token-text.js';

export interface ValidJwt {
  readonly subject: string;
  readonly hash: string;
  /** The expiry, in milliseconds since 1970. */
  readonly until: number;
  readonly permissions: Permissions;
  /** Whether the issuer still has the key that signed the token. */
  readonly isTrusted: () => boolean;
}

interface Verified extends Pick<ValidJwt, 'isTrusted'> {
  readonly claims: JWTPayload;
}

const MAX_CACHED = 10_000;
/** Each waits for the issuer at worst, and holds its token meanwhile. */
const MAX_PENDING = 4096;
/** OpenID Connect Core, section 2. */
const SUBJECT = /^[^\p{Cc}\p{Cs}]{1,255}$/u;
/** How far the issuer's clock may be ahead, for the claim `nbf`. The expiry has no tolerance. */
const CLOCK_TOLERANCE_S = 5;

export class Jwts {
  readonly keys: IssuerKeys;
  readonly #rules: ClaimRules;
  readonly #expected: { readonly issuer: string; readonly audience: string };
  /** By hash. Refusals have their own map, so that forged tokens cannot evict valid ones. */
  readonly #valid = new Map<string, ValidJwt>();
  readonly #refusals = new Map<string, MerganserError>();
  readonly #pending = new Map<string, Promise<void>>();

  private constructor(keys: IssuerKeys, rules: ClaimRules, issuer: string, audience: string) {
    this.keys = keys;
    this.#rules = rules;
    this.#expected = { issuer, audience };
    keys.removed = () => this.#valid.clear();
  }

  /** Errors: BAD_CONFIG. */
  static async open(options: JwtOptions, log: NodeLog): Promise<Jwts> {
    const { jwtIssuer = '', jwtAudience = '', jwtAllow = [] } = options;
    if (jwtIssuer === '' || jwtAudience === '' || jwtAllow.length === 0)
      throw new MerganserError('BAD_CONFIG', 'JWTs need --jwt-issuer, --jwt-audience and at least one --jwt-allow');
    const rules = new ClaimRules(jwtAllow);
    return new Jwts(await IssuerKeys.open(options, log), rules, jwtIssuer, jwtAudience);
  }

  /** Verifies a token. Returns undefined if `find` can decide at once. Never rejects. */
  prepare(text: string, now: number): Promise<void> | undefined {
    if (text.length > MAX_ACCESS_TOKEN_BYTES) return undefined;
    const hash = hashOf(text);
    if (this.#valid.has(hash)) return undefined;
    if (!this.#pending.has(hash) && this.#pending.size < MAX_PENDING)
      this.#pending.set(hash, this.#verifyAndCache(text, hash, now));
    return this.#pending.get(hash);
  }

  /** Errors: NOT_AUTHENTICATED; NOT_READY if another attempt may succeed. */
  find(text: string, now: number): ValidJwt {
    if (text.length > MAX_ACCESS_TOKEN_BYTES) throw refusal(`has more than ${MAX_ACCESS_TOKEN_BYTES} characters`);
    const hash = hashOf(text);
    const valid = this.#valid.get(hash);
    if (valid === undefined)
      throw this.#refusals.get(hash) ?? new MerganserError('NOT_READY', 'the JWT is not verified yet; try again');
    if (!(now < valid.until)) throw refusal('has expired');
    return valid;
  }

  async #verifyAndCache(text: string, hash: string, now: number): Promise<void> {
    try {
      const { claims, isTrusted } = await this.#verify(text, now);
      const { sub: subject, exp = 0 } = claims;
      if (typeof subject !== 'string' || !SUBJECT.test(subject))
        throw refusal('needs the claim sub, a text of 1 to 255 characters');
      const permissions = this.#rules.permissionsOf(subject, claims);
      remember(this.#valid, hash, { subject, hash, until: exp * 1000, permissions, isTrusted });
      this.#refusals.delete(hash);
    } catch (error) {
      remember(this.#refusals, hash, explain(error));
    }
    this.#pending.delete(hash);
  }

  async #verify(text: string, now: number): Promise<Verified> {
    const verified = await this.#verifyWithKnownKeys(text, now);
    if (verified !== undefined) return verified;
    await this.keys.refresh();
    const retried = await this.#verifyWithKnownKeys(text, now);
    if (retried !== undefined) return retried;
    if (this.keys.problem === undefined) throw refusal('is not signed with a key and an algorithm of the issuer');
    throw new MerganserError('NOT_READY', 'no known key fits the JWT, and the node cannot read those of the issuer');
  }

  /** Undefined if no key fits the signature. */
  async #verifyWithKnownKeys(text: string, now: number): Promise<Verified | undefined> {
    const { alg = '', kid } = decodeProtectedHeader(text);
    for (const candidate of this.keys.keys) {
      const { key, id = kid, algorithms } = candidate;
      if (!algorithms.includes(alg) || id !== (kid ?? id)) continue;
      try {
        const { payload } = await jwtVerify(text, key, {
          ...this.#expected,
          algorithms,
          requiredClaims: ['exp'],
          currentDate: new Date(now),
          clockTolerance: CLOCK_TOLERANCE_S,
        });
        const isTrusted = (): boolean => this.keys.has(candidate);
        if (isTrusted()) return { claims: payload, isTrusted };
      } catch (error) {
        // jose examines the claims only after the signature.
        if (error instanceof errors.JWTClaimValidationFailed || error instanceof errors.JWTExpired) throw error;
      }
    }
    return undefined;
  }
}

function remember<T>(cache: Map<string, T>, hash: string, outcome: T): void {
  cache.set(hash, outcome);
  if (cache.size > MAX_CACHED) cache.delete(cache.keys().next().value as string);
}

function explain(error: unknown): MerganserError {
  if (error instanceof MerganserError) return error;
  if (error instanceof errors.JWTExpired) return refusal('has expired');
  if (!(error instanceof errors.JWTClaimValidationFailed)) return refusal('is malformed');
  if (error.reason === 'missing') return refusal(`lacks the claim ${error.claim}`);
  return refusal(error.claim === 'nbf' ? 'is not valid yet; compare the clocks' : `has a wrong claim ${error.claim}`);
}

function refusal(problem: string): MerganserError {
  return new MerganserError('NOT_AUTHENTICATED', `the JWT ${problem}`);
}
