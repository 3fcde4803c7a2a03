/**
 * Simulates nodes that are restored from an old copy of their state, such as a snapshot of a virtual machine's disk.
 * The restored process is a new incarnation with outdated data: it has keys that other nodes have removed since, and it
 * lacks later writes of its own node.
 *
 * Example: `n1` is copied after its write 5, makes the writes 6 to 9, and crashes. It restarts with the copy and serves
 * clients at once. The other nodes must send it the writes 6 to 9, and its old keys must not return to them.
 */
import type { MemberRow } from '../../sync/membership/member-table.js';
import type { Event } from '../models/event.js';
import type { Break } from './break.js';
import type { History } from './history.js';
import type { Process } from './process.js';

interface StaleSnapshot {
  /** All data, as one message of a journal. */
  readonly bytes: Uint8Array;
  /**
   * The other nodes in the member table. Without them, the restored node would take itself for the only member, and so
   * conclude that every member has all of its data.
   */
  readonly members: readonly MemberRow[];
  /** The version vector of the data, as `Process.seen` returns it: the last dot of each process, by `Process.id`. */
  readonly seen: readonly number[];
  /** How many more times the node starts without data before a start restores the snapshot. */
  startsToSkip: number;
}

export class StaleSnapshots {
  readonly #byNode = new Map<string, StaleSnapshot>();
  /** Set if the simulator injects a bug such as `reuse-snapshot`, in which a restart keeps the incarnation number. */
  readonly #keepsIncarnation: boolean;

  constructor(breakage: Break | undefined) {
    this.#keepsIncarnation = breakage?.sameIncarnation === true;
  }

  /**
   * Takes a snapshot, which replaces the node's previous one. Returns false if the process is dead or has no writes.
   */
  take(process: Process, startsToSkip: number, now: number): boolean {
    const { alive, name, release, store } = process;
    const hasWritten = store.dot > 0;
    if (!alive || !hasWritten) return false;
    store.replica.finishMerging();
    // `release` is the version of the code that the process runs. With unlimited `sliceCells`, its journal writer puts
    // all data into the first message.
    const writer = release.journalWriter(store, { sliceCells: Number.POSITIVE_INFINITY });
    const bytes = writer.next(now) as Uint8Array;
    writer.close();
    const members = [...process.replicator.membership.table.all()].filter(({ node }) => node !== name);
    this.#byNode.set(name, { bytes, members, seen: process.seen() ?? [], startsToSkip });
    return true;
  }

  /** Whether the next start of the node restores a snapshot. */
  isDue(node: string): boolean {
    return this.#byNode.get(node)?.startsToSkip === 0;
  }

  /** Discards a node's snapshot. */
  forget(node: string): void {
    this.#byNode.delete(node);
  }

  /**
   * Called at each start of a node. Loads its snapshot into the new process if one is due, and returns whether it did.
   *
   * The snapshot can contain writes that the cluster has lost. They are replicated again, unless a later incarnation
   * has reused their sequence numbers (dots). In that case, the process learns from its peers that it has diverged.
   */
  restore(process: Process, now: number): boolean {
    const snapshot = this.#byNode.get(process.name);
    if (snapshot === undefined) return false;
    if (this.#keepsIncarnation) continueAfterOwnWrites(process, snapshot);
    else if (snapshot.startsToSkip > 0) {
      snapshot.startsToSkip--;
      return false;
    }
    for (const row of snapshot.members) process.replicator.membership.table.put(row, now);
    const reader = process.release.journalReader(process.store);
    reader.read(snapshot.bytes);
    reader.close();
    // Update the simulator's own record of the writes that the process has.
    process.noteRestoredData();
    // The process serves its old data at once, before it has met another node.
    process.replicator.membership.announceServing(now);
    return true;
  }
}

/**
 * Detects a restore that replication does not support (docs/internals/replication.md). Both of these hold for one counter or
 * other sum:
 *
 * - The restored process has an increment that no other running process has.
 * - It lacks a reset, and another process has already dropped the tombstone of that reset.
 *
 * Without the tombstone, no replica can tell which part of the restored sum was reset.
 */
export function hasIncrementBeforeForgottenReset(
  restored: Process,
  all: readonly Process[],
  history: History,
): boolean {
  const others = all.filter((other) => other !== restored && other.alive);
  const restoredVector = restored.seen() ?? [];
  const otherVectors = others.map((other) => other.seen() ?? []);
  // A ghost floor is a version vector that covers all removals with dropped tombstones.
  const ghostFloors = others.map((other) => other.seen(other.store.replica.ghostFloor) ?? []);
  const anyCovers = (vectors: number[][], { actor, dot }: Event<unknown>): boolean =>
    vectors.some((vector) => dot <= (vector[actor] ?? 0));
  const isIncrement = ({ op }: Event<unknown>): boolean => (op as { kind?: string } | null)?.kind === 'increment';
  const isIncrementOnlyInRestored = (event: Event<unknown>): boolean =>
    isIncrement(event) && anyCovers([restoredVector], event) && !anyCovers(otherVectors, event);
  const isMissedAndForgottenReset = (event: Event<unknown>): boolean =>
    !isIncrement(event) && !anyCovers([restoredVector], event) && anyCovers(ghostFloors, event);
  return [...history.cells.values()].some(
    ({ events }) => events.some(isIncrementOnlyInRestored) && events.some(isMissedAndForgottenReset),
  );
}

/**
 * Part of the injected bug: makes the process continue numbering after its last write in the snapshot, and treat the
 * writes up to there as sent. Its new writes then reuse the dots of the writes that followed the snapshot.
 */
function continueAfterOwnWrites({ id, store: { replica } }: Process, { seen }: StaleSnapshot): void {
  const lastOwnDot = seen[id] ?? 0;
  replica.sentDot = lastOwnDot;
  replica.vv.set(replica.self, lastOwnDot);
}
