/** Connects a node with its partitions: implements the calls that the parts of the node make (ports.ts). */
import type { Store } from '../../store/api/store.js';
import type { ChannelItem } from '../../sync/partitions/channel-message.js';
import type { ListenerHandlers } from '../assembly/listener.js';
import type { MerganserNode } from '../assembly/node.js';
import type { ResolvedOptions } from '../assembly/node-options.js';
import type { NodeParts, NodeResources } from '../assembly/node-parts.js';
import { EmbeddedWaits } from './embedded-waits.js';
import { DataRouter } from './http/data-router.js';
import { serveRedisCluster } from './redis/redis-cluster.js';
import { linkedMachines, mayFound } from './founding.js';
import type { Gateway } from '../frontends/sdk/gateway.js';
import { ClientChannels } from './clients/client-channels.js';
import { routeEditors } from './clients/editors.js';
import { PartitionExit } from './partition-exit.js';
import { Partitions } from './partitions.js';
import type { PartitionsPort } from '../assembly/partition-ports.js';
import { LeasePause } from './split/lease-pause.js';
import { PartitionAdmin } from './status/partition-admin.js';
import { WholeRegion } from './whole-region/whole-region.js';
import type { Predecessor } from '../assembly/predecessor.js';

export class PartitionedNode implements PartitionsPort {
  readonly admin: PartitionAdmin;
  readonly partitions: Partitions;
  readonly waits: EmbeddedWaits;
  readonly wholeRegion: WholeRegion;
  readonly #exit: PartitionExit;
  readonly #leasePause: LeasePause | undefined;
  #hasShare = false;

  private constructor(partitions: Partitions, leasePause: LeasePause | undefined) {
    this.#leasePause = leasePause;
    this.partitions = partitions;
    this.admin = new PartitionAdmin(partitions);
    this.waits = new EmbeddedWaits(partitions);
    this.#exit = new PartitionExit(partitions, () => this.admin.progress);
    this.wholeRegion = new WholeRegion(partitions);
  }

  static async open(
    host: NodeParts,
    options: ResolvedOptions,
    resources: NodeResources,
    carried?: ReadonlyMap<number, Predecessor>,
  ): Promise<PartitionedNode> {
    const partitions = new Partitions(host, options, resources);
    await partitions.findCopies(carried);
    return new PartitionedNode(partitions, resources.folder && (await LeasePause.open(host, resources.folder)));
  }

  /** The node already routes requests while it waits, but an orchestrator must not stop the next node yet. */
  get joiningReason(): string | undefined {
    if (this.#hasShare) return undefined;
    const { held, map, moves, self } = this.partitions;
    if (moves === undefined) return 'opening its partitions';
    // The node counts as ready, because an orchestrator may start its seeds, or confirm the cluster, only after that.
    if (this.partitions.awaitsCluster) {
      const { host, options } = this.partitions;
      const isPatient = host.readiness.readyForMs < options.joinMs || mayFound(this.partitions);
      return isPatient && linkedMachines(this.partitions).length > 0
        ? 'waiting for the partitions of its cluster'
        : undefined;
    }
    const problem = [...held.values()].find((one) => one.problem !== undefined)?.problem;
    if (problem !== undefined) return problem;
    // A partition counts as loading until this node has published that it serves. One that another node is still
    // loading is awaited too, because this node can neither fetch it nor route to it yet.
    const isLoading = (one: number): boolean =>
      held.get(one)?.state === 'loading' ||
      map.nodes.get(self)?.states[one] === 'loading' ||
      (map.servers(one).length === 0 && map.holders(one).some(({ isUp }) => isUp));
    const loading = map.partitions.filter(isLoading).length;
    if (loading > 0) return `loading partitions: ${loading} left`;
    if (moves.incoming > 0) return `fetching its share of the partitions: ${moves.incoming} left`;
    this.#hasShare = true;
    return undefined;
  }

  get stoppingReason(): string | undefined {
    return this.#exit.reason;
  }

  async ready(): Promise<void> {
    const { held, host } = this.partitions;
    await host.waits.waitUntil(() => {
      if (this.joiningReason === undefined) return true;
      for (const { failure } of held.values()) if (failure !== undefined) throw failure;
      return false;
    });
  }

  route(handlers: ListenerHandlers): ListenerHandlers {
    serveRedisCluster(this.partitions);
    (this.partitions.host.endpoints.gateway as Gateway).newRouter = (socket, connection) =>
      new ClientChannels(this.partitions, socket, connection);
    return {
      ...handlers,
      data: new DataRouter(this.partitions, handlers).answer,
      doc: routeEditors(this.partitions, handlers),
    };
  }

  storeOf(key: string): Store {
    return this.waits.copyOf(key).node.store;
  }

  endMovedShares(key: string): void {
    this.partitions.owners.end(key);
  }

  machineOf(node: string): string | undefined {
    return this.partitions.map.nodes.get(node)?.machine;
  }

  step(): void {
    this.partitions.host.internalErrors.run(() => {
      this.partitions.step();
      this.admin.step();
      this.#leasePause?.step(this.joiningReason === undefined);
    });
  }

  received(link: number, items: readonly ChannelItem[]): void {
    this.partitions.peers.receive(link, items);
  }

  writableChanged(): void {
    this.partitions.writableChanged();
  }

  problems(): string[] {
    if (this.partitions.awaitsCluster) return [`NOT_READY: ${this.partitions.unavailable(0).message}`];
    return [...this.partitions.held.values()]
      .flatMap(({ problem }) => problem ?? [])
      .concat(this.partitions.room.problems());
  }

  drain(timeoutMs: number): Promise<void> {
    return this.#exit.drain(timeoutMs);
  }

  confirmDrain(timeoutMs: number): Promise<void> {
    return this.#exit.confirmDrain(timeoutMs);
  }

  checkLeave(force: boolean): void {
    this.#exit.checkLeave(force);
  }

  leave(timeoutMs: number, force: boolean): Promise<void> {
    return this.#exit.leave(timeoutMs, force);
  }

  stay(isDrained: boolean): void {
    this.#exit.stay(isDrained);
  }

  async redirectClients(): Promise<void> {
    await Promise.all(this.partitions.copies().map(({ node }) => node.exit.redirectClients()));
  }

  publishLastWrite(): void {
    this.partitions.reports.publishLastWrite();
  }

  isReusable(actor: number): boolean {
    return this.partitions.reports.hasLastWriteOf(actor);
  }

  close(): Promise<Error | undefined> {
    return this.#exit.close();
  }
}

/** The partitions of a node that has the option `partitions`, for tests and benchmarks. */
export function partitionsOf(node: MerganserNode): Partitions {
  return (node.parts.partitions as PartitionedNode).partitions;
}
