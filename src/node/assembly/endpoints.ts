/**
 * The network endpoints of a node: its listener with the front ends for clients, and the connections to its peers. These
 * modules are loaded when they are first needed, so an embedded node without connections costs no more than the store.
 *
 * Most methods only delegate, and do nothing if their module is not loaded. `send` and `close` implement `Transport`,
 * through which replication reaches the peers.
 *
 * `serve` starts the endpoints. When the node stops, node-exit.ts shuts them down in this order:
 *
 *   1. `stopExecuting`       no new requests of clients
 *   2. `disconnectClients`   after the node has waited for its peers to receive the last writes
 *   3. `refusePeers`         no new links while the node closes its data folder
 *   4. `closeAll`            closes the remaining connections and the listener
 */
import type { Socket } from 'node:net';
import { Site } from '../runtime/link-sides.js';
import type { Objects } from '../../objects/index.js';
import type { Engine } from '../../store/engine.js';
import { limitStranger } from '../access/stranger-limit.js';
import { noteCredentials, noteCredentialsEnd } from '../access/strangers.js';
import { PARTITIONED_SHARE_MS, peerAddress } from '../runtime/config.js';
import type { Driver } from '../cluster/driver.js';
import type { Gateway } from '../frontends/sdk/gateway.js';
import type { HttpSource } from '../frontends/admin/routes.js';
import type { NodeWaits } from '../service/replication-waits.js';
import type { Erasure } from '../service/erasure.js';
import type { DataHost } from '../frontends/rest/requests.js';
import type { Metrics } from '../frontends/admin/metrics.js';
import type { Listener, ListenerHandlers } from './listener.js';
import { objectBytes } from '../http/objects/connection-signal.js';
import { requestBytes } from '../http/request-order.js';
import type { NodeLog } from '../runtime/log.js';
import { transferBudget } from '../memory/budgets.js';
import type { ResolvedOptions } from './node-options.js';
import { deliverEviction, type EvictOrder, OrderRequests } from '../cluster/peers/eviction-relay.js';
import type { WebSocketTransport } from '../cluster/peers/websocket-transport.js';
import type { S3Requests } from '../frontends/s3/s3-requests.js';
import type { RedisClients } from '../frontends/redis/redis-clients.js';
import type { DialFailure, NodeStatus, SeedStatus } from '../cluster/status.js';
import type { Refusal } from '../cluster/readiness.js';
import type { SharedParts } from './shared-parts.js';
import { realTimers } from '../runtime/timers.js';
import type { Transport } from '../cluster/peers/transport.js';
import type { NodeIdentity, Service, ServiceOptions } from '../service/service.js';
import type { Rooms } from '../frontends/yjs/rooms.js';
import type { DurabilityQueue } from '../cluster/durability.js';
import type { Primaries } from '../primary/primaries.js';

/** How long the other sides may take to close their connections. */
const CLOSE_TIMEOUT_MS = 500;

/** A linked peer: the number of its link, and the addresses that it advertises. */
interface PeerAtLink {
  readonly link: number;
  readonly addresses: readonly string[];
}

/** The parts of the node that the endpoints use. */
export interface EndpointsHost extends SharedParts {
  readonly store: Engine;
  readonly objects: Objects;
  readonly erasure: Erasure;
  /** Runs replication, and receives the events of all links. */
  readonly driver: Driver;
  readonly log: NodeLog;
  readonly options: ResolvedOptions;
  /** Milliseconds since the node became ready; negative if it is not. */
  readonly readyForMs: () => number;
}

/** The operations of the node that clients and HTTP requests use. Passed to `open`, as only a listener needs them. */
export interface EndpointsSource
  extends
    Omit<HttpSource, 'metrics' | 'slowCommands' | 'openApi' | 'activity' | 'objectStore' | 'unavailable' | 'compact'>,
    Pick<ServiceOptions, 'documents' | 'decisions'>,
    Pick<DataHost, 'waitForCopies' | 'fresh'> {
  readonly waits: Omit<NodeWaits, 'erasure'>;
  readonly durability: DurabilityQueue;
}

