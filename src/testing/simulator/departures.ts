/**
 * Lets simulated nodes depart from their cluster: a node leaves for good, or an operator evicts it. Also lists the
 * codes with which connections end in a correct cluster.
 */
import { hasLeftOrWasEvicted } from '../../sync/membership/member-table.js';
import type { Process } from './process.js';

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

/** Makes the node start leaving. Returns false if it has ended, was evicted, leaves already, or is the only member. */
export function beginLeaving(process: Process, deadline: number, now: number): boolean {
  const { membership } = process.replicator;
  const alone = [...membership.members.others()].length === 0;
  if (!process.alive || process.fenced || process.leavesBy !== undefined || alone) return false;
  membership.announceLeaving(now);
  process.leavesBy = deadline;
  process.vvAtLeaving = process.store.replica.vv.clone();
  return true;
}

/**
 * An operator at one node evicts another one, running or not. Returns whether that was possible. Operators do not evict
 * from a node that is itself evicted, because two nodes that evicted each other refuse each other until one restarts.
 */
export function evict(operator: Process, victim: Process, processes: readonly Process[], now: number): boolean {
  if (operator === victim || !operator.isRunning(now)) return false;
  const { membership } = operator.replicator;
  if (processes.some((process) => hasEvicted(process, operator))) return false;
  const row = membership.table.get(victim.name);
  if (row === undefined || hasLeftOrWasEvicted(row)) return false;
  const force = true;
  membership.evict(victim.name, force, now);
  victim.wasEvicted ||= row.incarnation === victim.store.replica.incarnation;
  return true;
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
 * Whether the other nodes refuse a process as older than those that they have forgotten: they have never known it, or
 * have evicted it while it was isolated. An operator must then restart it (docs/cluster.md, "Ended members").
 */
export function needsRestartToJoin(
  { rejected, wasEvicted, name, replicator }: Process,
  all: readonly Process[],
): boolean {
  const { incarnation, complete } = replicator.membership.own;
  const excludes = ({ replicator: { membership } }: Process): boolean =>
    membership.table.get(name) === undefined && membership.own.forgotten >= incarnation;
  return rejected && (!complete || wasEvicted) && all.some(excludes);
}

/** Announces that the node has left, and closes its links. */
export function finishLeaving({ replicator }: Process, now: number): void {
  replicator.membership.announceClosed(now);
  replicator.stop(now);
}
