/** Waits until all nodes serve and agree. If the world has an operator, the only acts concern nodes and partitions that are gone. */
import { excuse } from './excuses.js';
import { holdingsOf, type Process, type World } from './world.js';

export async function settle(world: World): Promise<void> {
  await world.loop.pass(250);
  await world.eventually('settles', () => {
    for (const name of world.processes.keys()) world.start(name);
    evictAbsent(world);
    if (world.plan.isUnattended !== true) foundAgain(world);
    if (world.plan.isUnattended !== true) resetLost(world);
    resetDiverged(world);
    if (world.faults.includes('snapshot')) resetForgotten(world);
    return findUnsettled(world) ?? findUnevicted(world);
  });
  for (const period of world.unsettled) period.until = Math.min(period.until, world.loop.now);
}

/** Whether no fault lasts, and the cluster has recovered from the earlier ones. */
export function isCalm(world: World): boolean {
  const { files, loop, network, running } = world;
  const hasFault =
    network.cuts.size + files.faults.size > 0 || running.some(({ pausedUntil }) => pausedUntil > loop.now);
  return !hasFault && findUnsettled(world) === undefined;
}

/** An evicted node that alone has the last writes of a crashed one asks for its reset, which loses what only it has. */
function resetDiverged(world: World): void {
  for (const process of world.incidents.hasCrashSince(0) ? world.running : []) {
    const { name, node } = process;
    const asksForReset = world.evicted.has(name) && node?.parts.replicator.membership.divergence !== undefined;
    if (excuse(world, 'diverged', name, asksForReset))
      world.kill(process, /* losesPower */ false, /* losesFolder */ true);
  }
}

function findUnsettled(world: World): string | undefined {
  for (const one of world.processes.values()) {
    const reason = world.loop.inspect(one, () => describeUnsettled(world, one));
    if (reason !== undefined) return `${one.name} ${reason}`;
  }
  return undefined;
}

/** Waits until all replicas are equal. Clients must have stopped writing. */
export function converge(world: World): Promise<void> {
  return world.eventually('converges', () => {
    const digests = new Map<number, unknown>();
    for (const one of world.running)
      for (const { partition, parts } of holdingsOf(one)) {
        const digest = world.loop.inspect(one, () => parts.engine.digest());
        if ((digests.get(partition) ?? digest) !== digest) return `${one.name} differs in partition ${partition}`;
        digests.set(partition, digest);
      }
    return undefined;
  });
}

/** A destroyed machine counts as down only after some seconds. Until its eviction, it may be a voter that is needed. */
function findUnevicted({ faults, loop, plan, processes, running }: World): string | undefined {
  if (plan.isUnattended === true || !faults.includes('destroy')) return undefined;
  const members = running.flatMap((one) => loop.inspect(one, () => one.node?.members() ?? []));
  const gone = members.find(({ node, state }) => !processes.has(node) && !['evicted', 'closed'].includes(state));
  return gone && `${gone.node} is gone, but ${gone.state}`;
}

/** A node without data whose seeds are gone for good asks for a bootstrap, as the first node of a new cluster does. */
function foundAgain(world: World): void {
  for (const process of world.running) {
    if (world.plan.hasDisks || process.isReady !== true || process.isEnding === true) continue;
    const unmet = world.loop.inspect(process, () => process.node!.parts.waits.unmetSeeds());
    const areGone = unmet.length > 0 && unmet.every((url) => !world.processes.has(new URL(url).hostname));
    if (excuse(world, 'lost machine', `the seeds of ${process.name}`, areGone))
      world.runIn(process, () => process.node?.bootstrap());
  }
}

/** Evicts the nodes that will not return, as an operator would. */
function evictAbsent(world: World): void {
  const { plan, processes, unheardLeaves } = world;
  if (plan.isUnattended === true && unheardLeaves.size === 0) return;
  const isGone = (node): boolean => !processes.has(node) && (plan.isUnattended !== true || unheardLeaves.has(node));
  for (const process of world.running)
    world.runIn(process, () => {
      if (process.node === undefined || process.isEnding === true) return;
      for (const { node, state } of process.node.members())
        if (excuse(world, 'lost machine', `the member ${node}`, state === 'down' && isGone(node)))
          process.node.evict(node, { force: true });
    });
}