/** The handlers that use the store. The copy of a partition has only these, and its node calls them. */
export type StoreHandlers = Pick<
  ListenerHandlers,
  'data' | 'doc' | 'client' | 'backup' | 'restore' | 'exportKeys' | 'importKeys' | 'digest'
>;

export class Endpoints implements Transport {
  readonly #host: EndpointsHost;
  // `open` and `serve` set the next six fields. They stay undefined in a node that serves no clients.
  handlers: StoreHandlers | undefined;
  #listener: Listener | undefined;
  service: Service | undefined;
  gateway: Gateway | undefined;
  #rooms: Rooms | undefined;
  /** Undefined at the copy of a partition, whose Redis clients belong to its node. */
  redis: RedisClients | undefined;
  /** The links to peers; undefined until `#loadTransport` is first called. */
  #peerTransport: WebSocketTransport | undefined;
  readonly #evictionFetches = new OrderRequests();
  readonly #site = new Site();

  constructor(host: EndpointsHost) {
    this.#host = host;
  }

  /** URL of the listener, if there is one. */
  get url(): string | undefined {
    return this.#listener?.url;
  }

  /** Counts of the clients' connections and writes; undefined without a listener. */
  get clients(): NodeStatus['clients'] | undefined {
    if (this.service === undefined) return undefined;
    const { sessions, topics, recorder, internalErrors } = this.service;
    return {
      connections: this.gateway?.clients ?? 0,
      sessions: sessions.size,
      topics: topics.size,
      editors: this.#rooms?.editors ?? 0,
      documents: this.#rooms?.docs ?? 0,
      writes: recorder.writes,
      writeBytes: recorder.writeBytes,
      faults: internalErrors.count,
      slowCommands: recorder.slowLog.count,
    };
  }

  /** The state of the connections to the nodes that this one was configured to join. */
  seeds(): SeedStatus[] {
    return this.#peerTransport?.dialler.seeds() ?? [];
  }

  /** The URLs of the seeds that this process has never reached. */
  unmetSeeds(): string[] {
    return this.#peerTransport?.dialler.unmetSeeds() ?? [];
  }

  /** Why this node cannot connect to a peer with these addresses; undefined if no attempt has failed. */
  dialFailure(addresses: readonly string[]): DialFailure | undefined {
    return this.#peerTransport?.dialler.failureAt(addresses);
  }

