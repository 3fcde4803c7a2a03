/**
 * Keeps an old data folder or backup from showing the calls and agents of its time. After a quick restart, the shares
 * of clients rightly count for the grace period (base/node-states.ts); those of a longer past must not.
 */
import { toMilliseconds } from '../../base/hlc.js';
import type { Replica } from '../../store/replica.js';
import type { Membership } from '../../sync/membership/membership.js';
import { ALIVE_MARK_MS, type AliveMark } from '../storage/alive-mark.js';

/** By this time after the start, the members that do not run count as down. */
const DETECTION_MS = 15_000;

export class PastShares {
  readonly #replica: Replica;
  readonly #mark: AliveMark | undefined;
  readonly #startedAt: number;
  #readyAt: number | undefined;
  #markedAt = 0;

  /** @param startedAt when the node's start began: splitting and loading do not make a folder old */
  constructor(replica: Replica, mark: AliveMark | undefined, startedAt: number) {
    this.#startedAt = startedAt;
    this.#replica = replica;
    this.#mark = mark;
  }

  /** Call it after the data folder was read. */
  async noteFolder(graceMs: number): Promise<void> {
    const { actors, clock, vv } = this.#replica;
    const ranUntil = Math.max(toMilliseconds(clock.last), (await this.#mark?.load()) ?? 0);
    if (this.#startedAt - ranUntil <= graceMs + ALIVE_MARK_MS) return;
    vv.dots.forEach((writes, actor) => {
      if (writes > 0) actors.nodes.presumeEnded(actors.get(actor).node, actors.newestIssuer(actor).incarnation);
    });
  }

  /** Call it in each step of a ready node. */
  step({ members }: Membership, now: number): void {
    const { actors, clock, keyCounts, node: self, vv } = this.#replica;
    if (this.#readyAt === undefined) {
      this.#readyAt = this.#markedAt = now;
      // Runs of this node that it does not know by now can only come from a backup.
      const runs = vv.dots.flatMap((_, actor) =>
        actors.get(actor).node === self ? actors.get(actor).incarnation : [],
      );
      actors.nodes.limitLingering(self, Math.min(...runs));
    }
    for (const { node, incarnation, down, wasConnected } of members.others()) {
      const isUp = actors.nodes.presumedEnded.get(node) === incarnation && !down;
      if (isUp && (wasConnected || now - this.#readyAt > DETECTION_MS)) actors.nodes.noteRunning(node);
    }
    if (this.#mark === undefined || now - this.#markedAt < ALIVE_MARK_MS) return;
    this.#markedAt = now;
    const counts = keyCounts.byType();
    if ('gauge' in counts || 'presence' in counts) this.#mark.renew(clock.wall);
  }
}
