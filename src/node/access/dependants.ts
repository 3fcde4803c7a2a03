/**
 * A dependant is a connection or request that was opened with a credential. This file ends the dependants as soon as
 * their credential ends: an access token expires or is revoked, or a secret of the cluster is replaced.
 *
 * `DEPENDANTS` lists all kinds, and the tests open each kind with each credential. Invitations are not in the list:
 * their credential is checked when they are used.
 *
 * Ending an 'HTTP connection' does not close it, because it may carry requests with other credentials. It only counts
 * as unauthenticated again, so the node may close it to make room (strangers.ts).
 *
 * Cost: one listener for each credential in use, however many connections have shown it.
 */
import type { MerganserError } from '../../base/error.js';

export const DEPENDANTS = [
  'HTTP connection',
  'HTTP request',
  'event stream',
  'SDK client',
  'Redis client',
  'editor',
  'link',
] as const;
export type Dependant = (typeof DEPENDANTS)[number];

type End = (error: MerganserError) => void;

/** The dependants of one credential. */
interface Group {
  /** For each dependant: the function that ends it → its kind. */
  readonly ends: Map<End, Dependant>;
  /** Stops watching the credential. Called when the group is removed. */
  readonly unwatch: () => void;
}

export class Dependants {
  /** By credential: the hash of a token, or the fingerprint of a secret. */
  readonly #groups = new Map<string, Group>();

  /**
   * Registers a dependant, with the callback `end` that closes it. Returns a function that unregisters it.
   * @param watch called for the first dependant of a credential. It starts a watcher, which calls `Dependants.end` when
   *   the credential ends, and returns a function that stops the watcher
   */
  add(credential: string, dependant: Dependant, end: End, watch: () => () => void): () => void {
    const group = this.#groups.get(credential) ?? this.#openGroup(credential, watch);
    group.ends.set(end, dependant);
    return () => {
      const wasRegistered = group.ends.delete(end);
      if (wasRegistered && group.ends.size === 0) this.#closeGroup(credential, group);
    };
  }

  /** Ends everything that was opened with a credential. Returns how many there were of each kind, for the log. */
  end(credential: string, error: MerganserError): Readonly<Partial<Record<Dependant, number>>> {
    const group = this.#groups.get(credential);
    if (group === undefined) return {};
    this.#closeGroup(credential, group);
    const counts: Partial<Record<Dependant, number>> = {};
    for (const [end, dependant] of group.ends) {
      counts[dependant] = (counts[dependant] ?? 0) + 1;
      end(error);
    }
    return counts;
  }

  #openGroup(credential: string, watch: () => () => void): Group {
    const unwatch = watch();
    const group: Group = { ends: new Map(), unwatch };
    this.#groups.set(credential, group);
    return group;
  }

  #closeGroup(credential: string, group: Group): void {
    // `Dependants.end` may have removed this group already, before its last dependant unregisters.
    if (this.#groups.get(credential) !== group) return;
    this.#groups.delete(credential);
    group.unwatch();
  }
}
