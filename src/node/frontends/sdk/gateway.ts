/**
 * Serves the SDK clients of a node. It holds everything that their connections share: sessions, topics (the values that
 * clients subscribe to), the writes that wait for other regions, and the connections that have changes to send.
 *
 *   a WebSocket opens            `accept`: creates its connection (connection.ts)
 *   the client sends its hello   `openSession`
 *   the client leaves            `closeSession` after its goodbye; `loseSession` if the connection just ends
 *   the driver finishes a step   `step`: answers the writes that became durable, and pushes changed values
 *   every PROBE_MS               `#probeAndRefresh`: disconnects silent clients
 *   all peers refuse the node    `refuseClients`, and `resume` if one accepts it again
 *   the node stops               `stopExecuting`, `stop`, `waitForClients`
 *
 * A *session* outlives its connections. Its replicated *record* notes which of the client's writes were executed, so
 * that the client can retry them safely, even at another node.
 *
 * Invariants: sessions are accepted only after the node is ready, because until then the store may lack their latest
 * records. A changed value is sent once, however often it has changed since the driver last notified the watchers.
 */
import type { WebSocket } from 'ws';
import type { AccessControl, Identity } from '../../access/access-control.js';
import { MerganserError } from '../../../base/error.js';
import type { Engine } from '../../../store/engine.js';
import { CODES, methodWithCode } from '../../../protocol/methods.js';
import type { ClientHello } from '../../../protocol/request.js';
import type { MethodCount } from '../admin/metrics.js';
import { ClientConnection, type ConnectionGateway, type MessageRouter } from './connection.js';
import { LongWrites } from '../../service/long-writes.js';
import type { GatewayIdentity } from './requests.js';
import type { ClientSession, SessionConnection } from '../../service/session.js';
import { ClientSessions, type FoundSession, type SessionTimes, type SessionsOptions } from '../../service/sessions.js';
import { Rooms } from '../yjs/rooms.js';
import {
  type Copies,
  DurabilityQueue,
  type DurabilityWaiter,
  unreachableDurability,
} from '../../cluster/durability.js';
import type { InternalErrors } from '../../runtime/internal-errors.js';
import type { NodeLog } from '../../runtime/log.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import type { ReadPace } from '../../memory/read-pace.js';
import { logSocketError } from '../../runtime/socket-error.js';
import type { NodeStatus } from '../../cluster/status.js';
import type { Timers } from '../../runtime/timers.js';
import type { NodeWaits } from './replication-waits.js';
import { SlowLog } from '../../service/slow-log.js';
import { ClientTally } from '../../service/tally.js';
import { SuspensionDetector } from '../../runtime/suspension.js';
import { Topics } from '../../service/topics.js';
import { TURN_MS, TurnQueue } from '../../runtime/turn-queue.js';

export interface GatewayOptions extends Pick<SessionsOptions, 'quotas'> {
  readonly store: Engine;
  readonly identity: GatewayIdentity;
  readonly timers: Timers;
  readonly times: SessionTimes;
  readonly log: NodeLog;
  readonly internalErrors: InternalErrors;
  /** Reports how far this node's writes have reached other regions and the disk. */
  readonly copies: Copies;
  /** Serves the requests that must wait for replication or for a backing store. */
  readonly waits: NodeWaits;
  readonly isReady: () => boolean;
  /** Whether the node became ready so recently that the record of a session may still be on its way from a peer. */
  readonly isSettling: () => boolean;
  readonly connectionMemory: ConnectionMemory;
  readonly access: AccessControl;
  /** Commands that take at least this many milliseconds appear in the slow log. */
  readonly slowMs: number;
  readonly tally?: ClientTally;
  /** The queue that this gateway shares with the others of its node, which has one for each partition. */
  readonly turns?: TurnQueue;
}

/**
 * Interval for probing all clients. A client that has sent nothing since the last probe is disconnected, and so is one
 * that has not begun a session.
 */
const PROBE_MS = 15_000;

