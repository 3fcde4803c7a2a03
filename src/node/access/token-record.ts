/**
 * The stored record of an access token (tokens.ts), and the rules for its concurrent versions. A *text* is the secret
 * string that clients present.
 *
 * A revocation wins over every concurrent change of the same token, so a revoked token cannot return. A new token with
 * the same name has a higher generation. Records of earlier generations are ignored, even if another region has changed
 * the revoked token before it learned of the revocation.
 *
 * A text that has ended never becomes valid again. Each record lists the hashes of its ended texts as tombstones, 43
 * bytes each. If concurrent versions disagree on when a text ends, the earliest time wins. So a region that has not
 * learned of a rotation cannot undo it.
 */
import { isPlainObject } from '../../base/argument.js';

/** The `until` of a text that a record lists as ended: a time in the past. */
export const ENDED = 0;

/** The stored form of a text, which has only its hash. Times are in milliseconds since 1970. */
export interface TokenText {
  readonly hash: string;
  /** The end of its validity; undefined for never. */
  readonly until?: number;
  /**
   * The signatures (HMACs) of the text, one per cluster secret, under the *fingerprint* that identifies that secret.
   * May be missing if the record was restored from an unsigned backup.
   */
  readonly proofs?: Readonly<Record<string, string>> | undefined;
}

export interface TokenRecord {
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
export type SignedFields = Pick<TokenRecord, 'allow' | 'generation'>;

/** Whether a value has the form of a record. An unsigned backup can contain any value. */
export function isTokenRecord(value: unknown): boolean {
  const { generation = 0, allow, created, secrets, ended = [] } = Object(value) as Partial<TokenRecord>;
  const areStrings = (list: unknown): boolean => Array.isArray(list) && list.every((one) => typeof one === 'string');
  const isTokenText = (text: unknown): boolean => {
    const { hash, until = 0, proofs = {} } = Object(text) as Partial<TokenText>;
    return (
      typeof hash === 'string' && Number.isFinite(until) && isPlainObject(proofs) && areStrings(Object.values(proofs))
    );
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
export function earliestExpiry({ hash }: TokenText, records: readonly TokenRecord[]): number | undefined {
  if (records.some(({ ended = [] }) => ended.includes(hash))) return ENDED;
  const texts = records.flatMap(({ secrets }) => secrets).filter((text) => text.hash === hash);
  const end = Math.min(...texts.map(({ until = Infinity }) => until));
  return end === Infinity ? undefined : end;
}

export function lastGeneration(records: readonly TokenRecord[]): readonly TokenRecord[] {
  const last = Math.max(...records.map(generationOf));
  return records.filter((record) => generationOf(record) === last);
}

/** The versions of a token, the one with the newest text first; none if one of them revokes it. */
export function newestFirstUnlessRevoked(records: readonly TokenRecord[]): readonly TokenRecord[] {
  if (records.some(({ isRevoked }) => isRevoked === true)) return [];
  return records.toSorted((a, b) => b.created - a.created);
}

export function generationOf({ generation = 0 }: SignedFields): number {
  return generation;
}
