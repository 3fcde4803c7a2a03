/**
 * Checks two guarantees that clients receive:
 *
 *   fresh  A barrier, as in `db.fresh()`, ends only when the node has every write that the other members had when the
 *          barrier began. A write is exempt if a crash has lost it since, and the restarted node has reused its dot.
 *   lost   A write of a crashed node that was reported lost never reappears, unless a node restores it from a snapshot.
 *
 * A *barrier* requests the version vectors of all members, and waits until the local replica has caught up with them.
 * `Process.seen` returns a version vector as an array: the last *dot* (sequence number of a write) of each
 * *incarnation* (run of a node), indexed by the incarnation's `id` in the history.
 *
 * Both checks are skipped in simulations where two processes run under one node name (the fault `twin`), because the
 * earlier process can pass writes to nodes that do not know the later one. The check `lost` is also skipped if open
 * connections lose messages, because a node's knowledge of a member's version vector can then be incomplete.
 */
import type { Barrier } from '../../sync/replication/barrier.js';
import type { History, ProcessRecord } from './history.js';
import { LOSSY, type Plan } from './plan.js';
import type { Process } from './process.js';

interface FreshRead {
  readonly barrier: Barrier;
  /** The other processes, and the writes that each had when the barrier began. */
  readonly others: readonly { readonly other: Process; readonly had: readonly number[] }[];
}

export class ClientGuarantees {
  readonly #history: History;
  /** The fresh read in progress at each process. */
  readonly #freshReads = new Map<Process, FreshRead>();
  readonly #hasTwins: boolean;
  readonly #losesMessages: boolean;
  readonly #plan: Plan;
  /** By the `id` of an ended incarnation: the dot after which some node has reported its writes as lost. */
  readonly #reportedLostAfter: number[] = [];
  /** The `id` of each incarnation with lost writes that a restore has brought back. Exempt from the check `lost`. */
  readonly #restored = new Set<number>();

  constructor(history: History, plan: Plan) {
    const { faults } = plan;
    this.#plan = plan;
    this.#history = history;
    this.#hasTwins = faults.has('twin');
    this.#losesMessages = LOSSY.some((fault) => faults.has(fault));
  }

  /** Starts a barrier at `process`, unless one is in progress. `check` verifies the barrier once it has ended. */
  begin(process: Process, others: readonly Process[]): void {
    if (this.#hasTwins || this.#freshReads.has(process)) return;

    // Only the names of the peers are needed, so the time that is passed to `peers` does not matter.
    const members = new Set(process.replicator.peers(0).map(({ node }) => node));
    const seenBefore = others
      .filter(({ alive, name }) => alive && members.has(name))
      .map((other) => ({ other, had: other.seen() ?? [] }));
    this.#freshReads.set(process, { barrier: process.replicator.barriers.begin(), others: seenBefore });
  }

  /**
   * Called after `process` has started with data from a snapshot or disk. Records the incarnations for which it has
   * more writes than any running process, because these writes may reappear although they were reported lost.
   */
  noteRestore(process: Process, others: readonly Process[]): void {
    const seen = process.seen() ?? [];
    const had = others.filter((other) => other !== process && other.alive).map((other) => other.seen() ?? []);
    seen.forEach((dot, id) => {
      const isOnlyInSnapshot = had.every((theirs) => (theirs[id] ?? 0) < dot);
      if (isOnlyInSnapshot) this.#restored.add(id);
    });
  }

  /** Checks both guarantees at a process. Returns a failure message, or undefined. */
  check(process: Process): string | undefined {
    return this.#checkFresh(process) ?? this.#checkLost(process);
  }

  #checkFresh(process: Process): string | undefined {
    const fresh = this.#freshReads.get(process);
    const { vv } = process.store.replica;
    if (fresh === undefined || !fresh.barrier.isOver(vv)) return undefined;
    this.#freshReads.delete(process);
    process.replicator.barriers.end(fresh.barrier);
    // A barrier makes no promise about the regions that it reports as missing.
    const missing = new Set(fresh.barrier.missing(vv));
    const seen = process.seen() ?? [];
    for (const { other, had } of fresh.others) {
      const region = this.#plan.regions[other.index] as string;
      // If `other` has ended, some of its writes may be lost. Demand only the writes up to `lastKeptDot`, because a
      // restarted node has reused the dots above it.
      const required = other.alive ? had : had.map((dot, id) => Math.min(dot, this.#history.lastKeptDot(id)));
      const isStale = !missing.has(region) && required.some((dot, id) => dot > (seen[id] ?? 0));
      if (isStale) return `fresh: ${process.title} reads what ${region} had as if it were not there`;
    }
    return undefined;
  }

  /** Checks that `process` has no write that was reported lost, and records the losses that it reports itself. */
  #checkLost(process: Process): string | undefined {
    // Skip the check until this process knows all nodes, because an unknown node may still have a "lost" write.
    const knowsAllNodes = countOtherMembers(process) >= this.#plan.nodes - 1;
    if (this.#hasTwins || this.#losesMessages || !knowsAllNodes) return undefined;
    const seen = process.seen() ?? [];
    for (let id = 0; id < this.#history.processes.length; id++) {
      const { node, incarnation } = this.#history.processes[id] as ProcessRecord;
      const lostAfter = this.#reportedLostAfter[id];
      const seenDot = seen[id] ?? 0;
      const seesLostWrite = lostAfter !== undefined && seenDot > lostAfter;
      // The author still has its writes, and a snapshot may bring them back.
      const maySeeThem = process.id === id || this.#restored.has(id);
      if (seesLostWrite && !maySeeThem) {
        return `lost: ${process.title} sees ${node}@${incarnation}:${seenDot}; writes after ${lostAfter} were reported lost`;
      }
      // `isFinal`: the incarnation has ended, and this node reports each of its writes that has not arrived as lost.
      if (process.store.replica.cluster.isFinal(node, incarnation))
        this.#reportedLostAfter[id] = Math.min(lostAfter ?? seenDot, seenDot);
    }
    return undefined;
  }
}

function countOtherMembers({ replicator }: Process): number {
  return [...replicator.membership.members.others()].length;
}