export class Gateway implements ConnectionGateway {
  readonly store: Engine;
  readonly identity: GatewayIdentity;
  readonly log: NodeLog;
  readonly internalErrors: InternalErrors;
  readonly access: AccessControl;
  readonly slowLog: SlowLog;
  /** Tracks half-done multi-step writes, which must complete even if their client leaves. */
  readonly longWrites: LongWrites;
  readonly topics: Topics;
  readonly waits: NodeWaits;
  /** Backpressure for reads with large answers. */
  readonly readPace: ReadPace;
  /** The work of clients that was postponed to later turns of the event loop. */
  readonly turns: TurnQueue;
  /** The Yjs docs that are edited over /doc/KEY. Their connections are called editors. */
  readonly rooms: Rooms;
  readonly sessions: ClientSessions;
  /** Set at a node with partitions, whose own store serves no client. */
  newRouter: ((socket: WebSocket, connection: ClientConnection) => MessageRouter) | undefined;
  /** Whether the clients wait for the outcome of a move (assembly/client-handover.ts). New ones then wait too. */
  isHandingOver = false;
  readonly #options: GatewayOptions;
  readonly #durability: DurabilityQueue;
  readonly #connections = new Set<ClientConnection>();
  /** Connections with answers or changed values to send in the next step. */
  #pushRequests = new Set<ClientConnection>();
  /** After this process was frozen for seconds, each client must prove that it has not failed over to another node. */
  readonly #suspension = new SuspensionDetector(() => {
    for (const connection of this.#connections) connection.requirePong();
  });
  /** Cancels the timer for the next `#probeAndRefresh`. */
  #stopProbing: () => void;
  readonly #stopCounting: readonly (() => void)[];
  #isStopping = false;
  /** True between `refuseClients` and `resume`, while all peers refuse this node. */
  #isRefusedByPeers = false;
  /** A node that was ready stays so. */
  #wasReady = false;
  /** Called when the last client has disconnected. */
  #onLastClosed: (() => void) | undefined;
  /** How often each method was called, by its code. */
  readonly #calls: Float64Array;
  readonly tally: ClientTally;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.turns = options.turns ?? new TurnQueue();
    this.store = options.store;
    this.identity = options.identity;
    this.log = options.log;
    this.internalErrors = options.internalErrors;
    this.access = options.access;
    this.waits = options.waits;
    this.readPace = options.connectionMemory.readPace;
    this.tally = options.tally ?? new ClientTally();
    this.slowLog = this.tally.slowLog ??= new SlowLog(options.slowMs);
    this.#calls = this.tally.calls ??= new Float64Array(CODES);
    this.longWrites = new LongWrites(options.store);
    this.topics = new Topics(options, this.turns);
    this.rooms = new Rooms({ ...options, isReady: () => this.refusal === undefined }, this.turns);
    this.sessions = new ClientSessions({ ...options, wall: Date.now });
    this.#durability = new DurabilityQueue(options.copies);
    this.#stopCounting = this.#countSharedMemory();
    this.#stopProbing = options.timers.after(PROBE_MS, () => this.#probeAndRefresh());
  }

  /** Counts the memory that belongs to no single connection towards the budget for connections. */
  #countSharedMemory(): (() => void)[] {
    const { sessions, store } = this;
    const { connectionMemory } = this.#options;
    const stopDocuments = connectionMemory.add({
      purpose: 'documents',
      name: 'documents of SDK clients',
      isCache: true,
      usedBytes: () => store.docCopies.usedBytes(),
      release: () => store.docCopies.release(),
    });
    const stopSessions = connectionMemory.add({
      purpose: 'clients',
      name: 'sessions without a connection',
      usedBytes: () => sessions.usedBytes(),
      release: () => sessions.release(),
    });
    return [stopDocuments, stopSessions];
  }

  get counts(): NodeStatus['clients'] {
    const relays = this.newRouter === undefined ? [] : [...this.#connections].filter(({ router }) => router?.isRelay);
    return {
      connections: this.#connections.size - relays.length,
      sessions: this.sessions.size,
      topics: this.topics.size,
      editors: this.rooms.editors,
      documents: this.rooms.docs,
      writes: this.tally.writes,
      writeBytes: this.tally.writeBytes,
      faults: this.internalErrors.count,
      slowCommands: this.slowLog.count,
    };
  }

  /**
   * Accepts a WebSocket at /client.
   * @param refusal the error with which to close the connection at once
   * @param from the address of the client
   */
  accept(socket: WebSocket, refusal?: MerganserError, from = ''): ClientConnection {
    const connection = new ClientConnection(this, socket, from);
    connection.router = this.newRouter?.(socket, connection);
    this.#connections.add(connection);
    socket.on('message', (data, isBinary) => connection.receive(data as Buffer, isBinary));
    socket.on('pong', (content) => connection.receivePong(content.toString()));
    socket.on('error', (error) =>
      logSocketError(this.log, connection.hasSession, {}, error, 'a client connection failed'),
    );
    socket.on('close', () => connection.closed(() => this.#forget(connection)));
    if (this.isHandingOver) connection.stopExecuting();
    const error = this.isHandingOver ? refusal : (refusal ?? this.refusal);
    if (error === undefined) connection.greet();
    else connection.fail(error);
    return connection;
  }

  #forget(connection: ClientConnection): void {
    this.#connections.delete(connection);
    this.#pushRequests.delete(connection);
    this.#durability.forget(connection);
    if (this.#connections.size === 0) this.#onLastClosed?.();
  }

  checkSuspension(): void {
    this.#suspension.check();
  }

  /** Whether `refusal` is undefined. Creates no error. */
  get isServing(): boolean {
    return !this.#isStopping && !this.#isRefusedByPeers && (this.#wasReady ||= this.#options.isReady());
  }

  /** The reason why no client can be served now; undefined if the node serves clients. */
  get refusal(): MerganserError | undefined {
    if (this.isServing) return undefined;
    if (this.#isStopping) return new MerganserError('SHUTTING_DOWN', 'the node is stopping');
    if (this.#isRefusedByPeers) return new MerganserError('NOT_READY', 'all other nodes refuse this node');
    return new MerganserError('NOT_READY', 'the node is still joining its cluster');
  }

  /** Finds or creates the session that a client names, and assigns it to the connection. */
  openSession(hello: ClientHello, connection: SessionConnection, { name: owner }: Identity): FoundSession {
    const error = this.refusal;
    if (error !== undefined) throw error;
    // `isCurrent`: this process was the last one to serve the session. `session.isStored`: its record has been here.
    const { session, isCurrent } = this.sessions.find(hello.session, hello.acked, hello.lastProcess);
    // Throws if the session belongs to another access token.
    session.bindOwner(owner);
    session.checkOpen();
    // Throws if the node closed the previous connection without being able to deliver the reason.
    session.throwCloseReasonOnce();
    session.isExactlyOnce ||= hello.exactlyOnce === true;
    // A node that has just started may not have received the record of a resumed session yet. Refuse the client until
    // it has settled: without the record, retried writes would be executed twice.
    const isUnknown = !isCurrent && !session.isStored;
    if (hello.isResumed && isUnknown && this.#options.isSettling()) {
      throw new MerganserError('NOT_READY', 'the node has just started and has not received this session yet');
    }
    // `page` identifies a browser tab across reloads, so that the presences of the tab's earlier session can end early.
    this.sessions.attach(session, connection, hello.page);
    // The client may still wait for writes from its previous node to become durable, but this node tracks
    // acknowledgements only for its own writes. So make an own write, by saving the record. This write causally follows
    // the session's earlier writes, so a region that acknowledges it has the earlier writes too.
    const hasMovedHere = !isCurrent && session.isStored;
    if (hasMovedHere) session.save();
    return { session, isCurrent };
  }

  /** Ends a session that its client has closed. */
  closeSession(session: ClientSession, connection: SessionConnection): void {
    this.sessions.close(session, connection);
  }

  /** Keeps a session for a grace period after its connection has ended, so that its client can return. */
  loseSession(session: ClientSession, connection: SessionConnection): void {
    this.sessions.detach(session, connection);
  }

  /**
   * Returns an error if the option `durable` cannot be met, because there are too few regions or no disk.
   * @param durable the number of other regions that must have a write, or ON_DISK
   */
  checkDurability(durable: number): MerganserError | undefined {
    return unreachableDurability(durable, this.#options.copies);
  }

  /** Notifies `waiter` about its writes `from` to `to` once everything that this node has written so far is durable. */
  awaitDurability(durable: number, waiter: DurabilityWaiter, from: number, to: number): void {
    this.#durability.wait(durable, this.store.dot, waiter, from, to);
  }

  forgetDurability(waiter: DurabilityWaiter): void {
    this.#durability.forget(waiter);
  }

  /** Number of other regions that have the writes of this node up to number `dot`. */
  countRegionsWith(dot: number): number {
    return this.#options.copies.countRegionsCovering(dot);
  }

  countWrite(code: number, bytes: number): void {
    this.#calls[code]! += 1;
    this.tally.writes++;
    this.tally.writeBytes += bytes;
  }

  countRead(code: number): void {
    this.#calls[code]! += 1;
  }

  /** How often clients called each method. */
  get calls(): MethodCount[] {
    return [...this.#calls].flatMap((count, code) => {
      const method = count > 0 ? methodWithCode(code) : undefined;
      return method === undefined ? [] : [{ ...method, count }];
    });
  }

  get durations(): ClientTally['durations'] {
    return this.tally.durations;
  }

  requestPush(connection: ClientConnection): void {
    this.#pushRequests.add(connection);
  }

  /**
   * Answers the writes that have become durable, and serves `#pushRequests`. The driver calls this at the end of each
   * step, after it has processed acknowledgements and notified watchers.
   */
  step(): void {
    this.#durability.answerDurable();
    if (this.#pushRequests.size === 0) return;
    const pushing = this.#pushRequests;
    this.#pushRequests = new Set();
    const end = performance.now() + TURN_MS;
    // Connections for which no time is left are served in later turns of the event loop.
    for (const connection of pushing) {
      if (performance.now() < end) connection.push();
      else this.turns.add(() => connection.push());
    }
  }

  /** Disconnects every client, and refuses new ones until `resume`. Their sessions end as after any lost connection. */
  refuseClients(): void {
    this.#isRefusedByPeers = true;
    for (const connection of this.#connections) connection.fail(this.refusal as MerganserError);
    this.rooms.disconnectEditors('NOT_READY');
  }

  resume(): void {
    this.#isRefusedByPeers = false;
  }

  /**
   * Executes no further requests, because the node stops. Writes that were executed are still answered once they are
   * durable.
   */
  stopExecuting(): void {
    this.#isStopping = true;
    for (const connection of this.#connections) connection.stopExecuting();
  }

  /** Undoes `stopExecuting`, because the move of a partition is abandoned. */
  resumeExecuting(): void {
    if (!this.isHandingOver) return;
    this.#isStopping = this.isHandingOver = false;
    for (const connection of this.#connections) connection.resumeExecuting();
  }

  /** Disconnects every client because the node stops. Clients reconnect to this node or another one. */
  stop(): void {
    this.#isStopping = true;
    this.isHandingOver = false;
    this.#stopProbing();
    for (const stop of this.#stopCounting) stop();
    this.#suspension.stop();
    this.sessions.stop();
    const error = new MerganserError('SHUTTING_DOWN', 'the node is stopping');
    for (const connection of this.#connections) connection.fail(error);
    this.rooms.stop();
  }

  /** Resolves once every client and editor has disconnected. The remaining ones are terminated after the timeout. */
  async waitForClients(timeoutMs: number): Promise<void> {
    await Promise.all([this.rooms.waitForEditors(timeoutMs), this.#waitForConnections(timeoutMs)]);
  }

  async #waitForConnections(timeoutMs: number): Promise<void> {
    if (this.#connections.size === 0) return;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(() => {
        for (const connection of this.#connections) connection.terminate();
      }, timeoutMs);
      this.#onLastClosed = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Probes all clients and editors. Also refreshes topics that can change without a write, and frees unused docs. */
  #probeAndRefresh(): void {
    for (const connection of this.#connections) {
      if (!connection.isActive) connection.terminate();
      else connection.probe();
    }
    this.rooms.probe();
    this.topics.refresh();
    this.store.docCopies.releaseUnused();
    this.#stopProbing = this.#options.timers.after(PROBE_MS, () => this.#probeAndRefresh());
  }
}
