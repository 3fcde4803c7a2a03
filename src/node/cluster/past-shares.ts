/**
 * Keeps an old data folder or backup from showing the calls and agents of its time. After a quick restart, the shares
 * of clients rightly count for the grace period (base/node-states.ts); those of a longer past must not. The
 * file `members` records which runs are past, because the folder no longer looks old at the next start.
 */
import { assert } from '../../base/assert.js';
import { toMilliseconds } from '../../base/hlc.js';
import type { Replica } from '../../store/replica.js';
import type { Membership } from '../../sync/membership/membership.js';
import { ALIVE_MARK_MS } from '../storage/alive-mark.js';
import type { SavedMembers } from '../storage/member-file.js';
import type { StoredData } from '../storage/stored-data.js';

/** By this time after the start, the members that do not run count as down. */
const DETECTION_MS = 15_000;

export class PastShares {
  readonly #replica: Replica;
  readonly #folder: StoredData | undefined;
  readonly #startedAt: number;
  #readyAt: number | undefined;
  #markedAt = 0;

  /** @param startedAt when the node's start began: splitting and loading do not make a folder old */
  constructor(replica: Replica, folder: StoredData | undefined, startedAt: number) {
    this.#startedAt = startedAt;
    this.#replica = replica;
    this.#folder = folder;
  }

  /** Call it after the data folder was read. */
  async noteFolder(graceMs: number, saved: SavedMembers | undefined): Promise<void> {
    assert(this.#folder !== undefined, 'only a node with a data folder reads one');
    const { aliveMark, members } = this.#folder;
    const { actors, clock, incarnation: ownRun, node: self, vv } = this.#replica;
    members.pastRuns = saved?.pastRuns;
    for (const { node, incarnation } of members.pastRuns ?? []) actors.nodes.presumeEnded(node, incarnation);
    const ranUntil = Math.max(toMilliseconds(clock.last), await aliveMark.load());
    if (this.#startedAt - ranUntil <= graceMs + ALIVE_MARK_MS) return;
    vv.dots.forEach((writes, actor) => {
      if (writes > 0) actors.nodes.presumeEnded(actors.get(actor).node, actors.newestIssuer(actor).incarnation);
    });
    // All earlier runs of this node are past, also those that a backup brings later.
    const runs = [{ node: self, incarnation: ownRun - 1 }];
    if (this.#hasShares())
      for (const [node, incarnation] of actors.nodes.presumedEnded) runs.push({ node, incarnation });
    members.pastRuns = runs;
  }

  /** Call it in each step of a ready node. */
  step({ members }: Membership, now: number): void {
    const { actors, clock, node: self, vv } = this.#replica;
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
      if (isUp && (wasConnected || now - this.#readyAt > DETECTION_MS)) this.#noteRunning(node);
    }
    if (this.#folder === undefined || now - this.#markedAt < ALIVE_MARK_MS) return;
    this.#markedAt = now;
    if (this.#hasShares()) this.#folder.aliveMark.renew(clock.wall);
  }

  #noteRunning(node: string): void {
    this.#replica.actors.nodes.noteRunning(node);
    const file = this.#folder?.members;
    if (file !== undefined) file.pastRuns = file.pastRuns?.filter((run) => run.node !== node);
  }

  #hasShares(): boolean {
    const counts = this.#replica.keyCounts.byType();
    return 'gauge' in counts || 'presence' in counts;
  }
}
