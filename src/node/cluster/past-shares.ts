/**
 * Keeps a new process from showing calls and agents that have ended. After a quick restart, the shares of clients
 * rightly count for the grace period (base/node-states.ts); those of a longer past must not. A run is *past* if
 *
 *   - the data folder or backup that has its writes is old;
 *   - its grace period has ended at this node, which may be older than this copy of a partition; or
 *   - a peer reports that it has been down for a grace period (sync/membership/absences.ts).
 *
 * The file `members` records which runs are past, because the next process may not reach a peer that knows.
 */
import { assert } from '../../base/assert.js';
import { toMilliseconds } from '../../base/hlc.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Member } from '../../sync/membership/member.js';
import type { Membership } from '../../sync/membership/membership.js';
import { ALIVE_MARK_MS } from '../storage/alive-mark.js';
import type { MemberFile, SavedMembers } from '../storage/member-file.js';
import type { StoredData } from '../storage/stored-data.js';

/** By this time after the start, the members that do not run count as down. */
const DETECTION_MS = 15_000;

export class PastShares {
  readonly #replica: Replica;
  readonly #folder: StoredData | undefined;
  readonly #startedAt: number;
  readonly #graceMs: number;
  /** Whether the data folder proves that this node has run until a moment ago. */
  #isQuickRestart = false;
  #readyAt: number | undefined;
  #markedAt = 0;
  #hasUnsavedRuns = false;

  /** @param startedAt when the node's start began: splitting and loading do not make a folder old */
  constructor(replica: Replica, folder: StoredData | undefined, startedAt: number, graceMs: number) {
    this.#graceMs = graceMs;
    this.#startedAt = startedAt;
    this.#replica = replica;
    this.#folder = folder;
  }

  /** Call it after the data folder was read. */
  async noteFolder(saved: SavedMembers | undefined): Promise<void> {
    assert(this.#folder !== undefined, 'only a node with a data folder reads one');
    const { aliveMark, members } = this.#folder;
    const { actors, clock, incarnation: ownRun, node: self, vv } = this.#replica;
    members.pastRuns = saved?.pastRuns;
    for (const { node, incarnation } of members.pastRuns ?? []) actors.nodes.presumeEnded(node, incarnation);
    const ranUntil = Math.max(toMilliseconds(clock.last), await aliveMark.load());
    this.#isQuickRestart = this.#startedAt - ranUntil <= this.#graceMs + ALIVE_MARK_MS;
    if (this.#isQuickRestart) return;
    vv.dots.forEach((writes, actor) => {
      if (writes > 0) actors.nodes.presumeEnded(actors.get(actor).node, actors.newestIssuer(actor).incarnation);
    });
    // All earlier runs of this node are past, also those that a backup brings later.
    const runs = [{ node: self, incarnation: ownRun - 1 }];
    if (this.#hasShares())
      for (const [node, incarnation] of actors.nodes.presumedEnded) runs.push({ node, incarnation });
    members.pastRuns = runs;
  }

  /**
   * Decides which runs are past. Call it in each step, before subscribers get the changes.
   * @param isLongDown for the copy of a partition, the verdict of its node
   */
  judge({ absences, members }: Membership, now: number, isLongDown?: (member: Member) => boolean): void {
    const { actors, node: self } = this.#replica;
    const { nodes } = actors;
    for (const { incarnation, since } of this.#isQuickRestart ? [] : absences.ownEarlierRuns)
      if (this.#readyAt === undefined && now - since >= this.#graceMs) nodes.presumeEnded(self, incarnation);
    for (const member of members.others()) {
      const { node, incarnation, down, reportedDownAt, wasConnected } = member;
      const isReported =
        now - (reportedDownAt ?? now) > this.#graceMs || (!wasConnected && isLongDown?.(member) === true);
      const isPast = (down && !nodes.lingers(node, incarnation)) || isReported;
      const isUp = !down && (wasConnected || now - (this.#readyAt ?? now) > DETECTION_MS);
      if (isPast) this.#notePast(node, incarnation);
      else if (isUp && nodes.presumedEnded.get(node) === incarnation) this.#noteRunning(node);
    }
  }

  /** Call it in each step of a ready node. */
  step(now: number): void {
    const { actors, clock, node: self, vv } = this.#replica;
    if (this.#readyAt === undefined) {
      this.#readyAt = this.#markedAt = now;
      // Runs of this node that it does not know by now can only come from a backup.
      const runs = vv.dots.flatMap((_, actor) =>
        actors.get(actor).node === self ? actors.get(actor).incarnation : [],
      );
      actors.nodes.limitLingering(self, Math.min(...runs));
    }
    if (this.#folder === undefined || now - this.#markedAt < ALIVE_MARK_MS) return;
    this.#markedAt = now;
    if (!this.#hasShares()) return;
    this.#folder.aliveMark.renew(clock.wall);
    this.#savePastRuns(this.#folder.members);
  }

  #notePast(node: string, incarnation: number): void {
    const { nodes } = this.#replica.actors;
    if (nodes.isPresumedEnded(node, incarnation)) return;
    nodes.presumeEnded(node, incarnation);
    this.#hasUnsavedRuns = true;
    // Save it in this step.
    this.#markedAt = Number.NEGATIVE_INFINITY;
  }

  #savePastRuns(file: MemberFile): void {
    if (!this.#hasUnsavedRuns) return;
    this.#hasUnsavedRuns = false;
    const { actors, node: self } = this.#replica;
    const others = Array.from(actors.nodes.presumedEnded, ([node, incarnation]) => ({ node, incarnation }));
    file.pastRuns = [...(file.pastRuns ?? []).filter(({ node }) => node === self), ...others];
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