/**
 * A node asks for its reset if all others have forgotten it or its writes, because they were restored from older
 * snapshots. If it is not ready, the operator acts only once the healthy nodes serve: they must not need that reset.
 */
function resetForgotten(world: World): void {
  if (!world.faults.includes('join') && !hasRevivedWrites(world)) return;
  const asksForReset = ({ node }: Process): boolean => node?.parts.replicator.membership.divergence !== undefined;
  const doHealthyServe = world.running.every((one) => one.isReady === true || asksForReset(one));
  for (const process of world.running) {
    const isDiverged =
      holdingsOf(process).some(({ parts }) => parts.replicator.membership.divergence !== undefined) ||
      (doHealthyServe && asksForReset(process));
    if (excuse(world, 'lost machine', `the folder of ${process.name}`, isDiverged))
      world.kill(process, /* losesPower */ false, /* losesFolder */ true);
  }
}

/** Whether a snapshot has brought back writes that the restore of an older one had erased. */
function hasRevivedWrites({ restores }: World): boolean {
  return restores.some((first, i) =>
    restores.slice(i + 1).some(({ takenAt }) => first.takenAt < takenAt && takenAt <= first.restoredAt),
  );
}

/** Resets the partitions whose last copy a crash has taken, as an operator would. */
function resetLost(world: World): void {
  const process = world.running.find(({ isReady, isEnding }) => isReady === true && isEnding !== true);
  if (process?.partitions === undefined) return;
  world.runIn(process, () => {
    const lost = process.partitions!.lost();
    if (lost.length === 0 || !lost.every((partition) => world.lostPartitions.has(partition))) return;
    for (const partition of lost) excuse(world, 'lost machine', `partition ${partition}`);
    for (const partition of lost) world.emptiedPartitions.add(partition);
    world.say(`RESET ${process.partitions!.resetLost().join(' ')}`);
  });
}

/** Undefined if the node is ready, serves exactly its share, and its copies are linked to all others. */
function describeUnsettled(world: World, process: Process): string | undefined {
  const { name, node, partitions, isAlive, isEnding, isReady } = process;
  if (!isAlive || isEnding === true) return `has not ended: ${node?.stoppingReason}`;
  if (isReady !== true || node === undefined) return `is not ready: ${node?.joiningReason}`;
  const live = node.parts.peers().flatMap((peer) => (peer.state === 'live' ? peer.node : []));
  const unlinked = world.running.find((other) => other !== process && !live.includes(other.name));
  if (unlinked !== undefined) return `has no link to ${unlinked.name}`;
  if (partitions === undefined) return undefined;
  const { map, held } = partitions;
  const unseen = world.running.find((other) => map.nodes.get(other.name)?.isUp !== true);
  if (unseen !== undefined) return `does not see ${unseen.name}`;
  for (const [partition, placed] of map.placement.entries()) {
    const { state, copy } = held.get(partition) ?? {};
    if (placed.some((one) => !world.processes.has(one))) return `places partition ${partition} on a node that has left`;
    if (state !== (placed.includes(name) ? 'serving' : undefined))
      return `has partition ${partition} of ${placed.join(', ')} as ${state}: ${copy?.node.joiningReason}`;
    if (copy === undefined) continue;
    if (copy.parts.engine.isFenced || !copy.service.isServing) return `refuses writes to partition ${partition}`;
    const peers = copy.parts.peers();
    // A copy that stays a member after its end would keep all tombstones alive.
    const ended = peers.find((peer) => peer.state !== 'live');
    if (ended !== undefined) return `sees partition ${partition} at ${ended.node} as ${ended.state}`;
    for (const other of world.running) {
      if (other === process || other.partitions?.local(partition) === undefined) continue;
      if (!peers.some((peer) => peer.node === other.name))
        return `has no link to partition ${partition} at ${other.name}`;
    }
  }
  return undefined;
}
