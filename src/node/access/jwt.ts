/**
 * Accepts the JSON Web Tokens that an application gives its users (RFC 7519). Nothing of them is stored.
 *
 * Verifying is asynchronous, and logins are not. So a front end first awaits `prepare`, which caches the outcome for
 * `find`. A token without a cached outcome is refused.
 */
import { decodeJwt, errors } from 'jose';
import { MerganserError } from '../../base/error.js';
import { MAX_ACCESS_TOKEN_BYTES } from '../../protocol/request.js';
import type { NodeLog } from '../runtime/log.js';
import type { RuleOutcome } from './claim-rules.js';
import { JwtIssuer, refusal, wrongClaim } from './jwt-issuer.js';
import type { JwtIssuerOptions } from './jwt-options.js';
import type { Permissions } from './permissions.js';
import { hashOf } from './token-text.js';

export interface ValidJwt {
  /** Differs between the users of all issuers, and from the name of a stored token, which has no space. */
  readonly name: string;
  readonly hash: string;
  /** The expiry, in milliseconds since 1970. */
  readonly until: number;
  readonly permissions: Permissions;
  /** Whether the issuer still has the key that signed the token. */
  readonly isTrusted: () => boolean;
}

/** The answer to `merganser token check`. */
export interface JwtReport {
  readonly issuer: string;
  readonly subject: string;
  readonly until: number;
  readonly rules: readonly RuleOutcome[];
}

const MAX_CACHED = 10_000;
/** Each waits for the issuer at worst, and holds its token meanwhile. */
const MAX_PENDING = 4096;

export class Jwts {
  readonly issuers: readonly JwtIssuer[];
  /** That of `--jwt-issuer`. Its users are named as at nodes of release 0.4, with which they share sessions. */
  readonly #mainIssuer: string | undefined;
  /** By hash. Refusals have their own map, so that forged tokens cannot evict valid ones. */
  readonly #valid = new Map<string, ValidJwt>();
  readonly #refusals = new Map<string, MerganserError>();
  readonly #pending = new Map<string, Promise<void>>();

  private constructor(issuers: readonly JwtIssuer[], mainIssuer: string | undefined) {
    this.issuers = issuers;
    this.#mainIssuer = mainIssuer;
    for (const { keys } of issuers) keys.removed = () => this.#valid.clear();
  }

  /** Errors: BAD_CONFIG. */
  static async open(all: readonly JwtIssuerOptions[], mainIssuer: string | undefined, log: NodeLog): Promise<Jwts> {
    const issuers = await Promise.all(all.map((options) => JwtIssuer.open(options, log)));
    for (const { directory } of issuers)
      if (!issuers.some((one) => one.name === directory && one.directory === directory))
        throw new MerganserError(
          'BAD_CONFIG',
          `jwt-same-users-as names ${directory}; name an issuer of this node that does not have this setting`,
        );
    for (const [i, issuer] of issuers.entries()) for (const other of issuers.slice(i + 1)) checkApart(issuer, other);
    return new Jwts(issuers, mainIssuer);
  }

  /** Explains what each rule grants to a token. Errors: as `find`. */
  async check(text: string, now: number): Promise<JwtReport> {
    await this.prepare(text, now);
    const { until } = this.find(text, now);
    const [{ name, rules }, claims] = [this.#issuerOf(text), decodeJwt(text)];
    return { issuer: name, subject: claims.sub as string, until, rules: rules.explain(claims) };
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
      const issuer = this.#issuerOf(text);
      const { claims, subject, isTrusted } = await issuer.verify(text, now);
      const isMain = issuer.directory === this.#mainIssuer;
      const name = isMain ? `user ${subject}` : `issuer ${hashOf(issuer.directory).slice(0, 16)} user ${subject}`;
      const owner = isMain ? undefined : `the user ${subject} of ${issuer.directory}`;
      const permissions = issuer.rules.permissionsOf(subject, claims, owner);
      remember(this.#valid, hash, { name, hash, until: (claims.exp ?? 0) * 1000, permissions, isTrusted });
      this.#refusals.delete(hash);
    } catch (error) {
      remember(this.#refusals, hash, explain(error));
    }
    this.#pending.delete(hash);
  }

  /** The unverified claim only selects the keys, so no issuer can sign for another one. */
  #issuerOf(text: string): JwtIssuer {
    const claims = decodeJwt(text);
    const issuer = this.issuers.find(({ name }) => name === claims.iss);
    if (issuer === undefined) throw refusal(`${wrongClaim(claims, 'iss')}; compare --jwt-issuer`);
    return issuer;
  }
}

/** Errors: BAD_CONFIG. */
function checkApart(a: JwtIssuer, b: JwtIssuer): void {
  if (a.name === b.name)
    throw new MerganserError(
      'BAD_CONFIG',
      `the issuer ${a.name} is set twice; list its audiences and rules in one place`,
    );
  const rules = a.directory === b.directory ? undefined : a.rules.overlapWith(b.rules);
  if (rules !== undefined)
    throw new MerganserError(
      'BAD_CONFIG',
      `with the rules ${rules.join(' and ')}, ${a.name} and ${b.name} could speak for each other's users; begin each issuer's rule with its own prefix, or set jwt-same-users-as if their users are the same`,
    );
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
