/**
 * Shows the partitions to operators, and carries out their orders. A *rebalance* lasts from the first move in the
 * node's region until none is left; the node logs its beginning and its end.
 */
import { MerganserError } from '../../../base/error.js';
import {
  type Overview,
  overviewOf,
  type PartitionMove,
  type PartitionsStatus,
} from '../../../sync/partitions/overview.js';
import { listPartitions, soleCopiesOf } from '../../../sync/partitions/overview-text.js';
import type { DecisionsStatus, DialledPeer, NodeStatus } from '../../cluster/status.js';
import { nodeStatus, sumOver } from '../../assembly/status-report.js';
import type { StatusSource } from '../../assembly/status-source.js';
import type { Copy } from '../copy.js';
import type { Partitions } from '../partitions.js';
import type { DecidingParts, PartitionAdminPort } from '../../assembly/partition-ports.js';
import { type Figures, figuresOf, ownFigures, publishFigures } from './figures.js';
import { missingAtHolders } from './holder-coverage.js';
import { copyProblems, totalClients, totalMembers, totalPeers, totalStorage } from './totals.js';
import type { Engine } from '../../../store/engine.js';
import { describeProgress } from '../../assembly/status-progress.js';

/** The shortest interval between two publications of a node's figures. */
const PUBLISH_MS = 1_000;
/** All nodes receive them, so the interval grows with the cluster: together they publish at most ten times a second. */
export const PUBLISH_MS_PER_NODE = 100;

export class PartitionAdmin implements PartitionAdminPort {
  /** The progress of the rebalance, as of the last publication. */
  progress = 0;
  readonly #partitions: Partitions;
  #overview: Overview;
  #rebalance: { readonly beganAt: number; readonly moves: Set<string> } | undefined;
  #publishAt = 0;
  /** By partition: the last known number of its keys. */
  readonly #keys: number[] = [];
  /** Includes the copies that were dropped, because monitoring takes a falling counter for a restart. */
  #expiredKeys = 0;
  readonly #countedExpiries = new WeakMap<Copy, number>();

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
    this.#overview = overviewOf(partitions.map);
    partitions.onChange.add(() => this.#noteMap());
  }

