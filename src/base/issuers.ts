/**
 * Records which run of a node has made which writes. A node writes under an identity, its *actor*, and numbers its
 * writes 1, 2, 3… (*dots*). After a restart, the new run (*incarnation*) may continue with the same actor
 * (sync/replication/actor-reuse.ts). The incarnations that have used an actor are its *issuers*. Each issuer issued the
 * dots above its `since`, up to the `since` of the next issuer.
 *
 * A dot identifies an operation only together with its issuer. Writes that seemed lost in a crash may still exist
 * somewhere, while a later incarnation has issued the same dots again. Therefore a node that claims "I have this actor
 * up to n" also lists the issuers. If two lists disagree about a dot, the later incarnation is right, and the replica
 * with the earlier one has a *diverged write*: other replicas have a different operation under the same dot.
 *
 * Example: incarnation 10 crashes after dot 7, but no other node has received more than dot 5. Incarnation 20 continues
 * with dot 6, so the issuers are 10 (since 0) and 20 (since 5). If the process of incarnation 10 was only paused and
 * wakes up, it claims 7 dots, all issued by 10: its dots 6 and 7 are diverged writes.
 *
 * Invariants: incarnations and `since` ascend, and each issuer but the last has issued at least one dot. The list
 * starts with the incarnation that created the actor, since 0, unless it was truncated to the last MAX_ISSUERS.
 */

/**
 * Maximum length of the list. Older issuers can be dropped: a node continues an actor only after waiting for all
 * members, so no member lags this many issuers behind.
 */
export const MAX_ISSUERS = 8;

export interface Issuer {
  readonly incarnation: number;
  /** The last dot before the incarnation's first one. */
  readonly since: number;
}

export type Issuers = readonly Issuer[];

/** The incarnation that issued a dot; undefined if the list does not reach back that far. */
export function issuerOf(issuers: Issuers, dot: number): Issuer | undefined {
  return issuers.findLast(({ since }) => since < dot);
}

/** The last dot that an incarnation can have issued; undefined if it is not in the list. */
export function lastDotOf(issuers: Issuers, incarnation: number): number | undefined {
  const i = issuers.findIndex((issuer) => issuer.incarnation === incarnation);
  return i === -1 ? undefined : (issuers[i + 1]?.since ?? Number.POSITIVE_INFINITY);
}

/**
 * Merges two lists. If two incarnations claim the same dots, the later one wins. Example: [10 since 0, 20 since 5] and
 * [10 since 0, 30 since 5] give the second list, because 30 has issued all dots of 20 again. Returns `a` itself if it
 * already contains every issuer of `b`.
 */
export function mergeIssuers(a: Issuers, b: Issuers): Issuers {
  if (a === b || areSameIssuers(a, b) || b.every((issuer) => a.some((known) => isSameIssuer(known, issuer)))) return a;
  // A list that was truncated to MAX_ISSUERS has dropped its oldest issuers. Do not restore them from the other list.
  const oldest = Math.max(oldestKnown(a), oldestKnown(b));
  const newestFirst = [...a, ...b]
    .filter(({ incarnation }) => incarnation >= oldest)
    .sort((first, second) => second.incarnation - first.incarnation || second.since - first.since);
  // Build the result from its end. Keep an issuer only if it has at least one dot before the next issuer begins.
  const merged: Issuer[] = [];
  for (const issuer of newestFirst) {
    const later = merged[0];
    const isRepeated = issuer.incarnation === later?.incarnation;
    const areAllDotsReissued = later !== undefined && issuer.since >= later.since;
    if (!isRepeated && !areAllDotsReissued) merged.unshift(issuer);
  }
  return merged.slice(-MAX_ISSUERS);
}

/**
 * The first diverged write of a replica that has the dots up to `lastDot` from `issuers`: the first dot that `other`
 * attributes to a later incarnation. In the example above, that is dot 6. Undefined if there is none, or if one of the
 * lists does not reach back far enough to tell.
 */
export function firstDivergedDot(issuers: Issuers, lastDot: number, other: Issuers): number | undefined {
  if (lastDot === 0) return undefined;
  // `other` was truncated, and even its oldest issuer is later than all of `issuers`. No member lags that far behind
  // (see MAX_ISSUERS), so the replica's last dot counts as diverged.
  if ((issuers.at(-1)?.incarnation ?? 0) < oldestKnown(other)) return lastDot;
  // At the first dot of each issuer in `other`, check whether the replica has that dot from an earlier incarnation.
  for (const { incarnation, since } of other) {
    if (since >= lastDot) return undefined;
    const issued = issuerOf(issuers, since + 1);
    if (issued !== undefined && issued.incarnation < incarnation) return since + 1;
  }
  return undefined;
}

/** The first incarnation of a list that has dropped earlier ones; 0 for a complete list. */
function oldestKnown([first]: Issuers): number {
  return first === undefined || first.since === 0 ? 0 : first.incarnation;
}

export function areSameIssuers(a: Issuers, b: Issuers): boolean {
  return a.length === b.length && a.every((issuer, i) => isSameIssuer(issuer, b[i] as Issuer));
}

function isSameIssuer(a: Issuer, b: Issuer): boolean {
  return a.incarnation === b.incarnation && a.since === b.since;
}
