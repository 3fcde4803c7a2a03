/**
 * The index from the grants of leases (leases.ts) to the members of presences that belong to them. It hides and shows
 * these members without a write, and removes them once no renewal can arrive any more. Leave marks have grants that are
 * never valid, and so are removed in the same way. The copies of snapshots have no such index.
 *
 * Cost: two entries of maps per member. A lapse visits only the members of its lease.
 */
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { grantsAt, removeLapsed } from '../../../crdt/shares/leased-sessions.js';
import type { Replica } from '../../replica/replica.js';
import type { Access } from '../../writes/access.js';
import type { LeaseSource } from './lease-source.js';
import { timeOfMarks } from '../../../crdt/shares/presence-names.js';
import type { EvictedNodes } from '../../writes/forgetting/evicted-nodes.js';
import type { Frontier } from '../../writes/forgetting/frontier.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { settledTimeOf } from './settled-times.js';
import { presence } from '../../../crdt/shares/presence.js';

const CHECK_MS = 1000;
const EXAMINED_AT_ONCE = 500;
/** After this time, a node also removes the members that another one should have removed. */
const TAKEOVER_MS = 30_000;
/** Leave marks pile up while a member is away. Beyond half of these, only a `leave` that finds no join writes one. */
const MAX_LEAVE_MARKS = 50_000;
/** For so long, the last member keeps them: a node that has left may serve again before it is heard of. */
const LEFT_WAIT_MS = 3_600_000;
const NO_GRANTS: readonly string[] = [];

