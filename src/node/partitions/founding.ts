/**
 * Decides whether a node that knows of no partitions may create them. A node that restarts without data while its seeds
 * are unreachable knows of none either, and would answer clients from empty copies.
 */
import type { ResolvedOptions } from '../assembly/node-options.js';
import type { NodeParts } from '../assembly/node-parts.js';
import { isRedundant } from '../cluster/status.js';
import type { Reports } from './reports.js';

interface Founder {
  readonly host: NodeParts;
  readonly options: ResolvedOptions;
  readonly reports: Reports;
}

/**
 * Whether an operator has confirmed that the cluster is new, or the node has no other seed than itself. A seed with an
 * empty data folder needs neither once it has heard from all other seeds. An empty memory proves nothing, even if
 * several nodes agree.
 */
export function mayFound(founder: Founder): boolean {
  const { dataFolder, driver, endpoints, isBootstrapped, replicator } = founder.host;
  const seeds = endpoints.seeds();
  const others = seeds.filter(({ code }) => code !== 'SELF_LINK');
  if (isBootstrapped || others.length === 0) return true;
  if (dataFolder === undefined || others.length === seeds.length) return false;
  const linked = linkedMachines(founder);
  return (
    others.every((seed) => seed.synced || isRedundant(seed)) &&
    linked.length > 0 &&
    linked.every((node) => replicator.membership.hasServed(node) && driver.hasCaughtUpWith(node))
  );
}

/** The linked members, except those that may be on this machine, and so have lost their data together with this node. */
export function linkedMachines({ host, options: { machine }, reports }: Founder): string[] {
  const isElsewhere = (node: string): boolean =>
    machine === undefined || (reports.of(node)?.machine ?? machine) !== machine;
  return [...host.replicator.membership.members.others()].flatMap(({ node, linkId }) =>
    linkId !== undefined && !host.isSibling(node) && isElsewhere(node) ? [node] : [],
  );
}
