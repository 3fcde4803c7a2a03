/**
 * The plain hashes of a receipt after its first one, as release 0.9 reads and writes them (former-names.ts). Two writes
 * that claim one hash are duplicates (duplicates.ts).
 *
 * Several writes may have one *identity*, if a scope or their operations name them more exactly. They claim it for their
 * *group*, like a shared lock: it then conflicts only with writes outside that group.
 */
import { HASH_LENGTH } from '../../../writes/id-hash.js';

/** Stored in receipts. */
export const Group = { requests: 0x15, scopes: 0x2a } as const;
export type Group = (typeof Group)[keyof typeof Group];

export interface FurtherClaims {
  readonly alias?: string | undefined;
  /** Set if `alias` is an identity that this group shares. */
  readonly group?: Group | undefined;
  readonly others?: readonly string[] | undefined;
}

export const NO_FURTHER_CLAIMS: FurtherClaims = {};

interface KnownHashes {
  knows(hash: string): boolean;
}

/** The hash that tells which group has claimed an identity. */
function markOf(identity: string, group: Group): string {
  return String.fromCharCode(...Array.from(identity, (char) => char.charCodeAt(0) ^ group));
}

export function isClaimedOutside(ids: KnownHashes, identity: string, group: Group): boolean {
  return ids.knows(identity) && !ids.knows(markOf(identity, group));
}

/** Only the first write claims the identity, or each further one would be contested. */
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
