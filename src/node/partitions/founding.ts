/**
 * Decides whether a node that knows of no partitions may create them. A node that restarts without data while its seeds
 * are unreachable knows of none either, and would answer clients from empty copies.
 */
import type { ResolvedOptions } from '../node-options.js';
import type { NodeParts } from '../node-parts.js';
import type { Reports } from './reports.js';

interface Founder {
  readonly host: NodeParts;
  readonly options: ResolvedOptions;
  readonly reports: Reports;
}

/** Whether the node has no other seed than itself, or an operator or a serving member confirms that the cluster is new. */
export function mayFound(founder: Founder): boolean {
  const { driver, endpoints, isBootstrapped, replicator } = founder.host;
  if (isBootstrapped || endpoints.seeds().every(({ code }) => code === 'SELF_LINK')) return true;
  return linkedMachines(founder).some((node) => replicator.membership.hasServed(node) && driver.hasCaughtUpWith(node));
}

/** The linked members, except those that may be on this machine, and so have lost their data together with this node. */
export function linkedMachines({ host, options: { machine }, reports }: Founder): string[] {
  const isElsewhere = (node: string): boolean =>
    machine === undefined || (reports.of(node)?.machine ?? machine) !== machine;
  return [...host.replicator.membership.members.others()].flatMap(({ node, linkId }) =>
    linkId !== undefined && !host.isSibling(node) && isElsewhere(node) ? [node] : [],
  );
}
