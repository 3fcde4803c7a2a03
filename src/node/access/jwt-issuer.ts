/** One issuer of JWTs, with its own keys, audiences and rules. */
import { decodeProtectedHeader, errors, type JWTPayload, jwtVerify } from 'jose';
import { MerganserError } from '../../base/error.js';
import type { NodeLog } from '../runtime/log.js';
import { ClaimRules } from './claim-rules.js';
import { IssuerKeys } from './jwt-keys.js';
import type { JwtIssuerOptions } from './jwt-options.js';

interface Verified {
  readonly claims: JWTPayload;
  /** Whether the issuer still has the key that signed the token. */
  readonly isTrusted: () => boolean;
}

type Audience = readonly [claim: string, value: string];

/** Cognito and Clerk name the application in another claim than `aud`. */
const OTHER_CLAIM = /^(client_id|azp)=(.+)$/;
/** OpenID Connect Core, section 2. */
const SUBJECT = /^[^\p{Cc}\p{Cs}]{1,255}$/u;
/** How far the issuer's clock may be ahead, for the claim `nbf`. The expiry has no tolerance. */
const CLOCK_TOLERANCE_S = 5;
const MAX_QUOTED = 200;

export class JwtIssuer {
  /** The claim `iss`. */
  readonly name: string;
  /** The issuer after which its users are named: itself, or one with the same users. */
  readonly directory: string;
  readonly keys: IssuerKeys;
  readonly rules: ClaimRules;
  readonly #audiences: readonly Audience[];

  private constructor(
    name: string,
    keys: IssuerKeys,
    rules: ClaimRules,
    audiences: readonly string[],
    directory: string = name,
  ) {
    this.directory = directory;
    this.name = name;
    this.keys = keys;
    this.rules = rules;
    this.#audiences = audiences.map((text) => {
      const [, claim = 'aud', value = text] = OTHER_CLAIM.exec(text) ?? [];
      return [claim, value];
    });
  }

  /** Errors: BAD_CONFIG. */
  static async open(options: JwtIssuerOptions, log: NodeLog): Promise<JwtIssuer> {
    const { jwtIssuer = '', jwtAudience, jwtAllow = [] } = options;
    const rules = new ClaimRules(jwtAllow);
    const { conditions } = rules;
    // Rules that each name their application need no further audience.
    const audiences = [jwtAudience ?? (conditions.every((one) => OTHER_CLAIM.test(one)) ? conditions : [])].flat();
    if (jwtIssuer === '' || audiences.length === 0 || audiences.includes('') || jwtAllow.length === 0) {
      const whose = jwtIssuer === '' ? 'JWTs' : `the JWTs of ${jwtIssuer}`;
      throw new MerganserError('BAD_CONFIG', `${whose} need --jwt-issuer, --jwt-audience and at least one --jwt-allow`);
    }
    return new JwtIssuer(jwtIssuer, await IssuerKeys.open(options, log), rules, audiences, options.jwtSameUsersAs);
  }

  /** Errors: NOT_AUTHENTICATED, NOT_READY, and those of jose. */
  async verify(text: string, now: number): Promise<Verified & { readonly subject: string }> {
    const { claims, isTrusted } = await this.#verifySignature(text, now);
    this.#checkAudience(claims);
    const { sub: subject } = claims;
    if (typeof subject === 'string' && SUBJECT.test(subject)) return { claims, isTrusted, subject };
    throw refusal('needs the claim sub, a text of 1 to 255 characters');
  }

  #checkAudience(claims: JWTPayload): void {
    if (this.#audiences.some(([claim, value]) => [claims[claim]].flat().includes(value))) return;
    const problems = new Set(this.#audiences.map(([claim]) => wrongClaim(claims, claim)));
    const other = ['client_id', 'azp'].find((claim) => claims[claim] !== undefined);
    const remedy = claims.aud === undefined && other !== undefined ? `, which also takes ${other}=NAME` : '';
    throw refusal(`${[...problems].join(', and ')}; compare --jwt-audience${remedy}`);
  }

  async #verifySignature(text: string, now: number): Promise<Verified> {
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
          issuer: this.name,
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

export function wrongClaim(claims: JWTPayload, name: string): string {
  if (claims[name] === undefined) return `lacks the claim ${name}`;
  return `has a wrong claim ${name}, ${JSON.stringify(claims[name])
    .slice(0, MAX_QUOTED)
    .replaceAll(/[^ -~]/g, '?')}`;
}

export function refusal(problem: string): MerganserError {
  return new MerganserError('NOT_AUTHENTICATED', `the JWT ${problem}`);
}