  step(): void {
    const { host, map, moves } = this.#partitions;
    const now = host.driver.now();
    if (now < this.#publishAt || moves === undefined || host.engine.isFenced || host.engine.replica.hasDeferredWork)
      return;
    this.#publishAt = now + Math.max(PUBLISH_MS, PUBLISH_MS_PER_NODE * map.nodes.size);
    publishFigures(this.#partitions);
    this.#countExpiries();
    if (this.#rebalance !== undefined) this.progress = this.#status(this.#figures()).progress;
  }

  stores(): Engine[] {
    return this.#partitions.copies().map(({ parts }) => parts.engine);
  }

  decidingParts(): DecidingParts[] {
    return this.#partitions.copies().map(({ parts }) => parts);
  }

  nodeStatus(source: StatusSource): NodeStatus {
    const copies = this.#partitions.copies();
    const figures = this.#figures();
    const partitions = this.#status(figures);
    const total = {
      ...source,
      peers: this.peers(source.peers),
      members: totalMembers(source.members, copies),
      clients: source.clients && totalClients(source.clients, copies),
      storage: source.storage && totalStorage(source.storage, copies),
      decisions: totalDecisions(copies.map(({ parts }) => parts.decisions.status)),
      progress: describeProgress(copies.map(({ parts }) => parts)),
      problems: [...new Set([...problemsOf(partitions, figures), ...source.problems, ...copyProblems(copies)])],
    };
    const engines = this.stores();
    return {
      ...nodeStatus(this.#partitions.host.engine, total, engines),
      expiredKeys: this.#countExpiries(),
      partitions,
    };
  }

  peers(peers: readonly DialledPeer[]): DialledPeer[] {
    return totalPeers(peers, this.#partitions);
  }

  missingAtHolders(): Promise<string[]> {
    return missingAtHolders(this.#partitions);
  }

  pause(isPaused: boolean): void {
    this.#checkJoined();
    this.#partitions.pause(isPaused);
  }

  reset(confirmed?: readonly unknown[]): number[] {
    this.#checkJoined();
    const further = this.#partitions.lost().filter((one) => confirmed?.includes(one) === false);
    if (further.length > 0)
      throw new MerganserError(
        'BAD_ARGUMENT',
        `nothing was reset, because the request omits the lost ${listPartitions(further)}; repeat the command`,
      );
    const partitions = this.#partitions.resetLost();
    if (partitions.length > 0) this.#partitions.options.log.warn({ partitions }, 'gave up the data of lost partitions');
    return partitions;
  }

  checkEviction(node: string): void {
    const sole = soleCopiesOf(this.#status(new Map()), node);
    if (sole.length === 0 || node === this.#partitions.self) return;
    const remedy = 'run merganser leave at that node, or give up the data with --force';
    throw new MerganserError(
      'PARTITION_UNAVAILABLE',
      `${node} has the only copy of ${listPartitions(sole)}: ${remedy}`,
    );
  }

  #checkJoined(): void {
    if (this.#partitions.moves === undefined)
      throw new MerganserError('NOT_READY', 'the node is still joining its cluster');
  }

  #figures(): Map<string, Figures | undefined> {
    const partitions = this.#partitions;
    const read = (node: string): Figures | undefined =>
      node === partitions.self ? ownFigures(partitions) : figuresOf(partitions, node);
    return new Map([...partitions.map.nodes.keys()].map((node) => [node, read(node)]));
  }

  #status(figures: ReadonlyMap<string, Figures | undefined>): PartitionsStatus {
    const { count, host, isPaused, map, options, peers, reports } = this.#partitions;
    const overview = this.#overview;
    const near = map.ownRegion.filter(({ isReplaced }) => !isReplaced).flatMap(({ node }) => figures.get(node) ?? []);
    const moves = overview.moves.map((move): PartitionMove => ({
      ...move,
      progress: (figures.get(move.to)?.received[move.partition] ?? 0) / 1000,
    }));
    // A member that has only just joined is not in the map yet, but will take a share.
    const awaitsNewcomer = [...host.replicator.membership.members.others()].some(
      ({ node, region, down }) => region === options.region && !down && !map.nodes.has(node),
    );
    return {
      count,
      copies: options.copies,
      paused: isPaused,
      ...overview,
      isBalanced: overview.isBalanced && !awaitsNewcomer,
      lost: reports.isOn('created') && map.nodes.size > 0 ? overview.lost : [],
      keys: sumOver(map.partitions, (one) => this.#keysIn(one, figures)),
      bytes: sumOver(near, ({ bytes }) => bytes),
      nodes: overview.nodes.map((holder) => {
        const { keys = {}, bytes = 0 } = figures.get(holder.node) ?? {};
        return { ...holder, keys: sumOver(Object.values(keys), Number), bytes };
      }),
      moves,
      progress:
        1 - sumOver(moves, ({ progress }) => 1 - progress) / (this.#rebalance?.moves.size ?? Math.max(1, moves.length)),
      movedBytes: peers.movedBytes,
    };
  }

  /** The figures of a new holder may still describe its partial copy. They would look like a loss of keys. */
  #keysIn(partition: number, figures: ReadonlyMap<string, Figures | undefined>): number {
    const { map } = this.#partitions;
    const holders = map.servers(partition).length > 0 ? map.servers(partition) : map.holders(partition);
    const complete = holders
      .map(({ node }) => figures.get(node))
      .find((one) => one?.keys[partition] !== undefined && one.received[partition] === undefined);
    if (complete !== undefined || holders.length === 0) this.#keys[partition] = complete?.keys[partition] ?? 0;
    return this.#keys[partition] ?? 0;
  }

  #noteMap(): void {
    const { host, isPaused, map, options } = this.#partitions;
    const { log, region } = options;
    this.#overview = overviewOf(map);
    this.#countExpiries();
    const { moves } = this.#overview;
    if (this.#rebalance === undefined) {
      if (!moves.some(({ state }) => state === 'copying' || !isPaused)) return;
      this.#rebalance = { beganAt: host.driver.now(), moves: new Set() };
      log.info({ region, moves: moves.length }, 'a rebalance of partitions has begun');
    }
    for (const { partition, to } of moves) this.#rebalance.moves.add(`${partition} ${to}`);
    if (moves.length > 0) return;
    const ms = Math.round(host.driver.now() - this.#rebalance.beganAt);
    log.info({ region, moves: this.#rebalance.moves.size, ms }, 'the rebalance of partitions has ended');
    this.#rebalance = undefined;
    this.progress = 0;
  }

  #countExpiries(): number {
    for (const copy of this.#partitions.copies()) {
      const { expired } = copy.parts.engine.replica.expiryIndex;
      this.#expiredKeys += expired - (this.#countedExpiries.get(copy) ?? 0);
      this.#countedExpiries.set(copy, expired);
    }
    return this.#expiredKeys;
  }
}

function problemsOf(status: PartitionsStatus, figures: ReadonlyMap<string, Figures | undefined>): string[] {
  const { copies, lost, nodes, paused, unavailable, underReplicated } = status;
  const problems: string[] = [];
  if (lost.length > 0)
    problems.push(
      `PARTITION_UNAVAILABLE: no member has a copy of ${listPartitions(lost)}: start a node that has the data; only if that data is gone for good, run merganser partitions reset`,
    );
  if (unavailable.length > 0) {
    const holders = nodes.filter(({ partitions: { loading, serving, dropping } }) =>
      [...loading, ...serving, ...dropping].some((one) => unavailable.includes(one)),
    );
    problems.push(
      `PARTITION_UNAVAILABLE: no node serves ${listPartitions(unavailable)}: start or wait for ${holders.map(({ node }) => node).join(', ')}`,
    );
  }
  if (paused && underReplicated.length > 0)
    problems.push(
      `moves are paused, and the region has too few copies of ${listPartitions(underReplicated)}: run merganser partitions resume`,
    );
  for (const { node, isUp } of nodes) {
    const theirs = figures.get(node)?.copies ?? copies;
    if (isUp && theirs !== copies)
      problems.push(
        `BAD_CONFIG: ${node} has --copies ${theirs} and this node has ${copies}, so they place partitions differently: restart one with the value of the other`,
      );
  }
  return problems;
}

/** Each partition has its own decider. */
function totalDecisions(all: readonly DecisionsStatus[]): DecisionsStatus {
  return {
    voters: [...new Set(all.flatMap(({ voters }) => voters))].sort(),
    obstacle: all.find(({ obstacle }) => obstacle !== undefined)?.obstacle,
  };
}
