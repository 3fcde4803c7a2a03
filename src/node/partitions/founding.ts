/**
 * Decides whether a node that knows of no partitions may create them. A node that restarts without data while its seeds
 * are unreachable knows of none either, and would answer clients from empty copies.
 */
import type { PartitionMap } from '../../sync/partitions/partition-map.js';
import type { ResolvedOptions } from '../assembly/node-options.js';
import type { NodeParts } from '../assembly/node-parts.js';
import { isRedundant } from '../cluster/status.js';
import type { Reports } from './reports.js';

interface Founder {
  readonly host: NodeParts;
  readonly map: PartitionMap;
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
  if (dataFolder === undefined) return false;
  if (speaksForAllMembers(founder)) return true;
  if (others.length === seeds.length) return false;
  const linked = linkedMachines(founder);
  return (
    others.every((seed) => seed.synced || isRedundant(seed)) &&
    linked.length > 0 &&
    linked.every((node) => replicator.membership.hasServed(node) && driver.hasCaughtUpWith(node))
  );
}

/**
 * The data folders can remember a `bootstrap` although no partition was created: all nodes have crashed right after it,
 * or were split before their first write. One member then creates them, once every other has reported its copies.
 */
function speaksForAllMembers({ host: { driver, engine, replicator }, map }: Founder): boolean {
  const { cluster, node: self } = engine.replica;
  const { members, savedMembers } = replicator.membership;
  if (!cluster.knowsAllNodes() || cluster.heir() !== self) return false;
  // An evicted node may have partitions.
  if (cluster.evicted().length > 0 || savedMembers.unmet.length > 0) return false;
  return [...members.others()].every(({ node }) => map.nodes.get(node)?.isUp === true && driver.hasCaughtUpWith(node));
}

/** The linked members, except those that may be on this machine, and so have lost their data together with this node. */
export function linkedMachines({ host, options: { machine }, reports }: Founder): string[] {
  const isElsewhere = (node: string): boolean =>
    machine === undefined || (reports.of(node)?.machine ?? machine) !== machine;
  return [...host.replicator.membership.members.others()].flatMap(({ node, linkId }) =>
    linkId !== undefined && !host.isSibling(node) && isElsewhere(node) ? [node] : [],
  );
}