export class LeasedMembers {
  readonly leases: LeaseSource;
  /** Ends the calls of `leases`, which can outlive this store. */
  readonly close: () => void;
  readonly #replica: Replica;
  readonly #writer: Access;
  readonly #cellsByGrant = new Map<string, Set<number>>();
  readonly #grantsByCell = new Map<number, readonly string[]>();
  /** The grants with members that are not valid, and since when. */
  readonly #lapsedAt = new Map<string, number>();
  /** The grants that have changed since their members were indexed. */
  readonly #changed = new Set<string>();
  readonly #evicted: EvictedNodes;
  readonly #frontier: Frontier;
  #leaveMarks = 0;
  #removal: Iterator<void> | undefined;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(replica: Replica, writer: Access, leases: LeaseSource) {
    this.#evicted = writer.evicted;
    this.#frontier = writer.frontier;
    this.#replica = replica;
    this.#writer = writer;
    this.leases = leases;
    replica.onChildChange.add(presence.tag, (cell) => this.#note(cell, replica.cells.head(cell)));
    this.close = leases.listen((grant) => {
      if (!this.#cellsByGrant.has(grant)) return;
      this.#changed.add(grant);
      replica.changes.requestStep();
    });
  }

  /** Called after each change of a member, before it is judged visible or hidden. */
  #note(cell: number, head: number): void {
    const before = this.#grantsByCell.get(cell) ?? NO_GRANTS;
    const grants = grantsAt(this.#replica.slots, head) ?? NO_GRANTS;
    this.#leaveMarks += Number(grants.some(isOfMarks)) - Number(before.some(isOfMarks));
    if (grants.length > 0) this.#grantsByCell.set(cell, grants);
    else if (before.length > 0) this.#grantsByCell.delete(cell);
    for (const grant of grants) {
      if (!this.#cellsByGrant.has(grant)) {
        this.#cellsByGrant.set(grant, new Set());
        this.#judge(grant);
      }
      this.#cellsByGrant.get(grant)?.add(cell);
    }
    for (const grant of before) if (!grants.includes(grant)) this.#forget(grant, cell);
  }

  /** Whether a `leave` should write a leave mark. @param hasEndedSession whether it has found a join to end */
  wantsLeaveMark(hasEndedSession: boolean): boolean {
    const { cluster } = this.#replica;
    // A lease may have begun on the other side of a cut.
    const mayMissLease = (): boolean => !hasEndedSession && (cluster.unreachable().length > 0 || cluster.isCutOff());
    if (!this.leases.isInUse && !mayMissLease()) return false;
    const keptUpTo = this.#frontier.keptUpTo('marks');
    // The marks that stay for a server that was given up leave the usual room for the members.
    const room = (hasEndedSession ? 1 / 2 : 1) + (Number.isFinite(keptUpTo) ? 1 : 0);
    if (this.#fullnessOfMarks >= room) return false;
    const isAnyAwaited = cluster.otherRuns().length > 0 || keptUpTo === Number.POSITIVE_INFINITY;
    return isAnyAwaited || (!hasEndedSession && this.#haveOthersLeft());
  }

  get #fullnessOfMarks(): number {
    return (this.#leaveMarks * (this.#replica.scope?.count ?? 1)) / MAX_LEAVE_MARKS;
  }

  #haveOthersLeft(): boolean {
    const { actors, cluster } = this.#replica;
    if (cluster.otherRuns().length > 0) return false;
    for (let actor = actors.size - 1; actor >= 0; actor--)
      if (cluster.departureOf(actor) === 'declared' && this.#evicted.stateOf(actors.get(actor).node) === undefined)
        return true;
    return false;
  }

  /** Hides and shows members as their leases demand now. Call it before a read. */
  refresh(): void {
    if (this.#cellsByGrant.size === 0) return;
    const replica = this.#replica;
    this.leases.refresh();
    for (const grant of this.#changed) {
      this.#changed.delete(grant);
      this.#judge(grant);
      for (const cell of this.#cellsByGrant.get(grant) ?? []) {
        replica.cells.records.packIfDue();
        replica.resolveTree(cell);
        replica.reindex(cell);
        // For watchers. Peers get nothing, because the cell has no new dot.
        replica.changes.touch(cell);
      }
    }
  }

  /** @param now milliseconds of a monotonic clock */
  run(now: number): void {
    this.refresh();
    if (this.#lapsedAt.size === 0 || !mayWriteInBackground(this.#replica, this.#writer, 'always')) return;
    if (this.#removal === undefined && now - this.#checkedAt < CHECK_MS) return;
    this.#checkedAt = now;
    this.#removal ??= this.#removeLapsed();
    if (this.#removal.next().done === true) this.#removal = undefined;
    else this.#replica.changes.requestStep();
  }

  *#removeLapsed(): Generator<void, void> {
    if (this.#fullnessOfMarks >= 1 / 2) this.#frontier.giveUp('marks');
    const [settledFor, keptUpTo] = [this.leases.settledTimes(), this.#frontier.keptUpTo('marks')];
    const waitMs = this.#haveOthersLeft() ? LEFT_WAIT_MS : 0;
    // With partitions, joins and renewals arrive in different stores.
    const joinsUpTo = settledTimeOf(this.#replica, this.#frontier.horizon('marks', 'all')) - waitMs;
    // With clock skew or lag, a grant can look lapsed here all the while that it is renewed.
    const lapseOf = (grant: string): number =>
      Math.max(this.#lapsedAt.get(grant) ?? Number.POSITIVE_INFINITY, this.leases.endOf(grant));
    const isLapsed = (grant: string): boolean => {
      const markedAt = timeOfMarks(grant);
      return markedAt === undefined
        ? lapseOf(grant) < settledFor(grant)
        : lapseOf(grant) < joinsUpTo && markedAt > keptUpTo;
    };
    let examined = 0;
    for (const grant of this.#lapsedAt.keys()) {
      for (const cell of this.#cellsByGrant.get(grant) ?? []) {
        if (!isLapsed(grant)) break;
        if (
          lapseOf(grant) + TAKEOVER_MS < (isOfMarks(grant) ? joinsUpTo : settledFor(grant)) ||
          this.#isResponsibleFor(cell)
        )
          this.#remove(cell, isLapsed);
        if (++examined % EXAMINED_AT_ONCE === 0) yield;
      }
    }
  }

  #remove(cell: number, isLapsed: (grant: string) => boolean): void {
    const { slots, cells, self } = this.#replica;
    // A leave mark is the evidence that a stale join has not merely outlived a lease (ids/repairs/supersession.ts).
    if (this.#writer.ids?.hasStaleVersionsAt([cells.name(cells.parent(cell)), cells.name(cell)]) === true) return;
    const change = removeLapsed(slots, cells.head(cell), self, isLapsed);
    if (change !== undefined) this.#writer.mutate(cell, change);
  }

  #isResponsibleFor(cell: number): boolean {
    const { slots, cells, actors, cluster } = this.#replica;
    for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot))
      if (cluster.isSelfOrHeirOf(actors.get(slots.actor(slot)).node)) return true;
    return false;
  }

  #judge(grant: string): void {
    const { actors, clock } = this.#replica;
    actors.validGrants.delete(grant);
    this.#lapsedAt.delete(grant);
    if (!this.#cellsByGrant.has(grant)) return;
    if (this.leases.isValid(grant)) actors.validGrants.add(grant);
    else this.#lapsedAt.set(grant, Math.max(clock.wall, timeOfMarks(grant) ?? 0));
  }

  #forget(grant: string, cell: number): void {
    const cells = this.#cellsByGrant.get(grant) as Set<number>;
    cells.delete(cell);
    if (cells.size > 0) return;
    this.#cellsByGrant.delete(grant);
    this.#judge(grant);
  }
}

function isOfMarks(grant: string): boolean {
  return timeOfMarks(grant) !== undefined;
}
