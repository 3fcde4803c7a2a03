/**
 * The default expiry of new keys, by the prefixes of their names. The node that creates a key writes the expiry, which
 * then replicates like an explicit one. So regions with other settings still agree on when the key ends.
 */
import { checkTtl, timeAfter } from '../../base/expiry-time.js';
import type { Duration } from '../../base/units.js';

/** Prefix → milliseconds from the creation of the key. The longest matching prefix counts. */
export type DefaultTtls = Readonly<Record<string, Duration>>;

export class DefaultExpiry {
  /** Longest prefix first. */
  readonly #ttls: readonly (readonly [prefix: string, ttl: number])[];

  constructor(ttls: DefaultTtls) {
    this.#ttls = Object.entries(ttls)
      .map(([prefix, ttl]) => [prefix, checkTtl(ttl)] as const)
      .sort(([a], [b]) => b.length - a.length);
  }

  /**
   * The expiry time of a key that is created at `now`, in milliseconds since 1970. Returns NEVER if the matching ttl is
   * infinite, and undefined if no prefix matches.
   */
  timeFor(key: string, now: number): number | undefined {
    // Keys that begin with NUL are reserved for Merganser's own data, which a user's setting must not expire.
    if (key.startsWith('\u0000')) return undefined;
    const [, ttl] = this.#ttls.find(([prefix]) => key.startsWith(prefix)) ?? [];
    return ttl === undefined ? undefined : timeAfter(ttl, now);
  }
}
