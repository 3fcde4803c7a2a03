/**
 * Lets simulated nodes depart from their cluster: a node leaves for good, or an operator evicts it. Also lists the
 * codes with which connections end in a correct cluster.
 */
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { Process } from './process.js';
import { refusedUpTo } from '../../sync/membership/forgetting.js';

/** Codes with which a connection between correct nodes may end. */
export const EXPECTED_CODES: ReadonlySet<string> = new Set([
  'PEER_SILENT',
  'PEER_LEFT',
  'DUPLICATE_LINK',
  'STALE_INCARNATION',
  'CLOCK_SKEW',
  'DUPLICATE_NODE',
  'EVICTED',
  'DIVERGED_WRITES',
]);

/**
 * Starts a graceful leave. The simulation then polls `isReadyToLeave`, and finally calls `finishLeaving`. Returns false
 * if the process has ended, was evicted (`fenced`), is already leaving, or is the only member.
 */
export function beginLeaving(process: Process, deadline: number, now: number): boolean {
  const { membership } = process.replicator;
  const alone = [...membership.members.others()].length === 0;
  if (!process.alive || process.fenced || process.leavesBy !== undefined || alone) return false;
  membership.announceLeaving(now);
  process.leavesBy = deadline;
  process.vvAtLeaving = process.store.replica.vv.clone();
  return true;
}

/** Simulates an evict command at the node `operator`. `victim` may be up or down. Returns whether it was evicted. */
export function evict(operator: Process, victim: Process, processes: readonly Process[], now: number): boolean {
  if (operator === victim || !operator.isRunning(now)) return false;
  const { membership } = operator.replicator;
  // Never evict from a node that was evicted itself. Two nodes that have evicted each other would refuse each other
  // until one of them restarts.
  if (processes.some((process) => hasEvicted(process, operator))) return false;
  const row = membership.table.get(victim.name);
  if (row === undefined || hasLeftOrWasEvicted(row)) return false;
  const force = true;
  membership.evict(victim.name, force, now);
  // The operator's row may describe an earlier run (incarnation) of the node, rather than the process `victim`.
  victim.wasEvicted ||= row.incarnation === victim.store.replica.incarnation;
  return true;
}

/** Passes to `record` the writes that a process makes when it learns of its eviction. */
export function interceptLastWrites(process: Process, record: (write: () => void) => void): void {
  // Early releases make none.
  const rights: { prepareForEviction?: () => void } = process.store.rights ?? {};
  const write = rights.prepareForEviction?.bind(rights);
  if (write === undefined) return;
  rights.prepareForEviction = () => {
    // Frames may have been merged since the last check.
    process.shadow.follow(process.seen() ?? []);
    record(write);
  };
}

/** Whether the member table of a process shows the present incarnation of `operator` as evicted. */
function hasEvicted({ replicator }: Process, operator: Process): boolean {
  const row = replicator.membership.table.get(operator.name);
  return row?.state === 'evicted' && row.incarnation === operator.replicator.membership.own.incarnation;
}

/** Whether a process is leaving and may end now: all members have its writes, or its deadline has passed. */
export function isReadyToLeave({ leavesBy, vvAtLeaving, replicator }: Process, now: number): boolean {
  if (leavesBy === undefined) return false;
  return now >= leavesBy || replicator.membership.members.membersLacking(vvAtLeaving).length === 0;
}

/**
 * Whether a process is locked out of the cluster until an operator restarts it (docs/operate/cluster.md).
 *
 * Nodes eventually delete the rows of departed members, and keep only a cutoff time, `forgotten`. They refuse any
 * process that has no row and started at or before the cutoff (`incarnation` is the start time). This can leave a
 * running process `rejected` by all nodes in two cases:
 *
 *   - The others have never known the process. Its own member table is then not `complete`.
 *   - The others evicted the process while it was isolated.
 *
 * A process whose own group has ended is never `rejected`, because it has no members. It is locked out if it and
 * another process refuse each other.
 */
export function needsRestartToJoin(
  { rejected, wasEvicted, name, replicator }: Process,
  all: readonly Process[],
): boolean {
  const { members, own, table } = replicator.membership;
  const { incarnation, complete } = own;
  const refusesAsForgotten = ({ replicator: { membership } }: Process): boolean =>
    membership.table.get(name) === undefined && membership.own.forgotten >= incarnation;
  const isMutual = (other: Process): boolean =>
    refusesAsForgotten(other) && other.replicator.membership.own.incarnation <= refusedUpTo(own, table.get(other.name));
  const isLockedOut = rejected || (members.isEmpty && all.some(isMutual));
  return isLockedOut && (!complete || wasEvicted) && all.some(refusesAsForgotten);
}

/** Announces that the node has left, and closes its links. */
export function finishLeaving({ replicator }: Process, now: number): void {
  replicator.membership.announceClosed(now);
  replicator.stop(now);
}
