/**
 * Tells up to which time the renewals of a lease have arrived (leases.ts). The name of a grant tells which write has
 * begun it, so a grant that began after a node went away does not wait for that node.
 */
import { hashText } from '../../../base/hash.js';
import type { Horizon } from '../../replica/cluster-view.js';
import type { Frontier } from '../../writes/forgetting/frontier.js';
import type { Replica } from '../../replica/replica.js';

/** Covers the differences between clocks, before anything of a lapsed lease is removed. */
export const LEASE_MARGIN_MS = 10_000;

export type SettledTimes = (grant: string) => number;

/** The name for a grant that the next write of the replica begins. */
export function grantNamed({ incarnation, node, self, vv }: Replica): string {
  return `${nameOfProcess(node, incarnation)}.${vv.get(self).toString(36)}`;
}

function nameOfProcess(node: string, incarnation: number): string {
  return `${(hashText(node) >>> 0).toString(36)}.${incarnation.toString(36)}`;
}

/** All writes within the horizon up to this time have arrived at the replica, and all clocks have passed it. */
export function settledTimeOf({ cluster, clock, overlay }: Replica, horizon: Horizon | undefined): number {
  if (horizon === undefined || overlay !== undefined || !cluster.isServing()) return Number.NEGATIVE_INFINITY;
  return (horizon.isAlone === true ? clock.wall : Math.min(horizon.wall, clock.wall)) - LEASE_MARGIN_MS;
}

export function settledTimesOf({ frontier, replica }: { frontier: Frontier; replica: Replica }): SettledTimes {
  const forAll = settledTimeOf(replica, frontier.horizon('leases', 'all'));
  const present = frontier.horizon('leases', 'present');
  if (present?.exposed === undefined) return () => forAll;
  const { exposed, monotonic } = present;
  const { actors, expiryIndex, vv } = replica;
  const settled = settledTimeOf(replica, present);
  // Peers may have passed a grant on after their last answer.
  const forNew = settled - Math.max(0, expiryIndex.clock.monotonicAt(settled) - monotonic);
  const writers = new Map<string, number>();
  for (let actor = 0; actor < actors.size; actor++)
    writers.set(nameOfProcess(actors.get(actor).node, actors.newestIssuer(actor).incarnation), actor);
  return (grant) => {
    const end = grant.lastIndexOf('.');
    const [actor, dot] = [writers.get(grant.slice(0, end)), Number.parseInt(grant.slice(end + 1), 36) + 1];
    const isNew = actor !== undefined && dot > exposed.get(actor) && dot <= vv.get(actor);
    return isNew && forNew > forAll ? forNew : forAll;
  };
}
