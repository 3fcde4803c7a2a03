/**
 * The hashes under which a write is known. Two writes that claim one hash are duplicates (duplicates.ts).
 *
 * The *identity* of a write is its id with its keys. A write with a scope, or an HTTP request, is named more exactly,
 * so several of them may have one identity. They claim it for their *group*, like a shared lock: it then conflicts only
 * with writes outside that group. So an event counts once although one consumer gives a scope and another does not.
 */
import { HASH_LENGTH } from '../../../writes/id-hash.js';

/** Stored in receipts. */
export const Group = { requests: 0x15, scopes: 0x2a } as const;
export type Group = (typeof Group)[keyof typeof Group];

/** What a write claims besides its first hash. Release 0.7 reads only `alias`, and 0.6 nothing. */
export interface FurtherClaims {
  readonly alias?: string | undefined;
  /** Set if `alias` is an identity that this group shares. */
  readonly group?: Group | undefined;
  readonly others?: readonly string[] | undefined;
}

export const NO_FURTHER_CLAIMS: FurtherClaims = {};

export interface KnownHashes {
  knows(hash: string): boolean;
}

/** The hash that tells which group has claimed an identity. */
export function markOf(identity: string, group: Group): string {
  return String.fromCharCode(...Array.from(identity, (char) => char.charCodeAt(0) ^ group));
}

export function isClaimedOutside(ids: KnownHashes, identity: string, group: Group): boolean {
  return ids.knows(identity) && !ids.knows(markOf(identity, group));
}

/** Only the first write claims the identity, because release 0.7 would take the next for a duplicate. */
export function claimsInGroup(
  ids: KnownHashes,
  identity: string,
  group: Group,
  others: readonly string[] = [],
): FurtherClaims {
  return ids.knows(identity) ? { alias: others[0], others: others.slice(1) } : { alias: identity, group, others };
}

export function hashesIn({ alias, group, others = [] }: FurtherClaims): string[] {
  if (alias === undefined) return [];
  return group === undefined ? [alias, ...others] : [alias, markOf(alias, group), ...others];
}

/** The fields of a receipt: the alias, and then perhaps the code of the group with the other hashes. */
export function encodeClaims({ alias, group, others = [] }: FurtherClaims): string[] {
  if (alias === undefined) return [];
  return group === undefined && others.length === 0
    ? [alias]
    : [alias, String.fromCharCode(group ?? 0) + others.join('')];
}

export function decodeClaims(alias: unknown, rest: unknown): FurtherClaims {
  if (typeof alias !== 'string') return NO_FURTHER_CLAIMS;
  if (typeof rest !== 'string') return { alias };
  const others: string[] = [];
  for (let i = 1; i < rest.length; i += HASH_LENGTH) others.push(rest.slice(i, i + HASH_LENGTH));
  return { alias, group: Object.values(Group).find((code) => code === rest.charCodeAt(0)), others };
}
