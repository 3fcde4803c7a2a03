/** The members that `Store` had in the first release, for programs that still use them. */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import { Access } from '../writes/access.js';
import { digest } from '../replica/digests/digest.js';
import { HandleSource } from '../data-types/handle-source.js';
import { Replica, type ReplicaOptions } from '../replica/replica.js';
import type { TokenDot } from '../replica/tokens/dot-codec.js';
import { namedVector } from '../replica/tokens/session-token.js';
import { type Coverage, TokenCoverage } from '../replica/tokens/token-coverage.js';

/** `new Store({ node, incarnation, clock })` makes a store without a node: no replication, watchers or clean-up. */
export function accessOf(source: Access | ReplicaOptions): Access {
  return source instanceof Access ? source : new Access(new Replica(source));
}

export class DeprecatedStore extends HandleSource {
  readonly #access: Access;

  constructor(access: Access) {
    super(access);
    this.#access = access;
  }

  /** @deprecated Use `node.waitFor(token)`. */
  covers(token: string, options?: NoOptions): Coverage {
    refuseOptions(options);
    return new TokenCoverage(this.#access.replica, token).check(Number.POSITIVE_INFINITY);
  }

  /** @deprecated Use `node.waitFor(token)`. */
  lacking(token: string, options?: NoOptions): TokenDot[] {
    refuseOptions(options);
    return [...new TokenCoverage(this.#access.replica, token).missing];
  }

  /** @deprecated Use `token()`. */
  vv(options?: NoOptions): Record<string, number> {
    refuseOptions(options);
    return namedVector(this.#access.replica.vv, this.#access.replica.actors);
  }

  /** @deprecated Use `node.digest()`, which does not block the process. */
  digest(options?: NoOptions): string {
    refuseOptions(options);
    return digest(this.#access.replica);
  }

  /** @deprecated Use `token()`. */
  get dot(): number {
    const { vv, self } = this.#access.replica;
    return vv.get(self);
  }

  /** @deprecated Use `node.status()`. */
  get conflicts(): ReadonlySet<string> {
    this.#access.replica.finishMerging();
    return this.#access.replica.conflicts;
  }

  /** @deprecated Use `node.status().memory`. */
  get bytes(): number {
    return this.#access.replica.bytes;
  }

  /** @deprecated A refused write tells the reason. */
  get isFenced(): boolean {
    return this.#access.isFenced;
  }
}