  /** Recently refused connections, for the operator. */
  refusals(): string[] {
    return [...(this.#peerTransport?.refusals.recent() ?? []), ...(this.#listener?.problems() ?? [])];
  }

  /** The reason why another node of the cluster and this one cannot link, if they tried recently. */
  get recentLinkRefusal(): Refusal | undefined {
    return this.#peerTransport?.refusals.exclusion;
  }

  /** The address of a node that has recently dialled this node because it remembers this node as a member. */
  get diallingMember(): string | undefined {
    return this.#peerTransport?.refusals.diallingMember;
  }

  /** Starts serving clients, peers and HTTP on the listener. */
  serve(listener: Listener, handlers: ListenerHandlers): void {
    this.#listener = listener;
    this.#site.listen(listener.address.port);
    listener.serve(handlers);
  }

  /** Creates the service, the front ends of a store, and `handlers`. */
  async openStore(source: EndpointsSource): Promise<StoreHandlers> {
    const { Service } = await import('../service/service.js');
    const { Rooms } = await import('../frontends/yjs/rooms.js');
    const { Gateway } = await import('../frontends/sdk/gateway.js');
    const { DataRequests } = await import('../frontends/rest/requests.js');
    const { waitForCopies, fresh, backup, restore, exportKeys, importKeys, digest } = source;
    const { objects, connectionMemory, readOrder, options, readyForMs } = this.#host;
    const service = new Service(this.#serviceOptions(source));
    const gateway = new Gateway(service, () => readyForMs() < options.settleMs);
    const rooms = new Rooms(service, options.graceMs);
    const data = new DataRequests({ service, connectionMemory, objects, readOrder, waitForCopies, fresh });
    service.frontends.add(gateway).add(rooms).add(data);
    this.service = service;
    this.gateway = gateway;
    this.#rooms = rooms;
    this.handlers = {
      backup,
      restore,
      exportKeys,
      importKeys: async (lines, given) => {
        // Another node may have added the same keys in an attempt that was interrupted.
        if (given.add === true) await this.#host.erasure.settled();
        return importKeys(lines, given);
      },
      digest,
      data: (request, response, refusal, routed) => data.answer(request, response, refusal, routed),
      ...this.#webSocketHandlers(gateway, rooms),
    };
    return this.handlers;
  }

  /** Like `openStore`, and creates all other handlers for a listener. */
  async open(source: EndpointsSource, primaries: Primaries): Promise<ListenerHandlers> {
    const { RedisClients } = await import('../frontends/redis/redis-clients.js');
    const { objects, log, connectionMemory, options } = this.#host;
    const transport = await this.#loadTransport();
    const ofStore = await this.openStore(source);
    const service = this.service as Service;
    const redis = new RedisClients(service, connectionMemory, options, primaries);
    this.redis = redis;
    service.frontends.add(redis);
    return {
      ...source,
      ...ofStore,
      // HTTP requests, and the memory accounting of connections and TLS handshakes.
      slowCommands: () => service.slowLog.status,
      activity: () => ({
        ...service.recorder.activity(),
        clients: (this.gateway?.clients ?? 0) + (this.#rooms?.editors ?? 0) + redis.size,
        hasDisk: options.data !== undefined,
      }),
      objectStore: objects,
      compact: () => this.#host.erasure.compact(),
      metrics: metricsLoader(service, source),
      openApi: async (release) => (await import('../frontends/rest/openapi.js')).openApi(release),
      login: service.login,
      unavailable: () => service.refusal,
      connected: (socket) => this.#countHttpMemory(socket),
      handshake: (socket) => connectionMemory.countHandshake(socket),
      // Clients of other protocols.
      s3: this.#s3Handler(objects, service),
      redis: (socket) => redis.accept(socket),
      refused: ({ code, message }) => log.warn({ code }, message),
      // Connections from other nodes.
      memberDialled: (from) => transport.refusals.noteDiallingMember(from),
      peerConnected: (socket, tcp) => connectionMemory.countPeerSocket(`peer ${tcp.remoteAddress}`, socket, tcp),
      peer: (socket, from, certifiedNodes) => transport.accept(socket, from, certifiedNodes),
    };
  }

  #serviceOptions({ waits, durability, documents, decisions }: EndpointsSource): ServiceOptions {
    const { store, log, internalErrors, options, connectionMemory, access, readyForMs } = this.#host;
    const { region, graceMs, retentionMs } = options;
    return {
      store,
      identity: identityOf(store, region),
      timers: realTimers,
      times: { graceMs, retentionMs },
      log,
      internalErrors,
      durability,
      documents,
      decisions,
      waits: { ...waits, erasure: this.#host.erasure },
      isReady: () => readyForMs() >= 0,
      connectionMemory,
      access,
      recorder: this.#host.recorder,
      turns: this.#host.turns,
      quotas: this.#host.quotas,
      idReuse: options.idReuse,
    };
  }

  /**
   * The handlers for SDK clients and for editors of shared text. Until the node accepts its credentials, a connection
   * is a stranger, and may send only a limited amount of data.
   */
  #webSocketHandlers(gateway: Gateway, rooms: Rooms): Pick<ListenerHandlers, 'client' | 'doc'> {
    const { connectionMemory, access } = this.#host;
    return {
      client: (socket, refusal, tcp) => {
        const connection = gateway.accept(socket, refusal ?? connectionMemory.refusal, tcp.remoteAddress);
        tcp.on('data', (chunk: Buffer) => connection.noteChunk(chunk.length));
        // Report when the connection stops being a stranger, and when it becomes one again.
        connection.onCredentials = () => noteCredentials(tcp);
        connection.onCredentialsEnd = () => noteCredentialsEnd(tcp);
        // An open node requires no credentials, so it does not limit strangers.
        if (!access.isOpen) limitStranger(socket, tcp, () => connection.hasSession);
        connectionMemory.countSocket('clients', `client ${tcp.remoteAddress}`, socket, tcp, connection);
      },
      doc: (socket, refusal, tcp, key, token) => {
        const visitor = { refusal: refusal ?? connectionMemory.refusal, token, from: tcp.remoteAddress };
        const isAccepted = rooms.accept(socket, tcp, key, visitor);
        // A refused editor remains a stranger until its connection has closed.
        if (isAccepted) noteCredentials(tcp);
        else limitStranger(socket, tcp, () => false);
      },
    };
  }

  /**
   * Charges the buffered requests and object transfers of an HTTP connection to their memory budgets. Returns a
   * function that ends the accounting.
   */
  #countHttpMemory(socket: Socket): () => void {
    const { connectionMemory, transferMemory } = this.#host;
    const stopRequests = connectionMemory.countHttp(socket, () => requestBytes(socket));
    const stopObjects = transferMemory.countTransfers(socket, () => objectBytes(socket));
    return () => {
      stopRequests();
      stopObjects();
    };
  }

  /** Returns the handler for S3 clients, which loads the S3 modules only if they are needed. */
  #s3Handler(store: Objects, service: Service): ListenerHandlers['s3'] {
    const { internalErrors, options } = this.#host;
    let loading: Promise<S3Requests> | undefined;
    const load = (): Promise<S3Requests> =>
      (loading ??= import('../frontends/s3/s3-requests.js').then(
        (s3) => new s3.S3Requests(store, service, transferBudget(options.maxMemory)),
        (error: unknown) => {
          loading = undefined;
          throw error;
        },
      ));
    // Load the modules now if S3 clients are likely. A later import could fail for lack of file descriptors, and
    // Node.js never retries a failed import of an ES module.
    if (options.s3Port !== undefined || (options.objects ?? []).length > 0) internalErrors.reportRejection(load());
    return (request, response, sender) => {
      load()
        .then((s3) => s3.answer(request, response, sender))
        .catch((error: unknown) => {
          internalErrors.report(error);
          // Close the connection, or the client would wait for an answer for ever.
          response.destroy();
        });
    };
  }

  /** Connects to another node, now and after every interruption. Errors: BAD_CONFIG. */
  async join(url: string): Promise<void> {
    const address = peerAddress(url);
    this.#site.join(address);
    (await this.#loadTransport()).dialler.dialSeed(address);
  }

  /** Sets the addresses to dial besides the seeds. Addresses that are not in `urls` are no longer dialled. */
  async dialMembers(urls: ReadonlySet<string>): Promise<void> {
    if (urls.size > 0 || this.#peerTransport !== undefined)
      (await this.#loadTransport()).dialler.dialMembers(this.#site.withoutShortcuts(urls));
  }

  send(link: number, bytes: Uint8Array): void {
    this.#peerTransport?.send(link, bytes);
  }

  close(link: number, code: string, message: string): void {
    this.#peerTransport?.close(link, code, message);
  }

  /** The address that this node has dialled for a link; undefined if the other node has dialled it. */
  dialledUrl(link: number): string | undefined {
    return this.#peerTransport?.dialledUrl(link);
  }

  /**
   * Forwards an operator's order to evict `node` from the cluster. The order goes by HTTP to the administration
   * interface of the peer at `link`. A failure is only logged: the order is sent again when gossip shows that the peer
   * still lacks it.
   */
  async relayEviction({ link, addresses, node, incarnation, key, by }: EvictOrder & PeerAtLink): Promise<void> {
    const dialled = this.dialledUrl(link);
    const urls = dialled === undefined ? addresses : [dialled, ...addresses];
    const isTaken = urls.length > 0 && (await deliverEviction(urls, { node, incarnation, key, by }, this.#host.access));
    this.#host.log.debug({ addresses: urls, node, incarnation, isTaken }, 'forwarded an eviction');
  }

  /**
   * Fetches the operators' eviction orders from the seed at `link`, and applies them here. A failure is only logged,
   * because the replicator requests another fetch when the seed next reports the evictions.
   */
  async fetchEvictions(link: number): Promise<void> {
    const { access, driver, log } = this.#host;
    const seed = this.dialledUrl(link);
    if (seed === undefined) return;
    const orders = await this.#evictionFetches
      .fetch(seed, access)
      .catch((error: Error) => log.debug({ seed, trouble: error.message }, 'cannot fetch the evictions of a seed'));
    if (orders !== undefined) driver.changeMembership(({ evictions }, now) => evictions.carryOutAll(orders, now));
  }

  /** Records that the data of the peer at this link has arrived. */
  noteSynced(link: number): void {
    this.#peerTransport?.noteSynced(link);
  }

  /** Records why this node or the peer closed the link. */
  noteRefusal(link: number, code: string, message: string): void {
    this.#peerTransport?.noteRefusal(link, code, message);
  }

  /** Sends clients the changes since the last step. */
  sendChanges(): void {
    this.service?.step();
  }

  /** Executes no further requests of clients. */
  stopExecuting(): void {
    this.service?.stopExecuting();
  }

  /** Disconnects all clients, which then connect elsewhere. */
  disconnectClients(): void {
    this.service?.stop();
  }

  /** Disconnects and refuses clients until `resumeClients`. Used while all peers reject this process. */
  suspendClients(): void {
    this.service?.refuseClients();
  }

  resumeClients(): void {
    this.service?.resume();
  }

  /** Opens no further links to peers. */
  refusePeers(): void {
    this.#peerTransport?.retire();
  }

  /** Closes all connections to peers. */
  async disconnectPeers(): Promise<void> {
    this.#evictionFetches.cancelAll();
    await this.#peerTransport?.stop(CLOSE_TIMEOUT_MS);
  }

  /** Accepts no more connections. Resolves once all connections are closed and the address is free. */
  async closeAll(): Promise<void> {
    this.#listener?.retire();
    await Promise.all([this.disconnectPeers(), this.service?.close(CLOSE_TIMEOUT_MS)]);
    this.#site.close();
    await this.#listener?.close();
  }

  /** Removes the `maxBandwidth` limit, so that a handover ends in time. Returns a function that restores it. */
  liftBandwidthLimit(): () => void {
    return this.#peerTransport?.liftBandwidthLimit() ?? (() => undefined);
  }

  async #loadTransport(): Promise<WebSocketTransport> {
    const { WebSocketTransport } = await import('../cluster/peers/websocket-transport.js');
    const { driver, log, options, access } = this.#host;
    const { maxBandwidth } = options;
    const maxShareMs = options.partitions > 1 ? PARTITIONED_SHARE_MS : undefined;
    this.#peerTransport ??= new WebSocketTransport(driver, realTimers, log, {
      maxBandwidth,
      maxShareMs,
      credentials: access,
    });
    return this.#peerTransport;
  }
}

/** Returns a function that provides the metrics. Its first call loads their module, and starts timing requests. */
function metricsLoader({ recorder }: Service, source: EndpointsSource): () => Promise<Metrics> {
  let metrics: Metrics | undefined;
  return async () => {
    const { Metrics } = await import('../frontends/admin/metrics.js');
    metrics ??= new Metrics(() => ({ status: source.status(), methods: recorder.calls }));
    recorder.durations = metrics.requests;
    return metrics;
  };
}

/** The identity that clients receive. `incarnation` is a getter, because it can change until the node is ready. */
function identityOf({ replica }: Engine, region: string): NodeIdentity {
  return {
    node: replica.node,
    region,
    get incarnation() {
      return replica.incarnation;
    },
  };
}
