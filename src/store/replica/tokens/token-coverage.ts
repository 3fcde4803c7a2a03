/**
 * Tracks which writes of a session token this replica still lacks. A token lists the last write (dot) that a client
 * has seen of each writer, and the client waits until all these writes are visible here.
 *
 * The node calls `check` for every waiting client in each of its steps, and a forged token can list thousands of
 * nodes. So a check examines only a few of the missing writes, and the next check continues round-robin.
 *
 * A token names a write by node, incarnation (one run of the node) and number `n`. The incarnation matters because
 * numbers can be reused. Example: `us` makes the writes 1 to 10, and crashes when only 8 are replicated. Its next
 * incarnation continues the same actor with a new write 9. A token with the old write 9 is then `lost`.
 *
 * Invariant: writes that were visible once are not examined again, because they stay visible.
 * Cost of a check: up to `MAX_EXAMINED` look-ups, and one for each write that has arrived.
 */
import { lastDotOf } from '../../../base/issuers.js';
import type { Replica } from '../replica.js';
import type { TokenDot } from './dot-codec.js';
import { readToken } from './session-token.js';

/** yes: everything is visible here. not yet: some writes may still arrive. lost: some writes exist on no node. */
export type Coverage = 'yes' | 'not yet' | 'lost';

/** The most missing writes that one check examines. In most clusters, this is enough for a whole token. */
const MAX_EXAMINED = 16;

export class TokenCoverage {
  readonly #replica: Replica;
  readonly #missing: TokenDot[];
  /** Index of the missing write that is examined next. */
  #next = 0;
  /**
   * Set by `check`: whether a missing write belongs to an incarnation that has ended. Such a write may be lost, so the
   * caller then requests the version vectors of the other members.
   */
  lacksWriteOfEndedIncarnation = false;

  /** Errors: BAD_TOKEN. */
  constructor(replica: Replica, token: string) {
    this.#replica = replica;
    this.#missing = readToken(token).filter((dot) => !this.#isVisible(dot));
  }

  /** The writes that were not visible when they were examined last. */
  get missing(): readonly TokenDot[] {
    return this.#missing;
  }

  check(maxExamined: number = MAX_EXAMINED): Coverage {
    const { actors } = this.#replica;
    this.lacksWriteOfEndedIncarnation = false;
    for (let examined = 0; examined < Math.min(maxExamined, this.#missing.length);) {
      this.#next %= this.#missing.length;
      const dot = this.#missing[this.#next] as TokenDot;
      if (this.#isVisible(dot)) {
        // Removes the write from the list; the last one takes its place.
        const last = this.#missing.pop() as TokenDot;
        if (last !== dot) this.#missing[this.#next] = last;
        continue;
      }
      // The write can never arrive in two cases: its node has restarted without it and continued from an earlier dot,
      // or the incarnation is *final*, which means that no replica has further writes of it.
      if (dot.n > this.#lastSurvivingDot(dot) || this.#replica.cluster.isFinal(dot.node, dot.incarnation))
        return 'lost';
      this.lacksWriteOfEndedIncarnation ||= dot.incarnation <= actors.nodes.endedUpTo(dot.node);
      this.#next++;
      examined++;
    }
    return this.#missing.length === 0 ? 'yes' : 'not yet';
  }

  /** Whether this replica has the write itself, and not merely a later write that has reused its number. */
  #isVisible(dot: TokenDot): boolean {
    const { actors, vv } = this.#replica;
    const actor = actors.actorOfIncarnation(dot.node, dot.incarnation);
    return dot.n <= (actor === undefined ? 0 : Math.min(vv.get(actor), this.#lastSurvivingDot(dot)));
  }

  /** The dot after which a later incarnation took over the actor; infinite if none is known to have done so. */
  #lastSurvivingDot({ node, incarnation }: TokenDot): number {
    const { actors } = this.#replica;
    const actor = actors.actorOfIncarnation(node, incarnation);
    return (
      (actor === undefined ? undefined : lastDotOf(actors.issuers(actor), incarnation)) ?? Number.POSITIVE_INFINITY
    );
  }
}
