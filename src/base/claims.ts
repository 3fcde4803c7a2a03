/**
 * What a decided write touches. A *claim* is a mode followed by the name of a key, or of something that no key can be
 * named, such as a value of a unique index. Writes may run side by side only if their common claims are both reads, or
 * both additions.
 */

export const READS = 'r';
export const ADDS = 'a';
export const WRITES = 'w';

export type Claim = `${typeof READS | typeof ADDS | typeof WRITES}${string}`;

/** Begins the names that are no keys. */
const NO_KEY = '\0';

export function claimOf(mode: typeof READS | typeof ADDS | typeof WRITES, ...name: readonly unknown[]): Claim {
  return `${mode}${NO_KEY}${JSON.stringify(name)}`;
}

export function keysOfClaims(claims: readonly Claim[]): string[] {
  return [...new Set(claims.map((claim) => claim.slice(1)).filter((name) => !name.startsWith(NO_KEY)))];
}

/** The claims of several writes, each of which has a holder. */
export class HeldClaims<Holder> {
  /** The last holder of each claim. */
  readonly #holders = new Map<string, Holder>();

  add(claims: readonly Claim[], holder: Holder): void {
    for (const claim of claims) this.#holders.set(claim, holder);
  }

  /** A holder for which a write with these claims must wait. */
  blockerOf(claims: readonly Claim[]): Holder | undefined {
    for (const claim of claims)
      for (const mode of [WRITES, READS, ADDS]) {
        const holder =
          mode === WRITES || !claim.startsWith(mode) ? this.#holders.get(mode + claim.slice(1)) : undefined;
        if (holder !== undefined) return holder;
      }
    return undefined;
  }
}
